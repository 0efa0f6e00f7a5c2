//! `--service` and the tables `[service.NAME]`: the named services of a host, each with a port and a check.
//!
//! The flag and its variable take the same TOML as the file, so one reader serves all three. A check's settings pass
//! through the flags of `gms lead`, which have their limits and defaults.

use std::collections::BTreeMap;

use clap::builder::Resettable;
use clap::{Args as _, Command, FromArgMatches as _};
use gms_core::NamedService;
use gms_core::member::ServiceFault;
use gms_text::excerpt;
use serde::Deserialize;
use toml::{Spanned, Table, Value};

use super::HealthArgs;
use super::usage::sentence;

/// The flag that a file sets with tables.
pub(crate) const SERVICE: &str = "service";
const SHAPE: &str = r#"write NAME = { port = 8080, health_url = "/healthz" }"#;
const SETTINGS: &str =
    "port, watch_port, health_url, health_cmd, health_interval, health_timeout, health_fall and health_rise";

/// The settings of one service.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct ServiceSettings {
    pub(crate) name: String,
    pub(crate) port: Option<u16>,
    /// `None` leaves it to the member's setting.
    pub(crate) watch_port: Option<bool>,
    pub(crate) health: HealthArgs,
}

impl ServiceSettings {
    pub(crate) fn service(&self) -> NamedService {
        self.port.into_iter().fold(NamedService::new(&self.name), NamedService::port)
    }
}

/// The services in one value of the flag.
#[derive(Clone, Debug)]
pub(crate) struct ServiceList(pub(crate) Vec<ServiceSettings>);

/// Parses a value of the flag. An error never quotes a check, which may hold a secret.
pub(crate) fn parse(text: &str) -> Result<ServiceList, String> {
    let table: Table = toml::from_str(text).map_err(|error| format!("{}: {SHAPE}", error.message()))?;
    let services = table.iter().map(|(name, settings)| read(name, settings));
    services.collect::<Result<_, _>>().map(ServiceList)
}

/// Turns the tables in a settings file into values of the flag. An error has the offset of its service.
pub(super) fn values_in(file: &str) -> Result<Vec<String>, (usize, String)> {
    #[derive(Deserialize)]
    struct File {
        service: BTreeMap<Spanned<String>, Value>,
    }
    let File { service: tables } = toml::from_str(file).map_err(|error| (0, error.message().into()))?;
    let value = |(name, settings): (Spanned<String>, Value)| {
        read(name.get_ref(), &settings).map_err(|why| (name.span().start, why))?;
        Ok(format!("{name} = {settings}", name = name.get_ref()))
    };
    tables.into_iter().map(value).collect()
}

fn read(name: &str, settings: &Value) -> Result<ServiceSettings, String> {
    let Value::Table(settings) = settings else {
        let name = excerpt(name);
        return Err(format!(
            "{name:?} is no table: put the settings of each service under [service.NAME], or {SHAPE}"
        ));
    };
    read_table(name, settings).map_err(|why| format!("service {:?}: {why}", excerpt(name)))
}

fn read_table(name: &str, settings: &Table) -> Result<ServiceSettings, String> {
    let (mut port, mut watch_port) = (None, None);
    let mut flags = Vec::new();
    for (key, value) in settings {
        // Templates often put quotes around each value.
        let text = value.as_str().map_or_else(|| value.to_string(), String::from);
        let flag = key.replace('_', "-");
        match flag.as_str() {
            "port" => port = Some(text.parse().map_err(|_| ServiceFault::Port.to_string())?),
            "watch-port" => watch_port = Some(text.parse().map_err(|_| format!("{key} is true or false"))?),
            // clap would quote the command.
            "health-cmd" if value.is_str() => drop(super::job::shell_command(&text)?),
            "health-cmd" => return Err(format!("{key} is one shell command in quotes")),
            "health-url" | "health-interval" | "health-timeout" | "health-fall" | "health-rise" => {}
            _ => return Err(unknown(key)),
        }
        if flag.starts_with("health-") {
            flags.push(format!("--{flag}={text}"));
        }
    }
    let health = health_of(&flags)?;
    health.refuse(port.is_none().then_some("add the port"))?;
    if !health.has_check() && !flags.is_empty() {
        return Err("it has settings of a check, but no health_cmd or health_url: add one".into());
    }
    let settings = ServiceSettings { name: name.into(), port, watch_port, health };
    settings.service().check().map_err(|fault| fault.to_string())?;
    Ok(settings)
}

fn health_of(flags: &[String]) -> Result<HealthArgs, String> {
    let command = HealthArgs::augment_args(Command::new("gms").no_binary_name(true));
    // The variables describe the member's own check, or a job's.
    let command = command.mut_args(|arg| arg.env(Resettable::Reset));
    let health = command.try_get_matches_from(flags).and_then(|it| HealthArgs::from_arg_matches(&it));
    health.map_err(|error| sentence(error).replace("--health-", "health_"))
}

fn unknown(key: &str) -> String {
    let key = excerpt(key);
    format!(
        "there is no setting {key:?}: a service has {SETTINGS}, and the member's settings go above the first [service.NAME]"
    )
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_file_and_the_flag_say_the_same() {
        let file = "[service.web]\nport = 8080\nhealth_cmd = \"\"\"\ntest \"a,b\"\ntrue\"\"\"\nhealth-interval = '2s'\n[service.worker]\n";
        let values = values_in(file).unwrap();
        let ServiceList(services) = parse(&values.join("\n")).unwrap();
        assert_eq!(services[0].service(), NamedService::new("web").port(8080));
        assert_eq!(services[0].health.health_cmd.as_deref(), Some("test \"a,b\"\ntrue"));
        assert_eq!(services[0].health.health_interval, Duration::from_secs(2));
        assert_eq!(services[0].health.health_rise, 2);
        assert_eq!(services[1].service(), NamedService::new("worker"));
        let (offset, _) = values_in(&format!("{file}port = 0")).unwrap_err();
        assert_eq!(&file[offset..], "worker]\n");
    }

    #[test]
    fn a_mistake_is_named_and_the_check_is_not_quoted() {
        for (text, wanted) in [
            ("web", "write NAME = {"),
            ("web = 8080", "is no table"),
            ("web.port = 0", "from 1 to 65535"),
            ("web.port = 65536", "from 1 to 65535"),
            ("web.port = 'http'", "from 1 to 65535"),
            ("'my web'.port = 1", "1 to 32 ASCII letters"),
            ("web.join = 'a'", "go above the first [service.NAME]"),
            ("web.health_cmd = true", "one shell command"),
            ("web.health_cmd = ''", "would always pass"),
            ("web.health_cmd = 'check s3cret &'", "ends with &"),
            ("web.health_cmd = 'https://host/s3cret'", "set health_url"),
            ("web.health_url = 's3cret'", "write a path"),
            ("web.health_url = '/s3cret'", "add the port"),
            ("web = { health_cmd = 's3cret', health_url = 'http://s3cret' }", "both set"),
            ("web.watch_port = 'never'", "true or false"),
            ("web.health_fall = 2", "no health_cmd"),
            ("web = { health_cmd = 'check s3cret', health_fall = 0 }", "health_fall"),
            ("web = { health_cmd = 'check s3cret', health_interval = 5 }", "health_interval"),
        ] {
            let why = parse(text).unwrap_err();
            assert!(why.contains(wanted) && !why.contains("s3cret"), "{text}: {why}");
        }
    }
}

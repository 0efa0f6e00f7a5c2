//! `gms config`: checks, explains and writes configuration files.

mod job_file;
mod named_files;

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::builder::Resettable;
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command, FromArgMatches as _};
use gms_text::{escape, excerpt};

use crate::args::environment::{blame_usage, is_set, without_empty_variables};
use crate::args::lists::split_member;
use crate::args::services::SERVICE;
use crate::args::settings::{
    Settings, USUAL_FILE, all_flags, is_packaged, known, named_file, trust, usual_file, without_effect,
};
use crate::args::usage::sentence;
use crate::args::{ConfigArgs, ConfigCommand, ConfigFileArgs, RunArgs, conflicts, short_names};
use crate::blocking::Background;
use crate::daemon::run::{
    check_access, check_addresses, check_bounds, check_services, short_join, take_private_files,
};
use crate::exit::{Code, Failure};
use crate::schedule::Expression;
use crate::{output, package};

/// It comes last, because a table takes all settings that follow it.
const SERVICE_TEMPLATE: &str = "
# A table for each service of this host. All other settings must stand above the first.
# [service.web]
# port = 8080
# health_url = \"/healthz\"
";

pub(crate) fn command(args: &ConfigArgs) -> Result<Code, Failure> {
    let run = all_flags();
    match &args.command {
        ConfigCommand::Check { which: ConfigFileArgs { file: None }, skip_files } if is_packaged() => {
            let (file, settings) = (Path::new(package::SETTINGS), Settings::of_package()?);
            let sources = settings.sources(file);
            check_settings(&sources, &settings, *skip_files, true)?;
            output::line(&format!("{sources} is correct"))?;
        }
        ConfigCommand::Show(ConfigFileArgs { file: None }) if is_packaged() => {
            let (file, settings) = (Path::new(package::SETTINGS), Settings::of_package()?);
            output::complain(&format!("these are the settings of {}", settings.sources(file)));
            output::stdout(show_settings(run, Some(file), &settings)?.as_bytes())?;
        }
        ConfigCommand::Check { which: ConfigFileArgs { file }, skip_files } => {
            let named = file.clone().or_else(named_file).inspect(|file| trust(file));
            let file = named.unwrap_or_else(|| PathBuf::from(USUAL_FILE));
            check(&file, *skip_files)?;
            output::line(&format!("{} is correct", file.display()))?;
        }
        ConfigCommand::Show(ConfigFileArgs { file }) => {
            output::stdout(
                show(run, file.clone().or_else(named_file).or_else(usual_file).as_deref())?.as_bytes(),
            )?;
        }
        ConfigCommand::Init => output::stdout(template(&run).as_bytes())?,
    }
    Ok(Code::Success)
}

/// Refuses a file with any mistake.
fn check(file: &Path, skip_files: bool) -> Result<(), Failure> {
    // A pipe can be read only once, so it counts as `gms.toml`.
    let read = gms_text::open_plain(file).and_then(|it| gms_text::bytes_from(it, gms_text::limits::TEXT));
    if let Some(bytes) = read.ok().filter(|bytes| job_file::is_one(bytes)) {
        let bytes = gms_text::bytes_from(bytes.as_slice(), gms_text::limits::SETTINGS).map_err(|error| {
            Failure::usage(format!("{} can't be read ({error}): shorten it", file.display()))
        })?;
        // The units of jobs and followers make this check before they run the file's command.
        if !skip_files && let Ok(about) = file.metadata() {
            gms_text::permissions::check_found(file, &about)
                .map_err(|why| Failure::usage(format!("{} can't be used: {why}", file.display())))?;
        }
        return job_file::check(file, &bytes);
    }
    let is_service = !skip_files && file == Path::new(package::SETTINGS) && package::unit_file().is_some();
    let settings = if is_service {
        Settings::of_package()?
    } else if skip_files {
        // Another host has other variables and users.
        Settings::read_draft(file)?
    } else {
        Settings::read(file)?.with_environment()?
    };
    check_settings(&settings.sources(file), &settings, skip_files, is_service)
}

/// Fails with all mistakes, and warns of doubtful values. `file` names the settings' sources in messages.
/// `skip_files` omits checks that depend on this host. `is_service` means that the packaged unit uses them.
fn check_settings(
    file: &str,
    settings: &Settings,
    skip_files: bool,
    is_service: bool,
) -> Result<(), Failure> {
    let in_file = |wrong: &str| format!("{file}: {}", excerpt(wrong));
    // The variables that count are in `settings` already.
    let all = settings.apply(all_flags()).mut_args(|arg| arg.env(Resettable::Reset));
    let mut all = short_names::fall_back(all, settings, false, |_| false);
    let refused = |error| Failure::usage(in_file(&sentence(error)));
    let matches = all.try_get_matches_from_mut(["run"]).map_err(refused)?;
    let mut args = RunArgs::from_arg_matches(&matches).map_err(refused)?;
    split_member(&mut args).iter().for_each(|doubt| output::warn(&in_file(doubt)));
    let mut wrong = Vec::from_iter(without_effect(&args));
    let warn_incomplete = |why: &str| {
        output::warn(&format!("{file} starts only with more flags or variables: {}", excerpt(why)))
    };
    if let Err(why) = conflicts::refuse_missing_check(settings, &matches) {
        // The unit's flags may have the command.
        if is_service && package::has_hidden_settings() { warn_incomplete(&why) } else { wrong.push(why) }
    }
    let variable_check = settings.check_variables();
    let is_contradictory = variable_check.is_err()
        || settings.origin("tls-cert").is_some()
        || settings.has("tls-cert") && settings.has("transport");
    if let Err(Failure { sentence, .. }) = variable_check.and_then(|()| check_access(&args)) {
        // Many files leave the key or the transport to a flag, but the shipped service has no flags.
        let is_mistake = if is_service { !package::has_hidden_settings() } else { is_contradictory };
        if is_mistake {
            wrong.push(sentence);
        } else {
            warn_incomplete(&sentence);
        }
    }
    wrong.extend(check_bounds(&args).err().map(|failure| failure.sentence));
    if !skip_files {
        let runtime = Background::start()?;
        let all =
            futures_util::future::join3(check_addresses(&args), short_join(&args), check_services(&args));
        let (address_check, few_voters, closed_ports) = runtime.handle.block_on(all);
        closed_ports.iter().for_each(|closed| output::warn(&format!("{file}: {closed}")));
        // A name server that hangs must not hold the end.
        runtime.stop(Duration::ZERO);
        if let Some(advice) = few_voters {
            warn_incomplete(&advice.to_string());
        }
        let mut http_ca = matches.get_one("http_ca").cloned();
        if is_service && let Some((why, next)) = take_private_files(&mut args, &mut http_ca) {
            output::warn(&format!("{why}: to check that too, {next}"));
        }
        skip_files_in_new_dirs(&mut args, is_service);
        let mut host_mistakes = named_files::check(&args, http_ca.as_ref());
        host_mistakes.extend(mistake_of_job(settings, &matches));
        if let Err(Failure { sentence, .. }) = address_check {
            // The unit may override the address of a file that all hosts share.
            if is_service && package::unit_file().is_some() && package::has_hidden_settings() {
                warn_incomplete(&sentence);
            } else {
                host_mistakes.push(sentence);
            }
        }
        if !host_mistakes.is_empty() {
            host_mistakes.push(String::from("if it is for another host, add --skip-files"));
        }
        wrong.extend(host_mistakes);
    }
    let mistakes = Vec::from_iter(wrong.iter().map(|it| in_file(it)));
    if mistakes.is_empty() { Ok(()) } else { Err(Failure::usage(mistakes.join("\n  "))) }
}

/// Returns why `gms lead` would refuse these settings on this host.
fn mistake_of_job(settings: &Settings, matches: &ArgMatches) -> Option<String> {
    if settings.has("time-zone") || is_set("GMS_TIME_ZONE") {
        return None;
    }
    let schedule = matches.get_one::<Expression>("schedule")?;
    conflicts::refuse_ignored_zone(schedule, |name| std::env::var(name).ok()).err()
}

/// The member creates its state directory, and systemd the service's. So files there can't be checked before.
fn skip_files_in_new_dirs(args: &mut RunArgs, is_service: bool) {
    let service_dir = is_service.then(|| PathBuf::from(package::STATE_DIR));
    for dir in args.member.state_dir.iter().chain(&service_dir).filter(|dir| !dir.exists()) {
        for file in [&mut args.outside.history_file, &mut args.outside.trace, &mut args.member.token_file] {
            file.take_if(|file| crate::files::is_in(file, dir));
        }
    }
}

/// Each setting with its value, and who set it.
fn show(run: Command, file: Option<&Path>) -> Result<String, Failure> {
    show_settings(run, file, &file.map_or_else(|| Ok(Settings::default()), Settings::read_draft)?)
}

fn show_settings(run: Command, file: Option<&Path>, settings: &Settings) -> Result<String, Failure> {
    let matches = settings.apply(without_empty_variables(run.clone())).try_get_matches_from(["run"]);
    let matches = matches.map_err(|error| Failure::usage(sentence(blame_usage(error, &run))))?;
    let mut text = String::new();
    let is_given = |flag: &str| settings.has(flag) || is_set(short_names::variable(flag));
    for row in known(&run) {
        let key = row.get_long().unwrap_or_default();
        // The member's check may come from the short names.
        let short = short_names::stand_in(key, false, is_given).filter(|short| is_given(short));
        let arg = known(&run).find(|arg| arg.get_long() == short.as_deref()).unwrap_or(row);
        let id = arg.get_id().as_str();
        let flag = arg.get_long().unwrap_or_default();
        let values: Vec<_> =
            matches.get_raw(id).into_iter().flatten().map(|value| value.to_string_lossy()).collect();
        let value = if values.is_empty() { default_in_help(arg) } else { values.join(",") };
        let from = match (matches.value_source(id), file) {
            (Some(ValueSource::EnvVariable), _) => {
                arg.get_env().unwrap_or_default().to_string_lossy().into_owned()
            }
            (_, Some(file)) if settings.has(flag) => {
                settings.origin(flag).unwrap_or(file).display().to_string()
            }
            _ => String::from("default"),
        };
        let _ = writeln!(text, "{:<22} {:<46} {}", key.replace('-', "_"), escape(&value), escape(&from));
    }
    Ok(text)
}

/// What a flag without a fixed value does: its help says so at the end, as in `[default: host name]`.
fn default_in_help(arg: &Arg) -> String {
    let help = arg.get_help().map(ToString::to_string).unwrap_or_default();
    let default = help.split_once("[default: ").and_then(|(_, end)| end.strip_suffix(']'));
    default.unwrap_or("-").to_owned()
}

/// A file in which every setting is explained and switched off.
fn template(run: &Command) -> String {
    let mut text = String::from(
        "# Settings of `gms run`, `gms lead`, `gms cron` and `gms lock`. Remove the # in front of those you need.\n\
         # Variables (GMS_NAME) win over this file, and flags (--name) over both.\n",
    );
    for arg in known(run).filter(|arg| arg.get_long() != Some(SERVICE)) {
        let help = arg.get_help().map(ToString::to_string).unwrap_or_default();
        let default = arg.get_default_values().first().map(|value| value.to_string_lossy().into_owned());
        let example = match (default, arg.get_value_names()) {
            _ if !arg.get_action().takes_values() => String::from("false"),
            (Some(default), _) => format!("{default:?}"),
            (None, Some([name, ..])) => format!("{:?}", name.as_str()),
            (None, _) => String::from("\"\""),
        };
        let _ = write!(
            text,
            "\n# {help}\n# {} = {example}\n",
            arg.get_long().unwrap_or_default().replace('-', "_")
        );
    }
    text + SERVICE_TEMPLATE
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A template that is switched on line by line must be a file, or its user is lost at once.
    #[test]
    fn the_template_has_each_setting_with_a_key_that_is_known() {
        let run = all_flags();
        let text = template(&run);
        for arg in known(&run) {
            let key = arg.get_long().unwrap().replace('-', "_");
            let line = if key == SERVICE { "\n# [service.".into() } else { format!("\n# {key} = ") };
            assert!(text.contains(&line), "{key}");
        }
    }

    #[test]
    fn a_file_that_run_would_refuse_is_wrong() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "member_timeout = \"1ms\"").unwrap();
        let refused = check(file.path(), true).unwrap_err();
        assert!(refused.sentence.contains("--member-timeout is 1ms"), "{refused}");
        std::fs::write(file.path(), "member_timeout = \"1s\"\nkey = \"/on/another/machine\"").unwrap();
        check(file.path(), true).unwrap();
    }

    #[test]
    fn a_job_file_that_is_too_large_is_told_so() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), format!("COMMAND=true\n{}", "# x\n".repeat(300_000))).unwrap();
        let refused = check(file.path(), true).unwrap_err();
        assert!(refused.sentence.contains("larger than 1 MiB"), "{refused}");
    }

    #[test]
    fn settings_are_shown_with_where_they_come_from() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "member_timeout = \"2s\"").unwrap();
        // The user's variables would win. A flag without any variable is no setting, so each gets an unset one.
        let unset = |arg: Arg| if arg.get_env().is_some() { arg.env("GMS_TEST_UNSET") } else { arg };
        let text = show(all_flags().mut_args(unset), Some(file.path())).unwrap();
        let line = |key: &str| text.lines().find(|line| line.starts_with(key)).unwrap().to_owned();
        assert!(
            line("member_timeout").contains("2s")
                && line("member_timeout").ends_with(file.path().to_str().unwrap())
        );
        assert!(line("cluster").ends_with("default"), "{text}");
        assert!(line("name").contains("host name"), "{text}");
        assert_eq!(text.lines().count(), known(&all_flags()).count(), "every setting is shown: {text}");
    }
}

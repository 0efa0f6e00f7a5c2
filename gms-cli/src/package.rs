//! Finds the settings of the Debian package's systemd service, so that `gms doctor` and `gms config` can
//! check them.
//!
//! It asks systemd for the unit's variables, and reads its environment files. A member never reads them
//! unasked.

use std::io::ErrorKind::{NotFound, PermissionDenied};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{env, fs};

use crate::environment_file::{Assignment, assignments};
use crate::exit::Failure;
use crate::output;
use crate::service_variables::withhold;

/// Where its member listens.
pub(crate) const SOCKET: &str = "/run/gms/gms.sock";
pub(crate) const SETTINGS: &str = "/etc/gms/gms.toml";
pub(crate) const USER: &str = "gms";
const DEFAULTS: &str = "/etc/default/gms";
pub(crate) const STATE_DIR: &str = "/var/lib/gms";
const UNIT: &str = "gms.service";
/// Where systemd puts the files of `LoadCredential=`.
pub(crate) const CREDENTIALS: &str = "/run/credentials/gms.service";
/// What the unit sets as it is shipped.
const SHIPPED: [(&str, &str); 3] =
    [("GMS_NOTIFY_EARLY", "true"), ("GMS_SOCKET", SOCKET), ("GMS_STATE_DIR", STATE_DIR)];

/// Whether `--at` has its default. An address that the user has named must never lead to another member.
static IS_DEFAULT: AtomicBool = AtomicBool::new(false);

/// Whether this user could not read a file of the service's variables.
static HAS_SKIPPED_FILE: AtomicBool = AtomicBool::new(false);

/// Whether this host has that file of the package. Our tests hide the package, which may be installed where they run.
pub(crate) fn has(file: impl AsRef<Path>) -> bool {
    env::var_os("GMS_TEST_NO_PACKAGE").is_none() && file.as_ref().exists()
}

/// Says that the user has named no member.
pub(crate) fn allow_socket() {
    IS_DEFAULT.store(true, Ordering::Relaxed);
}

pub(crate) fn is_socket_allowed() -> bool {
    IS_DEFAULT.load(Ordering::Relaxed)
}

/// The numbers of [`USER`].
pub(crate) struct Ids {
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    pub(crate) groups: Vec<u32>,
}

/// Returns `None` if this host lacks that user.
pub(crate) fn ids() -> Option<Ids> {
    let ask = |flag| -> Option<Vec<u32>> {
        let output = withhold(&mut Command::new("id")).args([flag, USER]).output().ok()?;
        String::from_utf8_lossy(&output.stdout).split_whitespace().map(|id| id.parse().ok()).collect()
    };
    Some(Ids { uid: ask("-u")?.pop()?, gid: ask("-g")?.pop()?, groups: ask("-G")? })
}

/// Whether the service runs as [`USER`], with no other groups than that user's.
pub(crate) fn has_shipped_user() -> bool {
    let is_shipped = |line: &str| match line.split_once('=') {
        Some(("User", user)) => user == USER,
        Some(("Group" | "SupplementaryGroups" | "AmbientCapabilities", list)) => list.is_empty(),
        _ => true,
    };
    ask_systemd().is_none_or(|properties| properties.lines().all(is_shipped))
}

/// A variable that the service gets.
pub(crate) struct Variable {
    pub(crate) name: String,
    pub(crate) value: String,
    pub(crate) file: PathBuf,
}

impl Variable {
    fn new(name: &str, value: &str, file: impl Into<PathBuf>) -> Self {
        Self { name: name.into(), value: value.into(), file: file.into() }
    }
}

/// Returns the variables that systemd gives the service. A later one wins.
pub(crate) fn variables() -> Result<Vec<Variable>, Failure> {
    if is_reloading() {
        // systemd has passed them on, even from files that the service's user may not read.
        let own = env::vars_os()
            .filter_map(|(name, value)| Some(Variable::new(name.to_str()?, value.to_str()?, UNIT)));
        return Ok(own.collect());
    }
    let Some(properties) = ask_systemd() else { return shipped_variables() };
    let values = |prefix: &'static str| properties.lines().filter_map(move |line| line.strip_prefix(prefix));
    let words = |prefix| values(prefix).filter_map(shlex::split).flatten();
    if values("NeedDaemonReload=").any(|value| value == "yes") {
        output::warn("systemd has not read the last change to gms.service: run systemctl daemon-reload");
    }
    // systemd does not say which drop-in has set a variable.
    let has_drop_ins = words("DropInPaths=").next().is_some();
    let unit = if has_drop_ins { UNIT } else { values("FragmentPath=").next().unwrap_or(UNIT) };
    let mut all = Vec::new();
    for word in words("Environment=") {
        all.extend(word.split_once('=').map(|(name, value)| Variable::new(name, value, unit)));
    }
    // systemd only names these files, and reads them at each start. They win over `Environment=`.
    for (pattern, _) in values("EnvironmentFiles=").filter_map(|it| it.rsplit_once(" (ignore_errors=")) {
        for file in matching(pattern) {
            all.extend(variables_in(&file)?);
        }
    }
    for unset in words("UnsetEnvironment=") {
        all.retain(|it| unset != it.name && unset != format!("{}={}", it.name, it.value));
    }
    Ok(all)
}

/// Whether the service may have flags, or variables that [`variables`] could not read.
pub(crate) fn has_hidden_settings() -> bool {
    let command = format!("/usr/bin/gms run --config {SETTINGS}");
    if HAS_SKIPPED_FILE.load(Ordering::Relaxed) {
        return true;
    }
    if let Some(properties) = ask_systemd() {
        return !properties.contains(&format!("argv[]={command} ;"));
    }
    // systemd does not answer in a chroot or without D-Bus. Then only the shipped unit is known.
    let is_shipped = |line: &str| match line.split_once('=') {
        Some(("ExecStart", value)) => value == command,
        Some(("EnvironmentFile", file)) => file.ends_with(DEFAULTS),
        Some(("Environment", list)) => {
            list.split(' ').all(|it| it.split_once('=').is_some_and(|pair| SHIPPED.contains(&pair)))
        }
        _ => true,
    };
    let has_drop_ins = |root| Path::new(&format!("{root}/systemd/system/{UNIT}.d")).exists();
    let unit = unit_file().and_then(|file| crate::files::read_text(&file).ok());
    ["/etc", "/run", "/usr/lib"].into_iter().any(has_drop_ins)
        || !unit.is_some_and(|it| it.lines().all(is_shipped))
}

/// Whether this process is a command of the service itself, as in `ExecReload=`.
fn is_reloading() -> bool {
    let is_in_unit = |groups: String| groups.split(['/', '\n']).any(|name| name == UNIT);
    env::var_os("MAINPID").is_some() && fs::read_to_string("/proc/self/cgroup").is_ok_and(is_in_unit)
}

/// Returns the unit's properties, with its drop-ins applied and its specifiers expanded.
fn ask_systemd() -> Option<String> {
    let wanted = "LoadState,NeedDaemonReload,FragmentPath,DropInPaths,Environment,EnvironmentFiles,UnsetEnvironment,\
                  ExecStart,User,Group,SupplementaryGroups,AmbientCapabilities";
    let output =
        withhold(&mut Command::new("systemctl")).args(["show", UNIT, "--property", wanted]).output().ok()?;
    let properties = String::from_utf8_lossy_owned(output.stdout);
    // In a chroot, systemctl succeeds without an answer.
    properties.lines().any(|line| line == "LoadState=loaded").then_some(properties)
}

/// Returns the file of the member's unit, if this host has one.
pub(crate) fn unit_file() -> Option<PathBuf> {
    let units = ["/etc", "/usr/lib", "/lib"].map(|root| Path::new(root).join("systemd/system").join(UNIT));
    units.into_iter().find(|unit| has(unit))
}

/// Returns the package's own variables, for a host without a running systemd, such as an image.
fn shipped_variables() -> Result<Vec<Variable>, Failure> {
    let mut all = Vec::new();
    if let Some(unit) = unit_file() {
        output::warn("systemctl can't show gms.service, so any changes to that unit are left out");
        all.extend(SHIPPED.map(|(name, value)| Variable::new(name, value, &unit)));
    }
    all.extend(variables_in(Path::new(DEFAULTS))?);
    Ok(all)
}

/// Expands wildcards. Without a match it returns the pattern, so that reading it tells why.
fn matching(pattern: &str) -> Vec<PathBuf> {
    let options = glob::MatchOptions { require_literal_leading_dot: true, ..glob::MatchOptions::new() };
    let files: Vec<_> = glob::glob_with(pattern, options).into_iter().flatten().flatten().collect();
    if files.is_empty() { vec![pattern.into()] } else { files }
}

fn variables_in(file: &Path) -> Result<Vec<Variable>, Failure> {
    let mut all = Vec::new();
    for Assignment { line, name, value, misreading } in assignments(&read(file)?) {
        if let Some(why) = misreading.filter(|_| value.is_ok()) {
            return Err(Failure::usage(format!("{}, line {line}: {why}", file.display())));
        }
        match value {
            Ok(value) => all.push(Variable::new(&name, &value, file)),
            Err(why) => output::warn(&format!("{}, line {line}: {why}", file.display())),
        }
    }
    Ok(all)
}

fn read(file: &Path) -> Result<Vec<u8>, Failure> {
    let name = file.display();
    // systemd reads it as root, so this counts even if this user can't.
    if let Ok(about) = file.metadata() {
        gms_text::permissions::check_named(file, &about)
            .map_err(|why| Failure::usage(format!("{name} can't be used: {why}")))?;
    }
    match gms_text::open(file).and_then(|it| gms_text::bytes_from(it, gms_text::limits::TEXT)) {
        Err(error) if error.kind() == NotFound => Ok(Vec::new()),
        Err(error) if error.kind() == PermissionDenied => {
            HAS_SKIPPED_FILE.store(true, Ordering::Relaxed);
            output::warn(&format!("this user may not read {name}, so its settings are left out: use sudo"));
            Ok(Vec::new())
        }
        bytes => bytes.map_err(|error| {
            Failure::usage(format!("{name} can't be read ({error}): repair it, or name a file of settings"))
        }),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_shipped_variables_match_the_unit() {
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/systemd/gms.service");
        let unit = std::fs::read_to_string(file).unwrap();
        let lists = unit.lines().filter_map(|line| line.strip_prefix("Environment="));
        let set: Vec<_> =
            lists.flat_map(|list| list.split(' ')).filter_map(|it| it.split_once('=')).collect();
        assert_eq!(set, super::SHIPPED);
    }
}

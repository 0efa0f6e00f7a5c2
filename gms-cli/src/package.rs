//! The files of the Debian package, for commands that look at its member. A member never reads them unasked.

use std::fs;
use std::io::ErrorKind::{NotFound, PermissionDenied};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use crate::environment_file::assignments;
use crate::exit::Failure;
use crate::{files, output};

/// Where its member listens.
pub(crate) const SOCKET: &str = "/run/gms/gms.sock";
pub(crate) const SETTINGS: &str = "/etc/gms/gms.toml";
pub(crate) const USER: &str = "gms";
const DEFAULTS: &str = "/etc/default/gms";
/// Where systemd looks for units. An earlier folder hides a file of the same name in a later one.
const UNITS: [&str; 4] =
    ["/etc/systemd/system", "/run/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system"];

/// Whether `--at` has its default. An address that the user has named must never lead to another member.
static IS_DEFAULT: AtomicBool = AtomicBool::new(false);

/// Says that the user has named no member.
pub(crate) fn allow_socket() {
    IS_DEFAULT.store(true, Ordering::Relaxed);
}

pub(crate) fn is_socket_allowed() -> bool {
    IS_DEFAULT.load(Ordering::Relaxed)
}

/// A variable that the service gets.
pub(crate) struct Variable {
    pub(crate) name: String,
    pub(crate) value: String,
    pub(crate) file: PathBuf,
}

/// What `gms.service`, its drop-ins and their files of variables set. A later one wins.
pub(crate) fn variables() -> Result<Vec<Variable>, Failure> {
    let (mut all, mut named) = (Vec::new(), Vec::new());
    let units = unit_files();
    if units.is_empty() {
        named.push(PathBuf::from(DEFAULTS));
    }
    for file in units {
        for line in read(&file)?.replace("\\\n", " ").lines() {
            match line.split_once('=').map(|(key, value)| (key.trim(), value.trim())) {
                Some(("Environment", "")) => all.clear(),
                Some(("Environment", list)) => all.extend(words(list).iter().filter_map(|word| {
                    let (name, value) = word.split_once('=')?;
                    Some(Variable { name: name.into(), value: value.into(), file: file.clone() })
                })),
                Some(("EnvironmentFile", "")) => named.clear(),
                Some(("EnvironmentFile", path)) => named.push(path.trim_start_matches('-').into()),
                _ => {}
            }
        }
    }
    // The files win over `Environment=`, wherever that stands: see systemd.exec(5).
    for file in named {
        let set = assignments(&read(&file)?).into_iter();
        all.extend(
            set.filter_map(|(_, name, value)| Some(Variable { name, value: value?, file: file.clone() })),
        );
    }
    Ok(all)
}

/// The unit, and then its drop-ins by name.
fn unit_files() -> Vec<PathBuf> {
    let unit = UNITS.iter().map(|folder| Path::new(folder).join("gms.service")).find(|file| file.exists());
    let folders =
        UNITS.iter().filter_map(|folder| fs::read_dir(Path::new(folder).join("gms.service.d")).ok());
    let mut drop_ins: Vec<_> = folders.flatten().flatten().map(|entry| entry.path()).collect();
    drop_ins.retain(|file| unit.is_some() && file.extension().is_some_and(|it| it == "conf"));
    drop_ins.sort_by(|one, other| one.file_name().cmp(&other.file_name()));
    drop_ins.dedup_by(|one, other| one.file_name() == other.file_name());
    unit.into_iter().chain(drop_ins).collect()
}

fn read(file: &Path) -> Result<String, Failure> {
    let name = file.display();
    match files::read_text(file) {
        Err(error) if error.kind() == NotFound => Ok(String::new()),
        Err(error) if error.kind() == PermissionDenied => {
            output::warn(&format!("this user may not read {name}, so its settings are left out: use sudo"));
            Ok(String::new())
        }
        text => text.map_err(|error| {
            Failure::usage(format!("{name} can't be read ({error}): repair it, or name a file of settings"))
        }),
    }
}

/// Splits at spaces that are not within quotes.
fn words(list: &str) -> Vec<String> {
    let (mut words, mut quote) = (vec![String::new()], None);
    for c in list.chars() {
        match (quote, c) {
            (None, '"' | '\'') => quote = Some(c),
            (Some(open), _) if c == open => quote = None,
            (None, ' ' | '\t') => words.push(String::new()),
            _ => words.last_mut().into_iter().for_each(|word| word.push(c)),
        }
    }
    words
}

//! Judges who may read and write a file, and says whose file is in the way.
//!
//! A file that names commands gives its writers the rights of this process, and a secret gives its
//! readers those of a member. So [`check_writers`] and [`check_secret`] refuse files that are open to
//! other users. Groups don't count: a service's group may need a key, and many systems give each user
//! a group and the umask 002.
//!
//! A container can't change the owner or the mode of what is mounted read-only, so such a file passes.
//!
//! Errors are clauses with the step that cures them, and the caller adds the file's name.

mod mounts;

use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

pub use rustix::fs::Access;
use rustix::fs::{AtFlags, CWD, accessat};
use rustix::io::Errno;
use rustix::process::geteuid;

use crate::escape::{argument, escape};

const ROOT: u32 = 0;
const ALL_READ: u32 = 0o004;
const ALL_WRITE: u32 = 0o002;
const ALL_ENTER: u32 = 0o001;
/// Linux follows no more links in one path.
const LINKS_MAX: usize = 40;

/// Refuses a file or a folder that another user may write.
///
/// Take `about` from the open file, because its name may lead to another by now. `service` is a further
/// user to trust: the one for whom this process only checks the file.
///
/// # Errors
///
/// Names the owner and the step.
pub fn check_writers(path: &Path, about: &Metadata, service: Option<u32>) -> Result<(), String> {
    let me = geteuid().as_raw();
    let caller = std::env::var("SUDO_UID").ok().and_then(|uid| uid.parse().ok());
    // In a user namespace, root's files can have another number. That owner could replace any file.
    let system = fs::metadata("/").ok().map(|it| it.uid());
    let is_trusted = |uid| [Some(ROOT), Some(me), caller, system, service].contains(&Some(uid));
    let name = quoted(path);
    // The owner of a link chooses which file is read.
    if let Ok(link) = path.symlink_metadata()
        && link.is_symlink()
        && !is_trusted(link.uid())
        && !mounts::is_read_only(&path.with_file_name("."))
    {
        let owner = user_name(link.uid());
        return Err(format!("this link belongs to {owner}: if you trust it, run chown -h root {name}"));
    }
    let is_foreign = !is_trusted(about.uid());
    let is_open = about.mode() & ALL_WRITE != 0;
    if !(is_foreign || is_open) || !keeps_what_others_write(about) {
        return Ok(());
    }
    let is_same_file = fs::metadata(path).is_ok_and(|it| (it.dev(), it.ino()) == (about.dev(), about.ino()));
    if is_same_file && mounts::is_read_only(path) {
        return Ok(());
    }
    // This process must still be able to read the file afterwards.
    let heir = user_name(if about.mode() & ALL_READ == 0 { me } else { ROOT });
    let (writer, step) = match (is_foreign, is_open) {
        (true, true) => ("every user", format!("chown {heir} {name} && chmod o-w {name}")),
        (true, false) => ("that user", format!("chown {heir} {name}")),
        (false, _) => ("every user", format!("chmod o-w {name}")),
    };
    let way_out = if is_foreign && me != ROOT { " as root, or use a copy of your own" } else { "" };
    let (owner, me) = (user_name(about.uid()), user_name(me));
    Err(format!(
        "it belongs to {owner}, and {writer} may write it to run commands as {me}: if you trust it, run {step}{way_out}"
    ))
}

/// Whether another user could write it by its name. That leaves out `/dev/null`, terminals and a shell's pipes.
fn keeps_what_others_write(about: &Metadata) -> bool {
    if !about.file_type().is_fifo() {
        return about.is_file() || about.is_dir();
    }
    // All pipes without a name are on one device.
    let sample = io::pipe().and_then(|(end, _)| File::from(OwnedFd::from(end)).metadata());
    !sample.is_ok_and(|sample| sample.dev() == about.dev())
}

/// Refuses a secret that every user may read or replace. Pipes pass, and so does a missing file.
///
/// # Errors
///
/// Names the owner and the step.
pub fn check_secret(path: &Path) -> Result<(), String> {
    let Ok(real) = path.canonicalize() else { return Ok(()) };
    let Ok(about) = real.metadata() else { return Ok(()) };
    let is_open = about.is_file() && about.mode() & (ALL_READ | ALL_WRITE) != 0;
    let lets_all_enter = |folder: &Path| folder.metadata().is_ok_and(|it| it.mode() & ALL_ENTER != 0);
    if !is_open || !real.ancestors().skip(1).all(lets_all_enter) || mounts::is_read_only(&real) {
        return Ok(());
    }
    let (me, name) = (geteuid().as_raw(), quoted(path));
    let step = if me == ROOT || me == about.uid() {
        format!("chmod 600 {name}")
    } else {
        // The mode alone would lock this process out too.
        format!("chown {} {name} && chmod 600 {name}", user_name(me))
    };
    let verb = if about.mode() & ALL_READ == 0 { "replace" } else { "read" };
    Err(format!("every user may {verb} this secret, which {}: run {step}", ownership(&about)))
}

/// Tests without a change whether this thread may use `path`, or create it if it is missing.
///
/// # Errors
///
/// Only `PermissionDenied`, as [`explain`] words it.
pub fn check_access(path: &Path, access: Access) -> io::Result<()> {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.into());
    let mut needed = access;
    for place in path.ancestors() {
        match accessat(CWD, place, needed, AtFlags::EACCESS) {
            Err(Errno::ACCESS) => return Err(explain(place, ErrorKind::PermissionDenied.into())),
            Err(Errno::NOENT) if access.contains(Access::WRITE_OK) => {
                needed = Access::WRITE_OK | Access::EXEC_OK;
            }
            _ => break,
        }
    }
    Ok(())
}

/// Adds to `PermissionDenied` which file or folder is in the way, and whose it is. Other errors stay.
pub fn explain(path: &Path, error: io::Error) -> io::Error {
    if error.kind() != ErrorKind::PermissionDenied {
        return error;
    }
    let Some((obstacle, about)) = obstacle(path) else { return error };
    let (me, name) = (this_user(), obstacle.to_string_lossy());
    let why = format!("permission denied to {me}, because {} {}", escape(&name), ownership(&about));
    io::Error::new(ErrorKind::PermissionDenied, why)
}

/// Returns the file itself, or else the last folder on the way to it that this process can see.
fn obstacle(path: &Path) -> Option<(PathBuf, Metadata)> {
    let mut path = std::path::absolute(path).ok()?;
    for _ in 0..LINKS_MAX {
        let (place, about) = path.ancestors().find_map(|it| Some((it, it.symlink_metadata().ok()?)))?;
        if !about.is_symlink() {
            return Some((place.into(), about));
        }
        path = place.with_file_name(place.read_link().ok()?);
    }
    None
}

/// The name of this thread's user, for a `chown`.
pub fn this_user() -> String {
    user_name(geteuid().as_raw())
}

/// Continues a sentence that begins with a file's name.
pub fn ownership(about: &Metadata) -> String {
    format!("belongs to {} and has mode {:03o}", user_name(about.uid()), about.mode() & 0o777)
}

/// Returns a path in the form in which it can be pasted into a shell command.
pub fn quoted(path: &Path) -> String {
    argument(&escape(&path.to_string_lossy()))
}

/// Returns the number if `/etc/passwd` lacks the user, because a library must start no `getent`.
fn user_name(uid: u32) -> String {
    let number = uid.to_string();
    let users = fs::read("/etc/passwd").unwrap_or_default();
    let users = String::from_utf8_lossy(&users);
    let line = users.lines().find(|line| line.split(':').nth(2) == Some(&number));
    line.and_then(|line| line.split(':').next()).map_or(number, String::from)
}

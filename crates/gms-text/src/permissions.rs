//! Judges who may read and write a file, and says whose file is in the way.
//!
//! A file that names commands gives its writers the rights of this process, and a secret gives its
//! readers those of a member. Three rules follow:
//!
//! - [`check_found`]: nobody has vouched for a file that GMS finds by itself, so no stranger may own it.
//! - [`check_named`]: an operator who names a file trusts its owner, such as a deploy account.
//! - [`check_secret`]: not every user may read a secret.
//!
//! None passes a file that every user may write. Groups don't count: a service's group may need a key, and
//! many systems give each user a group and the umask 002.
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
use std::sync::LazyLock;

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
/// Docker and Podman put a container's secrets here, with the mode 444, and often on a writable mount.
const CONTAINER_SECRETS: &str = "/run/secrets";

/// Refuses a file or a folder that another user owns, or that every user may write.
///
/// Take `about` from the open file, because its name may lead to another by now.
///
/// # Errors
///
/// Names the owner and the step.
pub fn check_found(path: &Path, about: &Metadata) -> Result<(), String> {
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
    if !(is_foreign || is_open) || !can_change(path, about) {
        return Ok(());
    }
    if !is_foreign {
        return Err(open_to_all(path));
    }
    if identified(about.uid()).is_none() {
        return Err(
            "its owner may be any user outside this user namespace: if you trust it, mount it read-only"
                .into(),
        );
    }
    let me = geteuid().as_raw();
    // This process must still be able to read the file afterwards.
    let heir = user_name(if about.mode() & ALL_READ == 0 { me } else { ROOT });
    let (writer, step) = if is_open {
        ("every user", format!("chown {heir} {name} && chmod o-w {name}"))
    } else {
        ("that user", format!("chown {heir} {name}"))
    };
    let way_out = if me == ROOT { "" } else { " as root, or use a copy of your own" };
    let (owner, me) = (user_name(about.uid()), user_name(me));
    Err(format!(
        "it belongs to {owner}, and {writer} may write it to run commands as {me}: if you trust it, run {step}{way_out}"
    ))
}

/// Refuses a file that every user may write. Anybody may own it.
///
/// # Errors
///
/// Names the step.
pub fn check_named(path: &Path, about: &Metadata) -> Result<(), String> {
    let is_sheltered = || path.canonicalize().is_ok_and(|real| !all_can_reach(&real));
    if about.mode() & ALL_WRITE == 0 || is_sheltered() || !can_change(path, about) {
        return Ok(());
    }
    Err(open_to_all(path))
}

fn open_to_all(path: &Path) -> String {
    let (me, name) = (this_user(), quoted(path));
    format!("every user may write it to run commands as {me}: if you trust it, run chmod o-w {name}")
}

/// Whether a file's owner is root, this user or the caller of `sudo`.
fn is_trusted(owner: u32) -> bool {
    let caller = std::env::var("SUDO_UID").ok().and_then(|uid| uid.parse().ok());
    // In a user namespace, root's files can have another number. That owner could replace any file.
    let system = fs::metadata("/").ok().map(|it| it.uid());
    let trusted = [Some(ROOT), Some(geteuid().as_raw()), caller, system];
    identified(owner).is_some() && trusted.contains(&Some(owner))
}

/// Returns a uid that the kernel has reported, unless it may stand for any user.
///
/// In a user namespace, the kernel reports all users without a mapping as one, usually 65534: see
/// `user_namespaces(7)`. That may be this process's own number too.
pub fn identified(uid: u32) -> Option<u32> {
    static UNMAPPED: LazyLock<Option<u32>> = LazyLock::new(|| {
        let read = |path| fs::read_to_string(path).ok();
        let maps_all = read("/proc/self/uid_map")?.split_whitespace().eq(["0", "0", "4294967295"]);
        if maps_all {
            return None;
        }
        Some(read("/proc/sys/kernel/overflowuid").and_then(|it| it.trim().parse().ok()).unwrap_or(65534))
    });
    (Some(uid) != *UNMAPPED).then_some(uid)
}

/// Whether a user with the permission could change what this process reads from the file.
fn can_change(path: &Path, about: &Metadata) -> bool {
    let is_same_file = fs::metadata(path).is_ok_and(|it| (it.dev(), it.ino()) == (about.dev(), about.ino()));
    let is_read_only = is_same_file && mounts::is_read_only(path);
    keeps_what_others_write(about) && !is_read_only
}

/// Whether every user may enter all folders above a file. `real` has no links.
fn all_can_reach(real: &Path) -> bool {
    real.ancestors().skip(1).all(|folder| folder.metadata().is_ok_and(|it| it.mode() & ALL_ENTER != 0))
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
    let forbidden = if real.starts_with(CONTAINER_SECRETS) { ALL_WRITE } else { ALL_READ | ALL_WRITE };
    let is_open = about.is_file() && about.mode() & forbidden != 0;
    if !is_open || !all_can_reach(&real) || mounts::is_read_only(&real) {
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

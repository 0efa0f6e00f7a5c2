//! Resolves `--operators`, the Unix group that may give a member commands, beside root and its own user.
//!
//! It also reads the host's account database, in a way that works for a statically linked program.

use std::process::Command;

use gms_core::member::Access;
use gms_net::accounts::{Accounts, Group, Operators};

use super::guard::Awaited;
use crate::args::{HttpAddr, OutsideArgs};
use crate::exit::Failure;

/// The value of `--operators` that lifts the limit.
const EVERYONE: &str = "everyone";

/// The columns of the name and of the uid or gid, in both `passwd(5)` and `group(5)`.
pub(super) const NAME_FIELD: usize = 0;
pub(super) const ID_FIELD: usize = 2;
/// The column of a user's primary group in `passwd(5)`.
const GID_FIELD: usize = 3;

/// The value of `--operators`, unless it is empty.
pub(super) fn named(args: &OutsideArgs) -> Option<&str> {
    args.operators.as_deref().map(str::trim).filter(|name| !name.is_empty())
}

/// Returns the operators, and the means to look up the users that call the member.
pub(crate) fn accounts(args: &OutsideArgs) -> Result<Accounts, Failure> {
    let operators = match named(args) {
        None => Operators::Own,
        Some(EVERYONE) => Operators::Everyone,
        Some(name) => Operators::Group(group(name)?),
    };
    let name_of = |uid: u32| entry("passwd", &uid.to_string(), ID_FIELD)?.into_iter().next();
    Ok(Accounts::new(operators, name_of))
}

fn group(name: &str) -> Result<Group, Failure> {
    let id = name.parse().ok().or_else(|| entry("group", name, NAME_FIELD)?.get(ID_FIELD)?.parse().ok());
    // The largest number means "no group" to the kernel.
    let id = id.filter(|id| *id != u32::MAX).ok_or_else(|| {
        Failure::usage(format!(
            "--operators {name:?} is no group of this host: add it with groupadd, name another, or write {EVERYONE}"
        ))
    })?;
    // A container's image may lack `id`.
    let groups_of_user = |user: &str| groups(user).unwrap_or_else(|| Vec::from_iter(primary_group(user)));
    Ok(Group { name: name.into(), id, groups_of_user, groups_of_peer: crate::platform::peer_groups })
}

/// Asks `id` for all groups of a user.
pub(super) fn groups(user: &str) -> Option<Vec<u32>> {
    let output = Awaited::output(Command::new("id").args(["-G", "--", user])).ok()?;
    let text = String::from_utf8(output.stdout).ok().filter(|text| !text.is_empty())?;
    text.split_whitespace().map(|group| group.parse().ok()).collect()
}

fn primary_group(user: &str) -> Option<u32> {
    entry("passwd", user, NAME_FIELD)?.get(GID_FIELD)?.parse().ok()
}

pub(crate) fn is_this_user(name: &str) -> bool {
    let uid = rustix::process::geteuid().as_raw().to_string();
    entry("passwd", name, NAME_FIELD).is_some_and(|fields| fields.get(ID_FIELD) == Some(&uid))
}

/// Returns the fields for `key`. The local file comes first, because that needs no process.
fn entry(database: &str, key: &str, field: usize) -> Option<Vec<String>> {
    entry_in_file(database, key, field).or_else(|| entry_of_system(database, key))
}

/// Returns the fields of the line in `/etc/passwd` or `/etc/group` that has `key` in this `field`.
pub(super) fn entry_in_file(database: &str, key: &str, field: usize) -> Option<Vec<String>> {
    let text = std::fs::read(format!("/etc/{database}")).ok()?;
    rows(&text).into_iter().find(|fields| fields.get(field).is_some_and(|it| it == key))
}

/// Asks `getent`, because a statically linked program can't load the modules for LDAP and other directories.
///
/// The entry may spell the name differently: SSSD answers `app` with `app@corp.example`.
pub(super) fn entry_of_system(database: &str, key: &str) -> Option<Vec<String>> {
    let answer = Awaited::output(Command::new("getent").args([database, "--", key])).ok()?;
    rows(&answer.stdout).into_iter().next()
}

fn rows(bytes: &[u8]) -> Vec<Vec<String>> {
    // A user's full name may be in any encoding.
    String::from_utf8_lossy(bytes).lines().map(|line| line.split(':').map(String::from).collect()).collect()
}

/// Who can command a member with these settings.
pub(super) fn access(args: &OutsideArgs) -> Access {
    let is_on_loopback = matches!(args.http, HttpAddr::At(addr) if addr.ip().to_canonical().is_loopback());
    let has_open_port = is_on_loopback && args.http_secret.is_none();
    let has_world_writable_socket = args.socket.is_some() && args.socket_mode & 0o002 != 0;
    if named(args) != Some(EVERYONE) {
        Access::Operators
    } else if has_open_port || has_world_writable_socket {
        Access::Everyone
    } else {
        Access::Clients
    }
}

//! Looks users up. `getent` and `id` also know those of LDAP and other directories.

use std::process::{Command, Stdio};

use rustix::process::{getegid, geteuid};

use crate::daemon::guard::Identity;
use crate::daemon::jobs::Account;

/// The user of this process. In a container, it may have no name.
pub(super) fn own() -> Account {
    let uid = geteuid().as_raw().to_string();
    let home = || std::env::var("HOME").unwrap_or_else(|_| "/".into());
    let (name, home) =
        entry(&uid, 2).map_or_else(|| (uid.clone(), home()), |it| (it[0].clone(), it[5].clone()));
    Account { name, home, identity: None }
}

pub(super) fn named(name: &str) -> Result<Account, String> {
    let unknown = || format!("this host has no user {name:?}: add it, or name another");
    let [name, _, uid, gid, _, home, _] = entry(name, 0).ok_or_else(unknown)?;
    let (uid, gid) = uid.parse().ok().zip(gid.parse().ok()).ok_or_else(unknown)?;
    if uid == geteuid().as_raw() && (gid == getegid().as_raw() || !geteuid().is_root()) {
        return Ok(Account { name, home, identity: None });
    }
    let groups = ask("id", &["-G", "--", &name])
        .and_then(|text| text.split_whitespace().map(|group| group.parse().ok()).collect())
        .ok_or_else(|| format!("the groups of {name} are unknown: check that `id -G {name}` works"))?;
    Ok(Account { name, home, identity: Some(Identity { uid, gid, groups }) })
}

/// The fields of `passwd(5)` for the user that has `key` in this `field`.
fn entry(key: &str, field: usize) -> Option<[String; 7]> {
    let text =
        ask("getent", &["passwd", "--", key]).or_else(|| std::fs::read_to_string("/etc/passwd").ok())?;
    let fields = |line: &str| line.split(':').map(String::from).collect::<Vec<_>>().try_into().ok();
    text.lines().filter_map(fields).find(|fields: &[String; 7]| fields[field] == key)
}

fn ask(program: &str, args: &[&str]) -> Option<String> {
    let output = Command::new(program).args(args).stdin(Stdio::null()).output().ok()?;
    String::from_utf8(output.stdout).ok().filter(|text| !text.is_empty())
}

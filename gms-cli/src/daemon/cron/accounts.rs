//! Looks up the Unix account that a crontab's job runs as.
//!
//! It asks `getent` and `id`, which also know the users of LDAP and other directories.

use rustix::process::{getegid, geteuid};

use crate::daemon::guard::Identity;
use crate::daemon::jobs::Account;
use crate::daemon::operators::{ID_FIELD, NAME_FIELD, entry_in_file, entry_of_system, groups};

/// The user of this process. In a container, it may have no name.
pub(super) fn own() -> Account {
    let uid = geteuid().as_raw().to_string();
    let home = || std::env::var("HOME").unwrap_or_else(|_| "/".into());
    let (name, home) =
        entry(&uid, ID_FIELD).map_or_else(|| (uid.clone(), home()), |[name, .., home, _shell]| (name, home));
    Account { name, home, identity: None }
}

/// Looks up a user. The account has an `identity` only if this process must switch to that user.
pub(super) fn named(name: &str) -> Result<Account, String> {
    let unknown = || format!("this host has no user {name:?}: add it, or name another");
    // `getent` takes digits for a user's number, which cron does not.
    let is_named = |fields: &[String; 7]| fields[0] == name || name.parse::<u32>().is_err();
    let [name, _, uid, gid, _, home, _] = entry(name, NAME_FIELD).filter(is_named).ok_or_else(unknown)?;
    let (uid, gid) = uid.parse().ok().zip(gid.parse().ok()).ok_or_else(unknown)?;
    if uid == geteuid().as_raw() && (gid == getegid().as_raw() || !geteuid().is_root()) {
        return Ok(Account { name, home, identity: None });
    }
    let groups = groups(&name)
        .ok_or_else(|| format!("the groups of {name} are unknown: check that `id -G {name}` works"))?;
    Ok(Account { name, home, identity: Some(Identity { uid, gid, groups }) })
}

/// The fields of `passwd(5)` for the user that has `key` in this `field`.
fn entry(key: &str, field: usize) -> Option<[String; 7]> {
    entry_of_system("passwd", key).or_else(|| entry_in_file("passwd", key, field))?.try_into().ok()
}

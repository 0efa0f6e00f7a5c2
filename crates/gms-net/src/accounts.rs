//! Decides which users of this host may command a member: its *operators*.
//!
//! Any user can reach a port on loopback. So the kernel [names](SocketOwners) the user at the other end of
//! a connection, and [`Accounts`] compares it with root, the member's own user and the operators' group.
//! The HTTP API and the [transports without a key](Keyless) apply this one rule.

mod keyless;
mod owners;

use std::collections::BTreeMap;
use std::io;
use std::os::fd::BorrowedFd;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use gms_core::{Timestamp, clock};
use gms_text::permissions::identified;
use tokio::sync::watch;

pub use keyless::{Keyless, Refusal, Unprotected};
pub use owners::SocketOwners;

/// A hanging LDAP server must not hold up a request.
const LOOKUP_MAX: Duration = Duration::from_secs(2);
/// How long an account is remembered. The system may give its number to another, or change its groups.
const ACCOUNT_LASTS: Duration = Duration::from_secs(30);
/// Beyond this number, older accounts are forgotten.
const ACCOUNTS_MAX: usize = 1024;

/// Who may give commands.
#[derive(Clone, Debug, Default)]
pub enum Operators {
    /// Root and the member's own user.
    #[default]
    Own,
    /// These, and a Unix group.
    Group(Group),
    /// Every caller that may take a lock.
    Everyone,
}

/// The operators' group, and how to find its users.
#[derive(Clone, Debug)]
pub struct Group {
    /// The group as the settings name it.
    pub name: String,
    /// Its gid.
    pub id: u32,
    /// Returns the groups of the user with this name, from the account database. It may block.
    pub groups_of_user: fn(&str) -> Vec<u32>,
    /// Returns the supplementary groups of the process at the other end of a Unix socket.
    pub groups_of_peer: fn(BorrowedFd<'_>) -> io::Result<Vec<u32>>,
}

/// What the account database says of a user.
#[derive(Clone, Debug, Default)]
struct Account {
    name: Option<String>,
    is_in_group: bool,
}

/// A lookup of one user. The channel is closed once it has ended.
#[derive(Debug)]
struct Lookup {
    started_at: Timestamp,
    /// Has the previous result until then.
    result: watch::Receiver<Option<Account>>,
}

/// The operators of a member, and a cache of the users that have called it. Clones share the cache.
#[derive(Clone, Debug)]
pub struct Accounts {
    operators: Operators,
    name_of: fn(u32) -> Option<String>,
    lookups: Arc<Mutex<BTreeMap<u32, Lookup>>>,
}

impl Default for Accounts {
    fn default() -> Self {
        Self::new(Operators::Own, |_| None)
    }
}

impl Accounts {
    /// `name_of` returns the name of a uid. It may block.
    pub fn new(operators: Operators, name_of: fn(u32) -> Option<String>) -> Self {
        Self { operators, name_of, lookups: Arc::default() }
    }

    /// Returns who may give commands.
    pub const fn operators(&self) -> &Operators {
        &self.operators
    }

    /// Returns whether the user is an operator, or `None` while its groups are looked up for the first time.
    /// It never waits.
    pub fn is_operator_now(&self, uid: u32) -> Option<bool> {
        self.by_number(uid).or_else(|| Some(self.look_up(uid).borrow().as_ref()?.is_in_group))
    }

    /// Returns whether the user is an operator. It may wait for the account database.
    pub async fn is_operator(&self, uid: u32) -> bool {
        match self.by_number(uid) {
            Some(is_operator) => is_operator,
            None => self.account(uid).await.is_in_group,
        }
    }

    /// Returns the user's name. It waits for the account database only the first time.
    pub async fn name(&self, uid: u32) -> Option<String> {
        let known = self.look_up(uid).borrow().clone();
        match known {
            Some(account) => account.name,
            None => self.account(uid).await.name,
        }
    }

    /// Returns whether the user is an operator, unless that depends on its groups.
    pub fn by_number(&self, uid: u32) -> Option<bool> {
        let is_root_or_own = uid == 0 || uid == rustix::process::geteuid().as_raw();
        match self.operators {
            Operators::Own => Some(is_root_or_own),
            Operators::Group(_) => is_root_or_own.then_some(true),
            Operators::Everyone => Some(true),
        }
    }

    async fn account(&self, uid: u32) -> Account {
        let mut result = self.look_up(uid);
        let ended = async { while result.changed().await.is_ok() {} };
        // After a timeout, the previous result counts.
        let _ = tokio::time::timeout(LOOKUP_MAX, ended).await;
        result.borrow().clone().unwrap_or_default()
    }

    /// Returns a recent lookup, or starts one.
    fn look_up(&self, uid: u32) -> watch::Receiver<Option<Account>> {
        let now = clock::now();
        let is_fresh = |lookup: &Lookup| now.since(lookup.started_at) < ACCOUNT_LASTS;
        let mut lookups = self.lookups();
        let previous = match lookups.get(&uid) {
            Some(lookup) if is_fresh(lookup) => return lookup.result.clone(),
            Some(lookup) => lookup.result.borrow().clone(),
            None => None,
        };
        if lookups.len() >= ACCOUNTS_MAX {
            lookups.retain(|_, lookup| is_fresh(lookup));
        }
        let (sender, result) = watch::channel(previous.clone());
        let accounts = self.clone();
        let read = move || sender.send_replace(Some(accounts.read(uid, previous)));
        // Not on the runtime's pool, because the runtime waits for that when it stops.
        if std::thread::Builder::new().name("gms-user".into()).spawn(read).is_ok() {
            lookups.insert(uid, Lookup { started_at: now, result: result.clone() });
        }
        result
    }

    /// Asks the account database, which may block.
    fn read(&self, uid: u32, previous: Option<Account>) -> Account {
        let name = (self.name_of)(uid);
        let is_in_group = match (&self.operators, &name) {
            (Operators::Group(group), Some(name)) => (group.groups_of_user)(name).contains(&group.id),
            _ => false,
        };
        // Keep the old name if the lookup fails. Jobs belong to users by name, so this user would lose them.
        Account { name: name.or_else(|| previous?.name), is_in_group }
    }

    fn lookups(&self) -> MutexGuard<'_, BTreeMap<u32, Lookup>> {
        self.lookups.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the user at the other end of a Unix socket, from what the kernel has reported.
pub fn socket_peer(uid: u32, pid: Option<i32>) -> Option<u32> {
    // Older releases of gVisor describe the process that asks, in place of its peer.
    let is_this_process = pid == Some(rustix::process::getpid().as_raw_pid());
    if is_this_process { None } else { identified(uid) }
}

/// Where a member takes commands.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Entrance {
    /// A TCP port on loopback.
    Port,
    /// A Unix socket.
    Socket,
}

impl Entrance {
    /// Returns why this process could not recognise even its own user there, if so.
    pub fn why_blind(self) -> Option<&'static str> {
        if identified(rustix::process::geteuid().as_raw()).is_none() {
            return Some("every user outside its user namespace appears under the member's own uid");
        }
        let names_users = match self {
            Self::Port => SocketOwners::open().is_ok_and(|owners| owners.knows_tcp()),
            Self::Socket => !crate::platform::invents_peers(),
        };
        (!names_users).then_some("this system does not name them")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Only the user 70001 has a name, and it is in the group.
    fn with_group() -> Accounts {
        let groups_of_user = |name: &str| if name == "admin" { vec![3, 7] } else { vec![3] };
        let group = Group { name: "ops".into(), id: 7, groups_of_user, groups_of_peer: |_| Ok(Vec::new()) };
        Accounts::new(Operators::Group(group), |uid| (uid == 70_001).then(|| "admin".into()))
    }

    #[tokio::test]
    async fn root_the_own_user_and_the_group_are_operators() {
        let own = rustix::process::geteuid().as_raw();
        let everyone = Accounts::new(Operators::Everyone, |_| None);
        for (accounts, expected) in [
            (Accounts::default(), [true, true, false, false]),
            (with_group(), [true, true, true, false]),
            (everyone, [true; 4]),
        ] {
            for (uid, expected) in [0, own, 70_001, 70_002].into_iter().zip(expected) {
                assert_eq!(accounts.is_operator(uid).await, expected, "{uid}: {accounts:?}");
                assert_eq!(accounts.is_operator_now(uid), Some(expected), "{uid}: {accounts:?}");
            }
        }
    }

    #[test]
    fn a_peer_with_our_own_pid_is_unknown() {
        let own = std::process::id().cast_signed();
        assert_eq!([Some(own), Some(own + 1), None].map(|pid| socket_peer(0, pid)), [None, Some(0), Some(0)]);
    }

    #[test]
    fn a_name_outlasts_a_failed_lookup_but_the_group_does_not() {
        let previous = Account { name: Some("app".into()), is_in_group: true };
        let account = with_group().read(70_002, Some(previous));
        assert_eq!((account.name.as_deref(), account.is_in_group), (Some("app"), false));
    }
}

//! Holds the Unix group of `--operators`, and caches the names of the users that connect to the Unix socket.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::BorrowedFd;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use gms_core::{Timestamp, clock};
use tokio::sync::oneshot;

/// A hanging LDAP server must not hold up a request.
const LOOKUP_MAX: Duration = Duration::from_secs(2);
/// How long a user's name is remembered. The system may give the number to another.
const NAME_LASTS: Duration = Duration::from_secs(30);
/// Beyond this number, older names are forgotten.
const NAMES_MAX: usize = 1024;

/// What the program `gms` knows of its host's accounts.
#[derive(Debug)]
pub struct Accounts {
    /// The name and the number of the group of operators. Without one, every client that may write is an
    /// operator.
    pub(crate) operators: Option<(String, u32)>,
    user_name: fn(u32) -> Option<String>,
    pub(crate) peer_groups: fn(BorrowedFd<'_>) -> io::Result<Vec<u32>>,
    names: Mutex<BTreeMap<u32, (Timestamp, Option<String>)>>,
}

impl Default for Accounts {
    fn default() -> Self {
        Self::new(None, |_| None, |_| Ok(Vec::new()))
    }
}

impl Accounts {
    /// `user_name` may block. `peer_groups` gives the supplementary groups of a socket's peer.
    pub fn new(
        operators: Option<(String, u32)>,
        user_name: fn(u32) -> Option<String>,
        peer_groups: fn(BorrowedFd<'_>) -> io::Result<Vec<u32>>,
    ) -> Self {
        Self { operators, user_name, peer_groups, names: Mutex::default() }
    }

    pub(crate) const fn has_operators(&self) -> bool {
        self.operators.is_some()
    }

    pub(crate) async fn name_of(&self, uid: u32) -> Option<String> {
        let names = || self.names.lock().unwrap_or_else(PoisonError::into_inner);
        let is_fresh = |at: &Timestamp| clock::now().since(*at) < NAME_LASTS;
        if let Some((_, name)) = names().get(&uid).filter(|(at, _)| is_fresh(at)) {
            return name.clone();
        }
        let (look_up, (found, name)) = (self.user_name, oneshot::channel());
        // Not on the runtime's pool, because the runtime waits for that when the server stops.
        std::thread::Builder::new().name("gms-user".into()).spawn(move || found.send(look_up(uid))).ok()?;
        let name = tokio::time::timeout(LOOKUP_MAX, name).await.ok().and_then(Result::ok).flatten();
        let mut names = names();
        // Keep the old name if the lookup fails. Jobs belong to users by name, so this user would lose them.
        let name = name.or_else(|| names.remove(&uid)?.1);
        if names.len() >= NAMES_MAX {
            names.retain(|_, (at, _)| is_fresh(at));
        }
        names.insert(uid, (clock::now(), name.clone()));
        name
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_name_outlasts_a_failed_lookup() {
        let accounts = Accounts::default();
        accounts.names.lock().unwrap().insert(7, (Timestamp::from_millis(0), Some("app".into())));
        assert_eq!(accounts.name_of(7).await.as_deref(), Some("app"));
        assert_eq!(accounts.name_of(8).await, None);
    }
}

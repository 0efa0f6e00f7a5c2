//! Who has sent a request, and whether that is an operator.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd as _, BorrowedFd};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::http::StatusCode;
use axum::http::request::Parts;
use gms_core::{Timestamp, clock};
use tokio::sync::oneshot;

use crate::app::App;
use crate::peer::Peer;
use crate::problem::Problem;
use crate::runs::Party;
use crate::seat::Seat;

/// A directory that hangs must not hold up a request.
const LOOKUP_MAX: Duration = Duration::from_secs(2);
/// How long a user's name is remembered. The system may give the number to another.
const NAME_LASTS: Duration = Duration::from_secs(30);
/// Beyond this number, older names are forgotten.
const NAMES_MAX: usize = 1024;

/// What the program `gms` knows of its host's accounts.
#[derive(Debug)]
pub struct Accounts {
    /// The name and the number of the group of operators. Without one, whoever may write is an operator.
    operators: Option<(String, u32)>,
    user_name: fn(u32) -> Option<String>,
    peer_groups: fn(BorrowedFd<'_>) -> io::Result<Vec<u32>>,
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
        // If the directory fails, the user must not become another party and lose its jobs.
        let name = name.or_else(|| names.remove(&uid)?.1);
        if names.len() >= NAMES_MAX {
            names.retain(|_, (at, _)| is_fresh(at));
        }
        names.insert(uid, (clock::now(), name.clone()));
        name
    }
}

/// The sender of a request.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Caller {
    /// Its user, if it came to the socket.
    pub(crate) uid: Option<u32>,
    /// Its process, if it came to the socket from a PID namespace that the member sees.
    pub(crate) pid: Option<i32>,
    /// Its address, if it came to a port of ours.
    pub(crate) address: Option<SocketAddr>,
    pub(crate) has_secret: bool,
    pub(crate) is_operator: bool,
}

impl Caller {
    pub(crate) fn of(accounts: &Accounts, head: &Parts, has_secret: bool) -> Self {
        let socket = head.extensions.get::<Arc<Peer>>().map(|peer| &peer.socket);
        // The kernel noted these at the connect, so the process can't have become another since.
        let user = socket.and_then(|socket| socket.peer_cred().ok());
        let is_in = |group: u32| {
            socket.zip(user).is_some_and(|(socket, user)| {
                [0, rustix::process::geteuid().as_raw()].contains(&user.uid())
                    || user.gid() == group
                    || (accounts.peer_groups)(socket.as_fd()).is_ok_and(|groups| groups.contains(&group))
            })
        };
        Self {
            uid: user.map(|user| user.uid()),
            pid: user.and_then(|user| user.pid()).filter(|pid| *pid > 0),
            address: head.extensions.get::<Seat>().and_then(|seat| seat.address),
            has_secret,
            is_operator: has_secret || accounts.operators.as_ref().is_none_or(|(_, group)| is_in(*group)),
        }
    }

    /// Its standing as a claimant. A user has the same name on all hosts, but often another number.
    pub(crate) async fn party(&self, app: &App) -> Party {
        match self.uid {
            _ if self.is_operator => Party::Operator,
            Some(uid) => {
                Party::User(app.extras.accounts.name_of(uid).await.unwrap_or_else(|| uid.to_string()))
            }
            None => Party::Anyone,
        }
    }

    /// Tells it how to become an operator.
    pub(crate) fn refuse(&self, app: &App) -> Problem {
        let group = app.extras.accounts.operators.as_ref().map_or("", |(name, _)| name);
        let join = format!("use sudo, or join the group {group} and log in again");
        let detail = match (self.uid, app.extras.config.as_ref().and_then(|it| it.socket.as_ref())) {
            (Some(_), _) => format!("only operators may do this: {join}"),
            (None, Some(socket)) => format!(
                "only operators may do this, and the port can't tell who asks: {join}, and run gms with \
                 --at unix:{socket}; a browser needs a member with --http-secret"
            ),
            (None, None) => "only operators may do this, and the port can't tell who asks: start the member \
                             with --socket or --http-secret, and use that"
                .into(),
        };
        Problem::new(StatusCode::FORBIDDEN, detail).with_code("operators_only")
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

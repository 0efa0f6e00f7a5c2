//! The idle connections to one address.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use http_body_util::Full;
use hyper::body::Bytes;
use hyper::client::conn::http1::SendRequest;
use tokio::runtime::{self, Handle};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::error::ErrorKind;

const IDLE_MAX: usize = 32;
/// Members close a connection that is idle for 5 s.
const IDLE_TIMEOUT: Duration = Duration::from_secs(4);

pub(super) struct Connection {
    pub(super) sender: SendRequest<Full<Bytes>>,
    /// The address that it reached, if the host is a name.
    pub(super) peer: Option<SocketAddr>,
}

struct Idle {
    connection: Connection,
    since: Instant,
    /// The runtime that drives it, and may stand still while another one makes a request.
    runtime: runtime::Id,
}

/// Clones share the connections.
#[derive(Clone, Default)]
pub(super) struct Pool {
    state: Arc<Mutex<State>>,
    /// Notified when a request ends, and so may have left its connection here.
    ended: Arc<Notify>,
}

#[derive(Default)]
struct State {
    idle: Vec<Idle>,
    /// The number of requests under way, by path.
    pending: BTreeMap<String, usize>,
}

/// A request under way. If it gets no response, or its caller gives up, the idle connections close.
///
/// A firewall that has dropped one connection has probably dropped them all. Trying each would cost a
/// timeout, and the client's leases on jobs and locks would expire meanwhile.
pub(super) struct Attempt<'a> {
    pool: &'a Pool,
    path: String,
    keeps_idle: bool,
}

impl Attempt<'_> {
    pub(super) fn end(mut self, error: Option<&ErrorKind>) {
        // If no new connection opens, the idle ones are the last way to the member.
        //= docs/protocol.md#cl-11
        self.keeps_idle = matches!(error, None | Some(ErrorKind::Refused(_) | ErrorKind::Unreachable(_)));
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        let mut state = self.pool.lock();
        // Count this request out. The last one for a path leaves no entry.
        if let Some((path, count @ 2..)) = state.pending.remove_entry(&self.path) {
            state.pending.insert(path, count - 1);
        }
        if !self.keeps_idle {
            state.idle.clear();
        }
        self.pool.ended.notify_waiters();
    }
}

impl Pool {
    /// Starts a request. If it repeats one that is still under way, the idle connections close now.
    pub(super) fn attempt(&self, path: &str, may_be_retry: bool) -> Attempt<'_> {
        let mut state = self.lock();
        if may_be_retry && state.pending.contains_key(path) {
            state.idle.clear();
        }
        *state.pending.entry(path.into()).or_default() += 1;
        Attempt { pool: self, path: path.into(), keeps_idle: false }
    }

    /// Takes the newest connection to `peer`. Without a peer, a name gets none, and so is looked up again.
    pub(super) fn take(&self, peer: Option<SocketAddr>) -> Option<Connection> {
        let (idle, runtime) = (&mut self.lock().idle, Handle::current().id());
        idle.retain(|it| it.since.elapsed() < IDLE_TIMEOUT && !it.connection.sender.is_closed());
        let place = idle.iter().rposition(|it| it.runtime == runtime && it.connection.peer == peer)?;
        Some(idle.remove(place).connection)
    }

    /// Like [`Self::take`], but waits for the connection of a request to `path`, while one is under way.
    pub(super) async fn take_after(&self, path: &str, peer: Option<SocketAddr>) -> Option<Connection> {
        loop {
            let ended = self.ended.notified();
            let connection = self.take(peer);
            if connection.is_some() || !self.lock().pending.contains_key(path) {
                return connection;
            }
            ended.await;
        }
    }

    /// Keeps a connection whose last answer was read to its end.
    pub(super) fn put(&self, connection: Connection) {
        let idle = &mut self.lock().idle;
        if idle.len() == IDLE_MAX {
            idle.remove(0);
        }
        idle.push(Idle { connection, since: Instant::now(), runtime: Handle::current().id() });
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

//! Tests for `gms doctor` whether other members can open TCP connections to this one.
//!
//! A firewall that closes after the join goes unnoticed, because heartbeats and open connections
//! still pass. Only another host can find that out. So this member asks a few others to connect
//! back. They use its address in the view, so a question can't direct them anywhere else.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use gms_api::Inbound;
use gms_core::view::View;
use tokio::net::TcpSocket;
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use super::{Question, RunKeeper};

const ASKED_MAX: usize = 3;
/// Long enough to repeat a lost first packet.
const CONNECT_MAX: Duration = Duration::from_millis(2500);
/// If TCP is blocked, only the retry after half of this time gets its answer, in a datagram.
const ANSWER_MAX: Duration = Duration::from_secs(7);
/// How long a result is reused. Anyone may ask, so tests must not follow each other without bound.
const REUSE_FOR: Duration = Duration::from_millis(200);

/// The last result, with its time. It is locked during a test.
pub(super) type LastTest = Mutex<Option<(Instant, Inbound)>>;

impl RunKeeper {
    /// Asks other members to connect, the seeds first.
    pub(crate) async fn test_inbound(self) -> Inbound {
        let mut last = self.inbound.lock().await;
        if let Some((_, found)) = last.as_ref().filter(|(at, _)| at.elapsed() < REUSE_FOR) {
            return found.clone();
        }
        let Some(view) = self.control.view() else { return Inbound::default() };
        let mut others: Vec<_> = view.records().filter(|it| it.name != self.name).collect();
        others.sort_by_key(|it| !view.is_voter(&it.id));
        let mut asking = JoinSet::new();
        for other in others.into_iter().take(ASKED_MAX) {
            let (keeper, id, name) = (self.clone(), other.id, other.name.clone());
            asking.spawn(async move {
                (name, keeper.ask::<bool>(id, &Question::ConnectBack, ANSWER_MAX).await.ok())
            });
        }
        let (mut answers, mut found) = (asking.join_all().await, Inbound::default());
        answers.sort();
        for (name, answer) in answers {
            match answer {
                Some(true) => found.connected.push(name),
                Some(false) => found.blocked.push(name),
                None => {}
            }
        }
        last.insert((Instant::now(), found)).1.clone()
    }
}

/// Connects to the member that asks, and tells it the result. `me` is this member's name.
pub(super) async fn connect_back(
    view: Option<Arc<View>>,
    me: String,
    question: gms_core::Question,
) -> Option<()> {
    let view = view?;
    let (from, to) =
        (view.by_name(&me)?.endpoint.addr.ip(), view.member(&question.from)?.endpoint.check_addr);
    // A member sends from its advertised address if it can, and else from the source of its route. So try both.
    let mut routed_error = None;
    let either = async {
        tokio::select! {
            Ok(()) = connect(Some(from), to) => true,
            Ok(()) = async { connect(None, to).await.map_err(|error| routed_error = Some(error.kind())) } => true,
            else => false,
        }
    };
    let is_open = timeout(CONNECT_MAX, either).await.unwrap_or(false);
    // Other errors, such as a lack of descriptors, say nothing about the path.
    let is_known = is_open
        || matches!(
            routed_error,
            None | Some(
                ErrorKind::ConnectionRefused | ErrorKind::HostUnreachable | ErrorKind::PermissionDenied
            )
        );
    // The answer is true, false, or null for unknown.
    question.answer(serde_json::to_vec(&is_known.then_some(is_open)).ok()?).ok()
}

async fn connect(from: Option<IpAddr>, to: SocketAddr) -> io::Result<()> {
    let socket = if to.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    if let Some(ip) = from {
        socket.bind((ip, 0).into())?;
    }
    socket.connect(to).await.map(drop)
}

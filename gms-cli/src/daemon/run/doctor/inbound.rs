//! Tests whether the cluster can reach this host at the address that its member advertises.
//!
//! An answer proves little about that, because firewalls and NATs let answers through. Only the
//! coordinator contacts a stranger by itself: it sends each joiner a datagram and opens a new
//! connection to it. So the doctor asks to join, and notes which of the two arrive. It never answers
//! on that connection, so the coordinator drops the request without a view or an event.
//!
//! If a member holds the port, both go to that member. The coordinator drops the request in silence
//! when another process answers the connection, and rejects it when none does. A member that has
//! joined asks other members to connect to it instead.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use gms_api::client::Client;
use gms_core::diagnosis::{JoinCause, OwnSettings};
use gms_core::event::JoinRefusal;
use gms_core::member::{Endpoint, Member};
use gms_core::protocol::codec::{decode_datagram, decode_frame, encode_datagram, encode_frame};
use gms_core::protocol::message::{Answers, ClusterInfo, Datagram, DatagramBody, Frame, FrameBody, Header};
use gms_core::replicas::ReplicaSetup;
use gms_core::transport::{Destination, Incoming, Outgoing, Transport};
use tokio::time::{interval, sleep};

use super::ask::{AGAIN, PATIENCE, Question};
use super::{Finding, Grade};
use crate::args::{RunArgs, TransportName};
use crate::network;

const ABOUT: &str = "inbound";
/// How long a member may take to have others connect to it.
const MEMBER_TAKES_MAX: Duration = Duration::from_secs(10);

/// What came of a request to join.
#[derive(Debug, Default)]
struct Trial {
    /// Whether the coordinator got the request.
    is_sent: bool,
    /// Whether the coordinator's datagram arrived.
    datagram: bool,
    /// Whether its new connection arrived.
    connection: bool,
    /// The coordinator's rejection or redirection, which ends its tests.
    response: Option<FrameBody>,
}

/// Which of the coordinator's two tests reach this host.
#[derive(Clone, Copy, Default)]
struct Arrived {
    datagram: bool,
    connection: bool,
}

/// The request to join a cluster, and the transport that sends it.
#[derive(Clone, Copy)]
pub(super) struct Inbound<'a> {
    pub(super) args: &'a RunArgs,
    pub(super) transport: &'a dyn Transport,
    pub(super) question: &'a Question,
    /// The answer of a member of that cluster.
    pub(super) cluster: &'a ClusterInfo,
}

impl Inbound<'_> {
    /// Tests the path to `at`, which should lead to the transport.
    pub(super) async fn test(self, at: SocketAddr) -> Finding {
        let trial = self.ask_to_join(at, PATIENCE, true).await;
        match trial.response {
            _ if trial.datagram && trial.connection => {
                Finding::ok(ABOUT, format!("the cluster reaches this host at {at}"))
            }
            _ if !trial.is_sent => self.unreachable_coordinator(),
            None | Some(FrameBody::JoinRefused { reason: JoinRefusal::Unreachable(_) }) => {
                blocked(self.args, at, Arrived { datagram: trial.datagram, connection: trial.connection })
            }
            Some(FrameBody::JoinRefused { reason }) => unchecked(&reason.to_string(), "try again"),
            Some(_) => unchecked("the coordinator has changed", "try again"),
        }
    }

    /// Finds out what is missing at `at`, where the cluster can't reach the member that runs here.
    /// `patience` must exceed the time after which the coordinator gives up.
    pub(super) async fn explain(self, at: SocketAddr, patience: Option<Duration>) -> Finding {
        let Some(patience) = patience else { return blocked(self.args, at, Arrived::default()) };
        let trial = self.ask_to_join(at, patience, false).await;
        // If the member answers the connection and still can't join, it gets no datagrams.
        let connection = trial.is_sent && trial.response.is_none();
        blocked(self.args, at, Arrived { datagram: false, connection })
    }

    /// Asks to join as a member at `at`. `holds_port` says that the doctor itself listens there.
    async fn ask_to_join(self, at: SocketAddr, patience: Duration, holds_port: bool) -> Trial {
        let mut trial = Trial::default();
        let coordinator = Destination::Address(self.coordinator());
        let join = async || self.transport.send_frame(coordinator, self.join(at), PATIENCE).await.is_ok();
        trial.is_sent = join().await;
        let (mut again, end) = (interval(AGAIN), sleep(patience));
        again.reset();
        tokio::pin!(end);
        let (mut incoming, mut heartbeats) = (Vec::new(), Vec::new());
        while trial.is_sent && trial.response.is_none() && !(trial.datagram && trial.connection) {
            tokio::select! {
                // A joiner that connects from another address than it advertises gets one datagram
                // for each request, and no connection until it has answered one.
                _ = again.tick(), if holds_port => if trial.datagram {
                    drop(self.transport.send(&mut heartbeats).await);
                } else {
                    join().await;
                },
                Ok(()) = self.transport.receive(&mut incoming) => {
                    incoming.drain(..).for_each(|it| heartbeats.extend(self.note(&mut trial, it)));
                }
                () = &mut end => break,
            }
        }
        trial
    }

    fn coordinator(self) -> SocketAddr {
        self.cluster.membership.as_ref().expect("a witness is a member").endpoint.check_addr
    }

    /// Encodes the request. It claims no vote and has a name of its own, so it clashes with no member.
    fn join(self, at: SocketAddr) -> Bytes {
        let id = self.question.asker;
        let mut member = Member::new(id, format!("gms-doctor-{id}"), Endpoint::single(at));
        if self.question.is_from_replica() {
            ReplicaSetup::mark_non_voter(&mut member);
        }
        let body = FrameBody::Join {
            cluster_name: self.cluster.cluster_name.clone(),
            member: Box::new(member),
            timing: gms_core::config::TimingOverrides::default(),
            seeds: self.cluster.seeds.clone(),
        };
        let mut bytes = Vec::new();
        drop(encode_frame(&Frame { header: self.question.header(), body }, &mut bytes));
        bytes.into()
    }

    /// Records what has arrived. Returns the answer to the coordinator's datagram.
    fn note(self, trial: &mut Trial, incoming: Incoming) -> Option<Outgoing> {
        match incoming {
            Incoming::Check { .. } => trial.connection = true,
            Incoming::Frame { bytes, .. } => match decode_frame(&bytes).ok()?.body {
                // A redirection has no time of asking, unlike a late answer to a question.
                FrameBody::Coordinator(info) if info.asked.0 != 0 => {}
                body @ (FrameBody::Coordinator(_) | FrameBody::JoinRefused { .. }) => {
                    trial.response = Some(body);
                }
                _ => {}
            },
            Incoming::Datagram { from, bytes, .. } => {
                let Datagram { header, body } = decode_datagram(&bytes).ok()?;
                let DatagramBody::HeartbeatRequest { request, .. } = body else { return None };
                trial.datagram = true;
                let header =
                    Header { cluster: header.cluster, recipient: header.sender, ..self.question.header() };
                let body = DatagramBody::Heartbeat { answers: Answers::Request(request) };
                let mut bytes = Vec::new();
                encode_datagram(&Datagram { header, body }, &mut bytes).ok()?;
                return Some(Outgoing { to: from, bytes: bytes.into() });
            }
            _ => {}
        }
        None
    }

    fn unreachable_coordinator(self) -> Finding {
        let what = format!("advertises {}, which this host can't reach", self.coordinator());
        let next = "give this host a way to that address, or correct --advertise there";
        Finding::new(Grade::Problem, "coordinator", what, next)
    }
}

/// Tests TCP towards a member that has joined others. `view` is its own.
pub(super) async fn test_member(client: &Client, view: &gms_api::View) -> Option<Finding> {
    let me = view.members.iter().find(|it| it.name == view.me && view.members.len() > 1)?;
    let at: SocketAddr = me.addr.parse().ok()?;
    let found = client.clone().with_timeout(MEMBER_TAKES_MAX).inbound().await.unwrap_or_default();
    let what = format!("{} can't open TCP connections to {at}", found.blocked.join(", "));
    Some(match (&found.blocked[..], &found.connected[..]) {
        ([], []) => unchecked("no other member has tested it", "see gms status"),
        ([], _) => Finding::ok(ABOUT, format!("the cluster reaches this host at {at}")),
        // QUIC works without TCP.
        _ if view.transport.as_deref() == Some("quic") => {
            Finding::new(Grade::Warning, ABOUT, what + ", so takeovers will be slow", let_in(at, "TCP"))
        }
        _ => Finding::new(
            Grade::Problem,
            ABOUT,
            what + ", so this member could not join again",
            let_in(at, "TCP"),
        ),
    })
}

/// Says why the test did not run.
pub(super) fn unchecked(why: &str, next: &str) -> Finding {
    Finding::new(Grade::Note, ABOUT, format!("the path to this host was not checked: {why}"), next)
}

/// Names the cause, given which of the coordinator's two tests arrive at `at`.
fn blocked(args: &RunArgs, at: SocketAddr, Arrived { datagram, connection }: Arrived) -> Finding {
    let (what, protocols) = match (datagram, connection) {
        // Each new connection comes from a new port, so it gets a new entry in the NAT. Datagrams
        // keep their ports, and so they keep alive the entry that leads to the old inner address.
        (false, true) if !network::is_own(at.ip()) => {
            let what = format!(
                "the cluster's new connections arrive at {at}, but its datagrams don't: a NAT probably \
                 keeps old UDP entries, which lead to a former inner address"
            );
            let next = format!("{}, and check that it forwards UDP", delete_entries(at));
            return Finding::new(Grade::Problem, ABOUT, what, next);
        }
        (false, true) => (format!("the cluster's UDP datagrams don't arrive at {at}"), "UDP"),
        (true, _) if args.transport == TransportName::Quic => {
            (format!("the cluster can't open QUIC connections to {at}"), "UDP")
        }
        (true, _) => (format!("the cluster can't open TCP connections to {at}"), "TCP"),
        // Nothing tells a firewall from a NAT here, so the doctor knows no more than the member.
        (false, false) if network::is_own(at.ip()) => {
            let advice =
                JoinCause::Refused(JoinRefusal::Unreachable(at.to_string())).advice(&OwnSettings::default());
            return Finding::new(Grade::Problem, ABOUT, advice.what, advice.next);
        }
        (false, false) => (format!("the cluster can't reach {at}"), "UDP and TCP"),
    };
    let what = format!("{what}, although this host reaches the cluster");
    Finding::new(Grade::Problem, ABOUT, what, let_in(at, protocols))
}

/// Says how to let these protocols reach the member at `at`.
pub(super) fn let_in(at: SocketAddr, protocols: &str) -> String {
    let port = at.port();
    if network::is_own(at.ip()) {
        return format!("open this host's port {port} for {protocols} in each firewall, for any source port");
    }
    let forward =
        format!("correct --advertise, or let the NAT and its firewall pass port {port} for {protocols}");
    if protocols == "TCP" { forward } else { format!("{forward}; then {}", delete_entries(at)) }
}

fn delete_entries(at: SocketAddr) -> String {
    format!("run `conntrack -D -p udp --orig-port-dst {}` on the host that does the NAT", at.port())
}

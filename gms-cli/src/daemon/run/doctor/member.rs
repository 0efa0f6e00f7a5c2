//! Asks the member that holds the port how its own packets fare.
//!
//! The doctor's packets leave from another port, so a firewall or a NAT may treat them better than
//! the member's. The member already serves what it knows: why it can't join, which seeds it has
//! contact with, and which links lack UDP or TCP. A member that has just started shows the same
//! signs for a moment, so the doctor gives it time.

use std::net::SocketAddr;
use std::time::Duration;

use gms_api::client::Client;
use gms_api::{AnswerKind, EventKind};
use gms_core::clock;
use gms_core::protocol::message::ClusterInfo;
use gms_core::transport::Transport;
use tokio::time::sleep;

use super::ask::{AGAIN, PATIENCE, Question, ask};
use super::here::Here;
use super::inbound::{Inbound, let_in, test_member};
use super::seeds::Seed;
use super::{Finding, Grade};
use crate::args::{At, HttpAddr, RunArgs, Secret};
use crate::remote;

const ABOUT: &str = "member";
/// A coordinator gives a joiner a member timeout to answer, but at least this long.
const JOIN_TAKES_MIN: Duration = Duration::from_secs(2);
/// The longest member timeout that the doctor waits out.
const JOIN_TAKES_MAX: Duration = Duration::from_secs(10);
/// Enough of the member's last events to include the one that says what it waits for.
const EVENTS: usize = 20;

/// A client for the member that these settings describe.
pub(super) fn client(args: &RunArgs) -> Option<Client> {
    let socket = args.outside.socket.iter().map(|path| format!("unix:{}", path.display()));
    let port = if let HttpAddr::At(addr) = args.outside.http { Some(addr.to_string()) } else { None };
    let at = At { at: socket.chain(port).collect::<Vec<_>>().join(","), timeout: PATIENCE, http_ca: None };
    remote::client(&at, &Secret { http_secret: None }).ok()
}

/// Why the member has not joined yet.
struct JoinDelay {
    reason: String,
    /// The member's address, if the cluster can't reach it there.
    unreachable_at: Option<SocketAddr>,
}

/// The member that runs here.
pub(super) struct Running<'a> {
    here: Here<'a>,
    info: ClusterInfo,
    /// Its interface and its view, if it answers there.
    api: Option<(Client, gms_api::View)>,
}

impl<'a> Running<'a> {
    /// Connects to the member that has answered `info` at the port.
    pub(super) async fn new(here: Here<'a>, info: ClusterInfo) -> Self {
        let api = async {
            let client = client(here.args)?;
            // Another member of this host may have the default HTTP port.
            let view = client.view().await.ok().filter(|view| view.id == info.sender.to_string())?;
            Some((client, view))
        };
        Self { here, api: api.await, info }
    }

    /// Whether it has just received something from the member with this name.
    pub(super) fn hears(&self, name: &str) -> bool {
        let Some((_, view)) = &self.api else { return false };
        view.members
            .iter()
            .any(|it| it.name == name && Duration::from_millis(it.silent_for_ms) < PATIENCE / 2)
    }

    /// Its state, and what the doctor can't check beside it.
    pub(super) fn state(&self) -> Vec<Finding> {
        let unchecked = match &self.api {
            None => Some((
                "does not answer at --http or --socket, so its own links were not checked".to_owned(),
                "give gms doctor the member's settings",
            )),
            Some((_, view)) if view.version != env!("CARGO_PKG_VERSION") => Some((
                format!(
                    "runs release {}, so the source address and packet size of its connections were not checked",
                    view.version
                ),
                "restart it with this release",
            )),
            Some(_) => None,
        };
        let unchecked = unchecked.map(|(what, next)| Finding::new(Grade::Note, ABOUT, what, next));
        [self.here.member(&self.info)].into_iter().chain(unchecked).collect()
    }

    /// The links that it finds broken. `answering` are the seeds that answer the doctor.
    pub(super) async fn broken_links(&self, answering: &[&Seed]) -> Vec<Finding> {
        let Some((client, view)) = &self.api else { return Vec::new() };
        let is_lost = |row: &&gms_api::Seed| {
            let Some(seed) = answering.iter().find(|seed| seed.name == row.name) else { return false };
            match self.info.membership {
                Some(_) => seed.is_held() && !row.reachable,
                None => row.kind() == Some(AnswerKind::Silent),
            }
        };
        let end = clock::now() + PATIENCE;
        let lost = loop {
            let rows = client.seeds().await.map(|it| it.seeds).unwrap_or_default();
            let lost: Vec<_> = rows.iter().filter(is_lost).map(|row| row.name.clone()).collect();
            if lost.is_empty() || clock::now() >= end {
                break lost;
            }
            sleep(AGAIN).await;
        };
        let lost = lost.iter().map(|seed| {
            let what = format!("gets no answers from {seed}, although other ports of this host do");
            Finding::new(Grade::Problem, ABOUT, what, let_in(self.here.advertised, "UDP"))
        });
        let lacking_udp_or_tcp = view.warnings.iter().flatten().filter(|it| it.kind == "one_channel");
        lost.chain(lacking_udp_or_tcp.map(|it| Finding::new(Grade::Problem, ABOUT, &it.what, &it.next)))
            .collect()
    }

    /// Tests whether other members can still connect to it.
    pub(super) async fn test_inbound(&self) -> Option<Finding> {
        let (client, view) = self.api.as_ref()?;
        test_member(client, view).await
    }

    /// Waits for a member that should be able to join, and says why if it does not. `inbound` is
    /// set if a cluster runs.
    pub(super) async fn await_join(
        &mut self,
        (transport, question): (&dyn Transport, &Question),
        inbound: Option<Inbound<'_>>,
        member_timeout: Duration,
    ) -> Option<Finding> {
        let patience = member_timeout.clamp(JOIN_TAKES_MIN, JOIN_TAKES_MAX) + AGAIN * 3;
        // The member reports a rejection up to two seconds late.
        let end = clock::now() + patience + JOIN_TAKES_MIN;
        let reason = loop {
            if self.info.membership.is_some() {
                return None;
            }
            let delay = self.join_delay().await;
            let unreachable_at = delay.as_ref().and_then(|it| it.unreachable_at);
            if let (Some(at), Some(inbound)) = (unreachable_at, inbound) {
                // The test needs to outlast the coordinator's timeout. With `None`, it is skipped.
                return Some(inbound.explain(at, (member_timeout < patience).then_some(patience)).await);
            }
            if clock::now() >= end {
                break delay.map(|it| it.reason);
            }
            sleep(AGAIN).await;
            self.info = ask(transport, question, &[self.here.reachable()]).await.pop()?.info?;
        };
        let next = reason.unwrap_or_else(|| "see its log, or stop it and run gms doctor again".into());
        let others = if question.is_from_replica() { "cluster" } else { "seeds" };
        let what = format!("does not join, although this host reaches the {others}");
        Some(Finding::new(Grade::Problem, ABOUT, what, next))
    }

    /// Reads the member's latest reason for not joining from its event history.
    async fn join_delay(&self) -> Option<JoinDelay> {
        let (client, _) = self.api.as_ref()?;
        let events = client.history(0, EVENTS).await.ok()?.events;
        for event in events.into_iter().rev() {
            match event.kind {
                EventKind::Waiting { refusal, advice, unreachable, .. } => {
                    let unreachable_at = unreachable.and_then(|at| at.parse().ok());
                    return Some(JoinDelay { reason: refusal.unwrap_or(advice), unreachable_at });
                }
                // Older reasons belong to an earlier join.
                EventKind::Joined(_) | EventKind::Rejoined(_) => break,
                _ => {}
            }
        }
        None
    }
}

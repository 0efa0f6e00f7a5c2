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

    /// Whether it shares a cluster with nobody.
    pub(super) fn is_alone(&self) -> bool {
        let is_outside = self.info.membership.is_none();
        self.api.as_ref().map_or(is_outside, |(_, view)| view.members.len() <= 1)
    }

    /// Whether it has just received something from the member with this name.
    pub(super) fn hears(&self, name: &str) -> bool {
        let Some((_, view)) = &self.api else { return false };
        view.members
            .iter()
            .any(|it| it.name == name && Duration::from_millis(it.silent_for_ms) < PATIENCE / 2)
    }

    /// Its state, and what the doctor can't check beside it.
    pub(super) async fn state(&self) -> Vec<Finding> {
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
        let state = self.why_outside().await.unwrap_or_else(|| self.here.member(&self.info));
        [state].into_iter().chain(self.why_alone()).chain(unchecked).collect()
    }

    /// Repeats what `gms status` says of a member in no cluster. The member has heard more than the doctor can,
    /// such as the calls of a cluster that `--join` omits.
    async fn why_outside(&self) -> Option<Finding> {
        let (client, _) = self.api.as_ref().filter(|_| self.info.membership.is_none())?;
        let health = client.status().await.ok()?;
        let is_wait = |n: &usize| {
            health.problems.get(*n).is_some_and(|it| matches!(&*it.kind, "not_joined" | "needs_bootstrap"))
        };
        let cause = health.to_diagnosis().causes.into_iter().find(|it| it.problems.iter().any(is_wait))?;
        // Any other wait may be a normal part of a start.
        let has_misfit = health.problems.iter().any(|it| it.kind == "seed_misfit");
        let grade = if has_misfit { Grade::Problem } else { Grade::Note };
        Some(Finding::new(grade, ABOUT, cause.summary.trim_end_matches('.'), cause.next))
    }

    /// The same for a members-only replica, which starts its own cluster if nobody answers.
    fn why_alone(&self) -> Option<Finding> {
        let (_, view) = self.api.as_ref().filter(|(_, view)| view.members_only && view.members.len() == 1)?;
        let mut remarks = view.notes.iter().chain(view.warnings.iter().flatten());
        let silence = remarks.find(|it| matches!(&*it.kind, "join_silent" | "seed_missing"))?;
        Some(Finding::new(Grade::Note, ABOUT, silence.what.trim_end_matches('.'), &silence.next))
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
        loop {
            if self.info.membership.is_some() {
                return None;
            }
            if let (Some(at), Some(inbound)) = (self.unreachable_at().await, inbound) {
                // The test needs to outlast the coordinator's timeout. With `None`, it is skipped.
                return Some(inbound.explain(at, (member_timeout < patience).then_some(patience)).await);
            }
            if clock::now() >= end {
                break;
            }
            sleep(AGAIN).await;
            self.info = ask(transport, question, &[self.here.reachable()]).await.pop()?.info?;
        }
        let others = if question.is_from_replica() { "the cluster" } else { "a majority of the voters" };
        let what = format!("does not join, although this host reaches {others}");
        let next = if self.api.is_some() {
            "see gms status"
        } else {
            "see its log, or stop it and run gms doctor again"
        };
        Some(Finding::new(Grade::Problem, ABOUT, what, next))
    }

    /// Returns the member's address, if its last event of a wait says that the cluster can't reach it there.
    async fn unreachable_at(&self) -> Option<SocketAddr> {
        let (client, _) = self.api.as_ref()?;
        let events = client.history(0, EVENTS).await.ok()?.events;
        for event in events.into_iter().rev() {
            match event.kind {
                EventKind::Waiting { unreachable, .. } => return unreachable?.parse().ok(),
                // Older reasons belong to an earlier join.
                EventKind::Joined(_) | EventKind::Rejoined(_) => break,
                _ => {}
            }
        }
        None
    }
}

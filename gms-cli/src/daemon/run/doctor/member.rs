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
use super::inbound::{Inbound, let_in};
use super::seeds::Seed;
use super::{Finding, Grade};
use crate::args::{At, HttpAddr, RunArgs, Secret};
use crate::remote;

const ABOUT: &str = "member";
/// A coordinator gives a joiner a member timeout to answer, but at least the first of these. The
/// doctor waits for no longer one than the second.
const JOIN_TAKES: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(10)];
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

    /// Whether it has just received something from the member with this name.
    pub(super) fn hears(&self, name: &str) -> bool {
        let mut members = self.api.iter().flat_map(|(_, view)| &view.members);
        members.any(|it| it.name == name && Duration::from_millis(it.silent_for_ms) < PATIENCE / 2)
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
            let what = format!("gets no answers from seed {seed}, although other ports of this host do");
            Finding::new(Grade::Problem, ABOUT, what, let_in(self.here.advertised, "UDP"))
        });
        let halved = view.warnings.iter().flatten().filter(|it| it.kind == "one_channel");
        lost.chain(halved.map(|it| Finding::new(Grade::Problem, ABOUT, &it.what, &it.next))).collect()
    }

    /// Waits for a member that should be able to join, and says why if it does not. `inbound` is
    /// set if a cluster runs.
    pub(super) async fn await_join(
        &mut self,
        (transport, question): (&dyn Transport, &Question),
        inbound: Option<Inbound<'_>>,
        member_timeout: Duration,
    ) -> Option<Finding> {
        let patience = member_timeout.clamp(JOIN_TAKES[0], JOIN_TAKES[1]) + AGAIN * 3;
        // The member reports a rejection up to two seconds late.
        let end = clock::now() + patience + JOIN_TAKES[0];
        let waiting = loop {
            if self.info.membership.is_some() {
                return None;
            }
            let waiting = self.waiting().await;
            let unreached = waiting.as_deref().and_then(unreached_address);
            if let (Some(at), Some(inbound)) = (unreached, inbound) {
                return Some(inbound.explain(at, (member_timeout < patience).then_some(patience)).await);
            }
            if clock::now() >= end {
                break waiting;
            }
            sleep(AGAIN).await;
            self.info = ask(transport, question, &[self.here.reachable()]).await.pop()?.info?;
        };
        let next = waiting.unwrap_or_else(|| "see its log, or stop it and run gms doctor again".into());
        Some(Finding::new(Grade::Problem, ABOUT, "does not join, although this host reaches the seeds", next))
    }

    /// What the member last gave as the reason why it has not joined.
    async fn waiting(&self) -> Option<String> {
        let events = self.api.as_ref()?.0.history(0, EVENTS).await.ok()?.events;
        events.into_iter().rev().find_map(|event| match event.kind {
            EventKind::Waiting { refusal, advice, .. } => Some(Some(refusal.unwrap_or(advice))),
            // Older reasons belong to an earlier join.
            EventKind::Joined(_) | EventKind::Rejoined(_) => Some(None),
            _ => None,
        })?
    }
}

/// The address in the sentence of `JoinRefusal::Unreachable`. Events carry only the sentence.
fn unreached_address(refusal: &str) -> Option<SocketAddr> {
    refusal.split_once("advertised address ")?.1.split_once(": ")?.0.parse().ok()
}

#[cfg(test)]
mod tests {
    use gms_core::protocol::message::JoinRefusal;

    #[test]
    fn the_unreached_address_is_read_from_the_rejection() {
        for at in ["10.0.0.1:7790", "[fd00::1]:7790"] {
            let sentence = JoinRefusal::Unreachable(at.into()).to_string();
            assert_eq!(super::unreached_address(&sentence), at.parse().ok());
        }
    }
}

//! Publishes the hint that an advertised address keeps this member from its cluster.
//!
//! [`Outsider`] judges the evidence. A sound start behind NAT shows the same signs for a moment, so a hint
//! must last from one check to the next. Voters that can't start a cluster keep trying anew, which clears
//! their answers. So a hint also outlasts a short gap.
//!
//! A joiner that `--join` does not list has no way to learn its address outside a NAT. But the member
//! that refuses it sees where its request comes from, and logs that.

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use crate::diagnosis::addresses::AdvertiseHint;
use crate::diagnosis::outsider::Outsider;
use crate::event::{Event, JoinRefusal};
use crate::io::Input;
use crate::member::canonical;
use crate::membership::replicas::reunion::obstacle::ReunionObstacle;
use crate::message::{Frame, FrameBody};
use crate::runtime::address::advertise::is_local;
use crate::runtime::driver::Driver;
use crate::time::Timestamp;

/// How long a hint stays without new evidence.
const GAP_MAX: Duration = Duration::from_secs(2);
/// How many joiners' sources a member remembers.
const SOURCES_MAX: usize = 32;

/// What the driver knows for the hint about its current address.
#[derive(Debug, Default)]
pub(super) struct HintState {
    /// The refusal in the last `Waiting` event.
    refusal: Option<JoinRefusal>,
    /// When a check last found a hint.
    found_at: Option<Timestamp>,
    /// Whether the member has shared a view with a peer at this address.
    has_had_peers: bool,
    /// The newest come first.
    sources: VecDeque<JoinerSource>,
}

/// A joiner that has connected from another IP address than it advertises.
#[derive(Debug)]
struct JoinerSource {
    advertised: SocketAddr,
    ip: IpAddr,
    is_logged: bool,
}

impl Driver {
    /// Notes where a request to join comes from, if the joiner advertises another address.
    pub(in crate::runtime::driver) fn note_joiners_source(&mut self, input: &Input) {
        let Input::Frame { from, frame: Frame { body: FrameBody::Join { member, .. }, .. }, .. } = input
        else {
            return;
        };
        let advertised = member.endpoint.addr;
        let ip = canonical(*from).ip();
        let sources = &mut self.addresses.hint.sources;
        sources.retain(|it| it.advertised != advertised || it.ip == ip);
        let is_known = sources.iter().any(|it| it.advertised == advertised);
        if ip != advertised.ip() && !ip.is_loopback() && !is_known {
            sources.push_front(JoinerSource { advertised, ip, is_logged: false });
            sources.truncate(SOURCES_MAX);
        }
    }

    /// Logs that source once, if `frame` tells the joiner that its address does not answer.
    pub(in crate::runtime::driver) fn log_joiners_source(&mut self, frame: &Frame) {
        let FrameBody::JoinRefused { reason: JoinRefusal::Unreachable(at) } = &frame.body else { return };
        let Ok(advertised) = at.parse::<SocketAddr>() else { return };
        let mut sources = self.addresses.hint.sources.iter_mut();
        let Some(source) = sources.find(|it| it.advertised == advertised && !it.is_logged) else { return };
        source.is_logged = true;
        let ip = source.ip;
        let outer = SocketAddr::new(ip, advertised.port());
        tracing::warn!(target: "gms::address", "A joiner connects from {ip}, but advertises {advertised}, which does not answer. Next: if {ip} is its host's address outside a NAT, restart the member at {outer} with --advertise {outer}");
    }

    /// Updates the hint before `event` goes out, because the event's advice includes it.
    pub(in crate::runtime::driver) fn update_hint_for(&mut self, now: Timestamp, event: &Event) {
        match event {
            Event::Waiting { refusal, .. } => {
                self.addresses.hint.refusal.clone_from(refusal);
                // The member has waited for a while by now.
                self.addresses.hint.found_at = self.find_hint(now).map(|_| now);
                self.update_hint(now);
            }
            Event::Joined { .. } | Event::Rejoined { .. } => {
                self.addresses.hint.refusal = None;
                self.addresses.hint.found_at = None;
                self.shared.advertise_hint.store(None);
            }
            _ => {}
        }
    }

    pub(super) fn update_hint(&mut self, now: Timestamp) {
        let has_peers = self.engine.node().view().is_some_and(|view| view.len() > 1);
        self.addresses.hint.has_had_peers |= has_peers;
        let was_found = self.addresses.hint.found_at.is_some_and(|at| now.since(at) <= GAP_MAX);
        let Some(hint) = self.find_hint(now) else {
            if !was_found {
                self.shared.advertise_hint.store(None);
            }
            return;
        };
        self.addresses.hint.found_at = Some(now);
        if was_found && self.shared.advertise_hint.load().as_deref() != Some(&hint) {
            tracing::warn!(target: "gms::address", "{} Next: {}", hint.what, hint.next);
            self.shared.advertise_hint.store(Some(Arc::new(hint)));
        }
    }

    fn find_hint(&self, now: Timestamp) -> Option<AdvertiseHint> {
        let state = &self.addresses.hint;
        let is_unreachable = match state.refusal {
            Some(JoinRefusal::Unreachable(_)) => true,
            None | Some(JoinRefusal::Isolated) => false,
            // The cluster has named another cause.
            Some(_) => return None,
        };
        let has_view = self.engine.node().view().is_some();
        if self.engine.is_leaving() || (has_view && !self.misses_second_cluster()) {
            return None;
        }
        let setup = self.engine.setup();
        let outsider = Outsider {
            own: setup.endpoint.addr,
            replies: &self.engine.node().replies(now),
            replica_hosts: setup.replica.as_ref().map(|it| it.hosts.len()),
            is_unreachable,
            is_local,
        };
        if let Some(hint) = outsider.blame_cluster() {
            return Some(hint);
        }
        if has_view {
            return None;
        }
        if state.has_had_peers { outsider.blame_former_member() } else { outsider.blame_joiner() }
    }

    /// Whether this member has found a second cluster, which sends no view.
    fn misses_second_cluster(&self) -> bool {
        let report = self.shared.replica_report.load();
        let meeting = report.as_ref().and_then(|report| report.meeting.as_ref());
        meeting.is_some_and(|it| it.obstacle == Some(ReunionObstacle::NoView))
    }
}

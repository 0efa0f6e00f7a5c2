//! Keeps what is known of each listed member that sends no heartbeats.
//!
//! A cluster with a majority soon removes or replaces such a member. Without one, or in another
//! cluster, silence can mean three things. A [probe](probes) tells them apart, and its result is a [`Sign`].
//! If [half of the list](halves) falls silent together, the fault may well be ours.

mod halves;
mod probes;

use std::collections::BTreeMap;

use crate::facts::Facts;
use crate::io::ProbeId;
use crate::member::MemberId;
use crate::time::Timestamp;

use super::Hearing;

/// How many probes in a row must fail. One may meet a process between two incarnations.
pub(super) const FAILURES: u8 = 2;

/// What happens at the address of an unheard member.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum Sign {
    /// There is no result yet.
    #[default]
    Unknown,
    /// A process answers, usually a new incarnation that waits to join. Its service probably works.
    Answers,
    /// The host refuses. The member is dead, and we are not cut off from its host.
    Refuses,
    /// Nothing comes back. The host is lost, or we are.
    Silent,
}

/// What is known of one unheard member.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Doubt {
    pub(super) sign: Sign,
    /// When the sign last changed.
    pub(super) since: Timestamp,
    /// The size of the list, if half of it fell silent together with this member.
    pub(super) fell_among: Option<usize>,
    /// The size of the list from which it went missing without a warning, unless it has answered since.
    untimed_among: Option<usize>,
    /// Whether it is listed although the view lacks it.
    pub(super) is_held: bool,
    /// Until when its warning, which came from a voter's list, does not make it quiet.
    pub(super) excused_until: Timestamp,
    /// Whether the last answer came from the listed incarnation, and that has a view. A joiner has none
    /// if a cut began just after its admission, and so it can't send heartbeats.
    pub(super) is_itself: bool,
    /// How many probes in a row have failed.
    pub(super) failures: u8,
    /// Whether its probes stay on this host, although the list has other hosts.
    skips_network: bool,
    /// The running probe, and our incarnation, because each numbers its probes anew.
    probe: Option<(MemberId, ProbeId)>,
    next_probe_at: Timestamp,
}

impl Doubt {
    fn set_sign(&mut self, now: Timestamp, sign: Sign) {
        if self.sign != sign {
            self.sign = sign;
            self.since = now;
        }
    }

    fn assume_silent(&mut self, now: Timestamp) {
        if self.sign == Sign::Unknown {
            self.set_sign(now, Sign::Silent);
        }
    }
}

/// The listed members that this one does not hear.
#[derive(Debug, Default)]
pub(super) struct Doubts {
    all: BTreeMap<MemberId, Doubt>,
}

impl Doubts {
    pub(super) fn of(&self, id: &MemberId) -> Doubt {
        self.all.get(id).copied().unwrap_or_default()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&MemberId, &Doubt)> {
        self.all.iter()
    }

    /// Whether the newest probe of any member got an answer or a refusal over the network.
    //= docs/protocol.md#fd-40
    pub(super) fn reaches_any_host(&self) -> bool {
        let mut remote = self.all.values().filter(|it| !it.skips_network);
        remote.any(|it| matches!(it.sign, Sign::Answers | Sign::Refuses) && it.failures == 0)
    }

    /// Keeps the doubt of a member that has left a list of `size`. `sign` is what the cluster found.
    pub(super) fn hold(&mut self, now: Timestamp, id: MemberId, sign: Sign, size: usize) {
        let doubt = self.all.entry(id).or_default();
        doubt.is_held = true;
        if sign != Sign::Unknown && doubt.sign != Sign::Refuses {
            doubt.set_sign(now, sign);
        }
        doubt.untimed_among = (doubt.sign == Sign::Unknown).then_some(size);
    }

    pub(super) fn forget(&mut self, id: &MemberId) {
        self.all.remove(id);
    }

    /// Takes a member for silent, unless a probe has shown otherwise.
    pub(super) fn assume_silent(&mut self, now: Timestamp, id: &MemberId) {
        if let Some(doubt) = self.all.get_mut(id) {
            doubt.assume_silent(now);
        }
    }

    /// Starts and ends the doubts about the view's members. A warning that comes only from the voters'
    /// lists waits until `lists_distrusted_until`.
    pub(super) fn update(&mut self, facts: &Facts, hearing: &Hearing<'_>, lists_distrusted_until: Timestamp) {
        self.all.retain(|id, doubt| doubt.is_held || (hearing.misses(facts, id) && facts.is_other(id)));
        for id in &hearing.overdue {
            self.all.entry(*id).or_default();
        }
        if hearing.misses_all(facts) {
            for id in hearing.warned.iter().chain(facts.others().map(|peer| &peer.id)) {
                self.note_silence(facts.now, *id, Timestamp::ZERO);
            }
        } else {
            // Our own warnings have been overdue first, so only those from a list are new here.
            for id in hearing.warned {
                self.note_silence(facts.now, *id, lists_distrusted_until);
            }
        }
    }

    /// Takes a member for silent once its excuse has ended. Only a new doubt gets `excused_until`.
    fn note_silence(&mut self, now: Timestamp, id: MemberId, excused_until: Timestamp) {
        let doubt = self.all.entry(id).or_insert_with(|| Doubt { excused_until, ..Doubt::default() });
        if now >= doubt.excused_until {
            doubt.assume_silent(now);
        }
    }
}

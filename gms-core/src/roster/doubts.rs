//! Finds out what has become of the listed members that send no heartbeats.
//!
//! A cluster with a majority soon removes or replaces such a member. Without one, or in another
//! cluster, silence can mean three things. A *probe*, which is a check on a new connection, tells them apart:
//!
//! - A new incarnation answers, and waits to join. Its service probably works.
//! - The host refuses. The member is dead, and we are not cut off from its host.
//! - Nothing comes back. The host is lost, or we are.

use std::collections::{BTreeMap, BTreeSet};

use crate::config::CrashDetection;
use crate::evidence::ProbeOutcome;
use crate::facts::Facts;
use crate::io::outbox::Outbox;
use crate::io::{CheckTarget, ProbeId};
use crate::member::MemberId;
use crate::message::CheckRequest;
use crate::serving::RECENT;
use crate::time::Timestamp;
use crate::view::{View, reach};

/// How many probes in a row must fail. One may meet a process between two incarnations.
const FAILURES: u8 = 2;
/// How many probes a member starts in a round. Hundreds may be silent because they are overloaded.
const PROBES_MAX: usize = 32;
const PROBES_IN_LARGE_LIST: usize = 4;
/// Members that fall silent within this many member timeouts do so together.
const TOGETHER: u32 = 2;

/// What the early warning knows of the view's members.
#[derive(Debug)]
pub(crate) struct Hearing<'a> {
    pub(crate) warned: &'a BTreeSet<MemberId>,
    /// The peers that this member finds silent itself. Other warnings come from the voters' lists.
    pub(crate) silent: &'a BTreeSet<MemberId>,
    /// The peers whose warning is near. Probing them now spares a restarted one that warning.
    pub(crate) overdue: Vec<MemberId>,
    /// The late peers that are past their first attempt. Packet loss often explains that.
    pub(crate) late: Vec<MemberId>,
    /// Since when no other host has been heard.
    pub(crate) deaf_since: Option<Timestamp>,
    pub(crate) is_followed: bool,
}

/// Which of the module's three cases holds at a member's address. `Unknown` means no result yet.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum Sign {
    #[default]
    Unknown,
    Answers,
    Refuses,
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
    /// The size of the list from which it went missing untimed, unless it has answered since.
    untimed_among: Option<usize>,
    is_held: bool,
    /// Until when its warning, which came from a list, does not make it quiet.
    excused_until: Timestamp,
    /// Whether the last answer came from the listed incarnation, and that has a view. A joiner has none
    /// if a cut began just after its admission, and so it can't send heartbeats.
    is_itself: bool,
    /// How many probes in a row have failed.
    pub(super) failures: u8,
    /// The running probe, and our incarnation, because each numbers its probes anew.
    probe: Option<(MemberId, ProbeId)>,
    next_probe_at: Timestamp,
}

impl Doubt {
    fn show(&mut self, now: Timestamp, sign: Sign) {
        if self.sign != sign {
            (self.sign, self.since) = (sign, now);
        }
    }

    fn give_up(&mut self, now: Timestamp) {
        if self.sign == Sign::Unknown {
            self.show(now, Sign::Silent);
        }
    }
}

/// The listed members that this one does not hear.
#[derive(Debug, Default)]
pub(crate) struct Doubts {
    all: BTreeMap<MemberId, Doubt>,
    /// When this member began to hear nobody, and until when it distrusts its warnings for that.
    deafness: (Timestamp, Timestamp),
    /// Until when the voters' lists of quiet members may only show a cut between them and this member.
    distrusts_lists_until: Timestamp,
}

impl Doubts {
    pub(super) fn of(&self, id: &MemberId) -> Doubt {
        self.all.get(id).copied().unwrap_or_default()
    }

    pub(super) fn fell_with_many(&self, id: &MemberId) -> bool {
        self.of(id).fell_among.is_some()
    }

    /// Keeps the doubt of a member that has left a list of `size`. `sign` is what the cluster found.
    pub(super) fn hold(&mut self, now: Timestamp, id: MemberId, sign: Sign, size: usize) {
        let doubt = self.all.entry(id).or_default();
        doubt.is_held = true;
        if sign != Sign::Unknown && doubt.sign != Sign::Refuses {
            doubt.show(now, sign);
        }
        doubt.untimed_among = (doubt.sign == Sign::Unknown).then_some(size);
    }

    pub(super) fn forget(&mut self, id: &MemberId) {
        self.all.remove(id);
    }

    /// Takes a member for silent, unless a probe has shown otherwise.
    pub(super) fn give_up(&mut self, now: Timestamp, id: &MemberId) {
        self.all.entry(*id).and_modify(|it| it.give_up(now));
    }

    /// Starts and ends the doubts about the view's members.
    pub(super) fn update(&mut self, facts: &Facts, hearing: &Hearing<'_>) {
        let doubts_all = hearing.deaf_since.is_some() && (facts.is_members_only || hearing.is_followed);
        let is_unheard =
            |id: &MemberId| doubts_all || hearing.warned.contains(id) || hearing.overdue.contains(id);
        self.all.retain(|id, doubt| doubt.is_held || is_unheard(id) && facts.is_other(id));
        for id in &hearing.overdue {
            self.all.entry(*id).or_default();
        }
        // Voters that have just been cut off from us list our whole side, until they have heard each member.
        let misses_half = |is_missed: &dyn Fn(&MemberId) -> bool| {
            hearing.is_followed
                && facts.view.voters().filter(|it| is_missed(&it.id)).count() * 2 >= facts.view.seats()
        };
        if misses_half(&is_unheard) {
            self.distrusts_lists_until = facts.now + facts.timing().short_silence();
        } else if misses_half(&|id| is_unheard(id) || hearing.late.contains(id)) {
            // The cut may end before they are overdue. Loss looks the same, so this delays a warning less.
            let until = facts.now + facts.timing().heartbeat_interval;
            self.distrusts_lists_until = self.distrusts_lists_until.max(until);
        }
        // Our own warnings have been overdue first, so only those from a list make new entries here.
        let excused_until = if doubts_all { Timestamp::ZERO } else { self.distrusts_lists_until };
        let others = facts.others().take_while(|_| doubts_all).map(|it| &it.id);
        for id in hearing.warned.iter().chain(others) {
            let doubt = self.all.entry(*id).or_insert_with(|| Doubt { excused_until, ..Doubt::default() });
            if facts.now >= doubt.excused_until {
                doubt.give_up(facts.now);
            }
        }
        if let Some(since) = hearing.deaf_since {
            let is_reached =
                |it: &Doubt| matches!(it.sign, Sign::Answers | Sign::Refuses) && it.failures == 0;
            // After the healing, each peer needs an interval to be heard.
            let until = facts.now + facts.timing().short_silence();
            self.deafness = (since, if self.all.values().any(is_reached) { facts.now } else { until });
        }
    }

    /// Marks the silent members if they are half of a list of `size`. Returns how many have that mark.
    pub(super) fn count_fallen(&mut self, facts: &Facts, size: usize) -> usize {
        let span = facts.timing().member_timeout * TOGETHER;
        let is_fresh = |it: &Doubt| {
            it.sign == Sign::Silent && (it.fell_among.is_none() || facts.now.since(it.since) < span)
        };
        let is_out = |it: &&Doubt| matches!(it.sign, Sign::Silent | Sign::Refuses) && !is_fresh(it);
        let size = size.saturating_sub(self.all.values().filter(is_out).count());
        if self.all.values().filter(|it| is_fresh(it)).count() * 2 >= size {
            for doubt in self.all.values_mut().filter(|it| is_fresh(it)) {
                doubt.fell_among.get_or_insert(size);
            }
        }
        // A member that owed us no heartbeats is found silent much later than those that fell with it.
        let silent = self.all.values().filter(|it| it.sign == Sign::Silent);
        let among = silent.clone().filter(|it| it.fell_among.is_none()).find_map(|it| it.untimed_among);
        let count = silent.count();
        if let Some(size) = among.filter(|size| count * 2 >= *size) {
            for doubt in self.all.values_mut().filter(|it| it.sign == Sign::Silent) {
                doubt.fell_among.get_or_insert(size);
            }
        }
        self.all.values().filter(|it| it.fell_among.is_some() && it.sign != Sign::Refuses).count()
    }

    /// Returns the members to show as quiet.
    //= docs/protocol.md#fd-40
    pub(super) fn quiet(&self, facts: &Facts, hearing: &Hearing<'_>) -> Vec<MemberId> {
        let (deaf_since, distrusts_until) = self.deafness;
        let is_quiet = |id: &MemberId, doubt: &Doubt| match doubt.sign {
            Sign::Unknown => false,
            Sign::Answers if facts.now < doubt.excused_until => false,
            // The doubt may be older than the list, as when we heard nobody during the cut.
            Sign::Answers if facts.now < self.distrusts_lists_until && !hearing.silent.contains(id) => false,
            // An answer excuses only a new incarnation from heartbeats, unless we get none from anybody.
            Sign::Answers => doubt.is_itself && hearing.warned.contains(id) && hearing.deaf_since.is_none(),
            Sign::Refuses => true,
            Sign::Silent if doubt.is_held => true,
            // Links may fail one by one. The last peer gets no warning, and must not get all requests.
            Sign::Silent if facts.now < distrusts_until => deaf_since.since(doubt.since) > RECENT,
            Sign::Silent => hearing.warned.contains(id) || doubt.failures >= FAILURES,
        };
        self.all.iter().filter(|(id, doubt)| is_quiet(id, doubt)).map(|(id, _)| *id).collect()
    }

    /// Starts the probes that are due, for the longest unprobed members of `list` first.
    pub(super) fn probe(&mut self, facts: &Facts, hearing: &Hearing<'_>, list: &View, out: &mut Outbox) {
        let (now, me, interval) = (facts.now, facts.me.id, facts.timing().heartbeat_interval);
        // Missing voters show that long before the lease ends, and before the next peer's warning.
        let lacks_majority = facts.isolated || !facts.hears_majority || now < self.distrusts_lists_until;
        let probes_all =
            facts.is_members_only && reach::is_small(list) || hearing.is_followed && lacks_majority;
        let is_wanted = |it: &Doubt| {
            probes_all
                || it.sign == Sign::Answers
                || it.is_held && (hearing.is_followed || reach::is_small(list))
        };
        let is_busy = |it: &Doubt| now < it.next_probe_at || it.probe.is_some_and(|(by, _)| by == me);
        let limit = if reach::is_large(list) { PROBES_IN_LARGE_LIST } else { PROBES_MAX };
        let room = limit.saturating_sub(self.all.values().filter(|it| is_busy(it)).count());
        if room == 0 || facts.leaving {
            return;
        }
        let mut due: Vec<_> = self.all.iter_mut().filter(|(_, it)| is_wanted(it) && !is_busy(it)).collect();
        due.sort_by_key(|(_, it)| it.next_probe_at);
        for (id, doubt) in due.into_iter().take(room) {
            let Some(member) = list.member(id) else { continue };
            let request = CheckRequest { cluster: list.cluster(), target: *id, view: list.id() };
            let target = CheckTarget { address: member.endpoint.check_addr, request };
            doubt.probe = Some((me, out.start_probe(target, facts.timing().check_timeout)));
            // Only heartbeats wake the member for this, and one may come slightly early.
            doubt.next_probe_at = now + interval * 9 / 10;
        }
    }

    /// Handles the outcome of any probe, and ignores those of other rules.
    pub(crate) fn handle_probe_done(&mut self, facts: &Facts, probe: ProbeId, outcome: ProbeOutcome) {
        let Some(doubt) = self.all.values_mut().find(|it| it.probe == Some((facts.me.id, probe))) else {
            return;
        };
        doubt.probe = None;
        let sign = match outcome {
            ProbeOutcome::Other(other) if !facts.is_me(&other) => Sign::Answers,
            ProbeOutcome::Ok | ProbeOutcome::Elsewhere | ProbeOutcome::Joining => Sign::Answers,
            ProbeOutcome::Refused if facts.timing().crash_detection == CrashDetection::Fast => Sign::Refuses,
            _ => {
                doubt.failures = doubt.failures.saturating_add(1);
                if doubt.failures >= FAILURES && doubt.sign != Sign::Refuses {
                    doubt.show(facts.now, Sign::Silent);
                }
                return;
            }
        };
        (doubt.failures, doubt.is_itself) =
            (0, !matches!(outcome, ProbeOutcome::Other(_) | ProbeOutcome::Joining));
        doubt.untimed_among = None;
        doubt.show(facts.now, sign);
    }
}

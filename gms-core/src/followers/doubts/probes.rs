//! *Probes* unheard members: sends each a check on a new connection, once per heartbeat interval.
//!
//! Unlike a heartbeat request, that gets an answer from any incarnation at the address, and a refusal
//! from a host without one. A member probes only where no majority will settle the matter soon.

use crate::config::CrashDetection;
use crate::evidence::ProbeOutcome;
use crate::facts::Facts;
use crate::followers::{Hearing, is_here};
use crate::io::outbox::Outbox;
use crate::io::{CheckTarget, ProbeId};
use crate::member::MemberId;
use crate::message::CheckRequest;
use crate::view::{View, reach};

use super::{Doubt, Doubts, FAILURES, Sign};

/// How many probes a member starts in a round. Hundreds may be silent because they are overloaded.
const PROBES_MAX: usize = 32;
const PROBES_IN_LARGE_LIST: usize = 4;

impl Doubt {
    /// Whether it has had its probe of this round, or an earlier one still runs.
    fn is_busy(&self, facts: &Facts) -> bool {
        facts.now < self.next_probe_at || self.probe.is_some_and(|(by, _)| by == facts.me.id)
    }
}

impl Doubts {
    /// Starts the probes that are due, for the longest unprobed members of `list` first.
    pub(in crate::followers) fn probe(
        &mut self,
        facts: &Facts,
        hearing: &Hearing<'_>,
        distrusts_lists: bool,
        list: &View,
        out: &mut Outbox,
    ) {
        let limit = if reach::is_large(list) { PROBES_IN_LARGE_LIST } else { PROBES_MAX };
        let room = limit.saturating_sub(self.all.values().filter(|it| it.is_busy(facts)).count());
        if room == 0 || facts.leaving {
            return;
        }
        // Missing voters show that long before the lease ends, and before the next peer's warning.
        let lacks_majority = facts.isolated || !facts.hears_majority || distrusts_lists;
        let is_small = reach::is_small(list);
        let probes_all = (facts.is_members_only && is_small) || (hearing.is_followed && lacks_majority);
        let probes_held = hearing.is_followed || is_small;
        let is_wanted = |it: &Doubt| probes_all || it.sign == Sign::Answers || (it.is_held && probes_held);

        let mut due: Vec<_> =
            self.all.iter_mut().filter(|(_, it)| is_wanted(it) && !it.is_busy(facts)).collect();
        due.sort_by_key(|(_, it)| it.next_probe_at);
        for (id, doubt) in due.into_iter().take(room) {
            let Some(member) = list.member(id) else { continue };
            let request = CheckRequest { cluster: list.cluster(), target: *id, view: list.id() };
            let target = CheckTarget { address: member.endpoint.check_addr, request };
            doubt.skips_network = is_here(facts, member) && !list.records().all(|it| is_here(facts, it));
            doubt.probe = Some((facts.me.id, out.start_probe(target, facts.timing().check_timeout)));
            // Only heartbeats wake the member for this, and one may come slightly early.
            doubt.next_probe_at = facts.now + facts.timing().heartbeat_interval * 9 / 10;
        }
    }

    /// Handles the outcome of any probe, and ignores those of other rules. Returns the probed member, if
    /// another incarnation has answered in its place.
    pub(in crate::followers) fn handle_probe_done(
        &mut self,
        facts: &Facts,
        probe: ProbeId,
        outcome: ProbeOutcome,
    ) -> Option<MemberId> {
        let (id, doubt) = self.all.iter_mut().find(|(_, it)| it.probe == Some((facts.me.id, probe)))?;
        doubt.probe = None;
        let sign = match outcome {
            ProbeOutcome::Other(other) if !facts.is_me(&other) => Sign::Answers,
            ProbeOutcome::Ok | ProbeOutcome::Elsewhere | ProbeOutcome::Joining => Sign::Answers,
            ProbeOutcome::Refused if facts.timing().crash_detection == CrashDetection::Fast => Sign::Refuses,
            _ => {
                doubt.failures = doubt.failures.saturating_add(1);
                if doubt.failures >= FAILURES && doubt.sign != Sign::Refuses {
                    doubt.set_sign(facts.now, Sign::Silent);
                }
                return None;
            }
        };
        doubt.failures = 0;
        doubt.is_itself = !matches!(outcome, ProbeOutcome::Other(_) | ProbeOutcome::Joining);
        doubt.untimed_among = None;
        doubt.set_sign(facts.now, sign);
        matches!(outcome, ProbeOutcome::Other(_)).then_some(*id)
    }
}

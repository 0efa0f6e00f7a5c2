//! Lets a process learn of a cluster that its own list does not lead to.
//!
//! A voter may restart with a `--join` that names other hosts. But its old cluster polls the vacant seat
//! with discovery requests, which carry that cluster's list. A sender with a distant list is a *caller*.
//! A request can be forged or stale, so the process asks back, and trusts only the response.
//!
//! A *stranger* has this process only in its `--join`. It is asked back too, but only for the report of a
//! second cluster.
//!
//! A caller can be a *rival*, like a seed of another cluster: `stance.rs` decides that. The process then
//! founds nothing, and abandons a cluster that has not acted yet. Its next incarnation must remember
//! why, or it would found that cluster again, or rejoin it.

use std::net::SocketAddr;

use crate::config::Timing;
use crate::facts::Facts;
use crate::io::outbox::Outbox;
use crate::member::ClusterId;
use crate::message::{Asked, Zeros};
use crate::seeds::{SeedList, SeedName};
use crate::time::Timestamp;

use super::SeedTable;
use super::polling::{SEATS_POLLED_MAX, seat_of};
use super::seed::Seed;

const CALLERS_MAX: usize = 4;

/// What an incarnation passes on about its rivals.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rivals {
    callers: Vec<Seed>,
    /// The cluster that it gave up for a rival, and until when to stay out of that.
    given_up: Option<(ClusterId, Timestamp)>,
}

impl SeedTable {
    /// Asks the sender of a discovery request back, if it may belong to another cluster with our name.
    //= docs/protocol.md#st-22
    pub(crate) fn handle_caller(
        &mut self,
        (now, timing): (Timestamp, &Timing),
        (from, asked): (SocketAddr, Asked),
        (cluster_name, list, padding): (&str, &SeedList, Zeros),
        out: &mut Outbox,
    ) {
        planted!(CallersAreIgnored => return);
        // Joiners and the doctor have a list from a command line, which has no stamp.
        let is_distant = list.is_decided() && !list.has_personal_seat() && !list.is_near(&self.list);
        if !is_distant || self.configured.is_none() || !self.may_ask_back((cluster_name, list), padding) {
            return;
        }
        // A request without a time was meant for a seed that had this address before (st-18).
        if self.ignores_callers || asked == Asked::default() {
            return;
        }
        let known = self.polled().position(|seed| seed.addr == Some(from));
        let Some(row) = known.or_else(|| self.add_caller(now, timing, from)) else { return };
        let Some(caller) = self.polled_mut().nth(row) else { return };
        // A request to one of the caller's voters has that seat's index.
        if seat_of(asked) < list.len() {
            caller.is_stranger = false;
        }
        // Two clusters would ask each other back for ever, unless the pause is longer than a round trip.
        let is_known = caller.second_cluster.is_some();
        let pause = if is_known { timing.heartbeat_interval } else { timing.request_interval() };
        if now >= caller.asked_at + pause {
            self.poll_seat(now, row, out);
        }
    }

    /// Gives `addr` a row, and returns its index in requests. Returns `None` if all rows are in use.
    fn add_caller(&mut self, now: Timestamp, timing: &Timing, addr: SocketAddr) -> Option<usize> {
        let caller = Seed { is_stranger: true, ..Seed::new(SeedName::of_address(addr)?, Some(addr)) };
        let first = self.outsider_numbers().end;
        if self.callers.len() < CALLERS_MAX.min(SEATS_POLLED_MAX - first) {
            self.callers.push(caller);
            return Some(first + self.callers.len() - 1);
        }
        // A response that is still on its way would count for the new address.
        let is_awaited = |seed: &Seed| {
            seed.responded_at < seed.asked_at && now.since(seed.asked_at) < timing.member_timeout
        };
        let is_spare = |seed: &Seed| !seed.is_rival && seed.second_cluster.is_none() && !is_awaited(seed);
        let spare = self.callers.iter().position(is_spare)?;
        self.callers[spare] = caller;
        Some(first + spare)
    }

    /// Returns the indexes in requests of the callers that pass `test`.
    pub(super) fn caller_numbers(&self, test: impl Fn(&Seed) -> bool) -> Vec<usize> {
        let numbered = (self.outsider_numbers().end..).zip(&self.callers);
        numbered.filter(|(_, seed)| test(seed)).map(|(number, _)| number).collect()
    }

    /// Returns what the next incarnation must know. `facts` are those of a process in a view.
    //= docs/protocol.md#st-22
    pub(crate) fn rivals(&self, facts: Option<&Facts>) -> Rivals {
        let callers = self.callers.iter().filter(|seed| seed.is_rival).cloned().collect();
        let Some(facts) = facts else { return Rivals { callers, given_up: self.given_up } };
        // A cluster that has acted gives way to no caller, even if it has to start again.
        if facts.now >= facts.startup_grace_ends {
            return Rivals::default();
        }
        let stays_out_until = facts.startup_grace_ends + facts.timing().request_interval();
        Rivals { callers, given_up: self.has_rival().then(|| (facts.view.cluster(), stays_out_until)) }
    }

    /// Returns the rivals of any kind that `list` does not name.
    pub(super) fn rivals_outside(&self, list: &SeedList) -> Rivals {
        let rivals = self.polled().filter(|seed| seed.is_rival && list.seat(&seed.name).is_none());
        Rivals { callers: rivals.cloned().collect(), given_up: self.given_up }
    }

    pub(crate) fn resume_rivals(&mut self, rivals: Rivals) {
        self.given_up = rivals.given_up;
        self.callers = rivals.callers;
        self.callers.truncate(CALLERS_MAX.min(SEATS_POLLED_MAX - self.outsider_numbers().end));
    }

    /// Returns from when this process may ask to join `cluster`. During the grace period of one that it has
    /// given up, it would only leave again, and each time cost two views.
    //= docs/protocol.md#st-22
    pub(crate) fn may_join_from(&self, cluster: ClusterId) -> Timestamp {
        planted!(RivalsAreForgottenOnJoining => return Timestamp::ZERO);
        self.given_up.filter(|(id, _)| *id == cluster).map_or(Timestamp::ZERO, |(_, until)| until)
    }
}

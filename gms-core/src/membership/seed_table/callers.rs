//! Lets a process learn of a cluster that its own list does not lead to.
//!
//! A host with `--join` set to its own address founds a cluster without asking anybody. But its old
//! cluster sends it discovery requests, which carry that cluster's list. A sender with a distant list
//! is a *caller*. A request can be forged or stale, so the process asks back, and trusts only the response.
//!
//! A caller can be a *rival*, like a seed of another cluster. The process then founds nothing, and
//! abandons a cluster that has not acted yet. The hard case is a caller whose own cluster is broken,
//! because a single stale host must not block a sound start. So such a caller stops only a sole voter.

use std::net::SocketAddr;

use crate::config::Timing;
use crate::io::outbox::Outbox;
use crate::message::{Asked, ClusterInfo, Zeros};
use crate::seeds::{SeedList, SeedName};
use crate::time::Timestamp;

use super::SeedTable;
use super::polling::{SEATS_POLLED_MAX, seat_of};
use super::seed::Seed;

const CALLERS_MAX: usize = 4;

/// The callers that were rivals when an incarnation ended. Without them, the next would found again.
#[derive(Clone, Debug, Default)]
pub(crate) struct RivalCallers(Vec<Seed>);

impl SeedTable {
    /// Asks the sender of a discovery request back, if it may belong to another cluster with our name.
    //= docs/protocol.md#st-22
    pub(crate) fn handle_caller(
        &mut self,
        (now, timing): (Timestamp, &Timing),
        from: SocketAddr,
        (cluster_name, list, padding): (&str, &SeedList, Zeros),
        out: &mut Outbox,
    ) {
        planted!(CallersAreIgnored => return);
        // Joiners and the doctor have a list from a command line, which has no stamp.
        let is_distant = list.is_decided() && !list.has_personal_seat() && !list.is_near(&self.list);
        if !is_distant || self.configured.is_none() || !self.may_ask_back((cluster_name, list), padding) {
            return;
        }
        let known = self.polled().position(|seed| seed.addr == Some(from));
        let Some(row) = known.or_else(|| self.add_caller(now, timing, from)) else { return };
        // Two clusters that ask each other back without a limit would never end.
        let is_due = |seed: &Seed| now >= seed.asked_at + timing.request_interval();
        if self.polled().nth(row).is_some_and(is_due) {
            self.poll_seat(now, row, out);
        }
    }

    /// Gives `addr` a row, and returns its index in requests. Returns `None` if all rows are in use.
    fn add_caller(&mut self, now: Timestamp, timing: &Timing, addr: SocketAddr) -> Option<usize> {
        let caller = Seed::new(SeedName::of_address(addr)?, Some(addr));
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

    /// Whether a caller with this response, whose list is distant, is a rival.
    //= docs/protocol.md#st-22
    pub(super) fn gives_way_to(&self, caller: &ClusterInfo) -> bool {
        // A list from disk is no guess, and its seeds know better than a stranger.
        if self.has_stored_list || caller.seeds.has_personal_seat() {
            return false;
        }
        let has_seat = caller.seat.is_some();
        if caller.seeds.len() == 1 {
            // After a sole voter's restart, its guests report a working cluster until their leases end.
            return caller.is_working() && has_seat;
        }
        // An operator who forces a list means to go on without the others.
        let is_alone = self.list.len() == 1 && !self.list.is_recovered();
        let may_work_again = caller.membership.is_some() || (has_seat && caller.seeds.is_decided());
        caller.is_working() || (is_alone && may_work_again)
    }

    /// Whether a response comes from an address that this process lists, or from a rival.
    pub(crate) fn is_heeded(&self, asked: Asked) -> bool {
        match seat_of(asked).checked_sub(self.outsider_numbers().end) {
            Some(caller) => self.callers.get(caller).is_some_and(|seed| seed.is_rival),
            None => true,
        }
    }

    /// Returns the indexes in requests of the callers that pass `test`.
    pub(super) fn caller_numbers(&self, test: impl Fn(&Seed) -> bool) -> Vec<usize> {
        let numbered = (self.outsider_numbers().end..).zip(&self.callers);
        numbered.filter(|(_, seed)| test(seed)).map(|(number, _)| number).collect()
    }

    pub(crate) fn rival_callers(&self) -> RivalCallers {
        RivalCallers(self.callers.iter().filter(|seed| seed.is_rival).cloned().collect())
    }

    /// Returns the rivals of any kind that `list` does not name.
    pub(super) fn rivals_outside(&self, list: &SeedList) -> RivalCallers {
        let rivals = self.polled().filter(|seed| seed.is_rival && list.seat(&seed.name).is_none());
        RivalCallers(rivals.cloned().collect())
    }

    pub(crate) fn resume_callers(&mut self, callers: RivalCallers) {
        self.callers = callers.0;
        self.callers.truncate(CALLERS_MAX.min(SEATS_POLLED_MAX - self.outsider_numbers().end));
    }
}

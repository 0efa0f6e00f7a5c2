//! Lets a process without a state directory join a cluster whose list its `--join` does not have.
//!
//! Such a process is a *guest*. One answering address is enough: the guest learns the cluster's seed
//! list from the response, and keeps it in memory.
//!
//! A restart forgets that list, and a late response may bring an old one back. Enough guests with an
//! old list could then start a second cluster. So a learned list gives no seat outside a view.
//!
//! `stance.rs` decides which clusters a process follows. This module adds the waits that let it decide on
//! complete answers, and keeps a guest's record true.

use std::time::Duration;

use crate::event::SeedAnswer;
use crate::facts::Facts;
use crate::message::ClusterInfo;
use crate::seeds::{SeedList, SeedName, SeedsTag, quorum};
use crate::time::Timestamp;

use super::SeedTable;
use super::seed::Seed;
use super::stance::Stance;

/// How long the other entries of `--join` get to report a cluster that fits better.
const OTHERS_WAIT: Duration = Duration::from_millis(200);
/// How long the names of a cluster's list get to resolve, before a long `--join` is compared with it.
const NAMES_WAIT: Duration = Duration::from_secs(1);
/// For how many member timeouts no entry may lead to the cluster, before status says so. A restart
/// of the listed member takes less.
const STRANDED_AFTER: u32 = 12;

/// What a process knows as a guest. It passes from one incarnation to the next.
#[derive(Clone, Debug, Default)]
pub(crate) struct Guest {
    /// Whether it has taken over a list that is not near its `--join`.
    has_learned: bool,
    /// Whether a seed's name or its `--join` has led here. It may then vote, and needs the whole list.
    is_seed: bool,
    /// Since when a restart would not find the cluster.
    no_way_back_since: Option<Timestamp>,
    /// Whether that has lasted.
    is_stranded: bool,
}

impl SeedTable {
    /// Judges a response for a process in no cluster. Returns whether it should take over that list. Without
    /// a state directory, it must [learn](Self::learn) it.
    //= docs/protocol.md#st-21
    pub(crate) fn follows(&mut self, now: Timestamp, info: &ClusterInfo) -> bool {
        if self.has_directory {
            return self.stance(info) == Stance::Follow;
        }
        let Some(configured) = self.configured.as_ref().filter(|_| info.is_working()) else { return false };
        if self.is_compatible(info) {
            let may_vote = self.claimed.is_some() || self.own_seat().is_some();
            if !may_vote && !configured.has_names_of(&info.seeds) {
                self.guest.get_or_insert_default();
            }
            return false;
        }
        if self.stance(info) == Stance::Ignore || info.seeds.has_personal_seat() {
            return false;
        }
        let lacks_addresses = self.has_long_join() && !self.note_offer(&info.seeds);
        if self.stance(info) != Stance::Follow {
            return false;
        }
        let waited = now.since(*self.distant_cluster_at.get_or_insert(now));
        let awaits_names = lacks_addresses && waited < NAMES_WAIT;
        let awaits_others = !self.all_responded() && waited < OTHERS_WAIT;
        !awaits_names && !awaits_others
    }

    /// Returns the list that a cluster's must be newer than.
    pub(super) fn list_to_replace(&self) -> &SeedList {
        // Any other list in use has the stamp of a cluster that this process has just abandoned.
        let is_worth_keeping = self.has_directory || self.has_learned();
        self.configured.as_ref().filter(|_| !is_worth_keeping).unwrap_or(&self.list)
    }

    fn has_learned(&self) -> bool {
        self.guest.as_ref().is_some_and(|guest| guest.has_learned)
    }

    /// Whether this member must not ask for a seat. It stays out of a cluster that wants its vote, but a name
    /// may lead here only after it has joined.
    //= docs/protocol.md#st-24
    pub(crate) fn expects_other_voters(&self) -> bool {
        planted!(DistantGuestsVote => return false);
        self.guest.is_some() && self.has_long_join() && !self.is_near_join(&self.list)
    }

    /// Makes this process a guest that uses `list`, without the right to bootstrap with it.
    //= docs/protocol.md#st-21
    pub(crate) fn learn(&mut self, now: Timestamp, list: &SeedList) {
        self.guest.get_or_insert_default().has_learned = true;
        self.withholds_seat = true;
        self.adopt(now, list);
    }

    /// Goes on as `guest` with its `last` list, since the members in `--join` may be gone by now.
    pub(crate) fn resume_guest(&mut self, now: Timestamp, guest: Guest, last: &SeedList) {
        // A sole seed's name in `--join` follows it to another address, which its own spelling may not.
        let needs_list = !last.has_names_of(&self.list) && (guest.has_learned || last.len() > 1);
        self.guest = Some(guest);
        if needs_list {
            self.learn(now, last);
        }
    }

    /// Returns to `--join` if a learned list can have no cluster any more, and `--join` offers another
    /// way. Returns whether it did.
    ///
    /// If all voters have become guests, none of them would ever bootstrap again.
    //= docs/protocol.md#st-21
    pub(crate) fn give_up_learned_list(&mut self, now: Timestamp) -> bool {
        planted!(GuestsKeepDeadLists => return false);
        if !self.withholds_seat {
            return false;
        }
        let usable = self.seeds.iter().filter(|seed| !self.is_withheld(now, seed)).count();
        let has_other_way = self.has_rival() || self.is_in_own_join();
        if quorum::is_majority(usable, self.list.len()) || !has_other_way {
            return false;
        }
        let Some(configured) = self.configured.clone() else { return false };
        // A former voter may run a cluster of its own by now. Founding must not add another.
        let rivals = self.rivals_outside(&configured);
        self.guest = None;
        self.withholds_seat = false;
        self.adopt(now, &configured);
        self.resume_rivals(rivals);
        true
    }

    /// Whether the process at this seed of a learned list is known not to use its seat. One that is
    /// down may come back with the right list.
    fn is_withheld(&self, now: Timestamp, seed: &Seed) -> bool {
        let has_no_seat = match seed.answer {
            SeedAnswer::OtherSeeds(_) | SeedAnswer::Replica => true,
            SeedAnswer::NotInCluster => seed.heard.as_ref().is_some_and(|heard| heard.info.seat.is_none()),
            _ => false,
        };
        // An earlier response was compared with the list that we had before.
        let is_current = seed.responder.is_some_and(|responder| responder.asked >= self.numbered_at);
        self.leads_here(seed) || (has_no_seat && is_current && seed.has_responded(now, self.response_gap()))
    }

    /// Whether `--join` gives this process a seat, with which it could bootstrap after a restart.
    pub(super) fn is_in_own_join(&self) -> bool {
        self.claimed.is_some() || self.configured.as_ref().is_some_and(|join| self.is_named_in(join))
    }

    /// Notes whether a guest would find its cluster again after a restart.
    //= docs/protocol.md#st-21
    pub(super) fn check_way_back(&mut self, facts: &Facts) {
        let (Some(_), Some(configured)) = (&self.guest, &self.configured) else { return };
        let voters = facts.view.seeds();
        let leads_back = |name: &SeedName| {
            voters.seat(name).is_some() || self.listed(name).is_some_and(|seed| seed.leads_to_peer(facts))
        };
        let has_way_back = configured.names().iter().any(leads_back);
        let Some(guest) = &mut self.guest else { return };
        guest.no_way_back_since =
            if has_way_back { None } else { guest.no_way_back_since.or(Some(facts.now)) };
        let patience = facts.timing().member_timeout * STRANDED_AFTER;
        guest.is_stranded = guest.no_way_back_since.is_some_and(|since| facts.now.since(since) >= patience);
    }

    /// Returns the list that a guest's record should name, given the `cluster`'s. Any other than that
    /// one marks the member as outdated, and holds up the next change of the seeds.
    //= docs/protocol.md#st-21
    pub(crate) fn guest_tag(&mut self, cluster: &SeedList) -> Option<SeedsTag> {
        self.guest.as_ref()?;
        let is_seed = self.is_in_own_join() || self.seeds.iter().any(|seed| self.leads_here(seed));
        let guest = self.guest.as_mut()?;
        guest.is_seed |= is_seed;
        let is_outdated = guest.is_seed || guest.is_stranded;
        Some(if is_outdated { self.configured.as_ref()?.tag() } else { cluster.tag() })
    }
}

//! Finds out whether the list in use has worked, and so who must take part in founding a cluster.
//!
//! A list has worked once a cluster with it has given leases. A process that knows this keeps
//! the list's stamp, in memory or on disk, and shows it to the other seeds.
//!
//! A list that has worked may have been retired since, and a majority of it may know nothing of that. But a
//! voter that the present cluster still polls does know. It stays out, and tells the others, who then wait too.

use crate::event::Warning;
use crate::message::ClusterInfo;
use crate::seeds::SeedList;
use crate::seeds::founders::{ENTRIES_MIN, Founders};

use super::SeedTable;
use super::polling::seat_of;

impl SeedTable {
    /// Whether neither this process nor a free seed knows that the list has worked.
    //= docs/protocol.md#st-25
    pub(crate) fn is_list_new(&self) -> bool {
        // A process with an empty state directory takes over no stamp, but it can still see one.
        let remembers = |info: &ClusterInfo| {
            info.membership.is_none() && info.seeds.is_decided() && info.seeds.has_names_of(&self.list)
        };
        let mut heard = self.seeds.iter().filter_map(|seed| seed.heard.as_ref());
        self.personal.is_none() && !self.list.is_decided() && !heard.any(|it| remembers(&it.info))
    }

    pub(crate) fn founders(&self) -> Founders {
        if !self.is_list_new() {
            return Founders::Majority;
        }
        planted!(MajoritiesFoundNewLists => if self.list.len() >= ENTRIES_MIN { return Founders::Majority });
        planted!(ShortListsFound => return Founders::All);
        Founders::of_new_list(self.list.len(), self.may_be_few())
    }

    /// Whether a new list of one or two entries may found a cluster.
    pub(super) const fn may_be_few(&self) -> bool {
        self.allows_few_voters || self.is_local
    }

    /// Whether this many seeds, this process included, may found a cluster.
    pub(crate) fn may_found_with(&self, count: usize) -> bool {
        self.founders().are(count, self.list.len())
    }

    /// Changes a free voter's response to a process with the list `asker`, if a rival keeps this voter out.
    //= docs/protocol.md#st-25
    pub(crate) fn show_rivals(&self, response: &mut ClusterInfo, asker: &SeedList) {
        // Replicas have their own rules for founding.
        if response.seat.is_none() || asker.has_personal_seat() {
            return;
        }
        let rivals = self.polled().filter(|seed| seed.is_rival).filter_map(|seed| seed.distant.as_deref());
        // The asker's own cluster is no reason for it to wait.
        for rival in rivals.filter(|heard| !heard.info.seeds.is_near(asker)) {
            // Without the seat, the other entries of a new list don't offer themselves to a founder.
            response.seat = None;
            planted!(StayingOutStopsNobody => continue);
            // If a voter passed on what another has told it, the two would keep each other out for ever.
            if rival.info.is_working() {
                response.lease_left = ClusterInfo::LEASE_LEFT_MAX;
            }
        }
    }

    /// Whether a response is from an entry of our list that stays out for a working cluster.
    //= docs/protocol.md#st-25
    pub(super) fn stops_founding(&self, info: &ClusterInfo) -> bool {
        info.stays_out() && seat_of(info.asked) < self.seeds.len()
    }

    /// Returns a warning if this member is one of one or two voters, which could not found their cluster again.
    //= docs/protocol.md#st-23
    pub(crate) fn few_voters_warning(&self) -> Option<Warning> {
        let is_short = self.personal.is_none() && self.list.len() < ENTRIES_MIN;
        let would_wait = !self.has_directory && !self.may_be_few();
        (is_short && would_wait && self.own_seat().is_some())
            .then(|| Warning::FewVoters { voters: self.list.clone() })
    }
}

//! Lets a process without a state directory join through any running member.
//!
//! A *guest* has no seat, and its `--join` names only some seeds or members of a working cluster. It
//! learns the cluster's seed list from their responses, and keeps it in memory.
//!
//! A restart forgets that list, and a late response may bring an old one back. Enough guests with an
//! old list could then start a second cluster. So a learned list gives no seat outside a view.
//!
//! The hard case is a process with the right `--join`, one of whose seeds was started alone by
//! mistake. It must not follow that seed, so every entry of `--join` has to belong to the cluster.

use crate::message::ClusterInfo;
use crate::seeds::{SeedList, SeedName, SeedsTag};
use crate::time::Timestamp;

use super::SeedTable;

/// What a process knows as a guest. It passes from one incarnation to the next.
#[derive(Clone, Debug)]
pub(crate) struct Guest {
    /// The list of `--join`.
    configured: SeedList,
    /// Whether it has taken over a list that is not near that one.
    has_learned: bool,
    /// Whether a seed's name has led here. A voter needs the whole list in `--join`.
    is_seed: bool,
}

impl SeedTable {
    /// Makes this process a guest, if all of `configured` belongs to the responder's cluster without
    /// being its list. Returns whether that is so.
    //= docs/protocol.md#st-21
    pub(crate) fn become_guest(&mut self, configured: &SeedList, info: &ClusterInfo) -> bool {
        let cluster = info.membership.as_ref().map(|membership| membership.cluster);
        let belongs = |name: &SeedName| {
            let responder = self.polled().find(|seed| seed.name == *name).and_then(|seed| seed.responder);
            info.seeds.seat(name).is_some() || responder.is_some_and(|it| it.cluster == cluster)
        };
        let is_guest = info.is_working()
            && self.claimed.is_none()
            && self.own_seat().is_none()
            && !configured.has_names_of(&info.seeds)
            && configured.names().iter().all(belongs);
        if is_guest && self.guest.is_none() {
            self.guest = Some(Guest { configured: configured.clone(), has_learned: false, is_seed: false });
        }
        is_guest
    }

    /// Has a guest take over `list`, without the right to bootstrap with it.
    //= docs/protocol.md#st-21
    pub(crate) fn learn(&mut self, now: Timestamp, list: &SeedList) {
        let Some(guest) = &mut self.guest else { return };
        (guest.has_learned, self.withholds_seat) = (true, true);
        // If all these seeds go, `--join` may still lead to the cluster.
        self.configured = Some(guest.configured.clone());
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

    /// Returns the list that a guest's record should name, given the `cluster`'s. Any other than that
    /// one marks the member as outdated, and holds up the next change of the seeds.
    //= docs/protocol.md#st-21
    pub(crate) fn guest_tag(&mut self, cluster: &SeedList) -> Option<SeedsTag> {
        let is_seed = self.guest.is_some() && self.seeds.iter().any(|seed| self.leads_here(seed));
        let guest = self.guest.as_mut()?;
        guest.is_seed |= is_seed;
        Some(if guest.is_seed { guest.configured.tag() } else { cluster.tag() })
    }
}

//! Computes the list that a member gives its *followers*, such as load balancers.
//!
//! The view is too slow for them in one case, and too hasty in another. It keeps a lost host for over six
//! seconds. And a member that was cut off gets a view without peers that work well. So three questions
//! have their own answers:
//!
//! 1. Who is *listed*? The view's members, and those that went without a sure reason (`roster`).
//! 2. Who is *quiet*? The listed members that we don't hear, unless the fault is ours (`quiet`).
//!    Probes find out what has become of them (`doubts`). A *gray* member, whose link is too poor for
//!    requests, counts as quiet too.
//! 3. Who *serves*? Those that are not quiet, drained, leaving or failing, with a fallback (`serving`).
//!
//! The node answers the first two, because they need the network, and publishes the result as [`Shown`].
//! Its driver feeds that to a [`MemberList`], from which readers get the third.
//!
//! No vote, lease or removal depends on this module. T is the member timeout.

mod doubts;
pub(crate) mod list;
pub(crate) mod news;
mod quiet;
pub(crate) mod roster;
pub(crate) mod serving;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::facts::Facts;
use crate::member::{Member, MemberId};
use crate::model::identity::is_one_host;
use crate::time::Timestamp;
use crate::view::View;

pub use list::MemberList;
pub use news::{ServiceNews, check_result, drain_change, new_check_result, new_drain, service_news};
pub use serving::{PARTIAL, PoolChoice, RECENT, Service, keeps_gray, service_key, services_of};

/// What the early warning knows of the view's members.
#[derive(Debug)]
pub(crate) struct Hearing<'a> {
    pub(crate) warned: &'a BTreeSet<MemberId>,
    /// The peers that this member finds silent itself. Other warnings come from the voters' lists.
    pub(crate) silent: &'a BTreeSet<MemberId>,
    /// The peers whose link is too poor for requests, sorted.
    pub(crate) gray: Vec<MemberId>,
    /// The peers whose warning has ended, but which may not hear us.
    pub(crate) unproven: Vec<MemberId>,
    /// The peers whose warning is near. Probing them now spares a restarted one that warning.
    pub(crate) overdue: Vec<MemberId>,
    /// The late peers that are past their first attempt. Packet loss often explains that.
    pub(crate) late: Vec<MemberId>,
    /// The peers that say that they leave, and when they last did.
    pub(crate) leavers: &'a BTreeMap<MemberId, Timestamp>,
    /// Since when no other host has been heard.
    pub(crate) deaf_since: Option<Timestamp>,
    pub(crate) is_followed: bool,
}

impl Hearing<'_> {
    /// Whether all peers count as unheard. A member that hears nobody gives no warnings.
    const fn misses_all(&self, facts: &Facts) -> bool {
        self.deaf_since.is_some() && (facts.is_members_only || self.is_followed)
    }

    fn misses(&self, facts: &Facts, id: &MemberId) -> bool {
        self.misses_all(facts) || self.warned.contains(id) || self.overdue.contains(id)
    }
}

/// Whether `member` runs on this member's host. Reaching it says nothing about the network.
fn is_here(facts: &Facts, member: &Member) -> bool {
    is_one_host(member.endpoint.addr, facts.me.endpoint.addr)
}

/// What a member shows its followers.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Shown {
    /// The last view with the held members at its end. With jobs, it is set only around an outage.
    pub list: Option<Arc<View>>,
    /// The quiet members, sorted.
    pub quiet: Vec<MemberId>,
    /// The quiet members whose link is too poor for requests.
    pub gray: Vec<Gray>,
    /// The members that say that they leave, sorted. No view needs to show that yet.
    pub leaving: Vec<MemberId>,
    /// The members with a warning, if this member heard nobody when the list last changed. If one of them
    /// is not quiet, that is no sign of life.
    pub distrusted: Vec<MemberId>,
    /// Set while the process may have started behind a cut, so that a follower may know more members.
    /// It is the id of the first incarnation, by which a follower recognises this process's lists.
    pub partial: Option<MemberId>,
    /// Whether the list is partial because its cluster is new. An older one may be about to find it.
    pub is_filling: bool,
}

impl Shown {
    /// Whether the member is quiet because of its link.
    pub fn is_gray(&self, id: &MemberId) -> bool {
        self.gray.iter().any(|it| it.id == *id)
    }
}

/// A member whose link is too poor for requests.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Gray {
    /// Which one it is.
    pub id: MemberId,
    /// Whether it would be quiet anyway, because we don't hear it at the moment.
    pub is_silent: bool,
}

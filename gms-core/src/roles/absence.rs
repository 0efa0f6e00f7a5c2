//! Finds role owners that are still in the view but can't do their work.
//!
//! One voting member that hears nothing from an owner knows little, because the other voters may
//! still renew the owner's lease. So each voter reports silent owners to the others, and an owner
//! is absent once a majority has reported it.
//!
//! An owner can also be stuck. It has released a role, but can't get the new version of its record
//! (its entry in the view) to the coordinator. It then reports itself.
//!
//! Reports are datagrams, because streams may be what is broken. A wrong report costs time but
//! never safety: it only blocks the role until the owner has certainly stopped.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::facts::Facts;
use crate::io::outbox::Outbox;
use crate::member::{Member, MemberId};
use crate::message::DatagramBody;
use crate::model::small_map::SmallMap;
use crate::time::Timestamp;
use crate::view::roles::table::RoleRow;

/// The absence reports that this member has sent and received.
#[derive(Debug, Default)]
pub(crate) struct Absences {
    /// By owner and voter: when the voter last reported the owner as silent.
    missed: SmallMap<(MemberId, MemberId), Timestamp>,
    /// Members that can't get a new record into the view, each with the version that the view has.
    outdated: SmallMap<MemberId, u32>,
    /// The roles that wait for such a record, by owner.
    stuck: BTreeSet<(MemberId, String)>,
    /// While this member's roles wait for its new record: the old version, and when the wait
    /// started.
    own_outdated: Option<(u32, Timestamp)>,
}

impl Absences {
    /// Reports silent owners to the other voters, once per heartbeat interval.
    //= docs/protocol.md#ro-7
    pub(crate) fn report_owners(&mut self, facts: &Facts, out: &mut Outbox) {
        self.missed.retain(|_, at| facts.now.since(*at) <= facts.timing().short_silence());
        self.outdated.retain(|id, version| facts.view.member(id).is_some_and(|m| m.version == *version));
        self.stuck.retain(|(id, _)| self.outdated.contains_key(id));
        let owners = facts.view.role_owners();
        for owner in owners.filter(|owner| is_missed_here(facts, owner)).collect::<BTreeSet<_>>() {
            let reported = self.missed.get(&(owner, facts.me.id));
            if reported.is_none_or(|at| facts.now.since(*at) >= facts.timing().heartbeat_interval) {
                self.missed.insert((owner, facts.me.id), facts.now);
                report(facts, owner, out);
            }
        }
    }

    /// Returns this member's roles that are stuck. `record` is its newest record, which may not be
    /// in the view yet. A role is stuck if `record` ends its turn (term of ownership) or reports a
    /// run of its scheduled job, and has waited 0.75 member timeouts for a view.
    //= docs/protocol.md#ro-7
    pub(crate) fn stuck_roles(&mut self, facts: &Facts, record: &Member) -> BTreeSet<String> {
        let Facts { me, view, now, .. } = facts;
        let mut stuck = BTreeSet::new();
        if record.is_newer_than(me.version) {
            let owned = view.roles_of(me.id);
            let given_up = owned.filter(|role| record.has_given_up(&role.name, view.turn_token(role)));
            stuck.extend(given_up.map(|role| role.name.clone()));
            stuck.extend(record.decode_updates().into_iter().filter_map(|(role, update)| {
                let entry = update.entry?;
                view.progress(&role, entry.turn).is_some_and(|it| it.version == entry.after).then_some(role)
            }));
        }
        let known = self.own_outdated.filter(|(version, _)| *version == me.version);
        self.own_outdated = (!stuck.is_empty()).then(|| known.unwrap_or((me.version, *now)));
        let timeout = facts.timing().member_timeout * 3 / 4;
        if self.own_outdated.is_some_and(|(_, since)| now.since(since) >= timeout) {
            stuck
        } else {
            BTreeSet::new()
        }
    }

    /// Stores the report by `from` that `owner` is silent.
    pub(crate) fn handle_report(&mut self, facts: &Facts, from: MemberId, owner: MemberId) {
        if facts.view.contains(&owner) && facts.view.is_voter(&from) {
            self.missed.insert((owner, from), facts.now);
        }
    }

    /// Stores the report by `owner` that its `role` is stuck.
    pub(crate) fn handle_stuck(&mut self, facts: &Facts, owner: MemberId, role: String) {
        let Some(record) = facts.view.member(&owner) else { return };
        if self.outdated.insert(owner, record.version) != Some(record.version) {
            self.stuck.retain(|(id, _)| *id != owner);
        }
        if facts.view.role(&role).and_then(RoleRow::member) == Some(owner) {
            self.stuck.insert((owner, role));
        }
    }

    /// Whether `owner` is silent for a majority of voters, including this member. If so, its lease
    /// has ended.
    pub(super) fn is_missed(&self, facts: &Facts, owner: &MemberId) -> bool {
        is_missed_here(facts, owner) && facts.view.is_majority(|id| self.missed.contains_key(&(*owner, *id)))
    }

    /// Whether the member has reported that it can't replace this record.
    pub(super) fn is_outdated(&self, record: &Member) -> bool {
        self.outdated.get(&record.id) == Some(&record.version)
    }

    /// Whether `role` waits for a record that its owner can't replace.
    pub(super) fn is_stuck(&self, owner: &Member, role: &str) -> bool {
        self.is_outdated(owner) && self.stuck.contains(&(owner.id, role.to_owned()))
    }
}

/// Whether any datagram from `id` arrived within `span`.
pub(super) fn is_heard(facts: &Facts, id: &MemberId, span: Duration) -> bool {
    facts.is_me(id) || facts.contacts.get(id).is_some_and(|record| record.is_heard(facts.now, span))
}

fn is_missed_here(facts: &Facts, owner: &MemberId) -> bool {
    // Wait slightly longer than a removal for silence does, so that one view both removes a lost
    // host and reassigns its roles.
    let span = facts.timing().removal_silence() + facts.timing().request_interval();
    !facts.isolated && !is_heard(facts, owner, span)
}

/// Reports a silent owner to the other voters.
fn report(facts: &Facts, suspect: MemberId, out: &mut Outbox) {
    for voter in facts.view.voters().filter(|m| !facts.is_me(&m.id) && m.id != suspect) {
        out.datagram(voter.id, DatagramBody::absence_report(suspect));
    }
}

//! Invariants for hosts whose `--join` is only half right (st-21 to st-24).
//!
//! Such a host may start a second cluster. [`GivesWay`] demands that it never acts while its own
//! cluster can reach it, and neither do the voters that share its list and can reach it. [`JoinersGetIn`] demands
//! that no further address keeps a joiner out. [`NamesTheDanger`] demands
//! a warning from each member that could start one after a restart, and from no other.
//! T is the member timeout.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gms_core::event::Warning;
use gms_core::member::ClusterId;
use gms_core::seeds::SeedList;
use gms_core::trace::StepKind;
use gms_core::{Event, Timestamp, View};

use crate::coverage::{Exemption, Tally};
use crate::network::Host;
use crate::observe::{Look, Observer};
use crate::process::{Process, by_address, seed_host};

/// A non-voter that has waited for long polls only about once a second, whatever T is, and may need two responses.
const JOIN_TIME_MIN: Duration = Duration::from_secs(3);

/// Whether a list names `host`, in any spelling.
pub(crate) fn names_host(list: &SeedList, host: Host) -> bool {
    list.names().iter().any(|name| seed_host(name) == host)
}

/// Judges each cluster at the moment of its first lease.
#[derive(Debug, Default)]
pub(crate) struct GivesWay {
    founded_at: BTreeMap<ClusterId, Timestamp>,
    judged: BTreeSet<ClusterId>,
    /// When each process joined.
    joined_at: BTreeMap<usize, Timestamp>,
    tally: Tally,
}

impl Observer for GivesWay {
    reported_as!("no host acts alone while its cluster can reach it");

    fn step(&mut self, look: Look<'_>, by: usize, kind: &StepKind<'_>) -> Result<(), String> {
        if matches!(kind, StepKind::Event(Event::Joined { .. } | Event::ViewInstalled(_))) {
            self.joined_at.entry(by).or_insert(look.now);
        }
        Ok(())
    }

    fn handled(&mut self, look: Look<'_>, by: usize, _: usize) -> Result<(), String> {
        let process = &look.processes[by];
        let Some(view) = process.node().view_in_place() else { return Ok(()) };
        let founded_at = *self.founded_at.entry(view.cluster()).or_insert(look.now);
        if !process.may_act(look.now) || !self.judged.insert(view.cluster()) {
            return Ok(());
        }
        let voters = view.voters_by_seat().flatten().filter_map(|voter| look.process_of(&voter.id));
        let voters = Vec::from_iter(voters.map(|index| &look.processes[index]));
        let is_heard =
            |absent: &Process| voters.iter().any(|it| could_reach(look, [it, absent], founded_at).is_ok());
        let absent =
            look.processes.iter().filter(|it| look.is_present(it) && stays_out_of(it, view) && is_heard(it));
        for founder in voters.iter().copied().chain(absent).filter(|it| !has_stored_list(it)) {
            for (index, member) in look.processes.iter().enumerate() {
                let Some(other) = member.view().filter(|it| it.cluster() != view.cluster()) else { continue };
                if look.truth.lineages.is_neighbour(other) != founder.is_neighbour {
                    continue;
                }
                let was_there = self.joined_at.get(&index).is_some_and(|at| *at <= founded_at);
                if !was_there || !member.may_act(look.now) || !polls(member, other, founder) {
                    continue;
                }
                if self.tally.admit(could_reach(look, [member, founder], founded_at)).is_some() {
                    let (founder, member, seeds) = (founder.host, member.host, other.seeds());
                    return Err(format!(
                        "a new cluster of m{founder}'s list acts, and so does m{member} in that of {seeds}"
                    ));
                }
            }
        }
        self.tally.check();
        Ok(())
    }
}

/// Whether the process is in no cluster, although its `--join` is the list of `view`, and names it.
fn stays_out_of(process: &Process, view: &View) -> bool {
    let join = &process.engine.setup().config.seeds;
    process.node().view_in_place().is_none()
        && join.has_names_of(view.seeds())
        && names_host(join, process.host)
}

/// Whether `member` of `view` is a voter that polls `founder` as another one.
fn polls(member: &Process, view: &View, founder: &Process) -> bool {
    view.is_voter(&member.member.id) && names_host(view.seeds(), founder.host)
}

/// Whether a state directory may have overruled the process's `--join`.
fn has_stored_list(process: &Process) -> bool {
    let setup = process.engine.setup();
    let has_rejoined = process.born_at != process.started_at;
    setup.stores_seeds && (setup.stored_seeds.is_some() || has_rejoined)
}

/// Whether the cluster wants this process's vote, although its long `--join` is distant and no directory overrules it.
fn expects_other_voters(process: &Process, voters: &SeedList) -> bool {
    let join = process.join();
    let is_distant = join.len() >= 3 && !join.is_near(&by_address(voters));
    is_distant && !process.engine.setup().stores_seeds && names_host(voters, process.host)
}

fn could_reach(look: Look<'_>, ends: [&Process; 2], since: Timestamp) -> Result<(), Exemption> {
    let conditions = &look.truth.conditions;
    conditions.were_fair_among(&ends.map(Process::host), since)?;
    let was_away = |it: &&Process| !look.is_reachable(it) || conditions.has_churned(it.host, since);
    Exemption::BadNetwork.when(ends.iter().any(was_away))
}

/// Looks for a process that stays outside, although one of its addresses has worked for 2.4 T.
#[derive(Debug, Default)]
pub(crate) struct JoinersGetIn {
    next_look: Timestamp,
    /// Since when each process has had its lease.
    acts_since: BTreeMap<usize, Timestamp>,
    tally: Tally,
}

impl Observer for JoinersGetIn {
    reported_as!("one more address keeps no joiner out");

    fn handled(&mut self, look: Look<'_>, _: usize, _: usize) -> Result<(), String> {
        let t = look.scenario.member_timeout;
        if look.now < self.next_look {
            return Ok(());
        }
        self.next_look = look.now + t / 4;
        self.acts_since.retain(|index, _| look.processes[*index].may_act(look.now));
        for (index, _) in look.processes.iter().enumerate().filter(|(_, it)| it.may_act(look.now)) {
            self.acts_since.entry(index).or_insert(look.now);
        }

        let limit = JOIN_TIME_MIN.max(t * 12 / 5) + look.truth.conditions.loss_allowance(look.now, t);
        let has_lasted = |since: Timestamp| look.now.since(since) >= limit;
        if !has_lasted(look.truth.changed_at) {
            return Ok(());
        }
        let steady = self.acts_since.iter().filter(|(_, since)| has_lasted(**since));
        let mut contacts = Vec::from_iter(steady.map(|(index, _)| &look.processes[*index]));
        contacts.retain(|it| look.is_present(it) && it.node().seeds().len() > 1);
        for joiner in look.processes.iter().filter(|it| look.is_present(it) && has_lasted(it.wanted_since)) {
            let join = &joiner.engine.setup().config.seeds;
            let is_listed = |it: &&&Process| it.host != joiner.host && names_host(join, it.host);
            let Some(contact) = contacts.iter().find(is_listed) else { continue };
            let is_overruled = has_stored_list(joiner) && !joiner.fits(contact.node().seeds());
            let is_refused = expects_other_voters(joiner, contact.node().seeds());
            let case = Exemption::WrongList
                .when(is_overruled || is_refused)
                .and_then(|()| look.truth.conditions.were_fair_since(look.now));
            if self.tally.admit(case).is_some() && joiner.node().view_in_place().is_none() {
                let (joiner, contact) = (joiner.host, contact.host);
                return Err(format!("m{joiner} lists {join}, and is in no view although m{contact} answers"));
            }
        }
        Ok(())
    }
}

/// Compares each member's warning about its `--join` with what that list really names.
#[derive(Debug, Default)]
pub(crate) struct NamesTheDanger {
    next_look: Timestamp,
    tally: Tally,
}

impl Observer for NamesTheDanger {
    reported_as!("a member says if its restart could run jobs twice");

    fn handled(&mut self, look: Look<'_>, _: usize, _: usize) -> Result<(), String> {
        let t = look.scenario.member_timeout;
        if look.now < self.next_look {
            return Ok(());
        }
        self.next_look = look.now + t / 4;
        // A new process has not resolved its names yet.
        let members =
            look.processes.iter().filter(|it| it.may_act(look.now) && look.now >= it.started_at + t / 4);
        for member in members {
            let (host, join, voters) = (member.host, member.join(), by_address(member.node().seeds()));
            let is_allowed = join.len() >= 3 || member.engine.setup().config.allows_few_voters;
            let could_found = is_allowed && names_host(&join, host) && !join.is_near(&voters);
            let is_dangerous = could_found && !member.engine.setup().stores_seeds;
            let warnings = member.engine.warnings(member.clock.local(look.now));
            let warns = warnings.iter().any(|it| matches!(it, Warning::DistantJoin { .. }));
            self.tally.check();
            if warns != is_dangerous {
                let says = if warns { "warns" } else { "does not warn" };
                return Err(format!("m{host} lists {join} in a cluster of {voters}, and {says}"));
            }
        }
        Ok(())
    }
}

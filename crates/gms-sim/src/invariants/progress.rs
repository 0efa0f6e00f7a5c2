//! Invariant: the cluster recovers within 5 T of the last fault, where T is the member timeout.
//!
//! Recovery means that all live members are *together*. They have the same *view* (member list), it
//! lists no dead member, and each has a lease to act for the cluster (st-5 to st-8). That needs a
//! running majority of the voters, and a good network. A removed member may back off before it
//! rejoins (vw-24), and its 5 T start after that. The observer watches only written scenarios,
//! because a day creates these conditions itself.
//!
//! Other invariants use the helpers here to decide whether their deadlines apply. Rule numbers
//! refer to `docs/protocol.md`.

use std::time::Duration;

use gms_core::event::State;
use gms_core::seeds::SeedName;
use gms_core::{MemberId, Timestamp, Token, View};

use crate::coverage::{Exemption, Tally};
use crate::network::Host;
use crate::observe::{Look, Observer};
use crate::process::Process;
use crate::truth::Phase;

use super::replicas;

/// The name of this invariant.
pub const PROGRESS: &str = "all that live come together";
/// The time allowed for recovery, in T.
const BOUND: u32 = 5;
/// The number of checks per T.
const LOOKS_PER_TIMEOUT: u32 = 4;

/// Checks periodically whether recovery is overdue.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    next_look: Timestamp,
    /// The fencing token (version) of the newest view at any live member, and when it was first
    /// seen.
    newest: (Token, Timestamp),
    tally: Tally,
}

impl Observer for Progress {
    reported_as!(PROGRESS);

    fn handled(&mut self, look: Look<'_>, _: usize, _: usize) -> Result<(), String> {
        if look.truth.phase != Phase::Script || look.now < self.next_look {
            return Ok(());
        }
        self.next_look = look.now + look.scenario.member_timeout / LOOKS_PER_TIMEOUT;
        let newest = look.views().map(|view| view.token()).max().unwrap_or_default();
        if newest != self.newest.0 {
            self.newest = (newest, look.now);
        }
        let case = quiet_since(look).and_then(|quiet| {
            let bound = time_limit(look, quiet, BOUND);
            Exemption::Settling.when(look.now < quiet + bound).map(|()| (quiet, bound))
        });
        let Some((quiet, bound)) = self.tally.admit(case) else { return Ok(()) };
        let is_due = |process: &Process| look.now >= process.wanted_since + bound;
        for process in look.processes.iter().filter(|process| process.exists()) {
            if !process.is_up() || !is_due(process) {
                self.tally.exempt(Exemption::Rejoining);
            } else if !process.fits(&look.truth.seeds) {
                self.tally.exempt(Exemption::WrongList);
            } else if let Err(reason) = look.truth.suits(process) {
                self.tally.exempt(reason);
            }
        }
        let missing = missing(look, is_due, look.now >= self.newest.1 + bound);
        missing.map_or(Ok(()), |text| Err(format!("{:?} after all was well {text}", look.now.since(quiet))))
    }
}

/// Returns the time of the last fault, or the reason why deadlines don't apply now.
pub(super) fn quiet_since(look: Look<'_>) -> Result<Timestamp, Exemption> {
    look.truth.conditions.were_fair_since(look.now)?;
    Exemption::Sick.when(up(look).any(|process| process.is_sick))?;
    let lineages = || up(look).filter_map(|process| look.truth.lineages.of(process.view()));
    Exemption::Settling.when(look.truth.lineages.are_several() && lineages().min() != lineages().max())?;
    Exemption::NoMajority.when(lacks_majority(look))?;
    Ok(look.truth.changed_at + replicas::time_to_meet(look)?)
}

/// Whether too few voters run to go on, or to bootstrap with their list.
pub(crate) fn lacks_majority(look: Look<'_>) -> bool {
    let seeds = &look.truth.seeds;
    // Seeds with different seed lists don't bootstrap a cluster together (st-1).
    let is_seed = |p: &Process, name: &SeedName| p.has_seat(name) && p.node().seeds().has_names_of(seeds);
    let runs = |name: &&SeedName| {
        up(look).any(|process| {
            is_seed(process, name) && look.is_reachable(process) && look.truth.suits(process).is_ok()
        })
    };
    let running = seeds.names().iter().filter(runs).count();
    // Voters that have all forgotten that their list has worked need each other (st-25).
    let remembers = |process: &Process| {
        look.is_reachable(process)
            && seeds.names().iter().any(|name| is_seed(process, name))
            && process.engine.node().has_proven_list()
    };
    let is_new = || !seeds.names().is_empty() && up(look).all(|it| it.replica().is_none() && !remembers(it));
    2 * running <= seeds.len() || (running < seeds.len() && is_new())
}

/// A time limit of `timeouts` times T by the slowest clock, extended if packets were lost after
/// `since`.
pub(super) fn time_limit(look: Look<'_>, since: Timestamp, timeouts: u32) -> Duration {
    let t = look.scenario.member_timeout;
    by_slowest_clock(look, t * timeouts) + look.truth.conditions.loss_allowance(since, t)
}

/// How long the slowest clock takes to count `span`. A clock that has been corrected since may have
/// been late already.
pub(super) fn by_slowest_clock(look: Look<'_>, span: Duration) -> Duration {
    let slowest = up(look).map(|process| process.clock.slowest_ppm()).min().unwrap_or_default();
    span.div_f64(1.0 + f64::from(slowest) / 1e6)
}

/// Describes why the cluster has not recovered. Returns `None` if all live members share a view
/// without dead members, and have leases.
pub fn unsettled(look: Look<'_>) -> Option<String> {
    let mut processes = look.processes.iter().filter(|process| look.truth.suits(process).is_ok());
    let waiting = processes.find(|process| process.exists() && !process.is_up());
    let waits = |process: &Process| format!("{} is out and has not come back", process.member().name);
    waiting.map(waits).or_else(|| missing(look, |_| true, true))
}

/// Like `unsettled`, but demands a member on each of `hosts`, and nothing of other hosts.
pub(crate) fn apart(look: Look<'_>, hosts: &[Host]) -> Option<String> {
    let is_member =
        |host: Host| up(look).any(|it| it.host == host && look.is_listed(it) && it.may_act(look.now));
    missing(look, |it| hosts.contains(&it.host), true)
        .or_else(|| hosts.iter().find(|host| !is_member(**host)).map(|host| format!("m{host} is no member")))
}

/// Succeeds if deadlines apply and all members are together, apart from those that wait to rejoin.
pub(super) fn are_together(look: Look<'_>) -> Result<(), Exemption> {
    quiet_since(look)?;
    Exemption::Settling.when(missing(look, |_| true, true).is_some())
}

/// Describes a process that `is_due` but has no lease. If `is_view_due`, it also looks for a
/// process with an old view, and for a dead member in the newest one.
fn missing(look: Look<'_>, is_due: impl Fn(&Process) -> bool, is_view_due: bool) -> Option<String> {
    let is_wanted = |process: &&Process| {
        look.is_reachable(process)
            && !process.is_leaving
            && process.fits(&look.truth.seeds)
            && look.truth.suits(process).is_ok()
    };
    let due = || up(look).filter(|process| is_due(process)).filter(is_wanted);
    if let Some(process) = due().find(|process| !process.may_act(look.now)) {
        let name = &process.member().name;
        let state = process.node().state();
        return Some(match process.view() {
            Some(view) => format!("{name} is in view {} and may not act: {state:?}", view.id()),
            None => format!("{name} is in no view"),
        });
    }
    let fitting = up(look).filter(|process| process.fits(&look.truth.seeds));
    let newest =
        fitting.max_by_key(|it| (it.may_act(look.now), it.view().map(|view| view.token())))?.view()?;
    let is_behind = |process: &&Process| process.view().is_none_or(|view| view.token() != newest.token());
    if let Some(behind) = due().find(|process| is_view_due && is_behind(process)) {
        let held = behind.view().map(|view| view.token());
        return Some(format!("{} has view {held:?} and others {}", behind.member().name, newest.token()));
    }
    let dead = newest.members().iter().find(|m| is_view_due && !is_alive(look, newest, &m.member.id));
    dead.map(|dead| format!("{} is in view {} and gone", dead.member.name, newest.id()))
        .or_else(|| if is_view_due { replicas::wrong_voters(look, newest, &is_due) } else { None })
}

fn up(look: Look<'_>) -> impl Iterator<Item = &Process> {
    look.processes.iter().filter(|process| process.is_up())
}

/// Whether a member's process is up, and in that cluster.
fn is_alive(look: Look<'_>, of: &View, id: &MemberId) -> bool {
    look.process_of(id).is_some_and(|index| {
        let process = &look.processes[index];
        process.is_up()
            && look.is_reachable(process)
            && (process.node().state() == State::Joining
                || process.view().is_some_and(|view| view.cluster() == of.cluster()))
    })
}

#[cfg(test)]
mod tests {
    use super::super::testing::{T, formed};
    use super::*;
    use crate::scenario::Fault;

    #[test]
    fn a_dead_member_in_the_view_is_unsettled_until_it_is_out() {
        let mut world = formed(4);
        assert_eq!(unsettled(world.look()), None);
        world.inflict(Fault::Crash { host: 3 });
        assert!(unsettled(world.look()).unwrap().starts_with("m3 is in view"));
        world.run_for(T * 3);
        assert_eq!(unsettled(world.look()), None);
    }

    #[test]
    fn a_joiner_is_unsettled_until_it_is_in() {
        let mut world = formed(3);
        world.inflict(Fault::Start { host: 3 });
        assert_eq!(unsettled(world.look()), Some(String::from("m3 is in no view")));
        world.run_for(T * 3);
        assert_eq!(unsettled(world.look()), None);
    }

    #[test]
    fn who_may_not_act_five_timeouts_later_is_seen() {
        let mut world = formed(4);
        world.inflict(Fault::Heal);
        let mut observer = Progress::default();
        let in_t = |look, timeouts| Look { now: world.now() + T * timeouts, ..look };
        assert_eq!(observer.handled(in_t(world.look(), 4), 0, 0), Ok(()));
        // Nothing has happened since, so that all leases are over.
        let error = observer.handled(in_t(world.look(), 6), 0, 0).unwrap_err();
        assert!(error.contains("m0 is in view") && error.contains("may not act"), "{error}");
    }
}

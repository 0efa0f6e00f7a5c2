//! Generates the test cases (*rounds*) of the fault injector: random faults, with their start and
//! end times. They hit five hosts that compete for one job, which only its *owner* may run.
//!
//! A round depends only on the random seed and its number, so it can be repeated without the
//! earlier ones. Faults favour the job's owner, and often begin while the cluster is still handling
//! the previous one.
//!
//! A *place* is a host's index, and times are in member timeouts. `SEEDS` is the number of voting
//! members, and has nothing to do with the random seed.

use fastrand::Rng;
use gms_lab::{Firewall, Packets};

use super::conditions::MILD_LOSS;
use super::replicas::Split;
use super::{Claim, Fault, HOSTS, Links, PROXIED, PathFault, Round, Route, SEEDS, Step, Worker, Workload};
use crate::harness::{Hit, supervisor_hits};

/// The number of rounds in an *era*. Memory leaks show only in long-lived processes, so one voter
/// is spared from kills for most of each era.
const ERA: u64 = 240;
/// The number of rounds at the start of an era in which any member may be killed.
const UNSPARED: u64 = 60;

/// Generates a round in which the cluster's members run the job themselves.
pub(super) fn draw(seed: u64, number: u64) -> Round {
    let mut dice = Dice::new(seed, number);
    Round { number, owner: dice.owner, workload: None, steps: dice.steps() }
}

/// Generates a round in which client processes run the job. It has cluster faults as in [`draw`],
/// client faults, or both.
pub(super) fn draw_with_clients(seed: u64, number: u64) -> Round {
    let mut dice = Dice::new(seed, number);
    let (owner, workload) = (dice.owner, dice.workload());
    // A client gets the job through a member. Aim the cluster faults at the owner's first member.
    dice.owner = workload.members(owner)[0];
    let mut steps = match dice.rng.u8(..4) {
        0 => Vec::new(),
        1 => {
            // Kill or freeze that member. A member that must not be killed is only frozen.
            let hit =
                if dice.spared == Some(dice.owner) { Hit::Stop } else { dice.pick(&[Hit::Kill, Hit::Stop]) };
            vec![dice.step(Fault::Signal(dice.owner, [hit; 4]), 0.0)]
        }
        _ => dice.steps(),
    };
    // A signal's array says what happens to [member, outer watchdog, inner watchdog, job program].
    // Here only the member exists, so drop the signals that spare it.
    steps.retain(|step| !matches!(step.fault, Fault::Signal(_, [Hit::Nothing, ..])));
    // Add up to two client faults, and at least one if the round is empty. The first hits the
    // owner.
    for index in 0..dice.rng.usize(usize::from(steps.is_empty())..=2) {
        let place = if index == 0 { owner } else { dice.rng.usize(..HOSTS) };
        // Negative times become 0, so half of these faults begin with the round.
        let (fault, from) = (dice.client_fault(place, &workload), dice.time(-1.0, 1.0).max(0.0));
        if !steps.iter().any(|step| conflict(&step.fault, &fault)) {
            steps.push(dice.step(fault, from));
        }
    }
    Round { number, owner, workload: Some(workload), steps }
}

/// Generates a round for identical replicas, of which `voters` vote. Also returns which replicas
/// lose their directories if they end.
pub(super) fn draw_with_replicas(seed: u64, number: u64, voters: Vec<usize>) -> (Round, [bool; HOSTS]) {
    let mut dice = Dice { voters, ..Dice::new(seed, number) };
    // Other faults often break the majority, so some rounds have only deaths.
    let mut steps = if dice.rng.u8(..4) == 0 { Vec::new() } else { dice.steps() };
    // Replicas change their list themselves.
    steps.retain(|step| step.fault != Fault::ChangeSeeds);
    let mut disposable = [(); HOSTS].map(|()| dice.rng.bool());
    // Most rounds also replace voters. A second one may die before the first has its successor.
    let (mut victims, mut from) = (dice.voters.clone(), 0.0);
    victims.retain(|place| Some(*place) != dice.spared);
    dice.rng.shuffle(&mut victims);
    victims.truncate(dice.pick(&[usize::from(steps.is_empty()), 1, 1, 2]));
    for place in victims {
        let fault =
            if dice.rng.u8(..3) == 0 { Fault::Leave(place) } else { Fault::Signal(place, [Hit::Kill; 4]) };
        from += dice.time(-0.5, 2.0).max(0.0);
        if !steps.iter().any(|step| conflict(&step.fault, &fault)) {
            disposable[place] = true;
            steps.push(dice.step(fault, from));
        }
    }
    (Round { number, owner: dice.owner, workload: None, steps }, disposable)
}

/// Generates the places with full disks for a round of replicas, and perhaps a false bootstrap.
pub(super) fn draw_troubles(seed: u64, number: u64, voters: &[usize]) -> (Vec<usize>, Option<Split>) {
    let mut dice = Dice::new(!seed, number);
    let count = dice.pick(&[0, 0, 0, 1, 2, HOSTS]);
    let full = dice.rng.choose_multiple(0..HOSTS, count);
    // With both spares and a voter, the side without a majority is the larger one.
    let voter = dice.rng.choice(voters.iter().copied());
    let mut side = Vec::from_iter((0..HOSTS).filter(|place| !voters.contains(place)).chain(voter));
    dice.rng.shuffle(&mut side);
    side.truncate(dice.rng.usize(1..=3));
    let victim = dice.rng.usize(..HOSTS);
    let restart =
        (dice.rng.u8(..3) == 0 && Some(victim) != dice.spared).then(|| (victim, dice.time(0.0, 2.0)));
    let split = Split { side, is_brief: dice.rng.u8(..4) == 0, lasts: dice.time(0.0, 2.0), restart };
    (full, (dice.rng.u8(..4) == 0).then_some(split))
}

/// The random choices of one round. `spared` is the member that must not be killed.
struct Dice {
    rng: Rng,
    owner: usize,
    spared: Option<usize>,
    voters: Vec<usize>,
}

impl Dice {
    fn new(seed: u64, number: u64) -> Self {
        let mut rng = Rng::with_seed(Rng::with_seed(seed).u64(..) ^ Rng::with_seed(!number).u64(..));
        let owner = rng.usize(..HOSTS);
        let spared = (number % ERA >= UNSPARED).then_some((number / ERA) as usize % SEEDS);
        Self { rng, owner, spared, voters: (0..SEEDS).collect() }
    }

    fn steps(&mut self) -> Vec<Step> {
        if self.rng.u8(..12) == 0 {
            // A cut so brief that the owner must keep the job.
            let fault = Fault::Cut(Links::around(&[self.owner]), Packets::All);
            return vec![Step { fault, from: 0.0, until: Some(self.time(0.4, 0.5)) }];
        }
        let (mut steps, mut from) = (Vec::<Step>::new(), 0.0);
        let count = self.pick(&[1, 1, 2, 2, 3, 3, 4]);
        while steps.len() < count {
            let is_first = steps.is_empty();
            let fault =
                if is_first && self.rng.u8(..6) == 0 { self.deception() } else { self.fault(is_first) };
            if self.spared.is_some_and(|spared| fault.ends(spared))
                || steps.iter().any(|step| conflict(&step.fault, &fault))
            {
                continue;
            }
            steps.push(self.step(fault, from));
            // Some faults start together, and the others while the cluster handles the previous
            // one.
            from += self.time(-0.5, 1.5).max(0.0);
        }
        steps
    }

    fn step(&mut self, fault: Fault, from: f64) -> Step {
        let is_passing = matches!(fault, Fault::Restart(_)) || self.rng.u8(..5) < 2;
        let until = (is_passing && !fault.is_instant()).then(|| from + self.time(0.0, 2.5));
        Step { fault, from, until }
    }

    fn workload(&mut self) -> Workload {
        use Route::{RelayedSocket, Socket, Tcp};
        // Sometimes all clients use TCP, so that the job depends on their failing over between
        // members.
        let routes: &[Route] =
            if self.rng.u8(..8) == 0 { &[Tcp] } else { &[Socket, Socket, RelayedSocket, Tcp] };
        let workers = [Worker::Command, Worker::Command, Worker::Blocking, Worker::Blocking, Worker::Asyncio];
        Workload {
            claim: self.pick(&[Claim::Role, Claim::Role, Claim::Lock, Claim::BusyLock]),
            clients: std::array::from_fn(|_| (self.pick(&workers), self.pick(routes))),
        }
    }

    fn client_fault(&mut self, place: usize, workload: &Workload) -> Fault {
        let (worker, route) = workload.clients[place];
        if route != Route::Socket && self.rng.u8(..3) > 0 {
            // Short delays let lease renewals through just in time. Long ones deliver them after
            // the lease ends.
            let most = self.pick(&[25, 50, 150]);
            let delay = self.rng.u8(5..=most);
            let (requests, answers) = self.pick(&[(delay, 0), (0, delay), (delay / 2, delay / 2)]);
            let slow = PathFault::Slow { requests, answers };
            return Fault::Path(place, self.pick(&[PathFault::Silent, PathFault::Closed, slow, slow]));
        }
        let hit = self.pick(&[Hit::Kill, Hit::Stop]);
        if worker != Worker::Command || self.rng.bool() {
            return Fault::Client(place, [hit; 4]);
        }
        let [outer, inner] = [(); 2].map(|()| self.pick(&[Hit::Nothing, Hit::Kill, Hit::Stop]));
        Fault::Client(place, [hit, outer, inner, Hit::Nothing])
    }

    /// Makes a living owner look dead, or a lost one look alive. These are the hardest cases, and
    /// would otherwise be too rare.
    fn deception(&self) -> Fault {
        if PROXIED.contains(&self.owner) {
            Fault::KillProxy(self.owner)
        } else {
            Fault::Cut(self.links_to_voters(self.owner), Packets::All)
        }
    }

    fn fault(&mut self, is_first: bool) -> Fault {
        use Firewall::{DropOld, RejectAll, RejectUdp, ResetAll, ResetNew};
        use Hit::{Kill, Nothing, Stop};
        use Packets::{All, Tcp, Udp};
        let is_at_owner = self.rng.u8(..4) < if is_first { 3 } else { 1 };
        let place = if is_at_owner { self.owner } else { self.rng.usize(..HOSTS) };
        let everybody: Vec<usize> = (0..HOSTS).collect();
        let (alone, supervisors) = (|hit| [hit, Nothing, Nothing, Nothing], |hit| [hit, hit, hit, Nothing]);
        match self.rng.u8(..34) {
            0..3 => Fault::Signal(place, self.pick(&[alone(Kill), supervisors(Kill), [Kill; 4]])),
            3..6 => Fault::Signal(place, self.pick(&[alone(Stop), supervisors(Stop), [Stop; 4], [Stop; 4]])),
            6 => Fault::Signal(self.owner, self.pick(&supervisor_hits())),
            7 => Fault::Signal(self.owner, [Nothing, Nothing, Nothing, self.pick(&[Kill, Stop])]),
            8 => Fault::Restart(everybody.into_iter().filter(|place| Some(*place) != self.spared).collect()),
            9 => Fault::Restart(self.some_but(place)),
            10 => Fault::Leave(place),
            11 => Fault::Remove(place),
            12 => Fault::Drain(place),
            13 => Fault::Move(self.rng.usize(..HOSTS)),
            14..22 => Fault::Cut(self.links(place), self.pick(&[All, All, Udp, Tcp])),
            22 => Fault::Loss(Links::between(&everybody, &everybody), MILD_LOSS),
            23..25 => Fault::Loss(self.links(place), self.rng.u8(10..=70)),
            25..28 => Fault::Firewall(place, self.pick(&[ResetNew, ResetAll, RejectUdp, RejectAll, DropOld])),
            28..30 => Fault::KillProxy(if PROXIED.contains(&place) { place } else { self.pick(&PROXIED) }),
            30..32 => Fault::RotateKeys,
            _ => Fault::ChangeSeeds,
        }
    }

    fn links(&mut self, place: usize) -> Links {
        let Links { from, to, .. } = match self.rng.u8(..5) {
            0 => Links::around(&[place]),
            1 => self.links_to_voters(place),
            2 => Links::around(&self.some_but(place)),
            _ => Links::between(&[place], &self.some_but(place)),
        };
        match self.rng.u8(..4) {
            0 => Links { from, to, both_ways: false },
            1 => Links { from: to, to: from, both_ways: false },
            _ => Links { from, to, both_ways: true },
        }
    }

    fn links_to_voters(&self, place: usize) -> Links {
        Links::between(&[place], &Vec::from_iter(self.voters.iter().copied().filter(|it| *it != place)))
    }

    /// One to three of the other places.
    fn some_but(&mut self, place: usize) -> Vec<usize> {
        let mut others = Links::around(&[place]).to;
        self.rng.shuffle(&mut others);
        others.truncate(self.rng.usize(1..=3));
        others.sort_unstable();
        others
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.rng.usize(..all.len())]
    }

    fn time(&mut self, least: f64, most: f64) -> f64 {
        least + self.rng.f64() * (most - least)
    }
}

/// Whether two faults must not share a round, because the result could not be judged.
///
/// Healing one signal would resume what another had frozen. And a frozen member could miss two
/// steps of a key rotation.
fn conflict(a: &Fault, b: &Fault) -> bool {
    match (a, b) {
        (Fault::Client(a, _), Fault::Client(b, _)) | (Fault::Path(a, _), Fault::Path(b, _)) => a == b,
        _ => a == b || (a.target().is_some() && a.target() == b.target()),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn seed_and_number_fix_a_round() {
        assert_eq!(draw(1, 2), draw(1, 2));
        assert_ne!(draw(1, 2).steps, draw(2, 2).steps);
        assert_ne!(draw(1, 2).steps, draw(1, 3).steps);
    }

    #[test]
    fn an_era_has_every_kind_of_fault() {
        let kinds = (0..ERA).flat_map(|number| draw(1, number).steps).map(|step| step.fault.kind());
        assert_eq!(kinds.collect::<BTreeSet<_>>(), Fault::KINDS.into());
    }

    #[test]
    fn everything_is_frozen_and_every_subset_is_killed() {
        let steps = (0..20 * ERA).flat_map(|number| draw(1, number).steps);
        let drawn: Vec<_> = steps
            .filter_map(|step| if let Fault::Signal(_, hits) = step.fault { Some(hits) } else { None })
            .collect();
        let kills =
            (1..8).map(|bits| [1, 2, 4, 8].map(|bit| if bits & bit == 0 { Hit::Nothing } else { Hit::Kill }));
        for hits in kills.chain([[Hit::Stop; 4], [Hit::Stop, Hit::Stop, Hit::Stop, Hit::Nothing]]) {
            assert!(drawn.contains(&hits), "{hits:?}");
        }
    }

    #[test]
    fn clients_and_members_fail_alone_and_together() {
        let kinds =
            |number| draw_with_clients(1, number).steps.iter().map(|step| step.fault.kind()).collect();
        let rounds: BTreeSet<Vec<_>> = (0..4 * ERA).map(kinds).collect();
        for member in ["kill", "freeze", "cut"] {
            for client in ["client kill", "client freeze", "path cut", "path delay"] {
                for round in [vec![member], vec![client], vec![member, client]] {
                    assert!(rounds.contains(&round), "{round:?}");
                }
            }
        }
    }

    #[test]
    fn one_seed_lives_through_most_of_an_era() {
        let steps: Vec<Step> = (UNSPARED..ERA).flat_map(|number| draw(1, number).steps).collect();
        let survivors = (0..HOSTS).filter(|place| !steps.iter().any(|step| step.fault.ends(*place)));
        assert_eq!(survivors.collect::<Vec<_>>(), [0]);
    }
}

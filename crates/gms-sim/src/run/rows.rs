//! The promised times of `docs/guarantees.md` and `docs/job-guarantees.md`, each as a short
//! script for the stopwatch.
//!
//! A row picks its victims at random, inflicts its fault, and states what must follow by when. Times
//! are in member timeouts (T). The guarantees give them in seconds, for a T of 5 s.

use fastrand::Rng;
use gms_core::config::CrashDetection;
use strum::VariantArray as _;

use crate::coverage::{DEADLINES, SCHEDULES};
use crate::invariants::{PROGRESS, WAITS, apart};
use crate::network::{Host, Link, StreamMode};
use crate::replicas::Replicas;
use crate::scenario::{Fault, Row};
use crate::world::World;

use super::stopwatch::Limit::{self, AtOnce, Timeouts};
use super::stopwatch::Trial;
use super::{BACKEND_ROWS, Run};

/// The silence that a removal needs, and the wait for an owner that may still work.
const R: Limit = Timeouts(1.25);
const WITH_THE_REMOVAL: Limit = Timeouts(0.0);

/// Plays `wanted`, or any row that fits the cluster.
pub(super) fn play(run: &mut Run<'_>, wanted: Option<Row>, rng: Rng) -> Option<()> {
    run.world.draws.note_fault(&Fault::Stopwatch { row: wanted });
    if wanted == Some(Row::ZoneOutages) {
        return super::outages::judge(run, rng);
    } else if wanted == Some(Row::RackOutages) {
        return super::racks::judge(run, rng);
    }
    if let Some(row) = wanted.filter(|it| BACKEND_ROWS.contains(it)) {
        return super::backends::judge(run, row, rng);
    }
    let mut trial = Trial::settle(run, rng)?;
    let rows = Row::VARIANTS.iter().filter(|row| wanted.is_none_or(|it| it == **row) && trial.fits(**row));
    let rows = Vec::from_iter(rows);
    if let Some(row) = trial.rng.choice(rows) {
        trial.row = *row;
        trial.play()?;
    } else {
        trial.run.world.note_refusal(&Fault::Stopwatch { row: wanted }, "the row does not fit this cluster");
    }
    trial.finish()
}

impl Trial<'_, '_> {
    fn fits(&self, row: Row) -> bool {
        let look = self.run.world.look();
        match row {
            _ if self.plain.len() < 3 => false,
            Row::Crash | Row::CrashWithoutProof | Row::ClientOutlivesMember => {
                look.scenario.crash_detection != Some(CrashDetection::Strict)
            }
            Row::CutFromMinority | Row::NewVoter | Row::CoordinatorFollows | Row::FalseSuspicions => {
                self.voters.len() > 2
            }
            Row::VoterWithoutTcp => self.voters.len() == 3 && look.truth.replicas.is_none(),
            Row::SchedulesWait => self.fits(Row::VoterWithoutTcp) && !look.truth.runs.is_empty(),
            Row::VotersRestart => self.run.world.can_resume(&self.voters),
            Row::VotersStall => self.bystanders().len() > 128,
            Row::LoneSurvivor => self.voters.len() == 1,
            // These are played only by name.
            Row::ZoneOutages | Row::RackOutages => false,
            _ if BACKEND_ROWS.contains(&row) => false,
            _ => true,
        }
    }

    fn play(&mut self) -> Option<()> {
        match self.row {
            Row::Crash | Row::HiddenCrash | Row::Drain | Row::Removal => self.end_owner(),
            Row::LostHost | Row::Deaf => self.silence_owner(),
            Row::CrashWithoutProof | Row::LoneSurvivor => self.crash_several(),
            Row::ClientDies | Row::ClientFallsSilent | Row::ClientOutlivesMember | Row::ClientLosesHost => {
                self.harm_client()
            }
            Row::CutFromVoters | Row::CutFromMinority | Row::OneChannel | Row::BriefOutage => {
                self.cut_partly()
            }
            Row::NewVoter
            | Row::SecondLoss
            | Row::CoordinatorFollows
            | Row::VotersStall
            | Row::HostReturns => self.disturb_removal(),
            Row::Flapping | Row::BadLinks | Row::FalseSuspicions => self.lose_after_trouble(),
            Row::VotersRestart | Row::SchedulesWait => self.restart_voters(),
            Row::VoterWithoutTcp => self.restart_without_tcp(),
            Row::RepeatedRemoval => self.remove_repeatedly(),
            other => unreachable!("{other} fits no trial"),
        }
    }

    fn end_owner(&mut self) -> Option<()> {
        let (host, by) = (self.victim(), self.bystanders()[0]);
        if self.row == Row::HiddenCrash {
            self.inflict(Fault::Proxy { host, transparent: false });
        }
        self.give_role(host)?;
        let (fault, removal, role) = match self.row {
            Row::Crash => (Fault::Crash { host }, AtOnce, WITH_THE_REMOVAL),
            Row::HiddenCrash => (Fault::Crash { host }, R, WITH_THE_REMOVAL),
            // A replica with a vote hands that over before it leaves.
            Row::Removal if self.rng.bool() && !self.passes_vote_on(host) => {
                (Fault::Leave { host }, AtOnce, R)
            }
            Row::Removal => (Fault::Expel { host, by }, AtOnce, R),
            _ => {
                self.inflict(Fault::Drain { host, on: true });
                // The simulated work stops within T/4.
                return self.passes_on(Timeouts(0.25));
            }
        };
        self.inflict(fault);
        self.removes(&[host], removal)?;
        self.passes_on(role)
    }

    /// An owner, and perhaps a second member, freeze or are cut off.
    fn silence_owner(&mut self) -> Option<()> {
        let hosts = Vec::from_iter((0..self.rng.u32(1..=2)).map(|_| self.victim()));
        self.give_role(hosts[0])?;
        let (others, is_deaf) = (self.bystanders(), self.row == Row::Deaf);
        match self.rng.u32(0..4) {
            _ if is_deaf => hosts
                .iter()
                .for_each(|&host| self.inflict(Fault::HostLoss { host, inward: 1.0, outward: 0.0 })),
            0 => hosts.iter().for_each(|&host| self.inflict(Fault::Down { host })),
            1 => hosts.iter().for_each(|&host| self.inflict(Fault::Stop { host })),
            2 => self.cut(&hosts, &others),
            _ => self.inflict(Fault::Partition { groups: vec![others, hosts.clone()] }),
        }
        if !is_deaf {
            self.warns_of(hosts[0])?;
        }
        self.ends_lease(hosts[0])?;
        // A change of voters for one victim can delay the removal of the other.
        let has_step = hosts.len() > 1 && hosts.iter().any(|host| self.passes_vote_on(*host));
        self.removes(
            &hosts,
            Timeouts(if is_deaf { 2.25 } else { 1.25 } + if has_step { 1.25 } else { 0.0 }),
        )?;
        self.passes_on(WITH_THE_REMOVAL)
    }

    /// An owner dies with its watcher, which leaves no proof. Or all but the only voter die.
    fn crash_several(&mut self) -> Option<()> {
        let is_lone = self.row == Row::LoneSurvivor;
        let hosts = self.plain[if is_lone { 0 } else { self.plain.len() - 2 }..].to_vec();
        self.victims.clone_from(&hosts);
        self.give_role(hosts[1])?;
        hosts.iter().for_each(|&host| self.inflict(Fault::Crash { host }));
        self.removes(&hosts, if is_lone { R } else { AtOnce })?;
        self.passes_on(R)
    }

    fn harm_client(&mut self) -> Option<()> {
        let (host, span) = (self.victim(), self.timeouts(2.0));
        let client = self.run.world.look().truth.clients.len();
        self.give_client_role(host)?;
        let (fault, removal, role) = match (self.row, self.rng.u32(0..3)) {
            (Row::ClientDies, _) => (Fault::KillClients { host, proof: true }, None, AtOnce),
            (Row::ClientFallsSilent, 0) => (Fault::KillClients { host, proof: false }, None, R),
            (Row::ClientFallsSilent, 1) => (Fault::FreezeClients { host, span }, None, R),
            (Row::ClientFallsSilent, _) => (Fault::CutClients { host, span }, None, R),
            (Row::ClientLosesHost, 0) => (Fault::Stop { host }, Some(R), WITH_THE_REMOVAL),
            (Row::ClientLosesHost, _) => (Fault::Down { host }, Some(R), WITH_THE_REMOVAL),
            (_, 0) => {
                self.inflict(Fault::FreezeClients { host, span });
                (Fault::Crash { host }, Some(AtOnce), R)
            }
            _ => {
                self.inflict(Fault::Crash { host });
                self.removes(&[host], AtOnce)?;
                // When its time has run out, the client tells another member that it has stopped.
                let end = self.run.world.now() + span;
                self.run.until(end, |world| world.look().truth.clients[client].turns().is_empty())?;
                self.started = self.run.world.now();
                return self.passes_on(AtOnce);
            }
        };
        if self.row == Row::ClientFallsSilent {
            // The promise counts from the last renewal, so fail just after one.
            let ends = |world: &World| {
                world.look().truth.work.iter().rfind(|it| it.client == client).map(|it| it.ends)
            };
            let before = ends(self.run.world);
            self.run.until(self.run.world.now() + span, |world| ends(world) != before)?;
        }
        self.inflict(fault);
        removal.map_or(Some(()), |limit| self.removes(&[host], limit))?;
        self.passes_on(role)
    }

    fn cut_partly(&mut self) -> Option<()> {
        let host = if self.row == Row::CutFromVoters {
            self.victim_among(self.plain.clone())
        } else {
            self.victim()
        };
        self.give_role(host)?;
        match self.row {
            Row::CutFromVoters => {
                self.cut_any_way(host, &self.voters.clone());
                self.ends_lease(host)?;
                return self.passes_on(Timeouts(3.0));
            }
            Row::CutFromMinority => {
                let voter = self.victim_among(self.voters.clone());
                self.cut_any_way(host, &[voter]);
            }
            Row::OneChannel if self.rng.bool() || self.bystanders().len() >= 128 => {
                self.inflict(Fault::Streams { host, mode: StreamMode::Hang });
            }
            Row::OneChannel => {
                for (from, to) in self.bystanders().into_iter().flat_map(|it| [(it, host), (host, it)]) {
                    self.inflict(Fault::Link { from, to, link: Link { mtu: Some(1), ..Link::default() } });
                }
            }
            _ => {
                self.inflict(Fault::Down { host });
                self.pass(0.5, 0.55)?;
                self.inflict(Fault::Up { host });
            }
        }
        self.disturbs_nothing()
    }

    /// Cuts the links between `host` and `others`, in one direction or in both.
    fn cut_any_way(&mut self, host: Host, others: &[Host]) {
        let way = self.rng.u32(0..3);
        self.cut(&[host], if way == 0 { &[] } else { others });
        self.cut(if way == 1 { &[] } else { others }, &[host]);
    }

    fn passes_vote_on(&self, host: Host) -> bool {
        self.voters.contains(&host) && self.run.world.look().truth.replicas.is_some()
    }

    /// A host is lost, and something else happens before its removal.
    fn disturb_removal(&mut self) -> Option<()> {
        let host = self.victim_among(self.plain.clone());
        if self.row == Row::VotersStall {
            self.voters.iter().for_each(|&host| self.run.world.inflict(Fault::Stop { host }));
        }
        self.inflict(Fault::Down { host });
        self.pass(0.0, 1.0)?;
        match self.row {
            Row::NewVoter => {
                let voter = self.victim_among(self.voters.clone());
                self.inflict(Fault::Restart { host: voter, elsewhere: false });
                if self.passes_vote_on(voter) {
                    return self.removes(&[host], Timeouts(2.5));
                }
            }
            Row::SecondLoss => {
                let second = self.victim_among(self.plain.clone());
                // The stopwatch keeps running.
                self.run.world.inflict(Fault::Down { host: second });
                return self.removes(&[host], Timeouts(1.5));
            }
            Row::CoordinatorFollows => {
                self.victims.push(self.voters[0]);
                self.inflict(Fault::Down { host: self.voters[0] });
            }
            Row::VotersStall => {
                self.voters.iter().for_each(|&host| self.run.world.inflict(Fault::Continue { host }));
                return self.removes(&[host], Timeouts(2.25));
            }
            _ => {
                self.inflict(Fault::Crash { host });
                self.inflict(Fault::Up { host });
                // Its kernel may still deliver what the member had sent.
                self.pass(1.25, 1.25)?;
                self.count_from_last_message(host);
            }
        }
        self.removes(&[host], R)
    }

    /// A host is lost after it, or another member, has been in trouble for a while.
    fn lose_after_trouble(&mut self) -> Option<()> {
        let host =
            if self.row == Row::Flapping { self.victim() } else { self.victim_among(self.plain.clone()) };
        let mut limit = 1.25;
        if self.row == Row::Flapping {
            for _ in 0..3 {
                // It returns during its final check.
                self.inflict(Fault::Down { host });
                self.pass(0.9, 1.0)?;
                self.inflict(Fault::Up { host });
                self.pass(0.3, 0.8)?;
            }
        } else if self.row == Row::FalseSuspicions {
            let deaf = self.bystanders().into_iter().filter(|it| !self.voters[1..].contains(it));
            self.cut(&[host], &Vec::from_iter(deaf));
            self.pass(2.0, 9.0)?;
            limit += 7.0;
        } else {
            let other = self.victim();
            self.give_role(host)?;
            let (share, period) = (self.rng.f64().max(0.02), self.timeouts(0.01) * self.rng.u32(1..300));
            let peer = self.rng.choice(self.bystanders()).expect("there are bystanders");
            match self.rng.u32(0..5) {
                0 => self.inflict(Fault::Starve { host: other, share, period }),
                1 => self.inflict(Fault::HostLoss { host: other, inward: share, outward: share / 2.0 }),
                2 => self.inflict(Fault::Streams { host: other, mode: StreamMode::Hang }),
                3 => self.inflict(Fault::Sick { host: other, sick: true }),
                _ => self.cut_any_way(other, &[peer]),
            }
            self.pass(0.0, 2.0)?;
            limit = self
                .voters
                .iter()
                .position(|it| *it == other)
                .map_or(1.5, |place| if place == 0 { 4.0 } else { 2.0 });
            limit += if self.passes_vote_on(other) { 1.25 } else { 0.0 };
        }
        self.inflict(Fault::Down { host });
        if self.row != Row::BadLinks {
            return self.removes(&[host], Timeouts(limit));
        }
        // The role needs an owner within 3 T of the loss. The earlier deadline comes first.
        let lost_at = self.started;
        if limit > 3.0 {
            self.passes_on(Timeouts(3.0))?;
        }
        self.removes(&[host], Timeouts(limit))?;
        self.started = lost_at;
        self.passes_on(Timeouts(3.0))
    }

    fn restart_voters(&mut self) -> Option<()> {
        // All members rejoin a new cluster.
        let (all, voters) = (self.bystanders(), self.voters.clone());
        self.victims.clone_from(&all);
        let truth = self.run.world.look().truth;
        let old = self.run.world.look().acting_view().cloned().expect("the members are together");
        let dns = truth
            .replicas
            .as_ref()
            .filter(|it| it.trust_dns.is_some())
            .map(Replicas::dns_delay)
            .unwrap_or_default();
        let limit = 3.0 + 1.25 + dns.div_duration_f64(self.timeouts(1.0));
        if self.row == Row::SchedulesWait {
            self.inflict(Fault::Crash { host: voters[0] });
            self.inflict(Fault::Restart { host: voters[1], elsewhere: false });
            let wait = f64::from(WAITS[usize::from(old.has_durable_schedules())]);
            return self.within(Timeouts(limit + wait), SCHEDULES, "the schedules still wait", |world| {
                world.look().views().any(|it| it.cluster() != old.cluster() && !it.is_restoring_schedules())
            });
        }
        let count = self.rng.usize(voters.len().div_ceil(2)..=voters.len());
        for host in self.rng.choose_multiple(voters, count) {
            self.inflict(Fault::Restart { host, elsewhere: false });
        }
        self.within(Timeouts(limit), PROGRESS, "the members are still apart", |world| {
            apart(world.look(), &all).is_none()
        })
    }

    /// An owner with a vote restarts, while the majority needs a voter without TCP.
    fn restart_without_tcp(&mut self) -> Option<()> {
        let [owner, host] = [(); 2].map(|()| self.victim_among(self.voters.clone()));
        self.give_role(owner)?;
        self.inflict(Fault::Streams { host, mode: StreamMode::Hang });
        self.inflict(Fault::Restart { host: owner, elsewhere: false });
        self.passes_on(Timeouts(3.0 + 3.0))?;
        // The voters may have started a new cluster.
        self.victims.extend(self.bystanders());
        Some(())
    }

    fn remove_repeatedly(&mut self) -> Option<()> {
        let (host, by) = (self.victim(), self.bystanders()[0]);
        let is_seed = self.voters.contains(&host) && !self.passes_vote_on(host);
        for _ in 0..2 {
            let before = self.run.world.process_on(host);
            self.inflict(Fault::Expel { host, by });
            self.within(
                Timeouts(if is_seed || self.bystanders().len() < 128 { 2.0 } else { 60.0 }),
                DEADLINES,
                "the victim still waits to rejoin",
                |world| {
                    world
                        .process_on(host)
                        .is_some_and(|it| Some(it) > before && world.look().is_listed(&world.processes()[it]))
                },
            )?;
            self.pass(1.0, 1.0)?;
        }
        Some(())
    }
}

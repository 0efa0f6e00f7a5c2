//! Plays the operator in `gms-bench nemesis --replicas`, and checks that lost voters are replaced.
//!
//! `gms bootstrap` vouches that every replica out of reach is permanently off, with its directory. A
//! false promise may give the job two owners. So the operator acts only after a round's last fault
//! has begun, and only if no standing fault hides a replica or a directory.
//!
//! T is the member timeout, and a *place* is a host's index.

use serde_json::Value;

use super::{CALM, Nemesis};
use crate::harness::{Failure, name, now};
use crate::nemesis::replicas::is_lost;
use crate::nemesis::report::Verdict;
use crate::nemesis::{Fault, HOSTS, Round, SEEDS, plan};

const FOUNDS: &str = "gms bootstrap founds a cluster once the majority is gone";
const VOTERS_BACK: &str = "The wanted voters are back within 3 T, once the cluster is whole";
/// The limit of that check, in T. A spare that missed an offer is skipped for 2 T.
const PROMOTION: f64 = 3.0;

impl Nemesis {
    /// Draws a round that aims at the present voters. Returns `None` with fixed seeds.
    pub(in crate::nemesis) fn draw_for_replicas(&mut self, seed: u64, number: u64) -> Option<Round> {
        let voters = self.voters();
        let replicas = self.hosts.replicas.as_mut()?;
        // `full` lists the hosts with full disks. A `split` is a partition with a false `gms bootstrap`
        // on the side without a majority. It replaces the round's steps.
        (replicas.full, replicas.split) = plan::draw_troubles(seed, number, &voters);
        let (mut round, disposable) = plan::draw_with_replicas(seed, number, voters);
        replicas.disposable = disposable;
        if replicas.split.is_some() {
            (round.steps, replicas.disposable) = Default::default();
        }
        Some(round)
    }

    fn voters(&self) -> Vec<usize> {
        let votes = |place: &usize| self.hosts.replicas.iter().any(|it| it.voters.contains(&Some(*place)));
        (0..HOSTS).filter(votes).collect()
    }

    /// Records who votes now.
    pub(super) fn track_voters(&mut self) {
        let Some(replicas) = &mut self.hosts.replicas else { return };
        self.record.trusts_dns = replicas.trusts_dns;
        if self.record.voters.is_empty() {
            self.record.voters.push((0, replicas.voters.clone()));
        }
        if replicas.read(&self.hosts.cluster) {
            self.record.voters.push((replicas.since, replicas.voters.clone()));
            let names =
                Vec::from_iter(replicas.voters.iter().map(|it| it.map_or_else(|| "gone".into(), name)));
            self.note(&format!("  voters: {}", names.join(", ")));
        }
    }

    /// Returns where to run `gms bootstrap`, if it is needed and what it vouches for is true.
    fn founder(&self) -> Option<usize> {
        let replicas = self.hosts.replicas.as_ref()?;
        // The survivors need time to notice the loss, and to store a list that is on its way.
        let is_needed =
            !replicas.trusts_dns && is_lost(&replicas.voters) && now() > replicas.since + 2 * self.record.t;
        let hides_nobody = |fault: &Fault| fault.is_instant() || (0..HOSTS).any(|place| fault.ends(place));
        let is_up_or_gone = |place: usize| match &self.hosts.lives[place] {
            // Unlike `gms view`, this succeeds at a member without a majority.
            Some(life) => !life.is_ending && self.hosts.ask(place, &["seeds", "--json"]).is_ok(),
            None => !replicas.has_directory(place),
        };
        if !is_needed
            || !self.hosts.faults.iter().all(|(_, it)| hides_nobody(it))
            || !(0..HOSTS).all(is_up_or_gone)
        {
            return None;
        }
        let first = self.report.round as usize % HOSTS;
        (first..first + HOSTS).map(|place| place % HOSTS).find(|place| self.hosts.lives[*place].is_some())
    }

    pub(super) fn bootstrap_if_needed(&mut self) -> Result<(), Failure> {
        let Some(place) = self.founder() else { return Ok(()) };
        self.bootstrap_at(place);
        // Once the new list is stored, a phase begins in which an owner is due.
        self.wait_until(self.after(0.5))?;
        self.change(|_| Ok(()))
    }

    pub(super) fn bootstrap_at(&mut self, place: usize) {
        self.note(&format!("  gms bootstrap at {}", name(place)));
        let verdict = match self.hosts.cluster.gms(place, &["bootstrap", "--json"]) {
            Ok(said) if said.parse().is_ok_and(|it: Value| it["founded"] == true) => Verdict::Held(0.0),
            Ok(said) => Verdict::Broken(format!("gms bootstrap founded nothing: {}", said.trim())),
            Err(why) => Verdict::Broken(why.to_string()),
        };
        self.report.add_replica(FOUNDS, verdict);
    }

    /// Checks that the directories and `gms seeds` show a full list of running voters.
    pub(super) fn judge_voters(&mut self) -> Result<(), Failure> {
        let (asked, deadline) = (now(), self.after(PROMOTION));
        while let Some(replicas) = &self.hosts.replicas {
            let (seats, voters) = (self.hosts.cluster.json(0, "seeds")["seeds"].take(), self.voters());
            let is_seated = |place: &usize| {
                let mut seats = seats.as_array().into_iter().flatten();
                seats.any(|seat| seat["member"] == name(*place) && seat["reachable"] == true)
            };
            if replicas.voters.len() == SEEDS && voters.len() == SEEDS && voters.iter().all(is_seated) {
                self.report.add_replica(VOTERS_BACK, Verdict::Held(0.0));
                // A change of the list delays removals, which must not reach into the next round.
                return self.wait_until(replicas.since + (CALM * self.record.t as f64) as u64);
            }
            if now() > deadline + self.stalls.since(asked) {
                self.report
                    .add_replica(VOTERS_BACK, Verdict::Broken(format!("the voters are not back: {seats}")));
                break;
            }
            self.wait_until(self.after(0.25))?;
        }
        Ok(())
    }
}

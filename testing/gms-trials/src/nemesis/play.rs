//! Runs the nemesis's rounds against a real cluster, whose five hosts compete for one job.
//!
//! A round moves the job to its planned owner, and starts and heals each fault on schedule. It then
//! waits until the cluster is *whole*: all members have joined and agree, and the job runs. Every
//! change of the faults goes into a `Record`. The `Judge` compares that with the periods in which
//! each program worked (*stints*).
//!
//! If the cluster does not recover, that is reported, and all members restart so that the run can
//! continue. T is the member timeout, a *place* is a host's index, and the *seeds* are the voters.

mod clients;
mod followers;
mod replicas;
mod reunion;
mod serving;
mod starvation;

use std::time::Duration;

use super::followers::Follower;
use super::hosts::{Hosts, Life};
use super::judge::{Judge, Phase, Record};
use super::outages::Calendar;
use super::replicas::Replicas;
use super::report::{Check, Report, Verdict};
use super::stalls::Stalls;
use super::workload::PERIOD;
use super::{Fault, HOSTS, Options, Round, SEEDS, Workload};
use crate::harness::{Failure, Interrupt, name, nanos, now};

/// The least time that open-ended faults last after the last change, in T. It is long enough to
/// show whether an owner keeps the job.
const LASTING: f64 = 4.5;
/// How long a healed cluster rests between rounds, in T. A seed that has come back votes on
/// removals only after 1.25 T.
const CALM: f64 = 1.5;
/// How long to wait for a missing non-voter before restarting it, in T. After repeated removals, it
/// may back off for up to 60 T.
const STRAGGLING: f64 = 4.0;
/// The time limit for becoming whole after healing, in T.
const STUCK: f64 = 30.0;
/// How often ended members are started again.
const TICK: Duration = Duration::from_millis(100);

/// A running cluster and its judge. Dropping it ends all processes and removes the network.
#[derive(Debug)]
pub struct Nemesis {
    // Dropped in this order: processes before their network.
    followers: Vec<Follower>,
    hosts: Hosts,
    /// The clients of the newest round.
    workload: Option<Workload>,
    record: Record,
    report: Report,
    stalls: Stalls,
    /// How many stints are already logged.
    noted_stints: usize,
}

impl Nemesis {
    /// Starts the cluster and waits until it is whole. Its processes die when the calling thread
    /// ends.
    ///
    /// # Errors
    ///
    /// The hosts can't be set up ([`super::obstacle`]), the cluster does not form, or the user
    /// interrupts.
    pub fn start(options: &Options, interrupt: Interrupt) -> Result<Self, Failure> {
        Self::start_with(options, false, None, interrupt)
    }

    pub(super) fn start_with(
        options: &Options,
        has_followers: bool,
        replicas: Option<Replicas>,
        interrupt: Interrupt,
    ) -> Result<Self, Failure> {
        let (hosts, t) = (Hosts::new(options, has_followers, replicas, interrupt)?, options.member_timeout);
        let mut report = Report::default();
        (report.has_clients, report.has_schedule) = (hosts.has_clients, hosts.has_schedule);
        report.drawable = Fault::KINDS.into();
        if hosts.has_clients {
            report.drawable.extend(Fault::CLIENT_KINDS);
        }
        let clients = if hosts.has_clients { ", with clients" } else { "" };
        report.title = options.title() + clients;
        if let Some(replicas) = &hosts.replicas {
            report.title += if replicas.trusts_dns { ", replicas that trust DNS" } else { ", replicas" };
            report.drawable.retain(|kind| *kind != Fault::ChangeSeeds.kind());
            report.drawable.extend(["replacement", "full disk", "false bootstrap"]);
        }
        hosts.journal.note(&format!("{}, in {}", report.title, hosts.cluster.folder.path().display()));
        let (record, stalls) = (Record::new(nanos(t), SEEDS, now()), Stalls::watch()?);
        let mut nemesis =
            Self { followers: Vec::new(), hosts, workload: None, record, report, stalls, noted_stints: 0 };
        nemesis.start_over()?;
        if has_followers {
            nemesis.start_followers(false)?;
        }
        Ok(nemesis)
    }

    /// Plays a round and judges it. Afterwards the cluster is whole, whatever was found.
    ///
    /// # Errors
    ///
    /// The harness has failed, even a restart of everything does not help, or the user interrupts.
    pub fn play(&mut self, round: &Round) -> Result<(), Failure> {
        self.report.round = round.number;
        let (seeds, owner) = (self.hosts.seeds, name(round.owner));
        self.note(&format!("round {}: {seeds} seeds, owner {owner}", round.number));
        let begun = match round.workload {
            Some(workload) => self.start_clients(workload, round.owner),
            None => self.hand_job_to(round.owner),
        };
        let begun = begun.and_then(|()| self.trouble_replicas());
        let played = begun.and_then(|()| self.run_steps(round)).and_then(|()| self.recover());
        if matches!(played, Err(Failure::Fault(_))) {
            self.report.keep(&mut self.hosts.cluster.folder);
        }
        played
    }

    /// The report so far. The counts of writes, and the verdicts on memory and descriptors, come
    /// with [`Self::finish`].
    pub const fn report(&self) -> &Report {
        &self.report
    }

    /// Returns the places in the order of the member list, in which each member watches the next.
    pub fn ring(&self) -> Vec<usize> {
        let view = self.hosts.cluster.json(0, "view");
        let members = view["members"].as_array().into_iter().flatten();
        members.filter_map(|member| (0..HOSTS).find(|place| member["name"] == name(*place))).collect()
    }

    /// Ends the run.
    pub fn finish(mut self) -> Report {
        for (place, life) in self.hosts.lives.iter().enumerate() {
            life.iter().for_each(|life| life.usage.judge(&name(place), &mut self.report));
        }
        if self.hosts.has_schedule {
            Calendar::judge_in_memory(self.hosts.cluster.folder.path(), &mut self.report);
        }
        self.report.require_judged_deaths();
        self.note_news();
        self.report.writes = self.hosts.cluster.turns.writes;
        self.report.stalled = self.stalls.since(0);
        self.report
    }

    pub(super) fn note(&self, text: &str) {
        self.hosts.journal.note(text);
    }

    /// Moves the job to where the round expects it. The move is judged like a separate round.
    fn hand_job_to(&mut self, place: usize) -> Result<(), Failure> {
        let is_there =
            |this: &Self| this.hosts.cluster.turns.last().is_some_and(|owner| owner.place == place);
        if is_there(self) {
            return Ok(());
        }
        self.change(|this| this.hosts.inflict(0, Fault::Move(place), &mut this.record, &mut this.report))?;
        let deadline = self.after(STUCK);
        while !is_there(self) && now() < deadline {
            self.wait_until(now() + nanos(TICK))?;
        }
        if !is_there(self) {
            self.report
                .add(Check::Whole, Verdict::Broken(format!("the job did not move to {}", name(place))));
        }
        // Give all members time to learn of the move, and to acknowledge it to each other.
        self.wait_until(self.after(0.5))?;
        self.judge()
    }

    fn run_steps(&mut self, round: &Round) -> Result<(), Failure> {
        self.hosts.cluster.net.lab()?.disturb()?;
        let steps = || round.steps.iter().enumerate();
        let starts = steps().map(|(index, step)| (self.after(step.from), index, Some(&step.fault)));
        let ends = steps().filter_map(|(index, step)| Some((self.after(step.until?), index, None)));
        let mut changes: Vec<_> = starts.chain(ends).collect();
        changes.sort_by_key(|(at, ..)| *at);
        for (at, step, fault) in changes {
            self.wait_until(at)?;
            self.change(|this| match fault {
                Some(fault) => this.hosts.inflict(step, fault.clone(), &mut this.record, &mut this.report),
                None => this.hosts.heal(step),
            })?;
        }
        let lasting = self.hosts.faults.iter().filter(|(_, fault)| !fault.is_instant());
        let lasting: Vec<usize> = lasting.map(|(step, _)| *step).collect();
        if lasting.is_empty() {
            return Ok(());
        }
        self.wait_until(self.after(LASTING))?;
        self.bootstrap_if_needed()?;
        // Healing too early would hide an owner that never comes.
        let (_, limit) = self.record.promise(self.record.phases.len() - 1);
        let deadline = now() + limit.unwrap_or(0);
        while !self.is_at_work()? && now() < deadline {
            self.wait_until(self.after(0.5))?;
        }
        self.judge_followers(false)?;
        self.change(|this| lasting.iter().try_for_each(|step| this.hosts.heal(*step)))
    }

    /// Changes the faults, which begins a phase.
    fn change(&mut self, act: impl FnOnce(&mut Self) -> Result<(), Failure>) -> Result<(), Failure> {
        self.track_voters();
        let start = now();
        // Wait for one more line. It shows that the program was still working before this change.
        self.hosts.cluster.is_at_work()?;
        act(self)?;
        self.hosts.revive(&mut self.report)?;
        let faults = self.hosts.faults.iter().map(|(_, fault)| fault.clone()).collect();
        self.record.phases.push(Phase { change: start..now(), faults });
        Ok(())
    }

    fn recover(&mut self) -> Result<(), Failure> {
        let is_whole = self.until_whole()?;
        let stuck = Verdict::Broken(format!("the cluster was not whole {STUCK} T after healing"));
        self.report.add(Check::Whole, if is_whole { Verdict::Held(0.0) } else { stuck });
        if is_whole {
            self.judge_voters()?;
            self.judge_followers(true)?;
        }
        self.report.count("round");
        self.judge()?;
        if is_whole { self.give_each_client_a_turn() } else { self.start_over() }
    }

    fn start_over(&mut self) -> Result<(), Failure> {
        self.hosts.clients.clear();
        // What the directories hold may be what keeps the cluster stuck.
        self.hosts.replicas.iter_mut().for_each(|replicas| replicas.disposable = [true; HOSTS]);
        (0..HOSTS).for_each(|place| self.hosts.kill(place));
        if !self.until_whole()? {
            let last_words = self.hosts.cluster.last_words();
            return Err(Failure::fault(format!("the cluster does not form:{last_words}")));
        }
        self.judge_voters()?;
        self.record = Record::new(self.record.t, self.hosts.seeds, now());
        Ok(())
    }

    fn judge(&mut self) -> Result<(), Failure> {
        let end = now();
        self.hosts.cluster.is_at_work()?;
        let (stints, stalls) = (&self.hosts.cluster.turns.stints, &self.stalls.so_far());
        // A scheduled job stops by itself, so its gaps say nothing about its owner.
        if !self.hosts.has_schedule {
            Judge { record: &self.record, end, stints, stalls }.judge(&mut self.report);
        }
        self.record = Record::new(self.record.t, self.hosts.seeds, end);
        self.hosts.faults.clear();
        self.note_news();
        Ok(())
    }

    /// Waits until one program works and all members have agreed on a complete member list for a
    /// while. Returns `false` on timeout.
    fn until_whole(&mut self) -> Result<bool, Failure> {
        let (deadline, mut patience) = (self.after(STUCK) + self.record.pause, self.after(STRAGGLING));
        while now() < deadline {
            self.wait_until(self.after(0.25))?;
            self.bootstrap_if_needed()?;
            let Some(owner) = self.working_owner()? else {
                patience = self.after(STRAGGLING);
                continue;
            };
            if self.hosts.cluster.is_whole_at(owner) {
                if self.stays_whole(owner)? {
                    self.take_stock(owner);
                    return Ok(true);
                }
            } else if now() > patience {
                self.restart_stragglers(owner);
                patience = self.after(STRAGGLING);
            }
        }
        Ok(false)
    }

    /// Returns the member whose program is working. A client may use any member, so with clients
    /// this is the first seed.
    fn working_owner(&mut self) -> Result<Option<usize>, Failure> {
        let all_run = self.hosts.lives.iter().all(|life| life.as_ref().is_some_and(|life| !life.is_ending));
        if self.hosts.has_clients {
            // Asking all members may have taken so long that the known lines look old.
            self.hosts.cluster.read()?;
            // A busy lock has no holder for a moment between two turns.
            let is_recent = self.has_worked_lately();
            return Ok((all_run && (is_recent || self.hosts.clients.is_empty())).then_some(0));
        }
        let is_at_work = all_run && self.is_at_work()?;
        let owner = self.hosts.cluster.turns.last().filter(|owner| is_at_work && owner.told_at.is_none());
        Ok(owner.map(|owner| owner.place))
    }

    fn is_at_work(&mut self) -> Result<bool, Failure> {
        Ok(self.hosts.cluster.is_at_work()? || (self.hosts.has_schedule && self.has_worked_lately()))
    }

    fn has_worked_lately(&self) -> bool {
        let rest = if self.hosts.has_schedule { nanos(PERIOD) } else { 0 };
        self.hosts.cluster.turns.last().is_some_and(|it| now() < it.last + rest + self.record.t / 4)
    }

    fn stays_whole(&mut self, owner: usize) -> Result<bool, Failure> {
        let view = |this: &Self, place| {
            let view = this.hosts.cluster.json(place, "view");
            let ids: Vec<_> = view["members"].as_array()?.iter().map(|member| member["id"].clone()).collect();
            // Each lock handover and each scheduled run changes the view's token, so ignore it in
            // those modes.
            let is_quiet = !this.hosts.has_clients && !this.hosts.has_schedule;
            Some((ids, view["token"].as_u64().filter(|_| is_quiet)))
        };
        let before = view(self, owner);
        self.wait_until(self.after(CALM))?;
        Ok(before.is_some()
            && (0..HOSTS).all(|place| view(self, place) == before)
            && self.hosts.cluster.is_whole_at(owner)
            && self.working_owner()? == Some(owner))
    }

    fn restart_stragglers(&mut self, owner: usize) {
        let view = self.hosts.cluster.json(owner, "view");
        let Some(members) = view["members"].as_array() else { return };
        let fixed_seeds = if self.hosts.replicas.is_some() { 0 } else { self.count_seeds(owner) };
        for place in fixed_seeds..HOSTS {
            if members.iter().all(|member| member["name"] != name(place))
                && self.hosts.lives[place].as_ref().is_some_and(Life::may_stay_out)
            {
                self.note(&format!("  {} is still out, and is restarted", name(place)));
                self.report
                    .add(Check::Whole, Verdict::Exempt("a repeatedly excluded member may stay out for 60 T"));
                self.hosts.kill(place);
            }
        }
    }

    fn take_stock(&mut self, owner: usize) {
        self.hosts.seeds = self.count_seeds(owner);
        for (place, life) in self.hosts.lives.iter_mut().enumerate() {
            if let (Some(life), Some(member)) = (life, self.hosts.cluster.member(place)) {
                life.has_joined = true;
                life.usage.sample(&member);
            }
        }
        let usage: Vec<String> = self.hosts.lives.iter().flatten().map(|life| life.usage.newest()).collect();
        self.note(&format!("  whole; KiB/descriptors: {}", usage.join(" ")));
    }

    fn count_seeds(&self, at: usize) -> usize {
        self.hosts.cluster.json(at, "seeds")["seeds"].as_array().map_or(self.hosts.seeds, Vec::len)
    }

    /// Returns the moment `timeouts` times T from now.
    fn after(&self, timeouts: f64) -> u64 {
        now() + nanos(self.hosts.t.mul_f64(timeouts))
    }

    fn wait_until(&mut self, deadline: u64) -> Result<(), Failure> {
        while let Some(left) = deadline.checked_sub(now()) {
            self.hosts.revive(&mut self.report)?;
            self.track_voters();
            self.hosts.cluster.until(TICK.min(Duration::from_nanos(left)), |_| false)?;
            self.followers.iter_mut().try_for_each(|follower| follower.read(&mut self.report))?;
            self.note_news();
        }
        Ok(())
    }

    /// Writes new owners and new findings to the journal.
    fn note_news(&mut self) {
        (self.noted_stints..self.hosts.cluster.turns.stints.len()).for_each(|stint| self.count_turn(stint));
        for stint in &self.hosts.cluster.turns.stints[self.noted_stints..] {
            let (since, ms) = (stint.first as f64 / 1e9, stint.held_up / 1_000_000);
            let (host, token) = (name(stint.place), stint.token);
            self.note(&format!("  {host} works since {since:.3}, token {token}, held up for {ms} ms"));
            let turn = self.workload.map(|workload| format!("turn of {}", workload.kind(stint.place)));
            self.report.count(turn.as_deref().unwrap_or("program start"));
            self.noted_stints += 1;
        }
        self.hosts.cluster.turns.take_findings().iter().for_each(|finding| self.report.add_finding(finding));
        self.hosts.journal.note_findings(&mut self.report, &mut self.hosts.cluster.folder);
    }
}

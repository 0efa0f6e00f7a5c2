//! The third phase of a day: single faults in a settled cluster, against their promised times.
//!
//! Amid chaos, a checker would have to copy the product's timers to know which deadline applies.
//! Here it creates the conditions instead. Each *trial* repairs everything, waits until the cluster
//! has settled, and plays one row of `rows.rs`. Deadlines are tested after every event, and have no
//! exemptions. T is the member timeout.

use std::collections::BTreeMap;
use std::time::Duration;

use fastrand::Rng;
use gms_core::config::HeartbeatRecipients;
use gms_core::{Event, Timestamp};

use crate::client::{ROLE, Takes};
use crate::coverage::{
    CRASH_DEADLINE, DEADLINES, EVEN_SHARES, OWNERS, REMOVAL_DEADLINE, STAYS_WELL, WARNINGS,
};
use crate::invariants::{PROGRESS, apart, at_once, few_trips, uneven};
use crate::network::Host;
use crate::scenario::{Fault, Row};
use crate::world::World;

use super::Run;
use super::recovery::broken_turn;

/// A promised time.
#[derive(Clone, Copy)]
pub(super) enum Limit {
    /// "Within milliseconds".
    AtOnce,
    /// This many T, plus a few round trips.
    Timeouts(f64),
}

/// One row's cluster and clock. Its methods return `None` when the run has ended.
pub(super) struct Trial<'a, 'b> {
    pub(super) run: &'a mut Run<'b>,
    pub(super) rng: Rng,
    pub(super) row: Row,
    /// The coordinator, and then its successors.
    pub(super) voters: Vec<Host>,
    /// The other members, at least three, in the order of the ring.
    pub(super) plain: Vec<Host>,
    /// The hosts that the row harms. All others are *bystanders*, which must stay members.
    pub(super) victims: Vec<Host>,
    /// The process that each host had at first.
    processes: BTreeMap<Host, usize>,
    role: String,
    /// From when limits count.
    pub(super) started: Timestamp,
}

impl<'a, 'b> Trial<'a, 'b> {
    pub(super) fn settle(run: &'a mut Run<'b>, mut rng: Rng) -> Option<Self> {
        let (began, t) = (run.world.now(), run.world.scenario().member_timeout);
        let hosts = run.world.heal_all();
        run.demand(PROGRESS, began, |world| apart(world.look(), &hosts))?;
        if run.world.scenario().shards > 0 {
            run.demand(EVEN_SHARES, began, |world| uneven(world.look()))?;
        }
        // New voters wait 1.25 T before they vote for a removal. The rest varies the heartbeats' phase.
        run.pass(t.mul_f64(2.5 + rng.f64()))?;
        run.demand(PROGRESS, began, |world| apart(world.look(), &hosts))?;
        run.world.log.clear();

        let (role, look) = (run.world.new_role(), run.world.look());
        let view = look.acting_view().expect("the members are together");
        let index = |id| look.process_of(id).expect("each member is a process");
        let host = |id| look.processes[index(id)].host;
        let voters = Vec::from_iter(view.voters().map(|it| host(&it.id)));
        let plain = view.records().map(|it| host(&it.id)).filter(|it| !voters.contains(it)).collect();
        let (processes, started) =
            (view.records().map(|it| (host(&it.id), index(&it.id))).collect(), look.now);
        Some(Self {
            run,
            rng,
            row: Row::LostHost,
            voters,
            plain,
            victims: Vec::new(),
            processes,
            role,
            started,
        })
    }

    /// Ends the trial. No bystander may have been removed.
    pub(super) fn finish(mut self) -> Option<()> {
        let look = self.run.world.look();
        let is_out = |host: &Host| !look.is_listed(&look.processes[self.processes[host]]);
        let removed = self.bystanders().into_iter().find(is_out);
        self.judge(STAYS_WELL, removed.map(|host| format!("the healthy m{host} was removed")))
    }

    pub(super) fn bystanders(&self) -> Vec<Host> {
        self.processes.keys().copied().filter(|host| !self.victims.contains(host)).collect()
    }

    /// Picks one of `hosts` as a further victim.
    pub(super) fn victim_among(&mut self, mut hosts: Vec<Host>) -> Host {
        hosts.retain(|host| !self.victims.contains(host));
        let host = self.rng.choice(hosts).expect("the cluster has members to spare");
        self.victims.push(host);
        host
    }

    /// Picks any further victim that the majority can do without.
    pub(super) fn victim(&mut self) -> Host {
        let sound = self.voters.iter().filter(|it| !self.victims.contains(it)).count();
        let is_voter = 2 * (sound - 1) > self.voters.len() && self.rng.bool();
        self.victim_among(if is_voter { self.voters.clone() } else { self.plain.clone() })
    }

    /// Gives `host` a role, for which the bystanders then wait.
    pub(super) fn give_role(&mut self, host: Host) -> Option<()> {
        let (role, now) = (self.role.clone(), self.run.world.now());
        self.run.world.want_role(host, &role);
        self.run
            .demand(OWNERS, now, |world| (!world.owns(host, &role)).then(|| format!("nobody owns {role}")))?;
        self.bystanders().into_iter().for_each(|heir| self.run.world.want_role(heir, &role));
        self.pass(0.5, 0.7)
    }

    /// Gives a client of `host` a role, for which a bystander's client then waits.
    pub(super) fn give_client_role(&mut self, host: Host) -> Option<()> {
        self.role = ROLE.into();
        self.inflict(Fault::Client { host, takes: Takes::Role, hold: None });
        self.run.demand(OWNERS, self.started, |world| {
            (!world.owns(host, ROLE)).then(|| format!("nobody owns {ROLE}"))
        })?;
        let heir = self.rng.choice(self.bystanders()).expect("there are bystanders");
        self.inflict(Fault::Client { host: heir, takes: Takes::Role, hold: None });
        self.pass(0.5, 0.7)
    }

    /// Applies a fault, and restarts the stopwatch.
    pub(super) fn inflict(&mut self, fault: Fault) {
        self.started = self.run.world.now();
        self.run.world.inflict(fault);
    }

    /// Drops all packets from the hosts in `from` to those in `to`.
    pub(super) fn cut(&mut self, from: &[Host], to: &[Host]) {
        for &from in from {
            to.iter().for_each(|&to| self.inflict(Fault::Cut { from, to }));
        }
    }

    pub(super) fn timeouts(&self, count: f64) -> Duration {
        self.run.world.scenario().member_timeout.mul_f64(count)
    }

    /// Lets between `least` and `most` T pass.
    pub(super) fn pass(&mut self, least: f64, most: f64) -> Option<()> {
        let count = least + (most - least) * self.rng.f64();
        self.run.pass(self.timeouts(count))
    }

    pub(super) fn count_from_last_message(&mut self, host: Host) {
        let read =
            |voter| self.run.world.look().truth.last_read(self.processes[voter], self.processes[&host]);
        self.started = self.voters.iter().map(read).fold(self.started, Timestamp::max);
    }

    /// Demands that `holds` comes true within `limit`. `late` describes the failure.
    pub(super) fn within(
        &mut self,
        limit: Limit,
        invariant: &'static str,
        late: &str,
        holds: impl Fn(&World) -> bool,
    ) -> Option<()> {
        let span = match limit {
            Limit::AtOnce => at_once(self.run.world.look()),
            Limit::Timeouts(count) => self.timeouts(count) + few_trips(self.run.world.look()),
        };
        self.by(self.started + span, invariant, late, holds)
    }

    fn by(
        &mut self,
        end: Timestamp,
        invariant: &'static str,
        late: &str,
        holds: impl Fn(&World) -> bool,
    ) -> Option<()> {
        let is_late = !self.run.until(end, holds)?;
        if invariant != DEADLINES {
            self.run.world.count(DEADLINES);
        }
        self.judge(invariant, is_late.then(|| format!("{late} after {:?}", end.since(self.started))))
    }

    fn judge(&mut self, invariant: &'static str, failure: Option<String>) -> Option<()> {
        let Self { row, victims, voters, .. } = self;
        self.run.judge(
            invariant,
            failure.map(|text| format!("{text} (row {row}, victims {victims:?}, voters {voters:?})")),
        )
    }

    /// Demands that all bystanders drop the members on `hosts`. Later limits count from that removal.
    pub(super) fn removes(&mut self, hosts: &[Host], limit: Limit) -> Option<()> {
        let ids =
            Vec::from_iter(hosts.iter().map(|it| self.run.world.processes()[self.processes[it]].member.id));
        let survivors = Vec::from_iter(self.bystanders().iter().map(|it| self.processes[it]));
        let invariant = if matches!(limit, Limit::AtOnce) { CRASH_DEADLINE } else { REMOVAL_DEADLINE };
        self.within(limit, invariant, "a survivor still lists a victim", |world| {
            let mut views = survivors.iter().map(|it| world.processes()[*it].view());
            views.all(|view| view.is_some_and(|view| !ids.iter().any(|id| view.contains(id))))
        })?;
        self.started = self.run.world.now();
        Some(())
    }

    /// Demands that a bystander or its client gets the role, or a victim that has rejoined.
    pub(super) fn passes_on(&mut self, limit: Limit) -> Option<()> {
        let (first, victims, role) = (self.processes.clone(), self.victims.clone(), self.role.clone());
        self.within(limit, OWNERS, "the role has no new owner", |world| {
            first.iter().any(|(host, index)| {
                world.owns(*host, &role)
                    && (!victims.contains(host) || world.process_on(*host) > Some(*index))
            })
        })
    }

    pub(super) fn ends_lease(&mut self, host: Host) -> Option<()> {
        let index = self.processes[&host];
        self.by(self.started + self.timeouts(1.0), DEADLINES, "a victim still has a lease", |world| {
            !world.processes()[index].may_act(world.now())
        })
    }

    /// Demands that no lease and no turn ends within 3 T, and that all stay members.
    pub(super) fn disturbs_nothing(&mut self) -> Option<()> {
        self.victims.clear();
        self.pass(3.0, 3.0)?;
        self.judge(STAYS_WELL, broken_turn(self.run.world, &self.bystanders(), &self.role))
    }

    /// Demands the early warning of each bystander.
    pub(super) fn warns_of(&mut self, host: Host) -> Option<()> {
        // The silence counts from the last message, which may still be on its way.
        self.pass(0.1, 0.1)?;
        let (look, lost, size) = (self.run.world.look(), self.processes[&host], self.processes.len());
        let (timing, id) = (look.processes[lost].timing(look.scenario), look.processes[lost].member.id);
        let is_sparse =
            size > 32 || matches!(timing.heartbeat_recipients, HeartbeatRecipients::Predecessors(_));
        let trips = look.network.mild_round_trip(timing.member_timeout) * 6;
        let patience = (timing.heartbeat_interval / 2).max(Duration::from_millis(50)) + trips;
        // The others need not warn of a process that is no member.
        look.processes[lost].view()?;
        let noticed_by = |observer: &Host| {
            let silent_since = self.started.max(look.truth.last_read(self.processes[observer], lost));
            silent_since + timing.heartbeat_interval + patience
        };
        // A list may wait two steps behind that of another victim, and a lost one two more.
        let step = (timing.heartbeat_interval / 10).max(Duration::from_millis(10));
        let listed = self.voters.iter().map(noticed_by).max()? + step * 4 + trips;
        let mut deadlines = Vec::new();
        for observer in self.bystanders() {
            let has_voter = self.voters.contains(&host) || self.voters.contains(&observer);
            if !is_sparse || (has_voter && size <= 32) {
                deadlines.push((noticed_by(&observer), observer));
            } else {
                deadlines.push((listed.max(noticed_by(&observer)), observer));
            }
        }
        deadlines.sort_unstable();
        for (end, observer) in deadlines {
            self.run.until(end, |_| false)?;
            let mut events = self.run.world.log.iter().filter(|(host, _)| *host == observer);
            let has_warned =
                events.any(|(_, event)| matches!(event, Event::Quiet { member } if member.id == id));
            self.judge(WARNINGS, (!has_warned).then(|| format!("m{observer} has not warned of m{host}")))?;
        }
        Some(())
    }
}

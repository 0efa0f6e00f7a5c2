//! Creates the conditions of GMS's promises after a day's chaos.
//!
//! `heal_core` repairs only a *core*: a majority of the voters, some other members, and DNS. All
//! other faults become permanent. `heal_all` then repairs the rest, for the stopwatch.
//!
//! The hard case is chaos that ends during a change of voters. Either list may then be in force, so
//! the core takes every host.

use std::collections::BTreeSet;
use std::time::Duration;

use gms_core::seeds::{SeedList, SeedName};
use gms_core::wire::{WireVersion, WireVersions};

use crate::client::Takes;
use crate::network::{Host, Link};
use crate::process::{Running, seed_host};
use crate::scenario::Fault;
use crate::truth::Phase;

use super::{Item, World};

/// The members without a vote that the stopwatch needs: two victims, and one to confirm a crash.
const PLAIN_MEMBERS: usize = 3;
const QUICK_WRITE: Duration = Duration::from_millis(5);

impl World {
    /// Ends the chaos, and returns the hosts of the core.
    pub(crate) fn heal_core(&mut self) -> Vec<Host> {
        (self.truth.phase, self.ambush) = (Phase::Healed, None);
        self.end_leavers();
        if self.has_fixed_seeds() && self.operator.has_acted {
            self.restore();
        }
        let (mut core, needs_command) = self.choose_voters();
        core.extend(self.all_hosts().into_iter().filter(|_| self.rng.u32(0..3) == 0));
        let wanted = self.truth.replicas.as_ref().map_or_default(|it| usize::from(it.voters));
        let core = self.with_newcomers(core, wanted);

        self.net.heal_among(&core);
        self.heal_services();
        self.note_calm();
        let trusts_dns = self.truth.replicas.as_ref().is_some_and(|it| it.trust_dns.is_some());
        for host in self.all_hosts().into_iter().filter(|host| !core.contains(host)) {
            let Some(process) = self.resident(host).map(|index| &self.processes[index]) else { continue };
            let has_links =
                self.truth.conditions.were_fair_among(&[&core[..], &[host]].concat(), self.now).is_ok();
            // A new cluster needs each running replica to answer. And a list that grows must not
            // give most seats to members that the core can't reach.
            let must_answer = needs_command || trusts_dns || self.truth.seeds.len() < wanted;
            if must_answer && (!has_links || !self.look().is_reachable(process) || self.lacks_room(host)) {
                self.apply(Fault::Crash { host });
            } else if matches!(process.running, Running::Starved { .. }) {
                self.apply(if process.is_up() { Fault::Stop { host } } else { Fault::Crash { host } });
            }
        }
        // An upgrade stays unfinished, as far as the cluster allows.
        if let Some(in_use) = self.truth.newest.as_ref().map(|view| view.wire_version()) {
            self.raise_wire(in_use);
        }
        core.iter().for_each(|host| self.revive(*host));
        if needs_command && !trusts_dns {
            // The command does nothing while a lease of the old cluster lasts. And it fails while a
            // lookup from before the healing keeps the name unresolved.
            let lookup = self.truth.replicas.as_ref().map(|it| it.dns.slowest).unwrap_or_default();
            let at = self.now + lookup.max(self.scenario.member_timeout * 4);
            let until = self.now + self.scenario.heal_for;
            self.queue.push(at, Item::Bootstrap { host: core[0], until });
        }
        core
    }

    /// Returns the voters to heal, and whether too few are left to go on without `gms bootstrap`.
    fn choose_voters(&mut self) -> (BTreeSet<Host>, bool) {
        let list = self.truth.seeds.clone();
        let majority = list.len() / 2 + 1;
        if self.has_fixed_seeds() {
            let count = if self.operator.has_acted { list.len() } else { majority };
            let chosen = self.rng.choose_multiple(list.names().iter().map(seed_host), count);
            // Voters that have all forgotten that their list has worked need each other (st-25).
            if !chosen.iter().any(|host| self.remembers(*host, &list)) {
                return (list.names().iter().map(seed_host).collect(), false);
            }
            return (chosen.into_iter().collect(), false);
        }
        let proposed = self.truth.proposed_lists.clone();
        let mut informed = self.voters_of(&list);
        informed.retain(|host| self.list_on(*host).is_some_and(|it| it.has_names_of(&list)));
        if informed.len() >= majority && proposed.is_empty() && self.operator.founders.is_empty() {
            return (self.rng.choose_multiple(informed, majority).into_iter().collect(), false);
        }
        let hosts = self.all_hosts();
        let known = hosts.iter().filter_map(|host| self.list_on(*host)).max_by_key(|it| it.stamp());
        let is_lost =
            proposed.iter().chain(known).chain([&list]).any(|it| 2 * self.voters_of(it).len() <= it.len());
        (hosts, is_lost)
    }

    /// Whether a host knows that `list` has worked, and will know it after its repair.
    fn remembers(&self, host: Host, list: &SeedList) -> bool {
        let is_stored = self.installations.get(&host).and_then(|it| it.stored.as_ref());
        let is_known = self.resident(host).map(|index| &self.processes[index]).is_some_and(|process| {
            let stays = process.slot == 0 && self.truth.suits(process).is_ok();
            stays
                && process.engine.setup().config.seeds.has_names_of(list)
                && process.engine.node().has_proven_list()
        });
        is_known || is_stored.is_some_and(|it| it.has_names_of(list))
    }

    /// The hosts whose process or directory still has a seat of `list`.
    fn voters_of(&self, list: &SeedList) -> Vec<Host> {
        let holds = |host: Host, seat: &SeedName| match self.resident(host) {
            Some(index) => self.processes[index].has_seat(seat),
            None => self.installations.get(&host).is_some_and(|it| it.seat.as_ref() == Some(seat)),
        };
        self.all_hosts()
            .into_iter()
            .filter(|host| list.names().iter().any(|seat| holds(*host, seat)))
            .collect()
    }

    fn list_on(&self, host: Host) -> Option<&SeedList> {
        let running = self.resident(host).map(|index| self.processes[index].node().seeds());
        running.or_else(|| self.installations.get(&host)?.stored.as_ref())
    }

    /// Whether these voters can restart together within the assumptions, and without an operator.
    pub(crate) fn can_resume(&self, voters: &[Host]) -> bool {
        let has_disk = |host| self.installations.get(host).is_some_and(|it| it.sync.is_some());
        // A founder whose clock was far ahead has left tokens that no right clock reaches.
        let clock_us = (self.now + self.scenario.member_timeout / 2).as_nanos() / 1_000;
        voters.iter().all(has_disk)
            || self.has_fixed_seeds() && self.look().views().all(|it| it.token().0 < clock_us)
    }

    /// Ends every fault, and returns the hosts, each of which then has a process.
    pub(crate) fn heal_all(&mut self) -> Vec<Host> {
        (self.truth.phase, self.ambush) = (Phase::Healed, None);
        self.end_leavers();
        self.apply(Fault::Heal);
        let hosts = self.with_newcomers(self.all_hosts(), self.truth.seeds.len() + PLAIN_MEMBERS);
        self.net.default = Link::default();

        self.raise_wire(WireVersions::of_this_build().newest);
        for &host in &hosts {
            self.install(&Fault::FullDisk { host, on: false });
            if self.net.host_mut(host).proxy.take().is_some() {
                self.apply(Fault::Forget { host });
            }
            // These would compete with the clients of the stopwatch.
            if self.truth.clients.iter().any(|it| it.host == host && it.is_alive && it.takes == Takes::Role) {
                self.apply(Fault::KillClients { host, proof: true });
            }
            self.installation(host).sync.iter_mut().for_each(|sync| *sync = QUICK_WRITE.min(*sync));
            self.revive(host);
        }
        hosts
    }

    fn all_hosts(&self) -> BTreeSet<Host> {
        self.processes.iter().map(|process| process.host).collect()
    }

    /// Adds hosts until there are `least`. A new one gets the disk and the settings of host 0.
    fn with_newcomers(&mut self, mut hosts: BTreeSet<Host>, least: usize) -> Vec<Host> {
        let (known, first) = (self.all_hosts(), self.installation(0));
        let settings = (first.sync, first.wants_durable);
        for host in 0..least {
            if hosts.len() < least && hosts.insert(host) && !known.contains(&host) {
                let new = self.installation(host);
                (new.sync, new.wants_durable) = settings;
            }
        }
        Vec::from_iter(hosts)
    }

    fn end_leavers(&mut self) {
        let leavers =
            self.processes.iter().filter(|it| it.exists() && (it.is_leaving || it.engine.setup().drains));
        Vec::from_iter(leavers.map(|it| it.host))
            .into_iter()
            .for_each(|host| self.apply(Fault::Crash { host }));
    }

    fn raise_wire(&mut self, least: WireVersion) {
        for host in self.all_hosts() {
            if self.installation(host).wire_limit.is_some_and(|limit| limit < least) {
                // A joiner keeps the limit with which it began.
                if self.process_on(host).is_none_or(|index| !self.processes[index].may_act(self.now)) {
                    self.apply(Fault::Crash { host });
                }
                self.apply(Fault::LimitWire { host, version: least.0 });
            }
        }
    }

    /// Gives a host a healthy process with right clocks, and restarts one only for a wrong setting.
    fn revive(&mut self, host: Host) {
        // A full disk stays full if GMS has had the chance to reserve its space.
        let is_reserved = self.truth.disks.stored(host).is_some() && self.installation(host).stored.is_some();
        if !is_reserved || self.truth.disks.broken.contains(&host) {
            self.install(&Fault::FullDisk { host, on: false });
        }
        let limit_ms = self.scenario.member_timeout.as_millis() as u64 / 2;
        if let Some(last) = self.processes.iter_mut().rfind(|it| it.host == host)
            && last.clock.wall_shift_ms().unsigned_abs() > limit_ms
        {
            last.clock.jump_wall(-last.clock.wall_shift_ms());
        }
        if let Some(index) = self.resident(host) {
            self.heal_process(index);
            self.set_drift(index, 0);
            let (process, seeds) = (&self.processes[index], &self.truth.seeds);
            let is_seed = self.has_fixed_seeds() && seeds.names().iter().any(|it| seed_host(it) == host);
            // Without a directory, a member that rejoins may fall back on its `--join`.
            let setup = process.engine.setup();
            let has_old_join =
                self.has_fixed_seeds() && !setup.stores_seeds && !setup.config.seeds.is_near(seeds);
            let is_refused = !process.fits(seeds) || self.truth.suits(process).is_err();
            // So may a seed that has lost its directory, which then has no vote.
            let lacks_seat = !setup.config.seeds.has_names_of(seeds)
                && process.view().is_some_and(|it| !it.is_voter(&process.member.id));
            if is_seed && (process.slot != 0 || lacks_seat) || has_old_join || is_refused {
                self.apply(Fault::Crash { host });
            }
        }
        self.update_join(host);
        self.apply(Fault::Start { host });
    }
}

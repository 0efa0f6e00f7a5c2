//! Starts processes, and the next incarnation of a process that rejoins.

use gms_core::protocol::{Command, Input, Past, RejoinBackoff};
use gms_core::seeds::SeedList;

use crate::clock::Clock;
use crate::network::{Host, address};
use crate::process::{Birth, Process, Running, seed_list};

use super::World;

impl World {
    /// Starts a process with the seed list that is configured for its host.
    pub(super) fn start(&mut self, host: Host, slot: u16) {
        let own = self.scenario.lists.get(&host).map(|hosts| seed_list(hosts.iter().copied()));
        let join = own.unwrap_or_else(|| self.truth.seeds.clone());
        if !join.is_near(&self.truth.seeds) {
            self.truth.conditions.note_broken_assumption("seed lists differ in more than one entry");
        }
        self.start_with(host, slot, join);
    }

    pub(super) fn start_with(&mut self, host: Host, slot: u16, join: SeedList) {
        let now = self.now;
        let clock = Clock::new(now, self.wall_shift_of(host));
        let (backoff, past) = (RejoinBackoff::new(), Past::default());
        let index = self.begin(Birth {
            host,
            slot,
            join,
            now,
            born_at: now,
            wanted_since: now,
            clock,
            backoff,
            past,
        });
        self.take_roles(index);
    }

    /// Adds an incarnation to the world, and returns its index.
    fn begin(&mut self, birth: Birth) -> usize {
        let Birth { host, slot, .. } = birth;
        self.net.host_mut(host).squatter = None;
        let process = Process::start(&self.scenario, birth, &mut self.rng);
        let index = self.processes.len();
        self.truth.process_started(index, &process);
        self.processes.push(process);
        if self.listeners.len() <= host {
            self.listeners.resize_with(host + 1, Vec::new);
        }
        self.listeners[host].retain(|(port, _)| *port != address(host, slot).port());
        self.listeners[host].push((address(host, slot).port(), index));
        self.timeout(index);
        index
    }

    /// The next incarnation lives in the same process, whose loop, connections and watchdog are as they were.
    pub(super) fn reincarnate(&mut self, before: usize) {
        let birth = self.processes[before].rebirth(self.now);
        let index = self.begin(birth);
        self.processes[index].clients = std::mem::take(&mut self.processes[before].clients);
        self.watches.hand_over(before, index);
        let Process { running, is_sick, .. } = self.processes[before];
        if is_sick {
            self.processes[index].is_sick = true;
            self.handle(index, Input::Command(Command::SetSick(true)));
        }
        if matches!(running, Running::Starved { .. }) {
            self.set_running(index, running);
        }
    }

    /// By how many milliseconds a machine's wall clock is wrong: as it was, else anything up to a quarter of R either way.
    fn wall_shift_of(&mut self, host: Host) -> i64 {
        let known = self.processes.iter().rev().find(|process| process.host == host);
        if let Some(known) = known {
            return known.clock.wall_shift_ms();
        }
        let quarter = self.scenario.member_timeout * 5 / 16;
        let most = i64::try_from(quarter.as_millis()).expect("timeouts are short");
        self.rng.i64(-most..=most)
    }
}

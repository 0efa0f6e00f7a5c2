//! Gives hosts their own `--join`, and resolves the host names in it.
//!
//! The name of host 3 is `h3`. A name resolves if a process has ever run on its host.

use std::collections::BTreeSet;
use std::time::Duration;

use gms_core::engine::{Command, Input};
use gms_core::seeds::SeedList;

use crate::network::{Host, address};
use crate::process::{Process, host_name, seed_list};
use crate::scenario::Fault;

use super::World;

const LOOKUP_TAKES: Duration = Duration::from_millis(2);

impl World {
    pub(super) fn set_join(&mut self, host: Host, hosts: &[Host], has_names: bool) {
        let list = if has_names {
            SeedList::new(hosts.iter().copied().map(host_name)).expect("the scenario was validated")
        } else {
            seed_list(hosts.iter().copied())
        };
        self.installation(host).own_join = Some(list);
        self.uses_names |= has_names;
    }

    /// Answers a process's lookups. Like the runtime, it makes them whenever its list changes.
    pub(super) fn resolve_names(&mut self, index: usize) {
        let process = &mut self.processes[index];
        if !self.uses_names {
            return;
        }
        let wanted = (process.node().seeds().clone(), process.node().unpolled_names().cloned().collect());
        if process.resolved_for.as_ref() == Some(&wanted) {
            return;
        }
        process.resolved_for = Some(wanted);
        let hosts = BTreeSet::from_iter(self.processes.iter().map(Process::host));
        let found = hosts.into_iter().map(|host| (host_name(host), address(host, 0))).collect();
        self.push_result(self.now + LOOKUP_TAKES, index, Input::Command(Command::SeedAddresses(found)));
    }

    /// The operator restarts each member that has a wrong list, with the right one. As the manual
    /// says, a stored list that is wrong goes too. The neighbour's hosts become workers.
    pub(crate) fn correct_joins(&mut self) {
        let right = self.truth.seeds.clone();
        let mut wrong = Vec::new();
        for host in 0..self.scenario.hosts() {
            self.installation(host).own_join = None;
            self.installation(host).neighbour = None;
            self.update_join(host);
            let stored = self.installation(host).stored.as_ref();
            let has_wrong_directory = stored.is_some_and(|list| !list.has_names_of(&right));
            let is_right = self.resident(host).is_some_and(|index| {
                let process = &self.processes[index];
                let has_right_join = process.engine.setup().config.seeds == right;
                has_right_join && !process.is_neighbour && process.node().seeds().has_names_of(&right)
            });
            if has_wrong_directory || !is_right {
                self.apply(Fault::Crash { host });
                wrong.push(host);
            }
            if has_wrong_directory {
                self.apply(Fault::LoseStateDir { host });
            }
        }
        wrong.into_iter().for_each(|host| self.apply(Fault::Start { host }));
    }
}

//! Applies the nemesis's faults to the real hosts, and undoes them.
//!
//! A fault becomes a signal, a packet filter, a firewall rule or a `gms` command. Faults overlap,
//! so network rules are always rebuilt from all active faults.
//!
//! The checker later uses the list of active faults to decide what GMS had to guarantee. So that
//! list must match what really happened: a signal that reached no process must not excuse a
//! violation.
//!
//! A *place* is a host's index, and the *seeds* are the voting members.

use gms_lab::{Filter, Firewall, Packets};
use rustix::process::Signal;

use super::clients::Client;
use super::hosts::Hosts;
use super::judge::Record;
use super::report::Report;
use super::{Fault, HOSTS, SEEDS};
use crate::harness::{Excuse, Failure, Hit, ROLE, name};

/// The first delay before `gms lead` restarts a failed program, in nanoseconds. It doubles each
/// time, up to `PAUSE_MAX`.
const PAUSE_MIN: u64 = 100_000_000;
const PAUSE_MAX: u64 = 30_000_000_000;

impl Hosts {
    /// Starts `fault`. `step` is its index in the round, and `record` collects facts for the
    /// checker.
    pub(super) fn inflict(
        &mut self,
        step: usize,
        mut fault: Fault,
        record: &mut Record,
        report: &mut Report,
    ) -> Result<(), Failure> {
        match &mut fault {
            Fault::Signal(place, hits) => self.signal(*place, hits, record),
            Fault::Client(place, hits) => client_at(&mut self.clients, *place)?.signal(hits),
            _ => {}
        }
        self.journal.note(&format!("  + {fault}"));
        self.faults.push((step, fault.clone()));
        for (place, life) in self.lives.iter_mut().enumerate() {
            life.iter_mut().for_each(|life| life.is_ending |= fault.ends(place));
        }
        self.update_network(&fault)?;
        let mut answer = Ok(());
        match fault {
            Fault::Restart(ref places) => places.iter().try_for_each(|place| self.restart(*place))?,
            Fault::Leave(place) => _ = self.cluster.member(place).map(|member| member.signal(Signal::TERM)),
            Fault::Remove(place) => {
                answer = self.ask(self.operator(place + 1), &["remove", &name(place), "--reason=a test"])
            }
            Fault::Drain(place) => {
                self.may_drain[place] = true;
                answer = self.ask(place, &["drain"]);
            }
            Fault::Move(to) => answer = self.move_job(to, record),
            Fault::KillProxy(place) => self.proxies[place] = None,
            Fault::RotateKeys => {
                self.secrets.rotate(&self.cluster, None)?;
                (0..HOSTS).filter_map(|place| self.cluster.member(place)).for_each(|member| member.reload());
            }
            Fault::ChangeSeeds => {
                let seed = self.cluster.net.address(SEEDS).to_string();
                let verb = if self.seeds == SEEDS { "add" } else { "remove" };
                answer = self.ask(self.operator(0), &["seeds", verb, &seed, "--confirm", &seed]);
            }
            Fault::Path(place, fault) => {
                client_at(&mut self.clients, place)?.set_path(Some(fault), &self.cluster)?
            }
            Fault::Signal(..) | Fault::Client(..) => {}
            Fault::Cut(..) | Fault::Loss(..) | Fault::Firewall(..) => {}
        }
        // Under faults, a command may fail. Keep it among the active faults anyway, because one
        // that timed out may still take effect.
        report.count(&format!("{}{}", fault.kind(), if answer.is_ok() { "" } else { " (unconfirmed)" }));
        answer.unwrap_or_else(|why| self.journal.note(&format!("    {why}")));
        Ok(())
    }

    /// Ends the fault of this step, if it is still active.
    pub(super) fn heal(&mut self, step: usize) -> Result<(), Failure> {
        let Some(index) = self.faults.iter().position(|(of, _)| *of == step) else { return Ok(()) };
        let (_, fault) = self.faults.remove(index);
        self.journal.note(&format!("  - {fault}"));
        match fault {
            Fault::Signal(place, _) => self.cluster.thaw(place, Excuse::Nothing)?,
            Fault::Client(place, _) => client_at(&mut self.clients, place)?.thaw(&mut self.cluster)?,
            Fault::Path(place, _) => client_at(&mut self.clients, place)?.set_path(None, &self.cluster)?,
            Fault::Drain(place) => self.lives[place].iter_mut().for_each(|life| life.undrain_at = Some(0)),
            Fault::KillProxy(place) => self.start_proxy(place)?,
            _ => {}
        }
        self.update_network(&fault)
    }

    /// Kills a host's processes. Also ends the fault that targeted them, so that it excuses nothing
    /// later.
    fn restart(&mut self, place: usize) -> Result<(), Failure> {
        self.kill(place);
        let over = self.faults.iter().find(|(_, fault)| fault.target() == Some(place));
        over.map(|(step, _)| *step).map_or(Ok(()), |step| self.heal(step))
    }

    /// Kills everything on a host.
    pub(super) fn kill(&mut self, place: usize) {
        if let (Some(member), Some(life)) = (self.cluster.member(place), &mut self.lives[place]) {
            life.is_ending = true;
            member.kill_tree();
        }
    }

    /// Sends the signals. Clears the `hits` whose process does not exist, so that they can't excuse
    /// a violation.
    fn signal(&mut self, place: usize, hits: &mut [Hit; 4], record: &mut Record) {
        let reached = self.cluster.hit(place, *hits);
        hits.iter_mut().skip(reached).for_each(|hit| *hit = Hit::Nothing);
        if let Some(life) = &mut self.lives[place]
            && hits[0] != Hit::Kill
            && hits.contains(&Hit::Kill)
        {
            record.pause = record.pause.max((PAUSE_MIN << life.program_kills.min(16)).min(PAUSE_MAX));
            life.program_kills += 1;
        }
    }

    fn move_job(&self, to: usize, record: &mut Record) -> Result<(), Failure> {
        let at = self.operator(to);
        // The move applies to the ownership that this member knows. Ask it for the token, because
        // that owner's program may not have written a line yet.
        let turn = || {
            let role = &self.cluster.json(at, "roles")["roles"][0];
            role["token"].as_u64().filter(|_| role["owner"] != name(to))
        };
        record.moved.extend(turn());
        let answer = self.ask(at, &["roles", "move", ROLE, "--to", &name(to)]);
        record.moved.extend(turn());
        answer
    }

    /// Returns the first place, starting at `first`, whose member can take a command.
    fn operator(&self, first: usize) -> usize {
        let is_hit = |place| self.faults.iter().any(|(_, it)| it.target() == Some(place) || it.ends(place));
        (first..first + HOSTS).map(|place| place % HOSTS).find(|place| !is_hit(*place)).unwrap_or(0)
    }

    pub(super) fn ask(&self, place: usize, words: &[&str]) -> Result<(), Failure> {
        self.cluster.gms(place, &[words, &["--timeout=1s"]].concat()).map(drop)
    }

    /// Rebuilds the network rules that `changed` affects, from all active faults.
    fn update_network(&mut self, changed: &Fault) -> Result<(), Failure> {
        let (lab, faults) = (self.cluster.net.lab()?, self.faults.iter().map(|(_, fault)| fault));
        match changed {
            Fault::Cut(..) | Fault::Loss(..) => {
                lab.set_filters(&faults.flat_map(filters).collect::<Vec<_>>())?
            }
            Fault::Firewall(place, _) | Fault::KillProxy(place) => {
                let rules = faults.filter_map(|fault| match fault {
                    Fault::Firewall(at, rule) if at == place => Some(*rule),
                    // Datagrams bypass the proxy, so the firewall imitates its closed UDP port.
                    Fault::KillProxy(at) if at == place => Some(Firewall::RejectUdp),
                    _ => None,
                });
                lab.set_firewall(place + 1, &rules.collect::<Vec<_>>())?;
            }
            _ => {}
        }
        Ok(())
    }
}

fn client_at(clients: &mut [Client], place: usize) -> Result<&mut Client, Failure> {
    let client = clients.iter_mut().find(|client| client.place == place);
    client.ok_or_else(|| Failure::fault(format!("{} has no client: give the round a workload", name(place))))
}

fn filters(fault: &Fault) -> Vec<Filter> {
    let (links, packets, percent) = match fault {
        Fault::Cut(links, packets) => (links, *packets, 100),
        Fault::Loss(links, percent) => (links, Packets::All, *percent),
        _ => return Vec::new(),
    };
    let pairs = (0..HOSTS).flat_map(|from| (0..HOSTS).map(move |to| (from, to)));
    let pairs = pairs.filter(|(from, to)| links.contains(*from, *to));
    pairs.map(|(from, to)| filter(from, to, packets, percent)).collect()
}

/// Builds a packet filter between two places. The lab counts its hosts from 1.
pub(super) const fn filter(from: usize, to: usize, packets: Packets, percent: u8) -> Filter {
    Filter { from: from + 1, to: to + 1, packets, percent }
}

//! Plays a mistaken operator in `gms-bench nemesis --replicas`, who runs `gms bootstrap` behind a
//! partition while the cluster works on.
//!
//! The job then has two owners. That is excused from the command until 6 T after the healing, where
//! T is the member timeout. By then one owner must work, with the largest token so far.

use gms_lab::Packets;

use super::{Nemesis, STUCK};
use crate::harness::{Failure, name, now};
use crate::nemesis::judge::Record;
use crate::nemesis::replicas::Split;
use crate::nemesis::report::{RECOVERING, Verdict};
use crate::nemesis::{Fault, Links};

const REUNITES: &str = "After a false bootstrap, one owner has the largest token within 6 T of healing";
/// The limit of that check, in T.
const REUNION: f64 = 6.0;

impl Nemesis {
    /// Fills the round's disks, and plays its false bootstrap if it has one.
    pub(super) fn trouble_replicas(&mut self) -> Result<(), Failure> {
        let Some(replicas) = &mut self.hosts.replicas else { return Ok(()) };
        replicas.fill_disks()?;
        for place in &replicas.full {
            self.hosts.journal.note(&format!("  the disk of {} is full", name(*place)));
            self.report.count("full disk");
        }
        let Some(split) = replicas.split.take() else { return Ok(()) };
        let cut = Fault::Cut(Links::around(&split.side), Packets::All);
        self.hosts.inflict(0, cut, &mut self.record, &mut self.report)?;
        // The command founds nothing while its replica has a lease.
        self.wait_until(self.after(3.0))?;
        self.hosts.cluster.turns.split_until = u64::MAX;
        self.bootstrap_at(split.side[0]);
        self.report.count("false bootstrap");
        let (began, patience) = (now(), self.after(STUCK));
        while !split.is_brief && self.hosts.cluster.turns.overlapped_at < began {
            if now() > patience {
                self.report.add_finding("one side of a false bootstrap had no owner");
                break;
            }
            self.wait_until(self.after(0.25))?;
        }
        self.wait_until(self.after(split.lasts))?;
        self.followers.iter_mut().for_each(|follower| follower.history.expect_reunion());
        self.hosts.heal(0)?;
        let verdict = self.judge_reunion(&split)?;
        self.report.add_replica(REUNITES, verdict);
        // The other checks assume one cluster, so they begin here.
        self.record = Record::new(self.record.t, self.hosts.seeds, now());
        Ok(())
    }

    fn judge_reunion(&mut self, split: &Split) -> Result<Verdict, Failure> {
        let (healed, mut due) = (now(), self.after(REUNION));
        if let Some((place, delay)) = split.restart {
            self.wait_until(self.after(delay))?;
            self.note(&format!("  restart {}", name(place)));
            self.hosts.kill(place);
        }
        self.wait_until(due)?;
        self.hosts.cluster.turns.split_until = due;
        // A restart may break a majority. Like a stall, that excuses a late owner, but no second one.
        due += split.restart.map_or_default(|_| RECOVERING * self.record.t);
        while !self.is_at_work()? {
            if now() > due + self.stalls.since(healed) {
                return Ok(Verdict::Broken("no owner had the largest token after a false bootstrap".into()));
            }
            self.wait_until(self.after(0.1))?;
        }
        self.wait_until(self.after(0.5))?;
        let turns = &self.hosts.cluster.turns;
        if turns.overlapped_at > turns.split_until {
            return Ok(Verdict::Broken(format!("two clusters still worked {REUNION} T after healing")));
        }
        let alone_since = turns.last().map_or_default(|owner| owner.first).max(turns.overlapped_at);
        let took = alone_since.saturating_sub(healed) as f64 / self.record.t as f64;
        self.note(&format!("  one owner {took:.2} T after healing"));
        Ok(Verdict::Held(took))
    }
}

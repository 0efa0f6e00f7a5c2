//! Starves the whole cluster of CPU time, for `gms-bench nemesis --starve`.
//!
//! All members and their programs share a tenth of a processor with busy loops. Meanwhile members
//! may be removed, and the job may have no owner, but never two. Afterwards the cluster must become
//! *whole*: all members agree, and the job runs.

use fastrand::Rng;

use super::Nemesis;
use crate::harness::cgroup::Cgroup;
use crate::harness::{Failure, Process, now};
use crate::nemesis::HOSTS;
use crate::nemesis::judge::Record;
use crate::nemesis::report::{Check, Verdict};

impl Nemesis {
    pub(in crate::nemesis) fn starve(&mut self, rng: &mut Rng) -> Result<(), Failure> {
        let Ok(cgroup) = Cgroup::with_cpu_limit() else {
            self.report.add(Check::Whole, Verdict::Exempt("starvation needs a cgroup with a CPU quota"));
            return Ok(());
        };
        let (count, timeouts) = ([16, 64, 255][rng.usize(..3)], rng.u8(3..=8));
        self.note(&format!("  + starvation beside {count} busy loops, for {timeouts} T"));
        let loops = self.hosts.cluster.spawn(0, &cgroup.busy_loops(count), "busy")?;
        for process in (0..HOSTS).filter_map(|place| self.hosts.cluster.member(place)).flat_map(Process::tree)
        {
            // This fails if the process has ended.
            drop(std::fs::write(cgroup.root.join("cgroup.procs"), process.pid.to_string()));
        }
        self.wait_until(self.after(timeouts.into()))?;
        Process::open(loops.0.id()).into_iter().for_each(Process::kill_tree);
        cgroup.release();
        self.note("  - starvation");
        self.report.count("starvation");
        if !self.until_whole()? {
            self.report
                .add(Check::Whole, Verdict::Broken("the cluster was not whole after starvation".into()));
            return self.start_over();
        }
        self.report.add(Check::Whole, Verdict::Held(0.0));
        // No deadline holds without CPU time, so the other checks begin here.
        self.record = Record::new(self.record.t, self.hosts.seeds, now());
        self.judge_followers(true)
    }
}

//! Records which faults, job options and commands occurred in a set of runs.
//!
//! Random scenarios test only what their generator happens to draw. A report uses this record to
//! list what never occurred, so that a gap in the generator does not look like a passed test.

use std::collections::BTreeSet;
use std::fmt;

use strum::VariantNames as _;

use crate::scenario::{Fault, JobCommand, JobLine, Via};

/// A noteworthy situation that arises during a run, but is not itself a fault.
#[derive(Clone, Copy, Debug, strum::IntoStaticStr, strum::VariantNames)]
#[strum(serialize_all = "kebab-case")]
pub(crate) enum Situation {
    SeveralJobs,
    /// A job without a schedule ran.
    Service,
    HungRun,
    TimedOutRun,
    RetriedRun,
    ManualRun,
    /// An on-failure hook reported a failure.
    Notice,
    Reload,
    /// A run left work in the background, which was killed.
    KilledWork,
    /// A job was paused because the hosts' crontabs disagree about it.
    HeldJob,
    UnequalFiles,
    UnequalDisks,
    /// One request renewed all of a host's job locks.
    SharedRenewal,
    /// A client released a lock by presenting the secret that came with it.
    ReleaseBySecret,
}

/// The faults, options, commands and situations that occurred in some runs.
/// [`World::draws`](crate::World::draws) returns them for one run.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Draws(BTreeSet<&'static str>);

impl Draws {
    pub(crate) fn note(&mut self, name: impl Into<&'static str>) {
        self.0.insert(name.into());
    }

    pub(crate) fn note_fault(&mut self, fault: &Fault) {
        self.note(fault);
        match fault {
            Fault::Job(line) => {
                self.0.extend(line.options().iter().filter(|(_, is_used)| *is_used).map(|(key, _)| *key))
            }
            Fault::StartWorker { via, .. } => self.note(via),
            _ => {}
        }
    }

    /// Adds what other runs have drawn.
    pub fn add(&mut self, other: &Self) {
        self.0.extend(&other.0);
    }

    /// The names of everything that the simulator supports but these runs never did.
    pub fn never(&self) -> Vec<&'static str> {
        let options = JobLine::default().options().map(|(key, _)| key);
        let mut all =
            [Fault::VARIANTS, &options, Via::VARIANTS, JobCommand::VARIANTS, Situation::VARIANTS].concat();
        all.retain(|name| !self.0.contains(name));
        // These mean nothing to a cluster with fixed seeds.
        let of_replicas = ["replicas", "dns", "slow-lookups", "bootstrap", "auto-seeds", "crash-on"];
        all.retain(|name| self.0.contains("replicas") || !of_replicas.contains(name));
        all
    }
}

/// The lines of a report that list what was never drawn.
impl fmt::Display for Draws {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const PER_LINE: usize = 6;
        let lines: Vec<String> = self.never().chunks(PER_LINE).map(|names| names.join(", ")).collect();
        let list = if lines.is_empty() { String::from("nothing") } else { lines.join(",\n             ") };
        writeln!(f, "never drawn  {list}")
    }
}

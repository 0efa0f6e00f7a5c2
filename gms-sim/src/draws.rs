//! What runs have tried, so that a report can name what they never did.

use std::collections::BTreeSet;
use std::fmt;

use strum::VariantNames as _;

use crate::scenario::{Fault, JobCommand, JobLine, Via};

/// What may come of the faults, although none of them names it.
#[derive(Clone, Copy, Debug, strum::IntoStaticStr, strum::VariantNames)]
#[strum(serialize_all = "kebab-case")]
pub(crate) enum Situation {
    SeveralJobs,
    Service,
    HungRun,
    TimedOutRun,
    RetriedRun,
    ManualRun,
    Notice,
    Reload,
    KilledWork,
    HeldJob,
    UnequalFiles,
    UnequalDisks,
    UnequalVersions,
    SharedRenewal,
    ReleaseBySecret,
}

/// The faults, options, commands and situations of some runs. [`World::draws`](crate::World::draws) returns those of one.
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

    /// Adds those of other runs.
    pub fn add(&mut self, other: &Self) {
        self.0.extend(&other.0);
    }

    /// The names of all that the simulator can do, and these runs never did.
    pub fn never(&self) -> Vec<&'static str> {
        let options = JobLine::default().options().map(|(key, _)| key);
        let mut all =
            [Fault::VARIANTS, &options, Via::VARIANTS, JobCommand::VARIANTS, Situation::VARIANTS].concat();
        all.retain(|name| !self.0.contains(name));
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

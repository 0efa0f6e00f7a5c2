//! Validates the flags of `gms demo`, and chooses the *victims*: the members that will fail.
//!
//! The first few members are *seeds*, which vote on changes to the member list. A majority of them must survive,
//! or the cluster can't remove the victims. The *coordinator* is the member that proposes those changes.
//! A *sentinel* is a helper process that watches its member, and can kill it if it hangs.

use std::path::PathBuf;
use std::time::Duration;

use gms_core::config::TimingOverrides;
use gms_core::protocol::quorum;

use crate::args::{DemoArgs, Fault, TransportName};
use crate::exit::{Failure, config_sentence};
use crate::files::read_keys;

/// Seeds that the demo has at most, as a real cluster would.
const SEEDS_MAX: usize = 5;

/// What the demo is going to do.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    /// How many members.
    pub(super) members: usize,
    /// The silence after which a member is suspected.
    pub(super) member_timeout: Duration,
    /// After how long the sentinel kills a victim that hangs.
    pub(super) hang_timeout: Duration,
    /// What carries the messages.
    pub(super) transport: TransportName,
    /// The key file of all members.
    pub(super) key: Option<PathBuf>,
    /// What happens to the victims.
    pub(super) fault: Fault,
    /// How much memory each member holds.
    pub(super) ballast: usize,
    /// Whether members run without a sentinel.
    pub(super) no_sentinel: bool,
    /// How many victims.
    pub(super) victims: usize,
    /// Whether the coordinator is the first of them.
    pub(super) coordinator: bool,
}

impl Plan {
    /// The plan of these arguments.
    ///
    /// # Errors
    ///
    /// No majority would survive, the member timeout is out of bounds, flags conflict, or the key is bad.
    pub(super) fn of(args: &DemoArgs) -> Result<Self, Failure> {
        let plan = Self {
            members: args.members.into(),
            member_timeout: args.member_timeout,
            hang_timeout: args.hang_timeout,
            transport: args.transport,
            key: key_file(args)?,
            fault: args.fault,
            ballast: args.ballast,
            no_sentinel: args.no_sentinel,
            victims: args.victims.into(),
            coordinator: args.coordinator,
        };
        let timing =
            TimingOverrides { member_timeout: Some(plan.member_timeout), ..TimingOverrides::default() };
        timing.resolve().map_err(|error| Failure::usage(config_sentence(&error)))?;
        if plan.fault == Fault::Hang && plan.no_sentinel {
            return Err(Failure::usage(
                "--fault hang needs the sentinel, which kills the victim: leave --no-sentinel out, or use --fault stop",
            ));
        }
        if plan.victims >= plan.members {
            return Err(Failure::usage(format!(
                "--victims {} of --members {} leaves nobody: name fewer victims or more members",
                plan.victims, plan.members
            )));
        }
        if !matches!(plan.fault, Fault::Leave | Fault::Service) && !plan.survivors_decide() {
            return Err(Failure::usage(format!(
                "--victims {}{} of --members {} leaves no majority, so nothing could be decided: name fewer victims or more \
                 members",
                plan.victims,
                if plan.coordinator { " with --coordinator" } else { "" },
                plan.members
            )));
        }
        Ok(plan)
    }

    /// The number of seeds, rounded down to an odd one: four voters tolerate no more failures than three.
    pub(super) fn seeds(&self) -> usize {
        (self.members.min(SEEDS_MAX) - 1) / 2 * 2 + 1
    }

    /// Whether a majority of the seeds, which vote, survives. Apart from the coordinator, seeds become
    /// victims only when no other member is left.
    fn survivors_decide(&self) -> bool {
        let [coordinator, others] = [usize::from(self.coordinator), self.members - self.seeds()];
        let lost = coordinator + (self.victims - coordinator).saturating_sub(others);
        quorum::is_majority(self.seeds() - lost, self.seeds())
    }

    /// Picks the victims from the ordered member list, preferring members that are not seeds.
    ///
    /// They come from the middle of the list. With `--coordinator`, they are the coordinator and the first candidates.
    pub(super) fn choose(&self, coordinator: &str, members: &[String]) -> Vec<String> {
        let is_seed = |name: &String| (0..self.seeds()).any(|n| *name == member_name(n));
        let others = members.iter().filter(|name| *name != coordinator);
        let (seeds, non_seeds): (Vec<_>, Vec<_>) = others.partition(|name| is_seed(name));
        let count = self.victims - usize::from(self.coordinator);
        // How many candidates survive. Skipping half of them puts the victims in the middle.
        let spared = match non_seeds.len() {
            _ if self.coordinator => 0,
            0 => seeds.len() - count,
            others => others.saturating_sub(count),
        };
        let middle = non_seeds.into_iter().chain(seeds).skip(spared / 2).take(count).cloned();
        let mut victims = if self.coordinator { vec![coordinator.to_owned()] } else { Vec::new() };
        victims.extend(middle);
        victims
    }
}

/// Checks the key file, and makes its path absolute, because members run in another directory.
fn key_file(args: &DemoArgs) -> Result<Option<PathBuf>, Failure> {
    let Some(file) = &args.key else { return Ok(None) };
    if args.transport == TransportName::Quic {
        return Err(Failure::usage("--key needs --transport udp: leave one of them out"));
    }
    read_keys(file)?;
    let absolute = std::path::absolute(file);
    absolute.map(Some).map_err(|error| Failure::usage(format!("--key {}: {error}", file.display())))
}

pub(super) fn member_name(n: usize) -> String {
    format!("m{}", n + 1)
}

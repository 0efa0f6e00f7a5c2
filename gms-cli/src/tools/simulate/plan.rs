//! Turns the flags of `gms simulate` into a *scenario*, a cluster and its faults, for each random seed.

use std::path::Path;
use std::time::Duration;

use gms_core::config::MEMBERS_MAX;
use gms_sim::network::HOSTS_MAX;
use gms_sim::published::{self, Check};
use gms_sim::scenario::{Fault, Scenario, Start, Step};
use gms_sim::{ScenarioError, Transport, mixed};

use crate::args::{FaultArgs, SimulateArgs, TransportName, WorldArgs};
use crate::exit::Failure;
use crate::{files, output};

/// The default cluster size. It is large enough that one death does not involve every member.
const MEMBERS: usize = 20;
const DEFAULT_FAULT_TIME: Duration = Duration::from_secs(10);
/// Mixed into the seed, so that the choice of victims is independent of the simulator's other random draws.
const VICTIM_SALT: u64 = 0x7669_6374_696d_7300;
/// What stands for stdin where a file is named.
const STDIN: &str = "-";
/// The minimum network delay as a fraction of the mean, as in the default network.
const DELAY_MIN_FRACTION: f64 = 0.4;

/// Where scenarios come from.
#[derive(Clone, Debug)]
enum Source {
    /// A base scenario, with the settings and faults from the flags.
    Flags(Box<Flags>),
    /// A generator of random scenarios, which `--days` names.
    Days(fn(u64) -> Scenario),
    /// One of the simulator's built-in scenarios, by name.
    Published(String),
}

impl Source {
    fn flags(base: Scenario, world: &WorldArgs, faults: FaultArgs) -> Self {
        Self::Flags(Box::new(Flags { base, world: world.clone(), faults }))
    }
}

/// A scenario, and what changes it.
#[derive(Clone, Debug)]
struct Flags {
    base: Scenario,
    world: WorldArgs,
    faults: FaultArgs,
}

/// What is going to be run.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    source: Source,
    /// What the scenarios are called in reports.
    pub(super) workload: String,
    /// The first seed.
    pub(super) seed: u64,
    /// How many consecutive seeds to run, or `None` for a single run with a detailed report.
    pub(super) seeds: Option<u64>,
}

impl Plan {
    /// The plan of these arguments.
    ///
    /// # Errors
    ///
    /// A file that can't be read or is no scenario, a name that nothing is published under, values out of bounds.
    pub(super) fn of(args: &SimulateArgs) -> Result<Self, Failure> {
        let (world, faults) = (&args.world, &args.faults);
        let is_bare = *world == WorldArgs::default() && *faults == FaultArgs::default();
        // With a scenario file or `--loss`, there is no default crash that `--at` could apply to.
        if faults.at.is_some()
            && names_no_fault(faults)
            && (args.ready.scenario.is_some() || world.loss.is_some())
        {
            return Err(Failure::usage(
                "--at says when --crash, --stop, --host-loss, --leave and --join happen: give one of them, or leave it out",
            ));
        }
        let mut seed = args.seed.unwrap_or(0);
        let (source, workload) = if let Some(file) = &args.ready.scenario {
            let base = read(file)?;
            seed = args.seed.unwrap_or(base.seed);
            (Source::flags(base, world, faults.clone()), "scenario")
        } else if let Some(name) = &args.ready.published {
            let name = full_name(name)?;
            (Source::Published(name.clone()), &*format!("published {name}"))
        } else if let Some((name, draw)) =
            mixed::KINDS.iter().find(|(name, _)| kind_of_day(args, is_bare) == Some(*name))
        {
            (Source::Days(*draw), *name)
        } else {
            let base = Scenario { members: MEMBERS, ..Scenario::default() };
            (Source::flags(base, world, or_one_crash(world, faults)), "flags")
        };
        let plan = Self { source, workload: workload.to_owned(), seed, seeds: args.seeds };
        if seed.checked_add(args.seeds.unwrap_or(0)).is_none() {
            return Err(Failure::usage(format!("--seed {seed}: not so many seeds follow, begin lower")));
        }
        let scenario = plan.scenario(seed)?;
        scenario.validate().map_err(|error| Failure::usage(error.to_string()))?;
        if scenario.members > MEMBERS_MAX {
            let members = scenario.members;
            output::warn(&format!(
                "a real cluster admits {MEMBERS_MAX} members: only the simulator runs {members}"
            ));
        }
        Ok(plan)
    }

    /// The scenario of a seed.
    ///
    /// # Errors
    ///
    /// More victims than members.
    pub(super) fn scenario(&self, seed: u64) -> Result<Scenario, Failure> {
        match &self.source {
            Source::Days(draw) => Ok(draw(seed)),
            Source::Published(name) => Ok(find(name, seed).scenario),
            Source::Flags(flags) => {
                let Flags { base, world, faults } = &**flags;
                let mut scenario = Scenario { seed, ..base.clone() };
                change(&mut scenario, world);
                let checked = scenario.validate().and_then(|()| scenario.check_hosts());
                checked.map_err(|error| Failure::usage(error.to_string()))?;
                add(&mut scenario, faults)?;
                Ok(scenario)
            }
        }
    }

    /// What must hold at the end of a seed's run, beside the invariants.
    pub(super) fn checks(&self, seed: u64) -> Vec<Check> {
        match &self.source {
            Source::Published(name) => find(name, seed).checks,
            Source::Flags(flags) if flags.base.start == Start::Together => vec![published::CAME_IN],
            Source::Days(_) | Source::Flags(_) => Vec::new(),
        }
    }
}

fn read(file: &Path) -> Result<Scenario, Failure> {
    let is_stdin = file == Path::new(STDIN);
    let text = if is_stdin { files::read_stdin() } else { files::read_text(file) };
    let text = text.map_err(|error| files::unreadable(format!("--scenario {}", file.display()), &error))?;
    let (scenario, warnings) = Scenario::from_toml_with_warnings(&text).map_err(|error| match error {
        ScenarioError::File(text) => Failure::usage(format!("{}, {text}", file.display())),
        error => Failure::usage(format!("{}: {error}", file.display())),
    })?;
    for warning in warnings {
        output::complain(&format!("warning: {}: {warning}", file.display()));
    }
    Ok(scenario)
}

fn find(name: &str, seed: u64) -> published::Published {
    published::named(name, seed).expect("the name was looked up")
}

/// Each built-in scenario's name, and the question that it answers.
pub(super) fn names() -> Vec<(String, &'static str)> {
    published::all(0).into_iter().map(|published| (published.name, published.question)).collect()
}

/// Completes a unique prefix of a scenario's name, ignoring case.
fn full_name(wanted: &str) -> Result<String, Failure> {
    let lower = wanted.to_lowercase();
    let names: Vec<String> = names().into_iter().map(|(name, _)| name).collect();
    if names.contains(&lower) {
        return Ok(lower);
    }
    let mut begin: Vec<String> = names.iter().filter(|name| name.starts_with(&lower)).cloned().collect();
    match begin.len() {
        1 => Ok(begin.remove(0)),
        0 => Err(Failure::usage(format!(
            "--published {wanted}: there is none of this name, but {}",
            names.join(", ")
        ))),
        _ => Err(Failure::usage(format!(
            "--published {wanted} means several: name one of {}",
            begin.join(", ")
        ))),
    }
}

/// The faults, or one crash where the flags would leave a world in which nothing happens.
fn or_one_crash(world: &WorldArgs, faults: &FaultArgs) -> FaultArgs {
    let crash = if names_no_fault(faults) && world.loss.is_none() { Some(1) } else { faults.crash };
    FaultArgs { crash, ..faults.clone() }
}

/// Whether the flags name nothing that happens.
fn names_no_fault(faults: &FaultArgs) -> bool {
    let FaultArgs { at: _, crash, stop, host_loss, leave, join } = faults;
    [crash, stop, host_loss, leave, join].iter().all(|count| count.is_none())
}

fn change(scenario: &mut Scenario, world: &WorldArgs) {
    let WorldArgs {
        members,
        member_timeout,
        heartbeat_recipients,
        transport,
        crash_detection,
        loss,
        delay,
        run_for,
        heal,
    } = world;
    scenario.members = members.unwrap_or(scenario.members);
    scenario.seeds = scenario.seeds.min(scenario.members);
    scenario.member_timeout = member_timeout.unwrap_or(scenario.member_timeout);
    scenario.run_for = run_for.unwrap_or(scenario.run_for);
    scenario.heal_for = heal.unwrap_or(scenario.heal_for);
    scenario.network.loss = loss.unwrap_or(scenario.network.loss);
    if let Some(delay) = delay {
        scenario.network.delay_mean = *delay;
        scenario.network.delay_min = delay.mul_f64(DELAY_MIN_FRACTION);
    }
    scenario.heartbeat_recipients = heartbeat_recipients.or(scenario.heartbeat_recipients);
    scenario.transport = match transport {
        Some(TransportName::Udp) => Transport::Udp,
        Some(TransportName::Quic) => Transport::Quic,
        None => scenario.transport,
    };
    scenario.crash_detection = crash_detection.or(scenario.crash_detection);
}

/// A fault at a host.
type FaultAtHost = fn(usize) -> Fault;

/// Adds the faults: nobody is hit twice.
fn add(scenario: &mut Scenario, faults: &FaultArgs) -> Result<(), Failure> {
    let FaultArgs { at, crash, stop, host_loss, leave, join } = faults;
    let at = at.unwrap_or_else(|| DEFAULT_FAULT_TIME.min(scenario.run_for / 2));
    if at > scenario.run_for {
        let end = scenario.run_for;
        return Err(Failure::usage(format!(
            "--at {at:?}: the run ends at {end:?}, let it happen earlier or make --for longer"
        )));
    }
    let kinds: [(Option<usize>, FaultAtHost); 4] = [
        (*crash, |host| Fault::Crash { host }),
        (*stop, |host| Fault::Stop { host }),
        (*host_loss, |host| Fault::Down { host }),
        (*leave, |host| Fault::Leave { host }),
    ];
    let wanted = kinds.iter().fold(0_usize, |sum, (count, _)| sum.saturating_add(count.unwrap_or(0)));
    if wanted > scenario.members {
        return Err(Failure::usage(format!(
            "--crash, --stop, --host-loss and --leave would hit {wanted} of {} members: hit fewer, or have more",
            scenario.members
        )));
    }
    let mut hosts: Vec<usize> = (0..scenario.members).collect();
    fastrand::Rng::with_seed(scenario.seed ^ VICTIM_SALT).shuffle(&mut hosts);
    for (count, fault) in kinds {
        let mut victims: Vec<usize> = hosts.drain(..count.unwrap_or(0)).collect();
        victims.sort_unstable();
        scenario.faults.extend(victims.into_iter().map(|host| Step { at, fault: fault(host) }));
    }
    let next = scenario.hosts();
    if join.unwrap_or(0) > HOSTS_MAX - next {
        return Err(Failure::usage(format!("--join: a world has at most {HOSTS_MAX} hosts, let fewer join")));
    }
    let joins = (next..).take(join.unwrap_or(0));
    scenario.faults.extend(joins.map(|host| Step { at, fault: Fault::Start { host } }));
    Ok(())
}

/// The name of the generator of random scenarios (*days*) that the flags ask for.
/// `is_bare` means that they describe no cluster or fault.
fn kind_of_day(args: &SimulateArgs, is_bare: bool) -> Option<&str> {
    let ready = &args.ready;
    let flags = [
        (ready.crontabs, "crontabs"),
        (ready.replicas, "replicas"),
        (ready.mixed || args.seeds.is_some() && is_bare, "mixed"),
    ];
    ready.days.as_deref().or_else(|| flags.into_iter().find_map(|(is_set, kind)| is_set.then_some(kind)))
}

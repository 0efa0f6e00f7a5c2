//! `gms-bench reaction`: measures how soon a user's program starts after a member has failed.
//!
//! One host runs the same script under `gms members --watch`, or as serf's event handler.
//! The script logs when it started, and its input. Both clusters run side by side.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use fastrand::Rng;
use gms_core::clock;
use rustix::process::Signal;

use super::markdown::{median_and_range, samples_text};
use super::plan::require_lab;
use super::running::side_by_side;
use super::systems::{self, Format};
use crate::harness::args::program;
use crate::harness::{
    Burden, Carrier, Failure, Hosts, Interrupt, Machine, Members, Peer, Spread, System, Tools, create_out,
    myself, name, now, phase, print, raise_descriptors, table, tell, two_digits, write_json,
};

/// The index of the host that runs the script. Neither it nor a victim votes: they are the last two.
const FOLLOWER: usize = 5;
/// It has no `=`, which serf would read as the end of a filter.
const SCRIPT: &str = r#"echo "$(date +%s%N) $(tr -d "\n")" >>reactions"#;
/// The least rest before a fault.
const REST: Duration = Duration::from_secs(2);
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
const PATIENCE: Duration = Duration::from_mins(1);

/// `gms-bench reaction`
#[derive(Debug, clap::Args)]
pub(crate) struct ReactionArgs {
    /// Number of repetitions, each with new clusters
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..=1000))]
    repeats: u16,
    /// Number of members in each cluster
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u8).range(10..=128))]
    members: u8,
    /// The build of gms to measure. Default: this checkout's
    #[arg(long, value_name = "PATH", value_parser = program)]
    gms: Option<PathBuf>,
    /// Where the raw results go
    #[arg(long, value_name = "DIR", default_value = "target/gms-bench")]
    out: PathBuf,
}

pub(crate) fn command(args: &ReactionArgs) -> Result<(), Failure> {
    create_out(&args.out)?;
    require_lab(&[Peer::Serf])?;
    raise_descriptors()?;
    let (interrupt, machine) = (Interrupt::on_signals()?, Machine::here());
    let size = usize::from(args.members);
    let start = |format: &Format| match format {
        Format::Serf => start_serf(systems::lab(args.gms.clone(), size, &interrupt)?, size, Some(FOLLOWER)),
        _ => systems::start_gms(args.gms.clone(), Carrier::Udp, size, &interrupt, |_, common| {
            format!("run {common}")
        }),
    };
    let (mut samples, mut chance) = ([Vec::new(), Vec::new()], Rng::with_seed(now()));
    for repeat in 1..=args.repeats {
        tell(&format!("repetition {repeat} of {}", args.repeats));
        let phase = phase::of(usize::from(repeat - 1), args.repeats.into());
        let pair = side_by_side(&[Format::Events, Format::Serf], &mut chance, start, |format, cluster, _| {
            measure(size, format, cluster, phase)
        });
        for (samples, sample) in samples.iter_mut().zip(pair) {
            samples.push(sample?);
        }
    }
    let file = if size == 10 { "reaction.json".into() } else { format!("reaction-{size}.json") };
    write_json(&args.out, &file, &serde_json::json!({ "gms": samples[0], "serf": samples[1] }))?;
    let rows = ["a kill", "a lost host"].into_iter().enumerate().map(|(index, fault)| {
        let spread = |all: &Vec<[f64; 2]>| Spread::of(all.iter().map(|it| it[index])).expect("it ran once");
        let [gms, serf] = samples.each_ref().map(spread);
        [
            fault.to_owned(),
            median_and_range(gms),
            median_and_range(serf),
            two_digits(serf.median / gms.median),
        ]
    });
    print(&format!(
        "{}{}, among {size} members with default settings. GMS and serf each had a key.\n\n{}",
        machine.heading("Time until a follower's program starts"),
        samples_text(args.repeats.into()),
        table(&["after", "`gms members --watch`", "serf's event handler", "serf / GMS"], rows),
    ))
}

/// Starts `size` agents. The one at the index `follower` runs the script.
fn start_serf(hosts: Hosts, size: usize, follower: Option<usize>) -> Result<Members, Failure> {
    Members::launch(hosts, size, 1, Format::Serf.readers(), |hosts, place| {
        let mut words = serf_words(hosts, place)?;
        words.extend((Some(place) == follower).then(|| format!("-event-handler={SCRIPT}").into()));
        Ok(words)
    })
}

/// Returns the command line of an agent that joins the first one.
pub(super) fn serf_words(hosts: &Hosts, place: usize) -> Result<Vec<OsString>, Failure> {
    let (tools, serf) = (Tools { bench: myself()?, drivers: None }, System::Peer(Peer::Serf));
    let seeds = Vec::from_iter((place > 0).then(|| hosts.net.address(0)));
    tools.member(&serf, Burden::default(), hosts.net.address(place), &name(place), hosts.setup.hosts, &seeds)
}

/// Returns the seconds until the script starts after a kill, and after a lost host.
fn measure(size: usize, format: &Format, cluster: &mut Members, phase: f64) -> Result<[f64; 2], Failure> {
    let is_serf = *format == Format::Serf;
    let (killed, lost) = (size - 1, size - 2);
    let line = format!("./gms members --watch --serving -- sh -c '{SCRIPT}'");
    let _follower = (!is_serf).then(|| cluster.hosts.start(FOLLOWER, "follower", &line)).transpose()?;
    let mut switch = cluster.hosts.net.lab()?.switch()?;
    let has_heard =
        |it: &Members| [killed, lost].iter().all(|one| it.hosts.text_of("reactions").contains(&name(*one)));
    cluster.until("the script hears of the victims", PATIENCE, has_heard)?;
    let mut time_fault = |victim: usize| -> Result<f64, Failure> {
        cluster.watch(REST)?;
        let gms_interval = (!is_serf).then_some(HEARTBEAT_INTERVAL);
        cluster.watch(phase::delay(cluster, victim, gms_interval, phase))?;
        // In JSON, a quiet member's name also occurs in the fields of its neighbours.
        let entry = if is_serf { name(victim) } else { format!(r#""name":"{}""#, name(victim)) };
        let begun = clock::wall();
        if victim == killed {
            cluster.signal(&[victim], Signal::KILL)?;
        } else {
            switch.disconnect(victim + 1)?;
        }
        let reaction = |cluster: &Members| {
            cluster.hosts.text_of("reactions").lines().find_map(|line| {
                let (nanos, input) = line.split_once(' ')?;
                let started = SystemTime::UNIX_EPOCH + Duration::from_nanos(nanos.parse().ok()?);
                // Serf passes the members that changed, and GMS those that remain.
                started.duration_since(begun).ok().filter(|_| input.contains(&entry) == is_serf)
            })
        };
        cluster.reaches(PATIENCE, |cluster| reaction(cluster).is_some())?;
        let took = reaction(cluster).ok_or_else(|| cluster.hosts.give_up("the script did not start"))?;
        Ok(took.as_secs_f64())
    };
    Ok([time_fault(killed)?, time_fault(lost)?])
}

//! Starts a cluster of any compared system, and translates what its members print.
//!
//! Serf's log and the output of `gms` have no usable timestamps, so they get theirs on arrival.

use std::io::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use super::event_log::EventLog;
use super::serf_log::SerfLog;
use crate::harness::member::News;
use crate::harness::{
    Burden, Carrier, Failure, Hosts, Interrupt, Line, Members, Peer, Reader, Setup, System, Tools, Tuning,
    name, read_news, secure_flags, seeds_among, write_credentials,
};

/// What the members of a cluster print.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Format {
    /// [`News`] as JSON.
    Lines,
    /// The log of a serf agent.
    Serf,
    /// The events of `gms`.
    Events,
    /// The output of `gms members --watch --json`.
    Lists,
}

impl Format {
    /// Makes the reader for each place.
    pub(super) fn readers(self) -> impl Fn(&Hosts, usize) -> Reader {
        move |hosts, place| {
            let names = Vec::from_iter((0..hosts.setup.hosts).map(|it| (name(it), hosts.net.address(it))));
            match self {
                Self::Lines => read_news(),
                Self::Serf => {
                    let mut serf = SerfLog::of(names);
                    Box::new(move |text| Vec::from_iter(serf.read(text).map(News::List)))
                }
                Self::Lists => Box::new(|text| {
                    Vec::from_iter(serde_json::from_str::<Vec<serde_json::Value>>(text).map(|all| {
                        News::List(Line::of(all.iter().filter_map(|it| it["addr"].as_str()?.parse().ok())))
                    }))
                }),
                Self::Events => {
                    let mut events = EventLog::of(names, name(place));
                    let mut log = hosts.folder.log(&format!("{}.log", name(place))).ok();
                    Box::new(move |text| {
                        // Errors come this way too. The measurement does not depend on the copy.
                        drop(log.as_mut().map(|log| writeln!(log, "{text}")));
                        events.read(text)
                    })
                }
            }
        }
    }
}

/// Starts `size` members and waits until each of them sees all.
pub(super) fn start(
    tools: &Tools,
    system: &System,
    size: usize,
    burden: Burden,
    in_lab: bool,
    interrupt: &Interrupt,
) -> Result<Members, Failure> {
    // The zero timeout is unused: these members get theirs from `system`.
    let setup = Setup { bench: tools.bench.clone(), in_lab, ..Setup::without_gms(size, Duration::ZERO)? };
    // In GMS, the seeds are the voters, and start the cluster together. In other systems, all members
    // join the first one.
    let seeds = if system.is_gms() { seeds_among(size) } else { 1 };
    let format = if *system == System::Peer(Peer::Serf) { Format::Serf } else { Format::Lines };
    let hosts = Hosts::new(setup, interrupt.clone())?;
    write_credentials(hosts.folder.path())?;
    Members::launch(hosts, size, seeds, format.readers(), |hosts, place| {
        // Only the last member allocates extra memory. It is the victim when a large process
        // crashes.
        let burden = Burden { ballast: if place + 1 == size { burden.ballast } else { 0 }, ..burden };
        let is_founder = place == 0 && !system.is_gms();
        let seeds =
            Vec::from_iter((0..if is_founder { 0 } else { seeds }).map(|seed| hosts.net.address(seed)));
        tools.member(system, burden, hosts.net.address(place), &name(place), size, &seeds)
    })
}

/// Makes `size` hosts, each with a network namespace, and credentials for GMS.
pub(super) fn lab(gms: Option<PathBuf>, size: usize, interrupt: &Interrupt) -> Result<Hosts, Failure> {
    let setup = Setup { in_lab: true, ..Setup::on_loopback(gms, size, Duration::ZERO)? };
    let hosts = Hosts::new(setup, interrupt.clone())?;
    write_credentials(hosts.folder.path())?;
    Ok(hosts)
}

/// Starts the program `gms` on `size` hosts. `arguments` gets a place and the flags that it
/// needs, and returns all its arguments as text for `sh`.
pub(super) fn start_gms(
    gms: Option<PathBuf>,
    carrier: Carrier,
    size: usize,
    interrupt: &Interrupt,
    arguments: impl Fn(usize, &str) -> String,
) -> Result<Members, Failure> {
    launch_gms(lab(gms, size, interrupt)?, carrier, arguments)
}

/// Starts `size` members of `gms run`, and waits until each of them sees all.
pub(super) fn start_program(
    gms: Option<PathBuf>,
    tuning: Tuning,
    size: usize,
    in_lab: bool,
    interrupt: &Interrupt,
) -> Result<Members, Failure> {
    let setup = Setup { in_lab, ..Setup::on_loopback(gms, size, Duration::ZERO)? };
    let hosts = Hosts::new(setup, interrupt.clone())?;
    write_credentials(hosts.folder.path())?;
    launch_gms(hosts, tuning.carrier, |_, common| {
        format!("run {common} --http=127.0.0.1:0 --member-timeout={}ms", tuning.member_timeout_ms)
    })
}

fn launch_gms(
    hosts: Hosts,
    carrier: Carrier,
    arguments: impl Fn(usize, &str) -> String,
) -> Result<Members, Failure> {
    let size = hosts.setup.hosts;
    let seeds = seeds_among(size);
    Members::launch(hosts, size, seeds, Format::Events.readers(), |hosts, place| {
        let flags = hosts.member_flags(place, seeds).join(" ");
        let security = secure_flags(carrier);
        let common = format!("{flags} {security} --json --no-evidence --with-quiet");
        // `gms lead` prints its events to standard error.
        let line = format!("exec ./gms {} 2>&1", arguments(place, &common));
        Ok(vec!["sh".into(), "-c".into(), line.into()])
    })
}

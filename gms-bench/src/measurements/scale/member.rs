//! `gms-bench crowd-member`: one process of a large cluster in `gms-bench scale`.
//!
//! Normally it runs a GMS member with encryption. At each membership change it prints a `Tally`:
//! how many members it sees, and which it has just removed. Its other events go to standard
//! error, to explain a failed run.
//!
//! With `--bare`, it runs the *bare fan-out* instead, which shows how fast this machine can spread
//! news of a death at best. The first process holds a TCP connection to every other. When one
//! closes, it sends the dead process's port to the rest, without any check or consensus.

use std::error::Error;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

use gms_core::config::TimingOverrides;
use gms_core::{Event, Gms};
use mio::{Events, Interest, Poll, Token};

use super::tally::Tally;
use crate::harness::{CLUSTER, Carrier, Failure, now};

/// The arguments of `gms-bench crowd-member`.
#[derive(Clone, Debug, clap::Args)]
pub struct CrowdMemberArgs {
    /// Address to listen on
    me: SocketAddr,
    /// Addresses of the voting members. With --bare, the first one is the sender
    #[arg(required = true)]
    seeds: Vec<SocketAddr>,
    /// Take part in a bare fan-out among this many processes, instead of GMS
    #[arg(long)]
    bare: Option<usize>,
    /// Transport to use
    #[arg(long, value_enum)]
    transport: Carrier,
    /// Member timeout
    #[arg(long, value_parser = crate::harness::args::duration)]
    member_timeout: Duration,
}

/// Runs until the process is killed.
pub(crate) fn run(args: &CrowdMemberArgs) -> Result<(), Failure> {
    let ended = match args.bare {
        Some(size) if args.me == args.seeds[0] => fan_out(args.me, size),
        Some(size) => sleep_until_told(args.me.port(), args.seeds[0], size),
        None => run_gms(args),
    };
    ended.map_err(|error| Failure::fault(format!("the member at {} failed: {error}", args.me)))
}

fn run_gms(args: &CrowdMemberArgs) -> Result<(), Box<dyn Error>> {
    gms_sentinel::start(None)?;
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(follow(args))
}

async fn follow(args: &CrowdMemberArgs) -> Result<(), Box<dyn Error>> {
    let me = args.me.port();
    let timing = TimingOverrides { member_timeout: Some(args.member_timeout), ..TimingOverrides::default() };
    let seeds = args.seeds.iter().map(ToString::to_string);
    let builder =
        Gms::builder(CLUSTER).name(me.to_string()).timing(timing).join(seeds).raise_seed_priority(true);
    let (_gms, events) = args.transport.start(args.me, builder).await?;
    let mut events = events.peek_quiet();
    let mut last = Tally { me, ..Tally::default() };
    while let Some(event) = events.next().await {
        last = Tally { at: now(), gone: Vec::new(), quiet: None, ..last };
        log(last.at, &event)?;
        match event {
            Event::ViewInstalled(change) => {
                let gone = change.crashed.iter().map(|removed| &removed.member).chain(&change.gone);
                last.gone = gone.map(|member| member.name.parse()).collect::<Result<_, _>>()?;
                last.size = change.view.len();
                last.coordinator = Some(change.view.coordinator().endpoint.addr.port());
            }
            Event::Quiet { member } => last.quiet = Some(member.endpoint.addr.port()),
            Event::Isolated(_) => last.isolated = true,
            Event::Connected(_) => last.isolated = false,
            Event::Excluded { .. } => (last.size, last.gone, last.isolated) = (0, vec![me], false),
            Event::Stopped { reason } => return Err(reason.to_string().into()),
            _ => continue,
        }
        last.print()?;
    }
    Ok(())
}

/// Logs an event in one write, unless its tally says enough.
fn log(at: u64, event: &Event) -> std::io::Result<()> {
    let line = match event {
        Event::ViewInstalled(_) | Event::Quiet { .. } => return Ok(()),
        Event::FinalCheckFailed { .. } | Event::Excluded { .. } | Event::Isolated(_) => {
            format!("{at} {event:?}\n")
        }
        _ => format!("{at} {event}\n"),
    };
    std::io::stderr().write_all(line.as_bytes())
}

/// Holds a connection to each process. When one breaks, writes that process's port to all others.
fn fan_out(me: SocketAddr, size: usize) -> Result<(), Box<dyn Error>> {
    let listener = TcpListener::bind(me)?;
    let mut poll = Poll::new()?;
    let mut sleepers = Vec::new();
    for stream in listener.incoming().take(size - 1) {
        let (mut stream, mut port) = (stream?, [0; 2]);
        stream.set_nodelay(true)?;
        stream.read_exact(&mut port)?;
        let (mut stream, port) = (mio::net::TcpStream::from_std(stream), u16::from_be_bytes(port));
        poll.registry().register(&mut stream, Token(port.into()), Interest::READABLE)?;
        sleepers.push((port, stream));
    }
    let mut events = Events::with_capacity(1);
    let mut gone = Vec::new();
    loop {
        Tally { at: now(), me: me.port(), size: sleepers.len() + 1, gone, ..Tally::default() }.print()?;
        poll.poll(&mut events, None)?;
        let dead = u16::try_from(events.iter().next().ok_or("woken without an event")?.token().0)?;
        sleepers.retain(|(port, _)| *port != dead);
        for (_, stream) in &mut sleepers {
            stream.write_all(&dead.to_be_bytes())?;
        }
        gone = vec![dead];
    }
}

/// Sleeps in `read`, and reports each port that arrives.
fn sleep_until_told(me: u16, sender: SocketAddr, size: usize) -> Result<(), Box<dyn Error>> {
    let mut stream = loop {
        match TcpStream::connect(sender) {
            Ok(stream) => break stream,
            // All processes start at once, so the sender may not listen yet.
            Err(_) => std::thread::sleep(Duration::from_millis(50)),
        }
    };
    stream.write_all(&me.to_be_bytes())?;
    let mut gone = Vec::new();
    for size in (1..=size).rev() {
        Tally { at: now(), me, size, gone, ..Tally::default() }.print()?;
        let mut port = [0; 2];
        stream.read_exact(&mut port)?;
        gone = vec![u16::from_be_bytes(port)];
    }
    Ok(())
}

//! A member without the runtime: `Node`, plain sockets and threads. `docs/guide/extending.md` explains it.
//!
//! It speaks the wire format of `gms-udp`, so it can join a cluster of `gms run`:
//! `cargo run -p gms-core --no-default-features --example drive -- d 127.0.0.1:7793 \
//! 127.0.0.1:7790 127.0.0.1:7791 127.0.0.1:7792`

#![allow(clippy::print_stdout, reason = "an example that prints")]

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, mpsc};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use gms_core::Event;
use gms_core::config::Config;
use gms_core::member::{Endpoint, Member, MemberId};
use gms_core::protocol::output::WatchId;
use gms_core::protocol::{Input, Node, Output, Past};
use gms_core::seeds::{SeedList, SeedName};

mod sockets;
use sockets::{Sockets, now, random};

/// Inputs taken before the node looks at the clock again, so that a flood does not stop its timers.
const INPUTS_MAX: usize = 1000;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut args = std::env::args().skip(1);
    let (Some(name), Some(addr)) = (args.next(), args.next()) else {
        return Err("usage: drive NAME IP:PORT [SEED…]".into());
    };
    let addr: SocketAddr = addr.parse()?;
    let seeds = args.map(|seed| SeedName::parse(&seed)).collect::<Result<Vec<_>, _>>()?;

    let (inbox, arrivals) = mpsc::channel();
    let sockets = Sockets::open(addr, inbox)?;
    let me = Member::new(MemberId::from_bytes(random()?), name, Endpoint::single(addr));
    let mut config = Config::new("default");
    config.seeds = SeedList::new(seeds)?;
    let mut node = Node::new(config, me, Past::default(), u64::from_ne_bytes(random()?), now())?;

    let mut watches = BTreeMap::new();
    loop {
        while let Some(output) = node.poll_output() {
            perform(output, &sockets, &mut watches);
        }
        if node.is_stopped() {
            return Ok(());
        }
        let wait = node.poll_timeout().map_or(Duration::MAX, |(deadline, _why)| deadline.since(now()));
        let first = arrivals.recv_timeout(wait);
        node.set_unix_time(now(), unix_us());
        for input in first.into_iter().chain(arrivals.try_iter().take(INPUTS_MAX)) {
            node.handle_input(now(), input);
        }
        node.handle_timeout(now());
    }
}

/// Microseconds since 1970. The tokens of a new cluster begin there.
#[expect(clippy::disallowed_methods, reason = "no other clock shows the date")]
fn unix_us() -> u64 {
    let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since_1970.as_micros()).unwrap_or(u64::MAX)
}

/// Does what the node asks for, without waiting: what takes time is done by a thread, which reports the result.
fn perform(output: Output, sockets: &Arc<Sockets>, watches: &mut BTreeMap<WatchId, Arc<()>>) {
    match output {
        Output::Send { to, datagram } => sockets.send(to, &datagram),
        Output::SendStream { to, frame, deadline, token } => {
            sockets.spawn(move |sockets| {
                let failure = sockets.send_frame(to, &frame, deadline).err()?;
                Some(Input::FrameFailed { token, failure })
            });
        }
        Output::StartProbe { probe, target, deadline } => {
            sockets
                .spawn(move |_| Some(Input::ProbeDone { probe, outcome: sockets::probe(&target, deadline) }));
        }
        // It ends at its deadline anyway, and the node ignores a late result.
        Output::StopProbe { .. } => {}
        Output::StartWatch { watch, address } => {
            // The thread closes the connection when this is dropped.
            let wanted = Arc::new(());
            let weak = Arc::downgrade(&wanted);
            watches.insert(watch, wanted);
            sockets.spawn(move |_| Some(Input::WatchEnded { watch, end: sockets::watch(address, &weak) }));
        }
        Output::StopWatch { watch } => drop(watches.remove(&watch)),
        Output::AnswerCheck { handle, answer } => sockets.answer_check(handle, &answer),
        Output::Event(Event::ViewInstalled(change)) => println!("{}", change.view),
        Output::Event(Event::Stopped { reason }) => println!("stopped: {reason:?}"),
        Output::Event(_) | Output::CommandDone { .. } => {}
    }
}

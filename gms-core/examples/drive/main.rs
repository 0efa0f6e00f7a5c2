//! A member without the runtime: an `Engine`, plain sockets and threads. `docs/guide/extending.md` explains it.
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
use gms_core::engine::{Engine, Input, Output, Setup, Update, WatchId};
use gms_core::member::{Endpoint, MemberId};
use gms_core::protocol::message::Message;
use gms_core::seeds::{SeedList, SeedName};

mod sockets;
use sockets::{Sockets, now, random};

/// Inputs taken before the engine looks at the clock again, so that a flood does not stop its timers.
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
    let mut config = Config::new("default");
    config.seeds = SeedList::new(seeds)?;
    let mut setup = Setup::new(config, Endpoint::single(addr));
    setup.name = Some(name);
    let id = MemberId::from_bytes(random()?);
    let mut engine = Engine::new(now(), setup, id, u64::from_ne_bytes(random()?))?;

    let mut watches = BTreeMap::new();
    loop {
        let wait = engine.poll_timeout().map_or(Duration::MAX, |deadline| deadline.since(now()));
        let first = arrivals.recv_timeout(wait);
        engine.handle(now(), Input::Update(Update::WallClock(unix_us())));
        for input in first.into_iter().chain(arrivals.try_iter().take(INPUTS_MAX)) {
            engine.handle(now(), input);
        }
        engine.handle(now(), Input::Timeout);
        engine.advance(now());
        while let Some(output) = engine.poll_output(now()) {
            // To rejoin instead, see `Engine::plan_rejoin`.
            if let Output::Ended(reason) | Output::Stopped(reason) = output {
                println!("stopped: {reason}");
                return Ok(());
            }
            perform(output, &sockets, &mut watches);
        }
    }
}

/// Microseconds since 1970. The tokens of a new cluster begin there.
#[expect(clippy::disallowed_methods, reason = "no other clock shows the date")]
fn unix_us() -> u64 {
    let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since_1970.as_micros()).unwrap_or(u64::MAX)
}

/// Does what the engine asks for, without waiting: what takes time is done by a thread, which reports the result.
fn perform(output: Output, sockets: &Arc<Sockets>, watches: &mut BTreeMap<WatchId, Arc<()>>) {
    match output {
        Output::Send { to, datagram } => sockets.send(to, &Message::Datagram(datagram)),
        Output::SendFrameInDatagram { to, frame } => sockets.send(to.addr, &Message::Frame(*frame)),
        Output::SendNoteInDatagram { to, note } => sockets.send(to, &Message::Note(*note)),
        Output::SendNote { to, note, deadline } => {
            sockets.send_unreported(to, Message::Note(*note), deadline)
        }
        Output::SendDatagramOnStream { to, datagram, deadline } => {
            sockets.send_unreported(to, Message::Datagram(*datagram), deadline);
        }
        Output::SendStream { to, frame, deadline, token } => {
            sockets.spawn(move |sockets| {
                let failure = sockets.send_on_stream(to, &Message::Frame(*frame), deadline).err()?;
                Some(Input::FrameFailed { token, failure })
            });
        }
        Output::StartProbe { probe, target, deadline } => {
            sockets
                .spawn(move |_| Some(Input::ProbeDone { probe, outcome: sockets::probe(&target, deadline) }));
        }
        // It ends at its deadline anyway, and the engine ignores a late result.
        Output::StopProbe { .. } => {}
        Output::StartWatch { watch, address, .. } => {
            // The thread closes the connection when this is dropped.
            let wanted = Arc::new(());
            let weak = Arc::downgrade(&wanted);
            watches.insert(watch, wanted);
            // Without a handshake, its end proves no death.
            sockets.spawn(move |_| {
                Some(Input::WatchEnded { watch, report: sockets::watch(address, &weak).into() })
            });
        }
        Output::StopWatch { watch } => drop(watches.remove(&watch)),
        Output::AnswerCheck { handle, answer } => sockets.answer_check(handle, &answer),
        Output::Event(Event::ViewInstalled(change)) => println!("{}", change.view),
        // The rest is for members with a disk, clients or commands.
        _ => {}
    }
}

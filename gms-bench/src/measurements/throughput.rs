//! Measures heartbeat throughput: how many heartbeats a second one member can sustain on one core.
//!
//! One heartbeat is all of this: the member receives it through its transport, decodes it, records
//! it in its state machine, and sends a heartbeat back. The rate is their number for each second of
//! the member's CPU time, in all its threads and in the kernel.
//!
//! The peers have real transports too, which together cost more than the member. So they run in
//! another process, whose CPU time does not count. Each sends its next heartbeat as soon as the last
//! is answered, without waiting for the other peers. No peer has two in flight, because QUIC would
//! put them into one packet, which it can't do at one heartbeat a second.
//!
//! The rate depends much on the machine, so a [bare loop](BARE_LOOP) answers such peers too.

mod bare;
mod member;
mod peers;

use std::error::Error;
use std::ffi::OsString;
use std::io::{BufRead as _, BufReader, Lines, Write as _};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::process::{ChildStdout, Stdio};
use std::sync::Arc;
use std::time::Duration;

use gms_core::transport::Transport;
use tokio::runtime::Runtime;

use super::detection::Recipe;
use super::limits::Rate;
use super::summary::{BARE_HEADING, SAMPLES};
use crate::harness::{Factory, Failure, Hosts, Running, Setup};
use member::Member;
use peers::Peers;

/// How long each sample counts heartbeats.
const SAMPLE: Duration = Duration::from_millis(150);
const ANY_PORT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// Stands in for a transport, to [`measure`] a plain socket that only returns each datagram.
pub const BARE_LOOP: Factory = Factory { name: "bare", heading: BARE_HEADING, bind: bare::bind_peer };

/// The arguments of the peers' process.
#[derive(Clone, Debug, clap::Args)]
pub struct PeersArgs {
    /// Transport to use
    #[arg(long)]
    transport: String,
    /// Number of peers
    count: usize,
    /// Address of the measured member
    member: SocketAddr,
}

/// Returns [`SAMPLES`] rates of a member in this process, whose other threads must be idle.
///
/// The `recipe`'s program must have a command `peers` that calls [`run_peers`].
///
/// # Errors
///
/// A transport fails, or the member gets no heartbeats.
pub fn measure(recipe: Recipe<'_>, factory: Factory, peers: usize) -> Result<Vec<Rate>, Failure> {
    let setup = Setup { bench: recipe.bench.into(), ..Setup::without_gms(1, recipe.timeout)? };
    let hosts = Hosts::new(setup, recipe.interrupt.clone())?;
    let start_peers = |member: SocketAddr| {
        let mut words = vec![OsString::from(recipe.program)];
        words.extend(
            ["peers", "--transport", factory.name, &peers.to_string(), &member.to_string()]
                .map(OsString::from),
        );
        hosts.spawn_reporter(0, words, "peers", |it| it.stdout(Stdio::piped()))
    };
    let measured = if factory.name == BARE_LOOP.name {
        measure_bare_loop(start_peers)
    } else {
        runtime()?.block_on(measure_member(factory, start_peers))
    };
    measured.map_err(|error| failed(format!("{error}. {}", hosts.text_of("peers.log")).trim()))
}

async fn measure_member(
    factory: Factory,
    start_peers: impl FnOnce(SocketAddr) -> Result<Running, Failure>,
) -> Result<Vec<Rate>, Box<dyn Error>> {
    let transport = open(factory).await?;
    let mut process = start_peers(transport.endpoint().addr)?;
    let mut lines = output_of(&mut process);
    let line = member::echo_until(&*transport, tokio::task::spawn_blocking(move || lines.next())).await??;
    let addresses = serde_json::from_str(&line.ok_or("the peers ended")??)?;
    let mut member = Member::new(Arc::clone(&transport), addresses);
    let rates = member.rates(SAMPLES, SAMPLE).await;
    drop(process);
    transport.close().await;
    rates
}

fn measure_bare_loop(
    start_peers: impl FnOnce(SocketAddr) -> Result<Running, Failure>,
) -> Result<Vec<Rate>, Box<dyn Error>> {
    let socket = bare::bind()?;
    let mut process = start_peers(socket.local_addr()?)?;
    let mut lines = output_of(&mut process);
    let connecting = std::thread::spawn(move || lines.next());
    bare::echo_until(&socket, |_| connecting.is_finished())?;
    connecting.join().expect("reading does not panic").ok_or("the peers ended")??;
    Ok(bare::rates(&socket, SAMPLES, SAMPLE)?)
}

fn output_of(peers: &mut Running) -> Lines<BufReader<ChildStdout>> {
    BufReader::new(peers.0.stdout.take().expect("it is piped")).lines()
}

/// Connects the peers, prints their addresses, and sends heartbeats until the process is killed.
///
/// # Errors
///
/// A transport fails, or the member does not answer.
pub fn run_peers(args: &PeersArgs, transports: &[Factory]) -> Result<(), Failure> {
    let factory = Factory::find(&[transports, &[BARE_LOOP]].concat(), &args.transport)?;
    let ended = runtime()?.block_on(async {
        let mut transports = Vec::new();
        for _ in 0..args.count {
            transports.push(open_peer(factory).await?);
        }
        let peers = Peers::connect(transports, args.member).await?;
        writeln!(std::io::stdout(), "{}", serde_json::to_string(&peers.addresses())?)?;
        peers.send_heartbeats().await
    });
    ended.map_err(failed)
}

/// Opens a peer's transport, which keeps its own thread. Not every transport can give that up, and peers on
/// one thread would send in batches, which cost the member fewer wake-ups.
async fn open_peer(factory: Factory) -> Result<Arc<dyn Transport>, Box<dyn Error>> {
    Ok((factory.bind)(ANY_PORT).await?.into())
}

/// Opens the measured transport. As in a real member, its I/O moves to this thread if it can.
async fn open(factory: Factory) -> Result<Arc<dyn Transport>, Box<dyn Error>> {
    let transport = (factory.bind)(ANY_PORT).await?;
    let io = transport.hand_over_io();
    let transport = Arc::<dyn Transport>::from(transport);
    if let Some(io) = io {
        // Dropping a transport blocks until its I/O has ended, so the task must hold the last handle.
        let mut task = IoTask { io, _transport: Arc::clone(&transport) };
        tokio::spawn(std::future::poll_fn(move |context| task.poll(context)));
    }
    Ok(transport)
}

/// A transport's I/O. The fields are dropped in this order.
struct IoTask {
    io: std::pin::Pin<Box<dyn Future<Output = ()> + Send>>,
    _transport: Arc<dyn Transport>,
}

impl IoTask {
    fn poll(&mut self, context: &mut std::task::Context<'_>) -> std::task::Poll<()> {
        self.io.as_mut().poll(context)
    }
}

fn runtime() -> Result<Runtime, Failure> {
    tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failed)
}

fn failed(error: impl std::fmt::Display) -> Failure {
    Failure::fault(format!("heartbeats on loopback failed: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::harness::Carrier;

    #[tokio::test]
    async fn the_member_records_its_peers_heartbeats() {
        for factory in Carrier::ALL.map(Carrier::factory) {
            let transport = open(factory).await.unwrap();
            let others = vec![open_peer(factory).await.unwrap(), open_peer(factory).await.unwrap()];
            let connecting = Peers::connect(others, transport.endpoint().addr);
            let peers = member::echo_until(&*transport, connecting).await.unwrap().unwrap();
            let mut member = Member::new(transport, peers.addresses());
            let rates = tokio::select! {
                rates = member.rates(2, Duration::from_millis(10)) => rates.unwrap(),
                ended = peers.send_heartbeats() => panic!("{ended:?}"),
            };
            assert_eq!(Vec::from_iter(rates.iter().map(|rate| rate.datagrams > 0)), [true; 2]);
        }
    }

    #[tokio::test]
    async fn a_peer_over_udp_keeps_its_thread_like_one_over_quic() {
        let peer = open_peer(Carrier::Udp.factory()).await.unwrap();
        assert!(peer.hand_over_io().is_some());
    }

    #[tokio::test]
    async fn peers_take_a_returned_heartbeat_as_answered() {
        let socket = bare::bind().unwrap();
        let address = socket.local_addr().unwrap();
        // Peers that waited for an ack would send too few before the loop gives up.
        let echoing = tokio::task::spawn_blocking(move || bare::echo_until(&socket, |count| count == 500));
        let others = vec![open_peer(BARE_LOOP).await.unwrap(), open_peer(BARE_LOOP).await.unwrap()];
        let peers = Peers::connect(others, address).await.unwrap();
        tokio::select! {
            count = echoing => assert_eq!(count.unwrap().unwrap(), 500),
            ended = peers.send_heartbeats() => panic!("{ended:?}"),
        }
    }
}

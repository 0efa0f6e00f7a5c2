//! `gms-bench relay`: a proxy between a client and its GMS members, for injecting faults on that
//! path.
//!
//! The nemesis (the fault injector) freezes the relay to silence the path, and kills it to close
//! the connections. To slow the path, it writes delays to a file, which the relay reads for each
//! chunk. The relay delays the bytes itself, because not every kernel has netem.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use socket2::{SockAddr, Socket, Type};

use crate::harness::Failure;

/// `gms-bench relay`
#[derive(Debug, clap::Args)]
pub(crate) struct RelayArgs {
    /// A file with two numbers: the milliseconds by which requests and answers are delayed
    delays: PathBuf,
    /// Pairs LISTEN=TARGET, each side an IP:PORT or the path of a Unix socket
    #[arg(required = true, value_parser = pair)]
    pairs: Vec<(SockAddr, SockAddr)>,
}

/// Relays connections until the process is killed.
pub(crate) fn run(args: &RelayArgs) -> Result<(), Failure> {
    let listeners: io::Result<Vec<_>> = args.pairs.iter().map(|(at, _)| listen(at)).collect();
    let listeners = listeners.map_err(|error| Failure::fault(format!("the relay can't listen: {error}")))?;
    thread::scope(|scope| {
        for (listener, (_, target)) in listeners.iter().zip(&args.pairs) {
            scope.spawn(move || {
                while let Ok((client, _)) = listener.accept() {
                    scope.spawn(move || relay(&client, target, &args.delays));
                }
            });
        }
    });
    Err(Failure::fault("the relay can't accept connections"))
}

fn pair(text: &str) -> Result<(SockAddr, SockAddr), String> {
    let address = |text: &str| match text.parse::<SocketAddr>() {
        Ok(address) => Ok(address.into()),
        Err(_) => SockAddr::unix(text).map_err(|error| error.to_string()),
    };
    let (at, target) = text.split_once('=').ok_or("write LISTEN=TARGET")?;
    Ok((address(at)?, address(target)?))
}

fn listen(at: &SockAddr) -> io::Result<Socket> {
    // A killed relay leaves its socket behind.
    drop(at.as_pathname().map(std::fs::remove_file));
    let listener = socket(at)?;
    listener.bind(at)?;
    listener.listen(128)?;
    Ok(listener)
}

fn socket(address: &SockAddr) -> io::Result<Socket> {
    let socket = Socket::new(address.domain(), Type::STREAM, None)?;
    if !address.is_unix() {
        socket.set_reuse_address(true)?;
        socket.set_tcp_nodelay(true)?;
    }
    Ok(socket)
}

fn relay(client: &Socket, target: &SockAddr, delays: &Path) -> io::Result<()> {
    let member = socket(target)?;
    member.connect(target)?;
    let delay = |index| {
        let text = std::fs::read_to_string(delays).ok()?;
        text.split(' ').nth(index)?.parse().ok().map(Duration::from_millis)
    };
    thread::scope(|scope| {
        scope.spawn(|| copy(client, &member, || delay(0)));
        copy(&member, client, || delay(1))
    })
}

/// Copies one direction with delays. Like a network, it delivers even what the sender has given up
/// on.
fn copy(mut from: &Socket, mut to: &Socket, delay: impl Fn() -> Option<Duration>) -> io::Result<()> {
    let mut bytes = [0; 4096];
    while let Ok(count @ 1..) = from.read(&mut bytes) {
        thread::sleep(delay().unwrap_or_default());
        to.write_all(&bytes[..count])?;
    }
    to.shutdown(Shutdown::Write)
}

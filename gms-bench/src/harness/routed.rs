//! A network of hosts whose packets are delayed and lost, without netem and without root.
//!
//! Each host is a network namespace with one cable, a veth pair whose near end is `eth0`. The far
//! ends lie unconnected in the benchmark's own namespace, where a router in user space carries
//! packets between them. So handshakes and retransmissions suffer as they would on a real link.
//!
//! The namespaces have no names. Only descriptors and processes hold them, so the kernel removes
//! them when the benchmark ends, even at SIGKILL.

mod packet;
mod probes;
mod queue;
mod router;
pub mod sandbox;
#[cfg_attr(not(target_os = "linux"), path = "routed/no_wire.rs")]
mod wire;

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::net::IpAddr;
use std::os::fd::AsRawFd as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};

pub use probes::Probed;
use probes::Probes;
pub use queue::{Link, Routing};
use router::Router;
use wire::Wire;

use super::{Failure, Interrupt, Running};

/// The hardware address of every host, and of its gateway. So frames pass the router unchanged.
const MAC: &str = "02:67:6d:73:00:01";
/// No host has this address. With one fixed neighbour each, the hosts can't overflow the table of
/// neighbours that all namespaces share.
const GATEWAY: &str = "10.214.255.254";
/// Leaves a process a seventieth of the router's share of a processor.
const LOWEST_PRIORITY: i32 = 19;

/// The hosts and their router. A *place* is the index of a host, from 0.
#[derive(Debug)]
pub struct Routed {
    probes: Probes,
    router: Router,
    namespaces: Vec<File>,
    /// The interfaces at the cables' far ends.
    cables: Vec<String>,
    /// What the hosts' processes add to their nice value.
    nice: i32,
}

impl Routed {
    /// Makes `hosts` hosts, with this link between any two. Call [`sandbox::enter`] first.
    pub fn new(hosts: usize, link: Link, interrupt: &Interrupt) -> Result<Self, Failure> {
        assert!(sandbox::is_entered(), "cables must not end in the machine's own network");
        // The kernel removes an earlier network's cables lazily, so their names may still be taken.
        static COUNT: AtomicUsize = AtomicUsize::new(0);
        let network = COUNT.fetch_add(1, Ordering::Relaxed);
        // The probes get two more hosts, so that they don't count as a member's traffic.
        let cables = Vec::from_iter((0..hosts + 2).map(|place| format!("n{network}h{place}")));
        let mut namespaces = Vec::new();
        for (place, cable) in cables.iter().enumerate() {
            let added = add_host(place, cable);
            interrupt.check()?;
            namespaces.push(added.map_err(failed)?);
        }
        let router = Router::start(Wire::open(&cables).map_err(failed)?, link).map_err(failed)?;
        let bind = |place: usize| wire::bind_in(&namespaces[place], packet::address(place)).map_err(failed);
        // Busy members must not starve the router. If it can't rise above them, they all go below it.
        // That takes nothing from the voters, which could not have raised their priority either.
        let nice = if router::may_raise_priority() { 0 } else { LOWEST_PRIORITY };
        let probes = Probes::start([bind(hosts)?, bind(hosts + 1)?], link.rtt, nice).map_err(failed)?;
        Ok(Self { probes, router, namespaces, cables, nice })
    }

    /// The address of a host.
    pub fn ip(place: usize) -> IpAddr {
        packet::address(place).into()
    }

    /// The words that run the rest of a command line on a host.
    pub fn entry(&self, place: usize) -> Vec<OsString> {
        let nice = if self.nice > 0 { format!("nice -n {} ", self.nice) } else { String::new() };
        let line = format!("{nice}nsenter --net={} --", path(&self.namespaces[place]));
        line.split(' ').map(Into::into).collect()
    }

    /// Drops all further packets from and to a host.
    pub fn cut_off(&self, place: usize) {
        self.router.queue().cut_off(place);
    }

    /// Forgets how late the router and the probes have been so far.
    pub fn reset_lateness(&self) {
        self.probes.reset_lateness();
        let routing = &mut self.router.queue().routing;
        *routing = Routing { overflowed: routing.overflowed, ..Routing::default() };
    }

    /// Ends the network, and says how it has performed. End the hosts' processes first.
    pub fn finish(&mut self) -> Result<(Probed, Routing), Failure> {
        let probed = self.probes.finish().map_err(failed)?;
        Ok((probed, self.router.finish(&self.cables).map_err(failed)?))
    }
}

/// Makes a host's namespace and cable.
fn add_host(place: usize, cable: &str) -> io::Result<File> {
    let namespace = new_namespace()?;
    let path = path(&namespace);
    let far_end = format!("link add {cable} up type veth peer name eth0 netns {path}\n");
    ip_batch(&mut Command::new("ip"), &far_end)?;
    // With IPv6 addresses, the kernel would send packets of its own, which would count as traffic.
    let has_ipv6 = Path::new("/proc/sys/net/ipv6").exists();
    let no_ipv6 = if has_ipv6 { "link set eth0 addrgenmode none\n" } else { "" };
    // With more segments, the kernel would hand the router many packets as one large one.
    let near_end = format!(
        "link set lo up\nlink set eth0 address {MAC} gso_max_segs 1\n{no_ipv6}\
         link set eth0 up\naddr add {}/32 dev eth0\nroute add default via {GATEWAY} dev eth0 onlink\n\
         neigh replace {GATEWAY} lladdr {MAC} dev eth0 nud permanent\n",
        packet::address(place)
    );
    ip_batch(Command::new("nsenter").arg(format!("--net={path}")).args(["--", "ip"]), &near_end)?;
    Ok(namespace)
}

/// Lets a short-lived process make a namespace, because the system call needs `unsafe`.
fn new_namespace() -> io::Result<File> {
    let mut command = Command::new("unshare");
    command.args(["--net", "cat"]).process_group(0);
    let mut holder = Running(command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?);
    // The echo proves that `cat` runs, and so that the namespace exists.
    holder.0.stdin.as_mut().expect("it has a pipe").write_all(b"\n")?;
    holder.0.stdout.as_mut().expect("it has a pipe").read_exact(&mut [0])?;
    File::open(format!("/proc/{}/ns/net", holder.0.id()))
}

/// The path by which other processes can open a descriptor of this one.
fn path(file: &File) -> String {
    format!("/proc/{}/fd/{}", std::process::id(), file.as_raw_fd())
}

fn ip_batch(ip: &mut Command, commands: &str) -> io::Result<()> {
    // A separate process group keeps Ctrl-C from the command. Only the harness handles it.
    ip.args(["-batch", "-"]).process_group(0).stdin(Stdio::piped()).stderr(Stdio::piped());
    let mut child = ip.spawn()?;
    let written = child.stdin.take().expect("it has a pipe").write_all(commands.as_bytes());
    let output = child.wait_with_output()?;
    if !output.status.success() {
        return Err(io::Error::other(format!("ip: {}", String::from_utf8_lossy(&output.stderr).trim())));
    }
    written
}

fn failed(error: io::Error) -> Failure {
    Failure::fault(format!("the emulated network failed ({error}): check the limits on namespaces and files"))
}

//! Chooses the address at which a member listens, from `--bind`, `--advertise` and the *seeds* in `--join`.
//!
//! Without `--bind`, it listens on all IPv4 addresses, and on IPv6 too if the seeds may need that. A member
//! with neither credentials nor `--insecure` listens only on loopback.

use std::io::ErrorKind::{AddrInUse, AddrNotAvailable, InvalidInput};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, UdpSocket};
use std::time::Duration;

use futures_util::future::join_all;
use gms_core::address::HostName;
use gms_core::seeds::DEFAULT_PORT;
use gms_core::{Advertise, Network, NetworkError};

use super::access;
use crate::args::{Advertised, HttpAddr, Place, RunArgs, TransportName};
use crate::exit::Failure;
use crate::network;

/// How long the start waits for names. Without an answer, the member serves both families.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);
/// How long it waits for the name in `--advertise`. The resolver asks the second name server after 5 s.
const OWN_LOOKUP_TIMEOUT: Duration = Duration::from_secs(12);
/// A documentation address (RFC 5737), so only the default route leads there.
const ANYWHERE: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));

/// Where the member listens.
pub(super) async fn choose(args: &RunArgs) -> Result<SocketAddr, Failure> {
    let advertised = advertised(args, Ipv6Addr::UNSPECIFIED.into()).await?;
    let (ip, port) = match &args.bind {
        Some(Place::At(bind)) if bind.has_port => return Ok(network::supported(bind.addr)),
        Some(Place::At(bind)) => (bind.addr.ip(), None),
        Some(Place::On(network)) => {
            (address_on("--bind", network, &look_up_seeds(args).await.concat())?.ip(), network.port())
        }
        None => (default_ip(args, advertised).await, None),
    };
    Ok(network::supported(SocketAddr::new(ip, port.unwrap_or_else(|| default_port(args)))))
}

/// The address that `--advertise` stands for on this host, if the member listens on `bound`.
pub(super) async fn advertised(args: &RunArgs, bound: IpAddr) -> Result<Option<Advertise>, Failure> {
    let Some(advertised) = &args.advertise else { return Ok(None) };
    let network = match (advertised, advertised.host_name()) {
        (_, Some(name)) => return address_of(args, &name, bound).await.map(Some),
        (Advertised::On(network), None) => network,
        (Advertised::At(advertise), None) => return Ok(Some(*advertise)),
        (Advertised::Named(_), None) => return Ok(None),
    };
    let addr = address_on("--advertise", network, &look_up_seeds(args).await.concat())?;
    Ok(Some(Advertise { ip: addr.ip(), port: network.port() }))
}

/// The address that a member would publish if it started now.
pub(super) async fn published_ip(args: &RunArgs) -> Result<IpAddr, Failure> {
    let bind = choose(args).await?;
    let advertise = advertised(args, bind.ip()).await?;
    let seeds = look_up_seeds(args).await.into_iter();
    Ok(gms_core::address::choose_address(bind, advertise, seeds, args.bind.is_none()).0.ip())
}

async fn address_of(args: &RunArgs, name: &HostName, bound: IpAddr) -> Result<Advertise, Failure> {
    let (found, seeds) =
        tokio::join!(network::try_look_up(name.as_str(), OWN_LOOKUP_TIMEOUT), look_up_seeds(args));
    let chosen = match &found {
        Some(found) => name.choose(found, bound, &seeds.concat()),
        None => Err(name.unanswered()),
    };
    chosen.map_err(|error| {
        // The user may have meant an interface.
        let as_interface = match &args.advertise {
            Some(Advertised::On(network)) if found.is_none_or(|it| it.is_empty()) => {
                network.address(&[]).err()
            }
            _ => None,
        };
        // This is no mistake of usage: DNS may learn the name later, and a restart then succeeds.
        Failure::fault(match as_interface {
            Some(missing) => format!("--advertise: {missing}; as a host name, {error}"),
            None => format!("--advertise {error}"),
        })
    })
}

fn address_on(flag: &str, network: &Network, seeds: &[SocketAddr]) -> Result<SocketAddr, Failure> {
    network.address(seeds).map_err(|error| {
        // A short host name looks like the name of an interface.
        let is_name = matches!(error, NetworkError::NoAddress { .. }) && network.interface().is_some();
        let hint = if is_name && flag == "--bind" { "; host names don't work here" } else { "" };
        // This is no mistake of usage: the interface may come up later, and a restart then succeeds.
        Failure::fault(format!("{flag}: {error}{hint}"))
    })
}

/// Chooses the addresses as a start does, and fails if the member could not listen there. It accepts
/// ports that are in use, because the member may be running.
pub(crate) async fn check_addresses(args: &RunArgs) -> Result<(), Failure> {
    let bind = choose(args).await?;
    check_local("--bind", bind)?;
    if let Some(name) = args.advertise.as_ref().and_then(Advertised::host_name) {
        address_of(args, &name, bind.ip()).await?;
    } else if let Some(Advertised::On(network)) = &args.advertise {
        let is_ipv4 = bind.ip().to_canonical().is_ipv4();
        let family = if is_ipv4 { ANYWHERE } else { Ipv6Addr::UNSPECIFIED.into() };
        let best = address_on("--advertise", network, &[SocketAddr::new(family, DEFAULT_PORT)])?;
        if best.is_ipv4() != is_ipv4 && bind.ip() != Ipv6Addr::UNSPECIFIED {
            let port = bind.port();
            return Err(Failure::fault(format!(
                "--advertise {network} has no address in the IP family of {bind}: use --bind [::]:{port}"
            )));
        }
    }
    let HttpAddr::At(http) = args.outside.http else { return Ok(()) };
    // Whether a socket at `one` also occupies `other`. `[::]` covers both families.
    let covers = |one: SocketAddr, other: SocketAddr| {
        one.ip() == other.ip() || one.ip().is_unspecified() && (one.is_ipv6() || other.is_ipv4())
    };
    // A QUIC member can start without its TCP port, so only the UDP transport conflicts.
    let shares_port = args.transport == TransportName::Udp && http.port() != 0 && http.port() == bind.port();
    if shares_port && (covers(http, bind) || covers(bind, http)) {
        return Err(Failure::fault(format!("--http {http} is in use by --bind {bind}: choose another port")));
    }
    check_local("--http", network::supported(http))
}

fn check_local(flag: &str, addr: SocketAddr) -> Result<(), Failure> {
    let mut any_port = addr;
    any_port.set_port(0);
    match UdpSocket::bind(any_port) {
        // The second error is for a link-local address without its interface.
        Err(error) if matches!(error.kind(), AddrNotAvailable | InvalidInput) => {
            Err(Failure::fault(format!("{flag} {addr} is no address of this machine: choose one that is")))
        }
        _ => Ok(()),
    }
}

async fn look_up_seeds(args: &RunArgs) -> Vec<Vec<SocketAddr>> {
    join_all(args.join_hosts().iter().map(|seed| network::look_up(seed, LOOKUP_TIMEOUT))).await
}

/// Replicas (`--join any:`) look for each other at the port in `--join`, so they must listen there.
fn default_port(args: &RunArgs) -> u16 {
    let port = |host: &String| host.rsplit(':').next()?.parse().ok();
    let mut ports: Vec<u16> = args.join_hosts().iter().filter_map(port).collect();
    ports.dedup();
    match ports[..] {
        [common] if args.is_replica() => common,
        _ => DEFAULT_PORT,
    }
}

async fn default_ip(args: &RunArgs, advertised: Option<Advertise>) -> IpAddr {
    if access::is_open(args) && !args.insecure {
        let is_ipv6 = args.join_hosts().iter().any(|seed| seed.starts_with('['));
        return if is_ipv6 { Ipv6Addr::LOCALHOST.into() } else { network::loopback() };
    }
    let seeds = look_up_seeds(args).await;
    // Only the running replicas know which IP family their cluster uses, if a name has both.
    let is_usable = |it: &SocketAddr| it.is_ipv6() && !it.ip().is_loopback() && network::has_route(it.ip());
    let cluster_may_use_ipv6 = args.is_replica()
        && !access::is_open(args)
        && advertised.is_none()
        && seeds.iter().flatten().any(is_usable);
    let advertises_ipv6 = advertised.map(|advertise| advertise.ip.to_canonical().is_ipv6());
    // Whether any seed or the advertised address needs IPv6; `None` if none of them tells.
    let known_need = seeds.iter().filter_map(|addresses| needs_ipv6(addresses)).chain(advertises_ipv6).max();
    // A firewall for IPv4 may be all that guards a member without a key, so it opens IPv6 only for lack of IPv4.
    let joins_securely = !seeds.is_empty() && !args.insecure;
    let guess = || joins_securely || !network::has_route(ANYWHERE);
    let should_avoid_ipv6 = || network::has_route(ANYWHERE) && is_free_only_on_ipv4(default_port(args));
    let may_need_ipv6 = cluster_may_use_ipv6 || known_need.unwrap_or_else(guess);
    let has_ipv6 = known_need == Some(true) || (may_need_ipv6 && !should_avoid_ipv6());
    if has_ipv6 { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() }
}

/// Whether another program has the port for IPv6 alone. That must not stop a member that may never need IPv6.
fn is_free_only_on_ipv4(port: u16) -> bool {
    let is_taken = |ip: IpAddr| {
        let errors = [UdpSocket::bind((ip, port)).err(), TcpListener::bind((ip, port)).err()];
        errors.into_iter().flatten().any(|error| error.kind() == AddrInUse)
    };
    // Test IPv4 first. Otherwise a member that exits between the tests would look like such a program.
    !is_taken(Ipv4Addr::UNSPECIFIED.into()) && is_taken(Ipv6Addr::UNSPECIFIED.into())
}

/// Whether a seed with these addresses may be out of the reach of IPv4; `None` if they don't tell.
fn needs_ipv6(addresses: &[SocketAddr]) -> Option<bool> {
    if addresses.iter().any(SocketAddr::is_ipv6) {
        return Some(!addresses.iter().any(|addr| addr.is_ipv4() && network::has_route(addr.ip())));
    }
    // Many hosts resolve their own name to 127.0.1.1, whichever network they are on.
    addresses.iter().any(|addr| !addr.ip().is_loopback()).then_some(false)
}

//! Where a member listens. If `--bind` does not say, it is on IPv4, unless its seeds may need IPv6.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use futures_util::future::join_all;
use gms_core::Advertise;
use gms_core::seeds::DEFAULT_PORT;

use super::access;
use crate::args::{Place, RunArgs};
use crate::exit::Failure;
use crate::network;

/// How long the start waits for names. Without an answer, the member serves both families.
const LOOKUP: Duration = Duration::from_secs(1);
/// A documentation address (RFC 5737), so only the default route leads there.
const ANYWHERE: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));

/// Where the member listens.
pub(super) async fn choose(args: &RunArgs) -> Result<SocketAddr, Failure> {
    let advertised = advertised(args).await?;
    Ok(network::supported(match &args.bind {
        Some(Place::At(addr)) => *addr,
        Some(Place::On(network)) => {
            let seeds = look_up_seeds(args).await.concat();
            network.address(&seeds).map_err(|error| Failure::fault(format!("--bind: {error}")))?
        }
        None => SocketAddr::new(default_ip(args, advertised).await, DEFAULT_PORT),
    }))
}

/// The address that `--advertise` stands for on this host.
pub(super) async fn advertised(args: &RunArgs) -> Result<Option<Advertise>, Failure> {
    let network = match &args.advertise {
        Some(Place::On(network)) => network,
        Some(Place::At(advertise)) => return Ok(Some(*advertise)),
        None => return Ok(None),
    };
    // This is no mistake of usage: the interface may come up later, and a restart then succeeds.
    let addr = network.address(&look_up_seeds(args).await.concat());
    let addr = addr.map_err(|error| Failure::fault(format!("--advertise: {error}")))?;
    Ok(Some(Advertise { ip: addr.ip(), port: network.port() }))
}

async fn look_up_seeds(args: &RunArgs) -> Vec<Vec<SocketAddr>> {
    join_all(args.join.iter().map(|seed| network::look_up(seed, LOOKUP))).await
}

async fn default_ip(args: &RunArgs, advertised: Option<Advertise>) -> IpAddr {
    if access::is_open(args) && !args.insecure {
        let is_ipv6 = args.join.iter().any(|seed| seed.starts_with('['));
        return if is_ipv6 { Ipv6Addr::LOCALHOST.into() } else { network::loopback() };
    }
    let seeds = look_up_seeds(args).await;
    let advertised = advertised.map(|advertise| advertise.ip.to_canonical().is_ipv6());
    let known = seeds.iter().filter_map(|addresses| needs_ipv6(addresses)).chain(advertised).max();
    // A firewall for IPv4 may be all that guards a member without a key, so it opens IPv6 only for lack of IPv4.
    let guess = || !(seeds.is_empty() || args.insecure) || !network::has_route(ANYWHERE);
    if known.unwrap_or_else(guess) { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() }
}

/// Whether a seed with these addresses may be out of the reach of IPv4; `None` if they don't tell.
fn needs_ipv6(addresses: &[SocketAddr]) -> Option<bool> {
    if addresses.iter().any(SocketAddr::is_ipv6) {
        return Some(!addresses.iter().any(|addr| addr.is_ipv4() && network::has_route(addr.ip())));
    }
    // Many hosts resolve their own name to 127.0.1.1, whichever network they are on.
    addresses.iter().any(|addr| !addr.ip().is_loopback()).then_some(false)
}

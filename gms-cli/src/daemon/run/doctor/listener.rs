//! Asks the kernel which user listens at `--socket` or `--http`.

use std::fs;
use std::net::{IpAddr, SocketAddr};

use gms_core::internal::IS_LINUX;
use rustix::process::geteuid;
use tokio::net::UnixStream;

use crate::args::{HttpAddr, RunArgs};

/// The state of a listening socket in Linux's tables.
const LISTENS: &str = "0A";

/// Returns the first of those addresses at which this user or root listens.
pub(super) async fn trusted_address(args: &RunArgs) -> Option<String> {
    let users = [0, geteuid().as_raw()];
    if let Some(path) = &args.outside.socket
        && let Ok(stream) = UnixStream::connect(path).await
    {
        return users.contains(&stream.peer_cred().ok()?.uid()).then(|| format!("unix:{}", path.display()));
    }
    let HttpAddr::At(at) = args.outside.http else { return None };
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"].map(|it| fs::read_to_string(it).unwrap_or_default());
    // macOS has no such tables, so root trusts no port there.
    let is_trusted = if IS_LINUX { is_held_by(&tables.concat(), at, &users) } else { !geteuid().is_root() };
    is_trusted.then(|| at.to_string())
}

/// Whether `table` has listeners that a connection to `at` may reach, and `users` own them all.
fn is_held_by(table: &str, at: SocketAddr, users: &[u32]) -> bool {
    let target = at.ip().to_canonical();
    let is_reached = |ip: IpAddr| ip == target || ip.is_unspecified() || target.is_unspecified();
    let listeners = table.lines().filter_map(parse_listener);
    let mut reached = listeners.filter(|(it, _)| it.port() == at.port() && is_reached(it.ip())).peekable();
    reached.peek().is_some() && reached.all(|(_, user)| users.contains(&user))
}

/// Returns a listener's address and user. Linux prints an address as words in the host's byte order.
fn parse_listener(line: &str) -> Option<(SocketAddr, u32)> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    let [_, local, _, LISTENS, _, _, _, user, ..] = fields[..] else { return None };
    let (ip, port) = local.split_once(':')?;
    let mut bytes: Vec<u8> = Vec::new();
    for start in (0..ip.len()).step_by(8) {
        bytes.extend(u32::from_str_radix(ip.get(start..start + 8)?, 16).ok()?.to_ne_bytes());
    }
    let ip = match bytes.len() {
        4 => IpAddr::from(*bytes.first_chunk::<4>()?),
        _ => IpAddr::from(*bytes.first_chunk::<16>()?).to_canonical(),
    };
    Some((SocketAddr::new(ip, u16::from_str_radix(port, 16).ok()?), user.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_counts_only_if_trusted_users_hold_it() {
        let row =
            |ip: &str, state: &str, user: u32| format!("0: {ip}:1E64 0:0 {state} 0:0 0:0 0 {user} 0 1\n");
        let (own, any) = (format!("{:08X}", u32::from_ne_bytes([127, 0, 0, 1])), "0".repeat(32));
        for (table, is_trusted) in [
            (row(&own, LISTENS, 0), true),
            (row(&any, LISTENS, 7), true),
            (row(&own, LISTENS, 1000), false),
            ([row(&any, LISTENS, 0), row(&own, LISTENS, 1000)].concat(), false),
            (row("0A00000A", LISTENS, 0), false),
            (row(&own, "06", 0), false),
        ] {
            assert_eq!(is_held_by(&table, "127.0.0.1:7780".parse().unwrap(), &[0, 7]), is_trusted, "{table}");
        }
    }
}

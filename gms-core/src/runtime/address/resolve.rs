//! Resolves the host names of the seeds, and keeps their addresses current.
//!
//! The system's resolver blocks, so each name has its own thread, which repeats the lookup at
//! growing intervals. If a lookup fails, the last result stays in use.
//!
//! The hard case is a name with several addresses. Resolvers sort the local host's first (RFC 6724,
//! section 6, rule 9). If three hosts each took the first address, each would cast that seed's
//! vote. So a name that resolves to this member and to another process is reported as *shared*.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, ToSocketAddrs, UdpSocket};
use std::sync::Arc;
use std::sync::mpsc::{self as std_mpsc, RecvTimeoutError};
use std::time::Duration;

use tokio::sync::mpsc;

use crate::clock;
use crate::event::SharedSeedName;
use crate::member::canonical;
use crate::model::small_map::SmallMap;
use crate::runtime::address::advertise;
use crate::runtime::address::advertise::is_local;
use crate::seeds::SeedName;

/// The initial interval between two lookups of a name.
const REFRESH_MIN: Duration = Duration::from_millis(500);
/// The longest interval.
const REFRESH_MAX: Duration = Duration::from_secs(30);
/// The interval after a requested lookup. The driver requests another if it needs one sooner.
const REFRESH_AFTER_REQUEST: Duration = Duration::from_secs(2);
/// How long startup waits for the seeds' addresses, which determine the interface to advertise.
const FIRST_WAIT: Duration = Duration::from_secs(3);

/// A function that resolves a host and port. It may block.
pub(in crate::runtime) type Lookup = Arc<dyn Fn(&str, u16) -> io::Result<Vec<SocketAddr>> + Send + Sync>;

/// The system's resolver.
pub(in crate::runtime) fn system_lookup() -> Lookup {
    Arc::new(|name, port| Ok((name, port).to_socket_addrs()?.map(canonical).collect()))
}

/// The system's resolver, without the IPv6 addresses of names that IPv4 reaches.
pub(in crate::runtime) fn ipv4_first_lookup() -> Lookup {
    let lookup = system_lookup();
    Arc::new(move |name, port| lookup(name, port).map(advertise::prefer_ipv4))
}

/// Whether a lookup has failed because no name server answers. The name may still exist.
pub fn is_unanswered(error: &io::Error) -> bool {
    // The standard library gives only the text of EAI_AGAIN. These are glibc's and musl's.
    ["Temporary failure", "Try again"].iter().any(|it| error.to_string().contains(it))
}

/// Resolves all seeds once, in parallel. Blocks for at most [`FIRST_WAIT`].
///
/// A name that does not resolve gets the address that `fallback` has for it.
pub(in crate::runtime) fn resolve_once(
    seeds: &[SeedName],
    lookup: &Lookup,
    fallback: impl Fn(&SeedName) -> Option<SocketAddr>,
) -> Vec<SocketAddr> {
    let (done, results) = std_mpsc::channel();
    let mut found: Vec<SocketAddr> = seeds.iter().filter_map(SeedName::address).collect();
    let mut unresolved: Vec<&SeedName> = seeds.iter().filter(|name| name.address().is_none()).collect();
    for &name in &unresolved {
        let (name, lookup, done) = (name.clone(), Arc::clone(lookup), done.clone());
        let task = move || {
            let (host, port) = name.host_and_port();
            // Sending fails only if the caller has timed out.
            let _ = done.send((lookup(host, port).unwrap_or_default(), name));
        };
        // If the thread can't start, the name counts as unresolved.
        drop(std::thread::Builder::new().name("gms-first-seed".into()).spawn(task));
    }
    drop(done);
    let until = clock::now() + FIRST_WAIT;
    while let Ok((addresses, name)) = results.recv_timeout(until.since(clock::now())) {
        unresolved.retain(|other| **other != name || addresses.is_empty());
        found.extend(addresses);
    }
    found.extend(unresolved.into_iter().filter_map(fallback));
    found
}

/// A name that is being resolved.
#[derive(Debug)]
struct Resolving {
    /// Wakes the name's thread. Dropping it ends the thread.
    wake: std_mpsc::SyncSender<()>,
    /// All addresses from the last successful lookup.
    all: Vec<SocketAddr>,
    /// The address chosen when the name was last not shared.
    address: Option<SocketAddr>,
    /// Set while the name is shared.
    shared: Option<SharedSeedName>,
}

/// Keeps the addresses of host names current.
pub(in crate::runtime) struct Resolver {
    names: SmallMap<SeedName, Resolving>,
    local: LocalAddresses,
    lookup: Lookup,
    found: mpsc::UnboundedSender<(SeedName, Vec<SocketAddr>)>,
    results: mpsc::UnboundedReceiver<(SeedName, Vec<SocketAddr>)>,
}

impl Resolver {
    /// A resolver without names.
    pub(in crate::runtime) fn new(local: LocalAddresses, lookup: Lookup) -> Self {
        let (found, results) = mpsc::unbounded_channel();
        Self { names: SmallMap::new(), local, lookup, found, results }
    }

    /// Resolves these names from now on, and no others.
    ///
    /// # Errors
    ///
    /// A thread can't be started.
    pub(in crate::runtime) fn follow(&mut self, seeds: &[SeedName]) -> io::Result<()> {
        self.names.retain(|name, _| seeds.contains(name));
        for name in seeds.iter().filter(|name| name.address().is_none()) {
            if self.names.contains_key(name) {
                continue;
            }
            let (wake, woken) = std_mpsc::sync_channel(1);
            let (lookup, found, name) = (Arc::clone(&self.lookup), self.found.clone(), name.clone());
            self.names.insert(name.clone(), Resolving { wake, all: Vec::new(), address: None, shared: None });
            let report = move |name: &SeedName, addresses| found.send((name.clone(), addresses)).is_ok();
            std::thread::Builder::new()
                .name("gms-resolver".into())
                .spawn(move || resolve_forever(&name, &lookup, &woken, &report))?;
        }
        Ok(())
    }

    /// Waits for the next successful lookup, forever if there are no names. This method is cancel
    /// safe.
    pub(in crate::runtime) async fn wait(&mut self) {
        match self.results.recv().await {
            Some((name, addresses)) => self.note(&name, addresses),
            None => std::future::pending().await,
        }
    }

    /// Returns the chosen address of each name that is resolved so far.
    pub(in crate::runtime) fn addresses(&mut self) -> Vec<(SeedName, SocketAddr)> {
        while let Ok((name, addresses)) = self.results.try_recv() {
            self.note(&name, addresses);
        }
        self.names.iter().filter_map(|(name, known)| Some((name.clone(), known.address?))).collect()
    }

    /// The names that lead to this member and elsewhere.
    pub(in crate::runtime) fn shared_names(&self) -> Vec<SharedSeedName> {
        self.names.values().filter_map(|known| known.shared.clone()).collect()
    }

    /// Every known address of a seed.
    pub(in crate::runtime) fn all_of(&self, seed: &SeedName) -> Vec<SocketAddr> {
        self.names.get(seed).map_or_else(|| seed.address().into_iter().collect(), |known| known.all.clone())
    }

    /// Returns the addresses of a seed at which another process might listen.
    pub(in crate::runtime) fn others_of(&self, seed: &SeedName) -> Vec<SocketAddr> {
        let local = &self.local;
        let is_own = |addr: SocketAddr| {
            local.is_at(addr) || addr.ip().is_loopback() && local.listens_everywhere(addr.port())
        };
        let mut all = self.all_of(seed);
        all.retain(|addr| addr.is_ipv4() == local.advertised.is_ipv4() && !is_own(*addr));
        all
    }

    /// Updates the member's own address, and chooses each seed's address again, because the IP
    /// family may have changed.
    pub(in crate::runtime) fn set_advertised(&mut self, advertised: SocketAddr) {
        self.local.advertised = advertised;
        let resolved = self.names.iter().filter(|(_, known)| !known.all.is_empty());
        let resolved: Vec<_> = resolved.map(|(name, known)| (name.clone(), known.all.clone())).collect();
        for (name, addresses) in resolved {
            self.note(&name, addresses);
        }
    }

    /// Resolves all names again, soon.
    pub(in crate::runtime) fn refresh_all(&self) {
        self.names.keys().for_each(|name| self.look_up(name));
    }

    /// Resolves one name again, soon.
    pub(in crate::runtime) fn look_up(&self, name: &SeedName) {
        if let Some(known) = self.names.get(name) {
            // If the channel is full, a lookup is already requested.
            let _ = known.wake.try_send(());
        }
    }

    fn note(&mut self, name: &SeedName, addresses: Vec<SocketAddr>) {
        if let Some(known) = self.names.get_mut(name) {
            known.all.clone_from(&addresses);
            match self.local.choose(name, addresses) {
                Ok(address) => (known.address, known.shared) = (Some(address), None),
                Err(shared) => known.shared = Some(shared),
            }
        }
    }
}

impl std::fmt::Debug for Resolver {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Resolver").field("names", &self.names).finish_non_exhaustive()
    }
}

/// Resolves one name at growing intervals, until the resolver drops it. Failures are only logged.
fn resolve_forever(
    name: &SeedName,
    lookup: &Lookup,
    woken: &std_mpsc::Receiver<()>,
    report: &dyn Fn(&SeedName, Vec<SocketAddr>) -> bool,
) {
    let (host, port) = name.host_and_port();
    let mut wait = REFRESH_MIN;
    let mut last_error = None;
    loop {
        match lookup(host, port) {
            Ok(addresses) if !addresses.is_empty() => {
                last_error = None;
                if !report(name, addresses) {
                    return;
                }
            }
            other => {
                let error =
                    other.map_or_else(|error| error.to_string(), |_| String::from("it has no address"));
                if last_error.as_ref() != Some(&error) {
                    tracing::warn!(target: "gms::seed_unresolved", %name, %error, "a name does not resolve");
                }
                last_error = Some(error);
            }
        }
        match woken.recv_timeout(wait) {
            Ok(()) => wait = REFRESH_AFTER_REQUEST,
            Err(RecvTimeoutError::Timeout) => wait = (wait * 2).min(REFRESH_MAX),
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}

/// This member's own addresses, used to choose among a seed's addresses and to detect shared names.
#[derive(Debug)]
pub(in crate::runtime) struct LocalAddresses {
    pub(in crate::runtime) bound: SocketAddr,
    pub(in crate::runtime) advertised: SocketAddr,
    /// The seed that this member is configured to be. That name never counts as shared.
    pub(in crate::runtime) seat: Option<SeedName>,
}

impl LocalAddresses {
    /// A member that is reached where it is bound.
    #[cfg(test)]
    pub(in crate::runtime) const fn at(addr: SocketAddr) -> Self {
        Self { bound: addr, advertised: addr, seat: None }
    }

    /// Chooses the address at which to contact `seed`, or fails if its name is shared. `addresses`
    /// must not be empty.
    //= docs/protocol.md#wr-5
    fn choose(&self, seed: &SeedName, mut addresses: Vec<SocketAddr>) -> Result<SocketAddr, SharedSeedName> {
        let is_own_family = |addr: &SocketAddr| addr.is_ipv4() == self.advertised.is_ipv4();
        if addresses.iter().any(is_own_family) {
            addresses.retain(is_own_family);
        }
        let chosen = if addresses.contains(&self.advertised) { self.advertised } else { addresses[0] };
        addresses.sort_unstable();
        addresses.dedup();
        let is_shared = addresses.len() > 1
            && self.seat.as_ref() != Some(seed)
            && addresses.iter().any(|addr| self.is_at(*addr))
            && addresses.iter().any(|addr| !self.is_at(*addr) && self.is_another_at(*addr));
        if is_shared { Err(SharedSeedName { seed: seed.clone(), addresses }) } else { Ok(chosen) }
    }

    fn is_at(&self, addr: SocketAddr) -> bool {
        // Ignore loopback: many hosts resolve their own name to it and to a public address that is
        // on no interface.
        let is_interface =
            || self.listens_everywhere(addr.port()) && !addr.ip().is_loopback() && is_local(addr);
        addr == self.advertised || addr == self.bound || is_interface()
    }

    /// Whether another host has the address, or another process of this host listens there.
    fn is_another_at(&self, addr: SocketAddr) -> bool {
        let is_taken = || UdpSocket::bind(addr).is_err_and(|error| error.kind() == ErrorKind::AddrInUse);
        !is_local(addr) || !self.listens_everywhere(addr.port()) && is_taken()
    }

    const fn listens_everywhere(&self, port: u16) -> bool {
        self.bound.ip().is_unspecified() && self.bound.port() == port
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;
    use crate::testing::name;

    fn addr(text: &str) -> SocketAddr {
        text.parse().unwrap()
    }

    #[tokio::test]
    async fn names_are_resolved_beside_and_again_when_asked() {
        let responses = Arc::new(Mutex::new(vec![vec![addr("10.0.0.3:1")], vec![addr("10.0.0.2:1")]]));
        let lookup: Lookup = Arc::new(move |name, _| match name {
            "known" => Ok(responses.lock().unwrap().pop().unwrap_or_default()),
            _ => Err(io::Error::other("no such name")),
        });
        let mut resolver = Resolver::new(LocalAddresses::at(addr("10.0.0.9:1")), lookup);
        resolver.follow(&[name("10.0.0.1:1"), name("known:1"), name("unknown:1")]).unwrap();
        resolver.wait().await;
        let expected = [(name("known:1"), addr("10.0.0.2:1"))];
        assert_eq!(resolver.addresses(), expected, "addresses need no resolver");
        resolver.refresh_all();
        resolver.wait().await;
        assert_eq!(resolver.addresses(), [(name("known:1"), addr("10.0.0.3:1"))]);
        resolver.follow(&[name("unknown:1")]).unwrap();
        assert_eq!(resolver.addresses(), [], "a name that is no seed any more is forgotten");
    }

    #[tokio::test]
    async fn a_seed_has_one_address() {
        for (own, expected) in [("10.0.0.9:1", "10.0.0.2:1"), ("[fd00::9]:1", "[fd00::2]:1")] {
            let lookup: Lookup = Arc::new(|_, _| Ok(vec![addr("[fd00::2]:1"), addr("10.0.0.2:1")]));
            let mut resolver = Resolver::new(LocalAddresses::at(addr(own)), lookup);
            resolver.follow(&[name("host:1")]).unwrap();
            resolver.wait().await;
            assert_eq!(resolver.addresses(), [(name("host:1"), addr(expected))]);
        }
    }

    #[test]
    fn a_first_look_collects_what_resolves() {
        let lookup: Lookup = Arc::new(|name, _| match name {
            "h" => Ok(vec![addr("10.0.0.2:1")]),
            _ => Err(io::Error::other("no such name")),
        });
        let seeds = ["h:1", "nowhere:1", "10.0.0.1:1"].map(name);
        assert_eq!(resolve_once(&seeds, &lookup, |_| None), [addr("10.0.0.1:1"), addr("10.0.0.2:1")]);
        let with_fallback = resolve_once(&seeds, &lookup, |_| Some(addr("10.0.0.3:1")));
        assert_eq!(with_fallback, ["10.0.0.1:1", "10.0.0.2:1", "10.0.0.3:1"].map(addr));
    }
}

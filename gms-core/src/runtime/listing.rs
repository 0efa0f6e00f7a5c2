//! Resolves the hosts of `--join any:`, at which a replica looks for the others.
//!
//! The system's resolver blocks, so each lookup has a thread, and each name has one lookup at a
//! time. A round of lookups ends in a [`Listing`] of all addresses. A replica may found a cluster
//! because of what a listing lacks, so a failed lookup leaves no earlier answer in use.
//!
//! The hard case is one slow name. The listing then goes out with that name's previous answer, and
//! is dated as old as that answer. Leaving the name out would restart the roll call in each round.

use std::net::SocketAddr;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use crate::membership::replicas::discovery::Listing;
use crate::runtime::request::{Request, RequestQueue};
use crate::runtime::resolve::Lookup;
use crate::seeds::SeedName;
use crate::time::Timestamp;

/// How long the answers of a round wait for a slow name.
const PATIENCE: Duration = Duration::from_millis(500);
/// A lookup counts as failed while it takes longer. glibc tries the next server after 5 s.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(12);

type Answer = Result<Vec<SocketAddr>, String>;

struct Host {
    name: SeedName,
    /// When the running lookup started, and where its answer arrives.
    running: Option<(Timestamp, mpsc::Receiver<Answer>)>,
    /// When the last finished lookup started, and its answer.
    last: Option<(Timestamp, Answer)>,
}

impl Host {
    fn found(&self) -> Option<(Timestamp, &[SocketAddr])> {
        let (started_at, answer) = self.last.as_ref()?;
        Some((*started_at, answer.as_ref().ok()?))
    }

    /// Takes the answer of the running lookup. Returns whether there is a new one.
    fn collect(&mut self, now: Timestamp) -> bool {
        let Some((started_at, answers)) = &self.running else { return false };
        let (started_at, had_failed) = (*started_at, matches!(self.last, Some((_, Err(_)))));
        let answer = match answers.try_recv() {
            Err(mpsc::TryRecvError::Empty) if had_failed || now.since(started_at) < LOOKUP_TIMEOUT => {
                return false;
            }
            Err(mpsc::TryRecvError::Empty) => Err("the resolver does not answer".into()),
            answer => {
                self.running = None;
                answer.unwrap_or_else(|_| Err("the system gives no thread to resolve it".into()))
            }
        };
        if !had_failed && let Err(error) = &answer {
            // The names of replaced replicas vanish. A replica that waits for a name warns of that.
            tracing::info!(target: "gms::replica", "{} does not resolve: {error}", self.name);
        }
        self.last = Some((started_at, answer));
        true
    }
}

/// Makes a listing in each round.
pub(super) struct Lister {
    hosts: Vec<Host>,
    lookup: Lookup,
    driver: RequestQueue,
    round_at: Option<Timestamp>,
    /// Whether there are answers that no listing has had.
    has_news: bool,
}

impl Lister {
    pub(super) fn new(names: Vec<SeedName>, lookup: Lookup, driver: RequestQueue) -> Self {
        let hosts = names.into_iter().map(|name| Host { name, running: None, last: None }).collect();
        Self { hosts, lookup, driver, round_at: None, has_news: false }
    }

    pub(super) fn names(&self) -> impl ExactSizeIterator<Item = &SeedName> {
        self.hosts.iter().map(|host| &host.name)
    }

    /// Returns every address of every name.
    pub(super) fn addresses(&self) -> Vec<SocketAddr> {
        self.hosts.iter().filter_map(Host::found).flat_map(|(_, found)| found).copied().collect()
    }

    /// Returns when to poll next. A lookup that ends wakes the driver by itself.
    pub(super) fn deadline(&self, interval: Duration) -> Timestamp {
        self.round_at.map_or(Timestamp::ZERO, |at| at + if self.has_news { PATIENCE } else { interval })
    }

    /// Starts a round every `interval`, and returns a listing if one is ready.
    pub(super) fn poll(&mut self, now: Timestamp, interval: Duration) -> Option<Listing> {
        for host in &mut self.hosts {
            self.has_news |= host.collect(now);
        }
        if !self.has_news && now >= self.deadline(interval) {
            self.start_round(now);
        }
        let waits = || now < self.deadline(interval) && self.hosts.iter().any(|host| host.running.is_some());
        if !self.has_news || waits() {
            return None;
        }
        self.has_news = false;
        let starts = self.hosts.iter().filter_map(Host::found).map(|(started_at, _)| started_at);
        Some(Listing {
            addresses: self.addresses(),
            started_at: starts.chain(self.round_at).min()?,
            is_complete: self.hosts.iter().all(|host| host.found().is_some()),
        })
    }

    fn start_round(&mut self, now: Timestamp) {
        self.round_at = Some(now);
        for host in self.hosts.iter_mut().filter(|host| host.running.is_none()) {
            if let Some(addr) = host.name.address() {
                (host.last, self.has_news) = (Some((now, Ok(vec![addr]))), true);
                continue;
            }
            let (name, lookup, driver) = (host.name.clone(), Arc::clone(&self.lookup), self.driver.clone());
            let (done, answers) = mpsc::channel();
            let task = move || {
                let (host, port) = name.host_and_port();
                // Sending fails only if the member has stopped.
                drop(done.send(match lookup(host, port) {
                    Ok(found) if found.is_empty() => Err("it has no address".into()),
                    answer => answer.map_err(|error| error.to_string()),
                }));
                driver.send(Request::Wake);
            };
            // Without a thread the channel closes, which counts as a failed lookup.
            drop(std::thread::Builder::new().name("gms-resolver".into()).spawn(task));
            host.running = Some((now, answers));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;
    use crate::testing::{addr, name, seed};

    #[test]
    //= docs/protocol.md#rp-11
    fn a_slow_name_neither_hides_nor_lies() {
        let (answer, answers) = mpsc::channel();
        let answers = Mutex::new(answers);
        let lookup: Lookup = Arc::new(move |_, _| Ok(answers.lock().unwrap().recv().unwrap_or_default()));
        let (queue, mut wakes) = tokio::sync::mpsc::unbounded_channel();
        let mut lister = Lister::new(vec![seed(0), name("slow")], lookup, RequestQueue::new(queue));
        let mut poll = |ms| {
            let it = lister.poll(Timestamp::ZERO + Duration::from_millis(ms), Duration::from_secs(1))?;
            Some((it.addresses.len(), it.started_at.since(Timestamp::ZERO).as_millis(), it.is_complete))
        };
        let mut resolve = |found| {
            answer.send(found).unwrap();
            wakes.blocking_recv().unwrap();
        };
        assert_eq!([poll(0), poll(500)], [None, Some((1, 0, false))]);
        resolve(vec![addr(1), addr(2)]);
        assert_eq!(poll(600), Some((3, 0, true)));
        assert_eq!([poll(1000), poll(1500)], [None, Some((3, 0, true))], "as old as its oldest part");
        assert_eq!(poll(13_000), Some((1, 1000, false)), "it hangs");
        resolve(vec![addr(1)]);
        assert_eq!([poll(14_000), poll(14_000)], [Some((2, 1000, true)), None]);
        resolve(Vec::new());
        assert_eq!(poll(14_001), Some((1, 14_000, false)), "a failure leaves no old answer");
    }
}

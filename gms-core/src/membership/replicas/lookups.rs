//! Decides when to resolve the hosts of `--join any:`, and how old the answers are.
//!
//! Each name has one lookup at a time, and a round of lookups ends in a [`DnsListing`] of all addresses.
//! A replica may found a cluster because of what a listing lacks. So an answer counts from the start
//! of its lookup, and a failed lookup leaves no earlier answer in use.
//!
//! The hard case is one slow name. The listing then goes out with that name's previous answer, and
//! is dated as old as that answer. Leaving the name out would restart the roll call in each round.

use std::net::SocketAddr;
use std::time::Duration;

use crate::seeds::SeedName;
use crate::time::Timestamp;

use super::discovery::DnsListing;

/// How long the answers of a round wait for a slow name.
const PATIENCE: Duration = Duration::from_millis(500);
/// A lookup counts as failed while it takes longer. glibc tries the next server after 5 s.
pub const LOOKUP_TIMEOUT: Duration = Duration::from_secs(12);

/// How long DNS may take to show a change. Kubernetes keeps answers for 30 s, even "no such name".
pub(crate) const USUAL_DNS_LAG: Duration = Duration::from_secs(45);

/// The addresses of one name, or why it does not resolve.
pub(crate) type Answer = Result<Vec<SocketAddr>, String>;

/// What the driver must do about the names.
#[derive(PartialEq, Eq, Debug, Default)]
pub struct LookupWork {
    /// The names to resolve now. Each needs exactly one answer.
    pub start: Vec<SeedName>,
    /// The names that have just stopped resolving, and why, for the log.
    pub failures: Vec<(SeedName, String)>,
}

#[derive(Debug)]
struct HostLookup {
    name: SeedName,
    /// When the running lookup started.
    running_since: Option<Timestamp>,
    /// Its answer, until the next poll.
    arrived: Option<Answer>,
    /// When the last finished lookup started, and its answer.
    last: Option<(Timestamp, Answer)>,
}

impl HostLookup {
    fn found(&self) -> Option<(Timestamp, &[SocketAddr])> {
        let (started_at, answer) = self.last.as_ref()?;
        Some((*started_at, answer.as_ref().ok()?))
    }

    /// Takes the answer of the running lookup. Returns whether there is a new one.
    //= docs/protocol.md#rp-11
    fn collect(&mut self, now: Timestamp, work: &mut LookupWork) -> bool {
        let Some(mut started_at) = self.running_since else { return false };
        let had_failed = matches!(self.last, Some((_, Err(_))));
        let answer = match self.arrived.take() {
            None if had_failed || now.since(started_at) < LOOKUP_TIMEOUT => return false,
            None => Err("the resolver does not answer".into()),
            Some(answer) => {
                self.running_since = None;
                answer
            }
        };
        if !had_failed && let Err(error) = &answer {
            work.failures.push((self.name.clone(), error.clone()));
        }
        planted!(SlowLookupsSeemFresh => started_at = now);
        self.last = Some((started_at, answer));
        true
    }
}

/// The lookups of one process, over all its incarnations.
#[derive(Debug, Default)]
pub(crate) struct Lookups {
    hosts: Vec<HostLookup>,
    round_at: Option<Timestamp>,
    /// Whether there are answers that no listing has had.
    has_news: bool,
}

impl Lookups {
    pub(crate) fn new(names: &[SeedName]) -> Self {
        let host = |name| HostLookup { name, running_since: None, arrived: None, last: None };
        Self { hosts: names.iter().cloned().map(host).collect(), ..Self::default() }
    }

    /// Returns every address of every name.
    pub(crate) fn addresses(&self) -> Vec<SocketAddr> {
        self.hosts.iter().filter_map(HostLookup::found).flat_map(|(_, found)| found).copied().collect()
    }

    /// Returns the names whose last lookup failed.
    pub(crate) fn unresolved(&self) -> Vec<SeedName> {
        self.hosts
            .iter()
            .filter(|it| matches!(it.last, Some((_, Err(_)))))
            .map(|it| it.name.clone())
            .collect()
    }

    /// Keeps the answer of a running lookup for the next poll.
    pub(crate) fn handle_answer(&mut self, name: &SeedName, answer: Answer) {
        if let Some(host) = self.hosts.iter_mut().find(|it| it.running_since.is_some() && it.name == *name) {
            host.arrived = Some(match answer {
                Ok(found) if found.is_empty() => Err("it has no address".into()),
                answer => answer,
            });
        }
    }

    /// Returns when to poll next, unless an answer comes first.
    pub(crate) fn deadline(&self, interval: Duration) -> Timestamp {
        if self.hosts.is_empty() {
            return Timestamp::FAR_FUTURE;
        }
        self.round_at.map_or(Timestamp::ZERO, |at| at + if self.has_news { PATIENCE } else { interval })
    }

    /// Starts a round every `interval`, and returns a listing if one is ready.
    pub(crate) fn poll(
        &mut self,
        now: Timestamp,
        interval: Duration,
        work: &mut LookupWork,
    ) -> Option<DnsListing> {
        for host in &mut self.hosts {
            self.has_news |= host.collect(now, work);
        }
        if !self.has_news && now >= self.deadline(interval) {
            self.start_round(now, work);
        }
        let waits =
            || now < self.deadline(interval) && self.hosts.iter().any(|it| it.running_since.is_some());
        if !self.has_news || waits() {
            return None;
        }
        self.has_news = false;
        let starts = self.hosts.iter().filter_map(HostLookup::found).map(|(started_at, _)| started_at);
        Some(DnsListing {
            addresses: self.addresses(),
            started_at: starts.chain(self.round_at).min()?,
            unresolved: self.hosts.iter().filter(|host| host.found().is_none()).count(),
        })
    }

    fn start_round(&mut self, now: Timestamp, work: &mut LookupWork) {
        self.round_at = Some(now);
        for host in self.hosts.iter_mut().filter(|host| host.running_since.is_none()) {
            if let Some(addr) = host.name.address() {
                (host.last, self.has_news) = (Some((now, Ok(vec![addr]))), true);
            } else {
                host.running_since = Some(now);
                work.start.push(host.name.clone());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{addr, at, name, seed};

    #[test]
    //= docs/protocol.md#rp-11
    fn a_slow_name_neither_hides_nor_lies() {
        let (mut lookups, mut work) = (Lookups::new(&[seed(0), name("slow")]), LookupWork::default());
        let mut poll = |ms, found: Option<Vec<SocketAddr>>| {
            found.into_iter().for_each(|found| lookups.handle_answer(&name("slow"), Ok(found)));
            let it = lookups.poll(at(ms), Duration::from_secs(1), &mut work)?;
            Some((it.addresses.len(), it.started_at.since(Timestamp::ZERO).as_millis(), it.is_complete()))
        };
        assert_eq!([poll(0, None), poll(500, None)], [None, Some((1, 0, false))]);
        assert_eq!(poll(600, Some(vec![addr(1), addr(2)])), Some((3, 0, true)));
        assert_eq!(poll(700, Some(vec![addr(3)])), None, "nobody asked");
        assert_eq!(
            [poll(1000, None), poll(1500, None)],
            [None, Some((3, 0, true))],
            "as old as its oldest part"
        );
        assert_eq!(poll(13_000, None), Some((1, 1000, false)), "it hangs");
        assert_eq!([poll(14_000, Some(vec![addr(1)])), poll(14_000, None)], [Some((2, 1000, true)), None]);
        assert_eq!(
            poll(14_001, Some(Vec::new())),
            Some((1, 14_000, false)),
            "a failure leaves no old answer"
        );
        let failures =
            ["the resolver does not answer", "it has no address"].map(|it| (name("slow"), it.into()));
        assert_eq!(work, LookupWork { start: vec![name("slow"); 3], failures: failures.into() });
    }
}

//! Tracks who votes in `gms-bench nemesis --replicas`, where the cluster chooses its own voters.
//!
//! The judge needs the voters of each moment, but a frozen or dead member can't be asked. So this
//! module reads the state directories. Each has its replica's *seat* (the name of its vote) and the
//! list of all seats. The newest list counts.
//!
//! A *disposable* replica loses its directory when it ends, and a fresh one gets its address. Its
//! seat may stay in the list, but nobody holds it again. A *place* is a host's index.

use std::path::Path;
use std::time::Duration;

use super::disk::Disk;
use super::{HOSTS, NETWORKS};
use crate::harness::{Cluster, Failure, name, now};

/// The value of `--trust-dns`. Any value is true, because `--join` always lists all five hosts.
pub(super) const LAG: Duration = Duration::from_secs(1);

/// The place that holds each seat of a list. `None` marks a seat whose replica is permanently gone.
pub(super) type VoterPlaces = Vec<Option<usize>>;

/// Whether a list can never have a majority again.
pub(super) fn is_lost(list: &VoterPlaces) -> bool {
    list.iter().flatten().count() <= list.len() / 2
}

/// A partition, with a false bootstrap on the side without a majority. Times are in member timeouts.
#[derive(Debug)]
pub(super) struct Split {
    /// The places of that side. The first gets the command.
    pub(super) side: Vec<usize>,
    /// Whether `lasts` counts from the command, and not from the second owner's start.
    pub(super) is_brief: bool,
    pub(super) lasts: f64,
    /// A place that restarts with its directory, and how long after the healing.
    pub(super) restart: Option<(usize, f64)>,
}

/// The replicas' directories, and what they have shown.
#[derive(Debug, Default)]
pub(super) struct Replicas {
    pub(super) trusts_dns: bool,
    pub(super) disposable: [bool; HOSTS],
    /// The places whose disks are full in this round.
    pub(super) full: Vec<usize>,
    pub(super) split: Option<Split>,
    disks: Vec<Disk>,
    seats: Vec<String>,
    pub(super) voters: VoterPlaces,
    /// When `voters` last changed.
    pub(super) since: u64,
}

impl Replicas {
    pub(super) fn new(seed: u64) -> Self {
        // The remainder chooses the network, and each network needs both kinds of run.
        Self { trusts_dns: seed / NETWORKS.len() as u64 % 2 == 1, since: now(), ..Self::default() }
    }

    pub(super) fn flags(&self, place: usize) -> impl Iterator<Item = String> {
        let trust = self.trusts_dns.then(|| format!("--trust-dns={LAG:?}"));
        trust.into_iter().chain([format!("--state-dir={}", self.directory(place))])
    }

    fn directory(&self, place: usize) -> String {
        self.disks[place].file("state").display().to_string()
    }

    pub(super) fn format_disks(&mut self, cluster: &Cluster) -> Result<(), Failure> {
        let format = |place| Disk::format(&cluster.folder.path().join(name(place) + "-disk"));
        self.disks = (0..HOSTS).map(format).collect::<Result<_, _>>().map_err(failed)?;
        Ok(())
    }

    /// Fills the disks of `full`, and frees the others.
    pub(super) fn fill_disks(&self) -> Result<(), Failure> {
        let mut disks = self.disks.iter().enumerate();
        disks
            .try_for_each(|(place, it)| if self.full.contains(&place) { it.fill() } else { it.free() })
            .map_err(failed)
    }

    pub(super) fn has_directory(&self, place: usize) -> bool {
        Path::new(&self.directory(place)).exists()
    }

    /// Notes that a replica has ended. Returns whether a fresh one will follow it, on an empty disk.
    pub(super) fn handle_exit(&mut self, place: usize) -> Result<bool, Failure> {
        let is_replaced = std::mem::take(&mut self.disposable[place]);
        if is_replaced && self.has_directory(place) {
            std::fs::remove_dir_all(self.directory(place))
                .and_then(|()| self.disks[place].free())
                .map_err(failed)?;
        }
        Ok(is_replaced)
    }

    /// Reads the directories. Returns whether the voters have changed.
    pub(super) fn read(&mut self, cluster: &Cluster) -> bool {
        let files = |file: &str| -> [String; HOSTS] {
            std::array::from_fn(|place| cluster.text_of(&format!("{}/{file}", self.directory(place))))
        };
        let (lists, own_seats) = (files("seeds"), files("seat"));
        let voter = |seat: &String| own_seats.iter().position(|text| text.contains(seat));
        let (_, newest) = lists.iter().filter_map(|text| parse(text)).max().unwrap_or_default();
        // A founder first spreads a list in which nobody sits. If that counted, a needless founding
        // would excuse its own outage.
        if newest.iter().any(|seat| voter(seat).is_some()) {
            self.seats = newest;
        }
        let voters: VoterPlaces = self.seats.iter().map(voter).collect();
        let has_changed = voters != self.voters;
        if has_changed {
            (self.voters, self.since) = (voters, now());
        }
        has_changed
    }
}

fn failed(error: std::io::Error) -> Failure {
    Failure::fault(format!("a replica's disk can't be prepared: {error}"))
}

/// Returns the stamp and the seats of a stored list.
fn parse(text: &str) -> Option<(u64, Vec<String>)> {
    let field = |key: &str| text.lines().find_map(|line| line.strip_prefix(key));
    Some((field("stamp ")?.parse().ok()?, gms_text::list(field("seeds ")?).map(String::from).collect()))
}

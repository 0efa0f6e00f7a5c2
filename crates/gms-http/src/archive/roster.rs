//! Finds the members that died during an outage, and the seeds that another host has replaced.
//!
//! *Seeds* are the members at the fixed addresses of `--join`, and each has a vote (*seat*). When most of
//! them fail, the cluster can't change its view, so it records no death. The seeds later form
//! a new cluster. A member of the old one that is absent from the new one is *lost*.
//!
//! The hard case is a power cut of all hosts, after which no process remembers the old cluster. So
//! seeds keep the names in a file. A seed that stops as planned clears them, because it can't know
//! who leaves afterwards. For the same reason, only a new cluster's founders trust their file.
//!
//! The same file keeps the catalog of services.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use gms_api::convert::{Catalog, MISSED_FOR};
use gms_core::event::ViewChange;
use gms_core::seeds::Mode;
use gms_core::view::View;
use serde::{Deserialize, Serialize};

use crate::sink::{LineSink, Lines as _};

/// Versions of the file that wait for the disk.
const QUEUE: usize = 256;

/// Who belongs to the cluster, and who is lost.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Roster {
    /// The members other than seeds. Only a seed with a file lists them.
    workers: Vec<String>,
    /// The last voter's name by seat, unless it left as planned.
    pub(super) seats: BTreeMap<String, String>,
    /// The lost members, each with the Unix time in seconds at which its absence was noticed.
    pub(super) lost: BTreeMap<String, u64>,
    #[serde(skip_serializing_if = "Catalog::is_empty")]
    services: Catalog,
    /// The voters that this process has seen leave, by vacant seat, each with the Unix time in milliseconds.
    #[serde(skip)]
    pub(super) left: BTreeMap<String, (String, u64)>,
    /// The last view that this process has seen.
    #[serde(skip)]
    view: Option<Arc<View>>,
    #[serde(skip)]
    pub(super) file: Option<LineSink>,
}

impl Roster {
    /// Continues the roster in `STEM.gms`. A file that can't be used only causes a warning.
    pub(super) fn open(stem: &Path) -> Self {
        let own = stem.with_added_extension("gms");
        // Release 0.1.6 wrote to the stem itself, which is also a likely name for a hook's own list.
        // A copy left there would be outdated after a downgrade, and cause false alarms.
        let path = if Self::is_roster_file(stem) && fs::rename(stem, &own).is_err() { stem } else { &own };
        let read = || -> io::Result<Self> {
            Ok(serde_json::from_str(&gms_text::read_plain(path, gms_text::limits::TEXT)?)?)
        };
        let mut roster = read().unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                warn(path, &error);
            }
            Self::default()
        });
        let file = LastLine { path: path.into(), is_failing: false };
        roster.file = LineSink::spawn("gms-roster", QUEUE, file, |_| String::new())
            .inspect_err(|error| warn(path, error))
            .ok();
        roster
    }

    /// Whether the file is exactly as GMS would write it. Any JSON object would parse.
    fn is_roster_file(path: &Path) -> bool {
        let text = gms_text::read_plain(path, gms_text::limits::TEXT).unwrap_or_default();
        let rewritten = serde_json::from_str::<Self>(&text).and_then(|it| serde_json::to_string(&it));
        rewritten.is_ok_and(|it| it == text.trim_end())
    }

    /// Updates the roster with the next view of the member `me`. Returns each replaced seed with its successor.
    pub(super) fn follow(&mut self, change: &ViewChange, me: &str, now: u64) -> Vec<(String, String)> {
        let view = &change.view;
        // Without fixed seeds, the members are replicas whose names never return. So keep no roster, which also
        // saves a disk sync at each join.
        if view.seeds().mode() != Mode::Fixed {
            let had_names = self.workers.len() + self.seats.len() + self.lost.len() > 0;
            *self = Self {
                file: self.file.take(),
                services: std::mem::take(&mut self.services),
                ..Self::default()
            };
            if had_names {
                self.store();
            }
            return Vec::new();
        }
        // The workers of an earlier cluster, which are lost unless this view has them.
        let expected = match self.view.replace(Arc::clone(view)) {
            // This process has outlived the old cluster, and remembers its members.
            Some(old) if old.cluster() != view.cluster() => workers(&old),
            Some(old) if is_routine(&old, change) => return Vec::new(),
            // This process has just started, and founds a new cluster. The names come from its file.
            None if view.number() == 1 => std::mem::take(&mut self.workers),
            // The cluster goes on, or this process has joined one that others founded.
            _ => Vec::new(),
        };
        let (old_seats, had_lost) = (self.seats.clone(), !self.lost.is_empty());
        self.lost.extend(expected.into_iter().map(|name| (name, now)));
        for member in view.records() {
            self.lost.remove(&member.name);
        }
        // A lost member is reported only for a limited time.
        self.lost.retain(|_, since| now.saturating_sub(*since) < MISSED_FOR);
        self.follow_leaves(change);
        let replaced = self.follow_seats(change);
        let keeps_workers =
            self.file.is_some() && view.voters_by_seat().flatten().any(|voter| voter.name == me);
        let new_workers = if keeps_workers { workers(view) } else { Vec::new() };
        let old_workers = std::mem::replace(&mut self.workers, new_workers);
        let lost_may_differ = had_lost || !self.lost.is_empty();
        if old_workers != self.workers || old_seats != self.seats || lost_may_differ {
            self.store();
        }
        replaced
    }

    /// Updates `left`. It needs the `seats` from before the change.
    fn follow_leaves(&mut self, change: &ViewChange) {
        for (seat, name) in &self.seats {
            if change.left.iter().any(|it| it.name == *name) {
                self.left.insert(seat.clone(), (name.clone(), gms_core::clock::unix_us() / 1000));
            }
        }
        let seats = || change.view.seeds().names().iter().zip(change.view.voters_by_seat());
        self.left.retain(|left, _| seats().any(|(seat, voter)| seat.as_str() == left && voter.is_none()));
    }

    /// Updates `seats`. Returns each failed voter whose seat another member now has, with that member.
    fn follow_seats(&mut self, change: &ViewChange) -> Vec<(String, String)> {
        let (view, mut replaced) = (&change.view, Vec::new());
        // A voter has failed if it is absent from the view, and did not leave as planned.
        let mut failed = std::mem::take(&mut self.seats);
        failed
            .retain(|_, name| view.by_name(name).is_none() && change.left.iter().all(|it| it.name != *name));
        for (seat, voter) in view.seeds().names().iter().zip(view.voters_by_seat()) {
            let (failed_voter, voter) = (failed.remove(seat.as_str()), voter.map(|it| it.name.clone()));
            if let (Some(old), Some(new)) = (&failed_voter, &voter) {
                replaced.push((old.clone(), new.clone()));
            }
            // An empty seat keeps the name of its failed voter.
            if let Some(name) = voter.or(failed_voter) {
                self.seats.insert(seat.to_string(), name);
            }
        }
        replaced
    }

    /// Stops reporting a member as lost, because an operator has given it up.
    pub(super) fn give_up(&mut self, name: &str) {
        if self.lost.remove(name).is_some() {
            self.store();
        }
    }

    /// Lets `act` read or change the catalog of services, and stores any change.
    pub(super) fn with_services<T>(&mut self, act: impl FnOnce(&mut Catalog) -> T) -> T {
        let result = act(&mut self.services);
        // Replicas have no view here, and keep no file.
        if self.services.take_change() && self.view.is_some() {
            self.store();
        }
        result
    }

    /// Notes that this member stops as planned.
    pub(super) fn close(&mut self) {
        // A seed that never joined has yet to compare its list with a new cluster.
        if self.view.is_some() && !std::mem::take(&mut self.workers).is_empty() {
            self.store();
        }
    }

    fn store(&self) {
        if let Some(file) = &self.file {
            file.push(serde_json::to_vec(self).expect("all keys are text"));
        }
    }
}

/// Whether members and seats stay as they were, as in most views.
fn is_routine(old: &View, change: &ViewChange) -> bool {
    change.joined.is_empty()
        && change.departed().next().is_none()
        && old.voters_by_seat().map(|it| Some(it?.id)).eq(change.view.voters_by_seat().map(|it| Some(it?.id)))
}

/// The members without a seat. Status finds an absent seed by its empty seat.
fn workers(view: &View) -> Vec<String> {
    view.records().filter(|it| it.seat.is_none()).map(|it| it.name.clone()).collect()
}

fn warn(path: &Path, error: &io::Error) {
    let path = path.display();
    tracing::warn!(target: "gms::http", "{path} can't be used ({error}): status may overlook a death during a power cut");
}

/// A file that holds only the last line written to it.
struct LastLine {
    path: PathBuf,
    /// Whether the last write failed. A series of failures causes one warning.
    is_failing: bool,
}

impl Write for LastLine {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        let last = lines.split_inclusive(|byte| *byte == b'\n').next_back().unwrap_or_default();
        let result = gms_text::durable::replace(&self.path, last);
        if let Err(error) = &result
            && !self.is_failing
        {
            warn(&self.path, error);
            // An outdated list would report members as lost that have left as planned.
            drop(fs::remove_file(&self.path));
        }
        self.is_failing = result.is_err();
        Ok(lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

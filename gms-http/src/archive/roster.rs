//! Finds the members that died during an outage, and the seeds that another host has replaced.
//!
//! *Seeds* are the members at the fixed addresses of `--join`, and each has a vote (*seat*). When most of
//! them fail, the cluster can't change its member list (*view*), so it records no death. The seeds later form
//! a new cluster. A member of the old one that is absent from the new one is *lost*.
//!
//! The hard case is a power cut of all hosts, after which no process remembers the old cluster. So
//! seeds keep the names in a file. A seed that stops as planned clears them, because it can't know
//! who leaves afterwards. For the same reason, only a new cluster's founders trust their file.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use gms_api::convert::MISSED_FOR;
use gms_core::event::ViewChange;
use gms_core::view::View;
use serde::{Deserialize, Serialize};

use crate::sink::{LineSink, Lines as _};

/// Versions of the file that wait for the disk.
const QUEUE: usize = 256;

/// Who belongs to the cluster, and who is lost.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Roster {
    /// The members that are no seeds. Only a seed with a file lists them.
    workers: Vec<String>,
    /// The last holder of each seat, unless it went as planned.
    pub(super) seats: BTreeMap<String, String>,
    /// The lost members, each with the Unix time in seconds at which it was first missed.
    pub(super) lost: BTreeMap<String, u64>,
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
        let path = if Self::is_in(stem) && fs::rename(stem, &own).is_err() { stem } else { &own };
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
    fn is_in(path: &Path) -> bool {
        let text = gms_text::read_plain(path, gms_text::limits::TEXT).unwrap_or_default();
        let rewritten = serde_json::from_str::<Self>(&text).and_then(|it| serde_json::to_string(&it));
        rewritten.is_ok_and(|it| it == text.trim_end())
    }

    /// Takes the next view of the member `me`. Returns each replaced seed with its successor.
    pub(super) fn follow(&mut self, change: &ViewChange, me: &str, now: u64) -> Vec<(String, String)> {
        let view = &change.view;
        // The names of replicas never return, so none is missed, and no join costs a sync.
        if gms_core::internal::mode(view.seeds()) != gms_core::internal::Mode::Fixed {
            let had_names = self.workers.len() + self.seats.len() + self.lost.len() > 0;
            *self = Self { file: self.file.take(), ..Self::default() };
            if had_names {
                self.store();
            }
            return Vec::new();
        }
        let expected = match self.view.replace(Arc::clone(view)) {
            Some(old) if old.cluster() != view.cluster() => workers(&old),
            Some(old) if is_routine(&old, change) => return Vec::new(),
            None if view.number() == 1 => std::mem::take(&mut self.workers),
            _ => Vec::new(),
        };
        let before = (self.seats.clone(), self.lost.len());
        self.lost.extend(expected.into_iter().map(|name| (name, now)));
        for member in view.records() {
            self.lost.remove(&member.name);
        }
        self.lost.retain(|_, since| now.saturating_sub(*since) < MISSED_FOR);
        let replaced = self.follow_seats(change);
        let lists = self.file.is_some() && view.holders().flatten().any(|seed| seed.name == me);
        let listed = std::mem::replace(&mut self.workers, if lists { workers(view) } else { Vec::new() });
        if listed != self.workers || before.0 != self.seats || before.1 + self.lost.len() > 0 {
            self.store();
        }
        replaced
    }

    fn follow_seats(&mut self, change: &ViewChange) -> Vec<(String, String)> {
        let (view, mut old, mut replaced) = (&change.view, std::mem::take(&mut self.seats), Vec::new());
        old.retain(|_, name| view.by_name(name).is_none() && change.left.iter().all(|it| it.name != *name));
        for (seat, holder) in view.seeds().names().iter().zip(view.holders()) {
            let (missed, holder) = (old.remove(seat.as_str()), holder.map(|it| it.name.clone()));
            replaced.extend(missed.clone().zip(holder.clone()));
            self.seats.extend(holder.or(missed).map(|name| (seat.to_string(), name)));
        }
        replaced
    }

    /// Stops missing a member that an operator has given up.
    pub(super) fn give_up(&mut self, name: &str) {
        if self.lost.remove(name).is_some() {
            self.store();
        }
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
        && old.holders().map(|it| Some(it?.id)).eq(change.view.holders().map(|it| Some(it?.id)))
}

/// The members without a seat. Status misses the others by their seats.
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
    is_failing: bool,
}

impl LastLine {
    fn replace(&self, line: &[u8]) -> io::Result<()> {
        let draft = self.path.with_added_extension("new");
        let mut file = File::create(&draft)?;
        file.write_all(line)?;
        crate::files::sync(&file, &draft)?;
        fs::rename(draft, &self.path)
    }
}

impl Write for LastLine {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        let result =
            self.replace(lines.split_inclusive(|byte| *byte == b'\n').next_back().unwrap_or_default());
        if let Err(error) = &result
            && !self.is_failing
        {
            warn(&self.path, error);
            // An outdated list would miss members that have left.
            drop(fs::remove_file(&self.path));
        }
        self.is_failing = result.is_err();
        Ok(lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

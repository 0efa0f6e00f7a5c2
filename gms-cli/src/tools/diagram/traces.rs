//! Reads the traces of several members, and puts them on one clock.
//!
//! A line's time counts from its machine's boot. Adding the boot's wall-clock time makes the files
//! comparable.
//!
//! Most of a trace are messages, and the views that record each lock and each run. If the user has chosen
//! a time, only those near it are kept.

use std::collections::BTreeMap;
use std::io::BufRead;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use gms_text::{Lines, Skipped};
use jiff::Timestamp;

use super::incidents::is_part_of_incident;
use crate::exit::Failure;
use crate::files::unreadable;
use crate::trace::{Line, parse};

/// A file that begins with more unreadable lines is something else, and may be endless.
const BAD_START_LINES_MAX: u64 = 10;
/// The largest time or view number accepted, so that adding to one can't overflow.
const NUMBER_MAX: u64 = i64::MAX as u64;
/// A lane is as wide as its name. Every valid name fits, even with escapes.
const NAME_BYTES_MAX: usize = 256;
/// Clocks that started this close together are the same: two machines hardly ever boot at the same moment.
const SAME_CLOCK_NS: u64 = 100_000_000;

/// How far outside the chosen time messages are kept, so that those inside find their other half.
const MARGIN_NS: u64 = 10_000_000_000;
/// How many messages and routine events of the chosen time are kept of each file: far more than a diagram has rows.
pub(super) const MESSAGES_MAX: usize = 20_000;

/// The contents of all trace files.
#[derive(Debug, Default)]
pub(super) struct Traces {
    /// The lines of each member that a diagram can show. Their `at_ns` is the wall clock, since 1970.
    pub(super) members: BTreeMap<String, Vec<Line>>,
    /// What the files lack, as sentences.
    pub(super) gaps: Vec<String>,
    /// The times of the first and the last line that a diagram could show, whether kept or not.
    pub(super) span: Option<(u64, u64)>,
    /// The time from which messages are missing, because there were too many.
    pub(super) cut_at: Option<u64>,
    /// The time whose messages are wanted, or `None` for all.
    chosen: Option<RangeInclusive<u64>>,
    /// When the clocks of the machines started, by the wall clock.
    clocks: Vec<u64>,
}

impl Traces {
    /// Reads all files. With a `chosen` time, it keeps only the outline of other times.
    ///
    /// # Errors
    ///
    /// A file can't be read, or is no trace.
    pub(super) fn read(files: &[PathBuf], chosen: Option<RangeInclusive<u64>>) -> Result<Self, Failure> {
        let mut traces = Self { chosen, ..Self::default() };
        for file in files {
            let opened = gms_text::open(file).and_then(gms_text::transcode);
            let (reader, is_marked) = opened.map_err(|error| unreadable(file.display(), &error))?;
            traces.add(file, reader, is_marked)?;
        }
        // A member that started again has a second file, maybe named first. Steps of one file keep their order.
        for lines in traces.members.values_mut() {
            lines.sort_by_key(|line| line.at_ns);
        }
        Ok(traces)
    }

    pub(super) fn lines(&self) -> impl Iterator<Item = &Line> {
        self.members.values().flatten()
    }

    /// The traced members, in the order of the largest view that anybody had until then; others follow.
    pub(super) fn order_at(&self, at_ns: u64) -> Vec<String> {
        let lists = self.lines().filter(|line| line.step == "event" && line.at_ns <= at_ns);
        let order = lists.map(|line| &line.members[..]).max_by_key(|list| list.len()).unwrap_or_default();
        let place = |name: &str| order.iter().position(|it| *it == name).unwrap_or(order.len());
        let mut members: Vec<String> = self.members.keys().cloned().collect();
        members.sort_by_key(|name| place(name));
        members
    }

    fn add(&mut self, file: &Path, reader: impl BufRead, is_marked: bool) -> Result<(), Failure> {
        let mut clock = None;
        let mut is_trace = false;
        let mut messages = 0;
        let mut skipped = Skipped::default();
        for read in Lines::new(reader) {
            let read = read.map_err(|error| unreadable(file.display(), &error))?;
            // In a file as a member wrote it, U+FFFD is part of a name.
            let is_damaged = |text: &str| is_marked && text.contains(char::REPLACEMENT_CHARACTER);
            let text = read.text.as_deref().filter(|text| !is_damaged(text));
            let line = text.and_then(parse).filter(is_plausible);
            is_trace |= line.is_some();
            let looks_like_other_file =
                !is_trace && (read.is_too_long || skipped.count() == BAD_START_LINES_MAX);
            let is_cut_off = read.text.as_ref().is_some_and(|text| !text.ends_with('\n'));
            match line {
                None if looks_like_other_file => return Err(no_trace(file)),
                None if is_cut_off => self.gaps.push(format!(
                    "{} ends within a line, as the trace of a killed process may: its last steps can be missing.",
                    file.display()
                )),
                None => skipped.add(&read),
                Some(line) if line.step == "lost" => self.gaps.push(format!(
                    "{} lacks {} lines that its member could not write.",
                    file.display(),
                    line.count.unwrap_or_default()
                )),
                Some(mut line) if is_drawn(&line) => {
                    let started = *clock.get_or_insert_with(|| self.boot_time_of(&line));
                    line.at_ns = line.at_ns.saturating_add(started).min(NUMBER_MAX);
                    self.take(line, &mut messages);
                }
                _ => {}
            }
        }
        if skipped.count() > 0 {
            self.gaps.push(format!("{}: {skipped}.", file.display()));
        }
        if is_trace { Ok(()) } else { Err(no_trace(file)) }
    }

    /// Keeps a line if it is needed. `messages` counts those of its file in the chosen time.
    fn take(&mut self, line: Line, messages: &mut usize) {
        let at = line.at_ns;
        self.span = Some(self.span.map_or((at, at), |(first, last)| (first.min(at), last.max(at))));
        let lines = self.members.entry(line.me.clone()).or_default();
        if let Some(chosen) = &self.chosen
            && !is_outline(&line)
        {
            *messages += usize::from(chosen.contains(&at));
            if *messages > MESSAGES_MAX {
                self.cut_at = Some(self.cut_at.map_or(at, |cut| cut.min(at)));
                return;
            }
            if at.saturating_add(MARGIN_NS) < *chosen.start() || at.saturating_sub(MARGIN_NS) > *chosen.end()
            {
                return;
            }
        }
        lines.push(line);
    }

    /// When the clock of this line's machine started.
    fn boot_time_of(&mut self, line: &Line) -> u64 {
        let wall = line.wall.parse::<Timestamp>().map_or_default(Timestamp::as_nanosecond);
        let started = u64::try_from(wall).unwrap_or_default().saturating_sub(line.at_ns);
        if let Some(same) = self.clocks.iter().find(|clock| clock.abs_diff(started) < SAME_CLOCK_NS) {
            return *same;
        }
        self.clocks.push(started);
        started
    }
}

fn is_plausible(line: &Line) -> bool {
    !line.step.is_empty()
        && line.me.len() <= NAME_BYTES_MAX
        && line.at_ns.max(line.base.unwrap_or(0)) <= NUMBER_MAX
}

/// Whether a line is needed: most of a trace are heartbeats that nothing shows.
fn is_drawn(line: &Line) -> bool {
    matches!(line.step.as_str(), "incarnation" | "sent" | "received" | "probe_done" | "event")
        && !line.is_periodic()
}

/// Whether a line is needed whatever its time: to order the lanes, and to find and list the incidents.
fn is_outline(line: &Line) -> bool {
    let is_early_warning = matches!(line.event.as_str(), "member_quiet" | "member_heard");
    let has_joiners = line.step == "event" && !line.joined.is_empty();
    line.step == "incarnation" || is_early_warning || has_joiners || is_part_of_incident(line)
}

fn no_trace(file: &Path) -> Failure {
    Failure::usage(format!(
        "{} is no trace, or empty: name a file that `gms run --trace FILE` has written",
        file.display()
    ))
}

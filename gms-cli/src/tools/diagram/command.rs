//! `gms diagram`: draws a sequence diagram from the files that members wrote with `--trace`.
//!
//! Traces can span hours. Unless flags name a time, it draws the last of the most serious *incidents*, such
//! as a removal, and lists what it left out. Each member gets a vertical *lane*.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::incidents::{Incident, incidents};
use super::traces::Traces;
use super::{Format, Sequence, Window, lanes, text};
use crate::args::{DiagramArgs, Moment};
use crate::exit::{Code, Failure};
use crate::output;
use crate::render::words::list;
use crate::trace::Line;

/// Most rows of a diagram: about ten screens.
const ROWS_MAX: usize = 300;
/// Most members that a diagram is about. Others get a lane while there is room.
const ABOUT_MAX: usize = 10;
/// What a diagram shows before an incident: a silent member is asked several times before anybody suspects it.
const LEAD_NS: u64 = 2_000_000_000;
/// What it shows after one.
const AFTERMATH_NS: u64 = 20_000_000;
/// Incidents that are named when they are left out.
const LEFT_OUT_MAX: usize = 10;

pub(crate) fn command(args: &DiagramArgs) -> Result<Code, Failure> {
    let format = args.out.as_deref().map(|file| Format::of("--out", file)).transpose()?;
    let traces = read(args)?;
    let (sequence, notes) = draw(&traces, args)?;
    if let (Some(file), Some(format)) = (&args.out, format) {
        format.write("--out", file, &sequence)?;
    } else {
        output::line(&text(&sequence))?;
    }
    output::line(&notes.join("\n"))?;
    Ok(Code::Success)
}

/// Reads as much of the traces as the flags need.
fn read(args: &DiagramArgs) -> Result<Traces, Failure> {
    let files = &args.traces;
    if args.from.is_none() && args.to.is_none() {
        return Traces::read(files, None);
    }
    let has_time_of_day = [args.from, args.to].iter().any(|it| matches!(it, Some(Moment::OfDay(_))));
    if is_time_chosen(args) && !has_time_of_day {
        let from_ns = args.from.map_or_default(|moment| nearest(moment, 0, 0));
        let to_ns = args.to.map_or(u64::MAX, |moment| nearest(moment, 0, 0));
        return Traces::read(files, Some(from_ns..=to_ns));
    }
    // The traces give a time of day its date, and `--around` its time. So they are read twice, which a
    // pipe does not allow.
    if !files.iter().all(|file| file.is_file()) {
        return Traces::read(files, None);
    }
    let outline = Traces::read(files, Some(u64::MAX..=u64::MAX))?;
    let window = choose(&outline, &incidents(outline.lines()), args)?.window;
    Traces::read(files, Some(window.from_ns..=window.to_ns))
}

/// Whether the flags name the time to draw, and not just a time in which to look for an incident.
const fn is_time_chosen(args: &DiagramArgs) -> bool {
    args.around.is_none() && (args.from.is_some() || args.to.is_some())
}

/// Which part is drawn.
#[derive(Debug)]
struct Part<'a> {
    window: Window,
    /// What happened then, unless the user chose the time.
    incident: Option<&'a Incident>,
}

/// The diagram, and what its reader must know.
pub(super) fn draw(traces: &Traces, args: &DiagramArgs) -> Result<(Sequence, Vec<String>), Failure> {
    let all = incidents(traces.lines());
    let mut part = choose(traces, &all, args)?;
    part.window.to_ns = traces.cut_at.unwrap_or(part.window.to_ns);
    let about: Vec<String> = match part.incident {
        Some(incident) => incident.members(),
        None => all.iter().filter(|it| it.is_within(part.window)).flat_map(Incident::members).collect(),
    };
    let order = traces.order_at(part.window.to_ns);
    let shown = lanes(&order, &about[..about.len().min(ABOUT_MAX)]);
    let lines: Vec<Vec<Line>> = shown.iter().map(|name| traces.members[name].clone()).collect();
    let mut sequence = Sequence::build(&shown, &lines, part.window, &[]);
    let Some(last) = sequence.rows.iter().take(ROWS_MAX).map(|row| row.at_ns).max() else {
        return Err(Failure::usage(format!(
            "the members only sent heartbeats from {} to {}: choose another time",
            stamp(part.window.from_ns),
            stamp(part.window.to_ns)
        )));
    };
    let mut notes = vec![match part.incident {
        Some(incident) => {
            format!("0 ms is {}, when this began: {}.", stamp(part.window.zero_ns), incident.text())
        }
        None => format!("0 ms is {}.", stamp(part.window.zero_ns)),
    }];
    if sequence.rows.len() > ROWS_MAX {
        let rest = sequence.rows.len() - ROWS_MAX;
        sequence.rows.truncate(ROWS_MAX);
        let at = part.window.zero_ns.saturating_add_signed(last);
        let bound = if traces.cut_at.is_some() { "At least " } else { "" };
        notes.push(format!("{bound}{rest} more rows did not fit. They begin at --from {}.", stamp(at)));
    } else if let Some(at) = traces.cut_at {
        notes.push(format!("More rows did not fit. They begin at --from {}.", stamp(at)));
    }
    notes.extend(traces.gaps.iter().cloned());
    notes.extend(members_left_out(traces, &order, &shown));
    notes.extend(incidents_left_out(&all, &part));
    Ok((sequence, notes))
}

/// The part that the flags name, or the last incident that matters most.
fn choose<'a>(traces: &Traces, all: &'a [Incident], args: &DiagramArgs) -> Result<Part<'a>, Failure> {
    let (first, last) = traces.span.unwrap_or_default();
    let from_ns = args.from.map_or(first, |moment| nearest(moment, first, last).max(first));
    let to_ns = args.to.map_or(last, |moment| nearest(moment, first, last));
    if from_ns > last || to_ns < first {
        return Err(Failure::usage(format!(
            "these traces are from {} to {}: choose a time in between",
            stamp(first),
            stamp(last)
        )));
    }
    let window = Window { from_ns, to_ns, zero_ns: from_ns };
    if is_time_chosen(args) {
        return Ok(Part { window, incident: None });
    }
    let is_meant = |it: &&Incident| args.around.as_ref().is_none_or(|name| it.is_about(name));
    let fitting = all.iter().filter(|it| it.is_within(window)).filter(is_meant);
    let Some(incident) = fitting.max_by_key(|it| it.weight()) else {
        return match &args.around {
            Some(name) => Err(Failure::usage(format!(
                "--around {name}: nothing happened to such a member from {} to {}; these traces are of {}",
                stamp(from_ns),
                stamp(to_ns),
                list(&traces.members.keys().cloned().collect::<Vec<_>>())
            ))),
            None => Ok(Part { window, incident: None }),
        };
    };
    // Begin early enough to show the first warning, but after the previous incident.
    let before = all.iter().map(|it| it.last_ns).filter(|ended| *ended < incident.first_ns).max();
    let window = Window {
        from_ns: incident
            .first_ns
            .saturating_sub(LEAD_NS)
            .min(first_warning(traces, incident).unwrap_or(u64::MAX))
            .max(before.map_or_default(|ended| ended + AFTERMATH_NS)),
        to_ns: incident.last_ns + AFTERMATH_NS,
        zero_ns: incident.first_ns,
    };
    Ok(Part { window, incident: Some(incident) })
}

/// The time of the earliest `member_quiet` warning that was still in force when the incident began.
fn first_warning(traces: &Traces, incident: &Incident) -> Option<u64> {
    let is_news = |line: &&Line| {
        let is_warning_or_recovery = matches!(line.event.as_str(), "member_quiet" | "member_heard")
            && line.at_ns <= incident.first_ns
            && incident.is_about(&line.member);
        // A join cancels the warnings about an earlier member of that name.
        let is_join =
            line.at_ns < incident.first_ns && line.joined.iter().any(|name| incident.is_about(name));
        is_warning_or_recovery || is_join
    };
    let latest = traces.members.values().filter_map(|lines| lines.iter().rfind(is_news));
    latest.filter(|line| line.event == "member_quiet").map(|line| line.at_ns).min()
}

/// The moment in nanoseconds since 1970.
///
/// A time of day gets the date that puts it closest to the traces' span, `first..=last`. The later date wins a tie.
fn nearest(moment: Moment, first: u64, last: u64) -> u64 {
    const DAY_NS: u64 = 24 * 60 * 60 * 1_000_000_000;
    let time = match moment {
        Moment::Exact(at) => return u64::try_from(at.as_nanosecond()).unwrap_or_default(),
        Moment::OfDay(time) => time.duration_since(jiff::civil::Time::midnight()).as_nanos(),
    };
    let today = last - last % DAY_NS + u64::try_from(time).unwrap_or_default();
    let days = [today + DAY_NS, today, today.saturating_sub(DAY_NS)];
    let distance = |at: &u64| first.saturating_sub(*at) + at.saturating_sub(last);
    days.into_iter().min_by_key(distance).unwrap_or(today)
}

/// Members without a lane, and why.
fn members_left_out(traces: &Traces, order: &[String], shown: &[String]) -> Vec<String> {
    let mut notes = Vec::new();
    if shown.len() < order.len() {
        notes.push(format!("{} of {} members are shown.", shown.len(), order.len()));
    }
    let named: BTreeSet<&str> = traces.lines().flat_map(|line| &line.members).map(String::as_str).collect();
    let untraced = named.into_iter().filter(|name| !traces.members.contains_key(*name));
    let untraced: Vec<String> = untraced.map(String::from).collect();
    if !untraced.is_empty() {
        notes.push(format!("Not shown, because their traces are not here: {}.", list(&untraced)));
    }
    notes
}

fn incidents_left_out(all: &[Incident], part: &Part<'_>) -> Vec<String> {
    let is_out = |it: &&Incident| !it.is_within(part.window);
    let out: Vec<&Incident> = all.iter().filter(is_out).collect();
    if out.is_empty() {
        return Vec::new();
    }
    let skipped = out.len().saturating_sub(LEFT_OUT_MAX);
    let mut notes = vec![String::from("\nNot in this diagram (--from and --to choose another part):")];
    if skipped > 0 {
        notes.push(format!("  {skipped} earlier incidents"));
    }
    notes.extend(out[skipped..].iter().map(|it| format!("  {}  {}", stamp(it.first_ns), it.text())));
    notes
}

/// Formats nanoseconds since 1970 as an RFC 3339 time with milliseconds.
fn stamp(at_ns: u64) -> String {
    let at = Timestamp::from_nanosecond(at_ns.into()).unwrap_or_default();
    format!("{at:.3}")
}

#[cfg(test)]
mod tests;

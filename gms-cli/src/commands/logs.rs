//! `gms jobs logs`: the last runs of a job with their output, and the times that it missed.
//!
//! Output stays on the host that ran the job, so a host that is down leaves gaps.

mod follow;

use gms_api::client::{Error, ErrorKind};
use gms_api::{MissedTimes, PastRun, RunOutput, Runs};
use gms_core::roles::label;
use gms_text::{escape, escape_lines};

use crate::args::LogsArgs;
use crate::exit::{Code, Failure};
use crate::render::{json, words};
use crate::schedule::timestamp;
use crate::{output, remote};

pub(crate) fn command(args: &LogsArgs) -> Result<Code, Failure> {
    let (member, role) = (remote::writer(&args.at, &args.secret)?, args.role.as_str());
    let mut all = member.ask(async |client| client.runs(role).await)?;
    if args.follow {
        return follow::follow(&member, args, all);
    }
    all.runs.retain(|run| !(args.failed && run.has_succeeded()));
    // If `--last` hides older runs, also hide the missed times before the oldest run shown.
    let mut missed_from = if all.runs.len() > args.last { all.runs[args.last - 1].slot_ms } else { 0 };
    all.runs.truncate(args.last);
    let mut is_complete = warn_of_missing(&all);
    if all.runs.is_empty() && is_complete {
        let which = if args.failed { "failed" } else { "ended" };
        output::complain(&format!("no host keeps a run of {} that has {which}", label(role)));
    }
    // As in a log, the newest comes last.
    for run in all.runs.iter().rev() {
        output::stdout(missed_lines(args, &all, &mut missed_from, run.slot_ms).as_bytes())?;
        if args.list {
            output::one_line(&if args.json { json(run) } else { heading(run) })?;
            continue;
        }
        // The cluster knows of this run, but no host has supplied its output.
        if run.id.is_empty() {
            let lost = RunOutput::new(run.clone(), &[]);
            output::stdout(if args.json { json(&lost) + "\n" } else { text(&lost) }.as_bytes())?;
            continue;
        }
        match member.ask(async |client| client.run_output(role, run.into()).await) {
            Ok(kept) if args.json => output::one_line(&json(&kept))?,
            Ok(kept) => output::stdout(text(&kept).as_bytes())?,
            // The other runs may be on hosts that answer.
            Err(Error { kind: ErrorKind::Refused(problem), .. }) if matches!(problem.status, 404 | 504) => {
                output::warn(&problem.detail);
                is_complete = false;
            }
            Err(error) => return Err(error.into()),
        }
    }
    output::stdout(missed_lines(args, &all, &mut missed_from, u64::MAX).as_bytes())?;
    if !args.json
        && let Some(run) = all.running
    {
        output::complain(&format!("a run is going on {}: --follow shows it", run.member));
    }
    Ok(if is_complete { Code::Success } else { Code::Fault })
}

/// Returns a line for each span of missed times between `from_ms` and `until_ms`, and moves `from_ms` past them.
fn missed_lines(args: &LogsArgs, all: &Runs, from_ms: &mut u64, until_ms: u64) -> String {
    let mut lines = String::new();
    for MissedTimes { slot_ms, before, count, .. } in all.missed.iter().rev() {
        // Scripts take each line of JSON for a run.
        if (*from_ms..=until_ms).contains(slot_ms) && !args.json {
            let (start, time) = (if args.list { "" } else { "==> " }, timestamp(*slot_ms));
            // With `before`, the missed times precede `slot_ms`. Otherwise it is the last of them.
            lines += &match (before, count) {
                (false, 1) => format!("{start}{time:.0}: missed\n"),
                (false, _) => format!("{start}{time:.0}: missed, as the last of {count} times\n"),
                (true, 1) => format!("{start}1 time was missed before {time:.0}\n"),
                (true, _) => format!("{start}{count} times were missed before {time:.0}\n"),
            };
            *from_ms = slot_ms.saturating_add(1);
        }
    }
    lines
}

/// Warns about each host that is down or silent. Returns `true` if there is none.
fn warn_of_missing(all: &Runs) -> bool {
    for name in &all.down {
        output::warn(&format!("{name} had the newest run, but is down: its output stays there"));
    }
    for name in &all.silent {
        output::warn(&format!(
            "{name} did not answer, so its runs are missing: see gms status and gms versions"
        ));
    }
    all.down.is_empty() && all.silent.is_empty()
}

fn text(kept: &RunOutput) -> String {
    let mut text = format!("==> {}\n", escape(&heading(&kept.run)));
    if kept.run.id.is_empty() {
        text.push_str(&format!("[no output: {} is down, or has not kept it]\n", escape(&kept.run.member)));
    } else if kept.truncated {
        text.push_str(&format!("[only the end of {} bytes is kept]\n", kept.run.output_bytes));
    }
    // The member has escaped it, but the terminal is ours to protect.
    text.push_str(&escape_lines(&kept.output));
    if !text.ends_with('\n') {
        text.push('\n');
    }
    text
}

fn heading(run: &PastRun) -> String {
    let manual = if run.manual { ", manual" } else { "" };
    let attempt = if run.attempt > 1 { format!(", attempt {}", run.attempt) } else { String::new() };
    // Name the user, unless it is an operator: the run may belong to an earlier job with the same name.
    let by = match run.claimant.as_deref() {
        None | Some("operator") => String::new(),
        Some(code) => format!(" as {}", code.strip_prefix("user:").unwrap_or("an unknown user")),
    };
    format!(
        "{:.0} on {}{by}{manual}{attempt}: {}",
        timestamp(run.slot_ms),
        run.member,
        words::run_result(run)
    )
}

//! `gms jobs logs --follow`: prints the output of a job's runs as it appears, from whichever host has them.
//!
//! It polls the list of runs, and fetches each run's output from the last printed offset. A run with an empty
//! `id` is known to the cluster, but no host has supplied its output.

use std::collections::BTreeMap;
use std::time::Duration;

use gms_api::client::{Blocking, Error, ErrorKind};
use gms_api::{OutputRequest, PastRun, RunOutput, Runs};
use gms_core::clock;
use gms_core::roles::label;
use gms_text::{escape, escape_lines};

use super::{heading, missed_lines, text, warn_of_missing};
use crate::args::LogsArgs;
use crate::exit::{Code, Failure};
use crate::output;
use crate::render::json;

const PERIOD: Duration = Duration::from_millis(500);
/// How long to retry failed polls, since the member may be restarting.
const SILENCE_MAX: Duration = Duration::from_mins(1);
/// How many polls may find a run's output unavailable before the user gets a warning.
const POLLS_BEFORE_WARNING: u32 = 10;
/// How many finished runs to remember, so that none is printed twice. All hosts together keep fewer.
const DONE_MAX: usize = 4096;

/// Orders runs: the owner's fencing token, the scheduled time and the attempt.
type Key = (u64, u64, u32);

struct Follower<'a> {
    member: &'a Blocking,
    args: &'a LogsArgs,
    /// The runs before this one are too old to print.
    first: Option<Key>,
    /// The runs whose end is printed. The value is `false` if the host's own record was missing: a host that was
    /// cut off may still supply it.
    done: BTreeMap<Key, bool>,
    /// For each unfinished run, the byte offset up to which its output is printed.
    offsets: BTreeMap<Key, u64>,
    /// Missed times before this one are printed, or too old.
    missed_from_ms: u64,
    /// Whether the printed output ends without a newline.
    is_within_line: bool,
    /// Polls in a row in which a run was going, but its host supplied no output.
    polls_without_output: u32,
}

/// Returns only with a failure.
pub(super) fn follow(member: &Blocking, args: &LogsArgs, mut all: Runs) -> Result<Code, Failure> {
    check(member, args, &all)?;
    warn_of_missing(&all);
    if all.running.is_none() {
        output::complain(&format!("no run of {} is going: waiting for the next", label(&args.role)));
    }
    let first = wanted(args, &all).nth(args.last - 1).map(PastRun::key);
    let missed_from_ms = first.map_or_default(|(_, slot_ms, _)| slot_ms);
    let (done, offsets) = Default::default();
    let mut follower = Follower {
        member,
        args,
        first,
        done,
        offsets,
        missed_from_ms,
        is_within_line: false,
        polls_without_output: 0,
    };
    loop {
        follower.print_updates(&all)?;
        let next = next_list(member, &args.role)?;
        if (&next.down, &next.silent) != (&all.down, &all.silent) {
            warn_of_missing(&next);
        }
        all = next;
    }
}

/// Refuses now what would otherwise wait for ever, or fail at the next run.
fn check(member: &Blocking, args: &LogsArgs, all: &Runs) -> Result<(), Failure> {
    let role = member.ask(async |client| client.role(&args.role).await)?;
    if all.runs.is_empty() && role.owner.is_some() && role.job.is_none_or(|job| job.schedule.is_none()) {
        let name = label(&args.role);
        return Err(Failure::fault(format!(
            "{name} has no schedule, so gms keeps no output: read its host's log"
        )));
    }
    if args.list {
        return Ok(());
    }
    // Probe with a run that doesn't exist. "Not found" shows that the member permits the request.
    let Err(error) = fetch(member, args, &PastRun::default(), 0) else { return Ok(()) };
    match &error.kind {
        ErrorKind::Refused(problem) if problem.status == 404 => Ok(()),
        _ => Err(error.into()),
    }
}

fn fetch(member: &Blocking, args: &LogsArgs, run: &PastRun, from: u64) -> Result<RunOutput, Error> {
    let mut request = OutputRequest::from(run);
    request.from = Some(from);
    // A refusal comes in place of the output, and always starts at offset 0.
    Ok(member.ask(async |client| client.run_output(&args.role, request.clone()).await)?.since(from))
}

fn next_list(member: &Blocking, role: &str) -> Result<Runs, Failure> {
    let (began, mut has_warned) = (clock::now(), false);
    loop {
        std::thread::sleep(PERIOD);
        match member.ask(async |client| client.runs(role).await).map_err(Failure::from) {
            Err(failure) if clock::now().since(began) < SILENCE_MAX => {
                if !std::mem::replace(&mut has_warned, true) {
                    output::warn(&format!("still trying: {}", failure.sentence));
                }
            }
            answer => return answer,
        }
    }
}

/// The runs that the flags ask for, newest first.
fn wanted<'a>(args: &LogsArgs, all: &'a Runs) -> impl DoubleEndedIterator<Item = &'a PastRun> {
    all.running
        .iter()
        .chain(&all.runs)
        .filter(|run| !(args.failed && (run.has_succeeded() || run.is_running())))
}

impl Follower<'_> {
    /// Prints what is new in one poll's list, oldest first.
    fn print_updates(&mut self, all: &Runs) -> Result<(), Failure> {
        // If every host answered and the current run still has no id, its owner sends no live output.
        let hidden = all.running.as_ref().filter(|run| run.id.is_empty() && all.silent.is_empty());
        self.polls_without_output =
            if hidden.is_some() { self.polls_without_output.saturating_add(1) } else { 0 };
        if let Some(PastRun { member, .. }) = hidden
            && self.polls_without_output == POLLS_BEFORE_WARNING
        {
            output::warn(&format!(
                "a run is going on {member}, but its owner shows no output before its end"
            ));
        }
        for run in wanted(self.args, all).rev() {
            let is_hidden = run.is_running() && run.id.is_empty();
            // A run that ended without its host's record is printed again if that record turns up.
            let is_done = self
                .done
                .get(&run.key())
                .is_some_and(|has_host_record| *has_host_record || run.id.is_empty());
            if Some(run.key()) < self.first || is_done || is_hidden {
                continue;
            }
            self.print_missed(all, run.slot_ms)?;
            if self.args.list || run.id.is_empty() {
                self.print(&RunOutput::new(run.clone(), &[]))?;
                continue;
            }
            match fetch(self.member, self.args, run, self.offsets.get(&run.key()).copied().unwrap_or(0)) {
                Ok(piece) => self.print(&piece)?,
                // Asking again won't cure a lack of permission.
                Err(error) if matches!(&error.kind, ErrorKind::Refused(it) if matches!(it.status, 401 | 403)) =>
                {
                    return Err(error.into());
                }
                // The next list says what has become of the host.
                Err(_) => return Ok(()),
            }
        }
        self.print_missed(all, u64::MAX)
    }

    fn print_missed(&mut self, all: &Runs, until_ms: u64) -> Result<(), Failure> {
        let lines = missed_lines(self.args, all, &mut self.missed_from_ms, until_ms);
        if lines.is_empty() { Ok(()) } else { self.write_lines(&lines) }
    }

    fn print(&mut self, piece: &RunOutput) -> Result<(), Failure> {
        let run = &piece.run;
        // How far this run was printed before. `None` for its first piece.
        let known = if run.is_running() {
            self.offsets.insert(run.key(), piece.next_offset())
        } else {
            self.done.insert(run.key(), !run.id.is_empty());
            self.offsets.remove(&run.key())
        };
        if self.done.len() > DONE_MAX {
            self.done.pop_first();
        }
        if known.is_some() && run.is_running() && piece.output.is_empty() && !piece.truncated {
            return Ok(());
        }
        match (self.args.list, self.args.json) {
            (true, true) => output::one_line(&json(run)),
            (true, false) => output::one_line(&heading(run)),
            (false, true) => output::one_line(&json(piece)),
            (false, false) if known.is_none() && !run.is_running() => self.write_lines(&text(piece)),
            (false, false) => self.write_piece(piece, known),
        }
    }

    /// A heading stands before a run's first piece, and after its last.
    fn write_piece(&mut self, piece: &RunOutput, known: Option<u64>) -> Result<(), Failure> {
        let heading = format!("==> {}\n", escape(&heading(&piece.run)));
        if known.is_none() {
            self.write_lines(&heading)?;
        }
        if piece.truncated {
            let count = piece.offset.saturating_sub(known.unwrap_or(0));
            self.write_lines(&format!("[{count} bytes are left out]\n"))?;
        }
        if !piece.output.is_empty() {
            self.is_within_line = !piece.output.ends_with('\n');
            output::stdout(escape_lines(&piece.output).as_bytes())?;
        }
        if piece.run.is_running() { Ok(()) } else { self.write_lines(&heading) }
    }

    fn write_lines(&mut self, lines: &str) -> Result<(), Failure> {
        let start = if std::mem::take(&mut self.is_within_line) { "\n" } else { "" };
        output::stdout([start, lines].concat().as_bytes())
    }
}

//! `gms demo`: starts a cluster of child processes, makes some fail, and shows what the others do.

mod children;
mod cluster;
mod death;
mod figures;
mod notice;
mod plan;
mod report;
mod story;
mod transcript;

use std::fs::OpenOptions;
use std::io;
use std::path::Path;
use std::sync::mpsc::{self, Sender};

use gms_api::Millis;
use gms_api::convert::variant_name;
use serde_json::json;

use crate::args::{DemoArgs, Fault};
use crate::exit::{Code, Failure};
use crate::tools::diagram::{self, Format};
use crate::{output, signals};
use children::Message;

use cluster::{Cluster, Verbosity};
use death::Death;
use figures::Distribution;
use plan::Plan;
use story::Story;

/// What the story ends with.
const NEXT: &str = "
Next, try `gms demo --fault stop`, or `gms demo --verbose` to see every message.";

/// How to read the diagram of a terminal.
const DIAGRAM_HELP: &str = "\
Messages between members, in ms since the fault. An arrow begins at o and ends at > or <.
x: lost, +: passes by, *: an event at this member, #: the fault";

pub(crate) fn command(args: &DemoArgs) -> Result<Code, Failure> {
    let plan = Plan::of(args)?;
    let format = args.diagram.as_deref().map(|file| Format::of("--diagram", file)).transpose()?;
    if let Some(file) = &args.diagram {
        can_write(file).map_err(|error| {
            Failure::usage(format!(
                "--diagram {} can't be written ({error}): name a file in a writable place",
                file.display()
            ))
        })?;
    }
    let (messages, inbox) = mpsc::channel();
    // Kept to the end: it watches for signals.
    let interrupt = messages.clone();
    let _signals = signals::watch(move || drop(interrupt.send(Message::Interrupted)))?;
    let mut deaths: Vec<Death> = Vec::new();
    let mut inbox = inbox;
    let mut problem = None;
    for round in 1..=args.repeat {
        let (result, back) = play_round(&plan, &messages, inbox, verbosity(args));
        inbox = back;
        match result {
            Ok(death) => {
                show_round(args, round, &death)?;
                problem = death.problem.clone();
                deaths.push(death);
            }
            // A failure without a sentence, such as a closed stdout, ends the demo without a report.
            Err(failure) if failure.sentence.is_empty() => return Err(failure),
            Err(failure) => problem = Some(failure.sentence),
        }
        if problem.is_some() {
            break;
        }
    }
    show(args, &plan, &deaths, problem.as_deref())?;
    if let (Some(file), Some(format), Some(death)) = (&args.diagram, format, deaths.last()) {
        format.write("--diagram", file, &death.sequence)?;
    }
    match problem {
        None => Ok(Code::Success),
        Some(problem) => Err(Failure::fault(problem)),
    }
}

/// Whether the file can be written later; changes nothing.
fn can_write(file: &Path) -> io::Result<()> {
    let mut options = OpenOptions::new();
    options.write(true);
    match options.clone().create_new(true).open(file) {
        Ok(_) => std::fs::remove_file(file),
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => options.open(file).map(drop),
        Err(error) => Err(error),
    }
}

const fn verbosity(args: &DemoArgs) -> Verbosity {
    if args.json {
        Verbosity::Quiet
    } else if args.verbose {
        Verbosity::Messages
    } else if args.repeat == 1 {
        Verbosity::Story
    } else {
        Verbosity::Quiet
    }
}

/// One cluster from start to end; its processes are gone when this returns.
fn play_round(
    plan: &Plan,
    messages: &Sender<Message>,
    inbox: mpsc::Receiver<Message>,
    verbosity: Verbosity,
) -> (Result<Death, Failure>, mpsc::Receiver<Message>) {
    let mut cluster = Cluster::new(messages.clone(), inbox, verbosity);
    let result = death::play(plan, &mut cluster);
    (result, cluster.end())
}

/// What a round came to, for people.
fn show_round(args: &DemoArgs, round: u16, death: &Death) -> Result<(), Failure> {
    if args.json {
        return Ok(());
    }
    if args.verbose {
        output::line(&format!("\n{DIAGRAM_HELP}\n\n{}", diagram::text(&death.sequence)))?;
        output::line(&death.figures())?;
    }
    if args.repeat > 1 {
        return output::line(&format!("{round:>4}  {}", death.line()));
    }
    death.tell(&Story::new(true))?;
    // Only a plain demo that succeeded suggests what to try next.
    if args.verbose || args.fault != Fault::Kill || death.problem.is_some() {
        return Ok(());
    }
    output::line(NEXT)
}

/// The summary of many rounds, or everything as JSON.
fn show(args: &DemoArgs, plan: &Plan, deaths: &[Death], problem: Option<&str>) -> Result<(), Failure> {
    let times = Distribution::of(deaths.iter().filter_map(Death::last).collect());
    if args.json {
        let report = json!({
            "members": plan.members,
            "member_timeout_ms": Millis::from(plan.member_timeout),
            "transport": variant_name(plan.transport),
            "fault": variant_name(plan.fault),
            "victims": plan.victims,
            "coordinator": plan.coordinator,
            "ok": problem.is_none(),
            "problem": problem,
            "runs": deaths.iter().map(Death::json).collect::<Vec<_>>(),
            "last_ms": times.as_ref().map(Distribution::json),
        });
        return output::line(&report.to_string());
    }
    match times {
        Some(times) if args.repeat > 1 => {
            output::line(&format!("\n{} rounds: {}", deaths.len(), times.text()))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests;

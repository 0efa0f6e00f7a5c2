//! `gms doctor`: finds what keeps members apart, before one starts or while it runs.
//!
//! It takes the flags of `gms run`, and checks the settings, the network (`path`) and the host (`machine`).
//! Each check yields a [`Finding`]. The command prints them all, and fails if any is a problem.

mod advertised;
mod ask;
mod borrowed;
mod cluster;
mod here;
mod inbound;
mod listener;
mod lists;
mod machine;
mod member;
mod mismatch;
mod path;
mod permissions;
mod replicas;
mod rights;
mod seeds;
mod source;
mod takeover;

pub(crate) use path::short_join;

use serde_json::{Value, json};

use super::transport::Opened;
use super::{access, binding, http, operators, settings, take_private_files};
use crate::args::RunArgs;
use crate::args::environment::blame;
use crate::args::settings::{Settings, is_packaged};
use crate::daemon::executable;
use crate::exit::{Code, Failure};
use crate::render::{Paint, Tone};
use crate::{output, package};

/// How bad a finding is.
#[derive(Clone, Copy, PartialEq, Eq, Debug, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
enum Grade {
    /// As it should be.
    Ok,
    /// Good to know; nothing is wrong.
    Note,
    /// It works, but not always.
    Warning,
    /// It keeps this member from its cluster.
    Problem,
}

/// What a check came to.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Finding {
    grade: Grade,
    /// What was looked at.
    about: String,
    what: String,
    /// What to do, if anything.
    next: Option<String>,
}

impl Finding {
    fn ok(about: impl Into<String>, what: impl Into<String>) -> Self {
        Self { grade: Grade::Ok, about: about.into(), what: what.into(), next: None }
    }

    fn new(grade: Grade, about: impl Into<String>, what: impl Into<String>, next: impl Into<String>) -> Self {
        Self { grade, about: about.into(), what: what.into(), next: Some(next.into()) }
    }

    /// A sentence that also says what to do.
    fn failure(about: impl Into<String>, failure: Failure) -> Self {
        Self { grade: Grade::Problem, about: about.into(), what: blame(failure).sentence, next: None }
    }

    fn json(&self) -> Value {
        let grade: &str = self.grade.into();
        json!({ "result": grade, "check": self.about, "text": self.what, "next": self.next })
    }

    fn text(&self, paint: Paint) -> String {
        let (tone, grade) = match self.grade {
            Grade::Ok => (Tone::Good, "ok     "),
            Grade::Note => (Tone::Plain, "note   "),
            Grade::Warning => (Tone::Warn, "warning"),
            Grade::Problem => (Tone::Bad, "problem"),
        };
        let next = self.next.as_ref().map(|next| format!("\n         → {next}"));
        format!(
            "{}  {}: {}{}",
            paint.tone(tone, grade),
            self.about,
            gms_text::escape(&self.what),
            next.unwrap_or_default()
        )
    }
}

pub(crate) fn doctor(args: &RunArgs) -> Result<Code, Failure> {
    // `readable` lacks the files that this user can't read. `skipped` is why the network is not checked, with advice.
    let (mut findings, mut readable, mut skipped) = (Vec::new(), args.clone(), None);
    let is_service = args.config.is_none() && is_packaged();
    if is_service {
        let settings = Settings::of_package()?;
        let sources = settings.sources(package::SETTINGS.as_ref());
        findings.push(Finding::ok("settings", format!("those of {sources}")));
        let refused = settings.check_variables().err().filter(|_| !package::has_hidden_settings());
        findings.extend(refused.map(|failure| Finding::failure("settings", failure)));
        skipped = take_private_files(&mut readable, &mut None);
    }
    findings.extend(operators::accounts(&args.outside).err().map(|it| Finding::failure("settings", it)));
    let (mut has_jobs, mut outdated_join) = (false, seeds::outdated_join(&readable));
    let looked = settings::validate(args).and_then(|()| {
        // On one thread, the transport can't send a part of a burst before all of it is queued.
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| {
            Failure::fault(format!("no runtime can be started ({error}): raise this process's limits"))
        })?;
        let mut args = args.clone();
        skipped = skipped.take().or_else(|| runtime.block_on(borrowed::closed_to_this_user(&args)));
        if skipped.is_none() && runtime.block_on(borrowed::has_unknown_flags(&args)) {
            match runtime.block_on(borrowed::borrow(&args)) {
                Ok(theirs) => {
                    findings.push(Finding::ok("settings", "those of the running member"));
                    args = theirs;
                }
                Err(why) => skipped = Some(why),
            }
        }
        let args = &args;
        let owners = runtime.block_on(async { member::client(args)?.owners().await.ok() });
        has_jobs = owners.is_some_and(|it| !it.roles.is_empty());
        let looked = match &skipped {
            None if replicas::hosts(args).is_some() => runtime.block_on(path::look(args)),
            None => runtime.block_on(path::look(&settings::with_stored_seeds(args)?)),
            Some((why, next)) => Ok(runtime.block_on(look_from_outside(args, why, next))),
        };
        outdated_join.take_if(|_| !runtime.block_on(path::may_vote(&readable)));
        // A name server that hangs may not hold the end.
        runtime.shutdown_background();
        looked
    });
    match looked {
        Ok(looked) => findings.extend(looked),
        Err(failure) => findings.push(Finding::failure("settings", failure)),
    }
    findings.extend(outdated_join);
    findings.extend(permissions::look(args, is_service, &findings));
    findings.extend(rights::blindness(args));
    let hook = args.outside.on_event.as_deref().filter(|hook| executable::check(hook).is_ok());
    let hook = hook.and_then(executable::interpreter_doubt).map(|why| format!("--on-event {why}"));
    findings.extend(hook.map(|why| Finding::new(Grade::Warning, "settings", why, "repair that program")));
    findings.extend(machine::look(args, has_jobs));
    report(args, &findings)
}

/// Prints the findings, and fails if any is a problem.
fn report(args: &RunArgs, findings: &[Finding]) -> Result<Code, Failure> {
    let is_fine = findings.iter().all(|it| it.grade != Grade::Problem);
    if args.outside.json {
        let checks: Vec<Value> = findings.iter().map(Finding::json).collect();
        output::line(&json!({ "ok": is_fine, "checks": checks }).to_string())?;
    } else {
        let paint = Paint(output::colour());
        findings.iter().try_for_each(|finding| output::line(&finding.text(paint)))?;
    }
    Ok(if is_fine { Code::Success } else { Code::Fault })
}

/// Runs the checks that need none of the member's private files.
async fn look_from_outside(args: &RunArgs, why: &str, next: &str) -> Vec<Finding> {
    let what = format!("{why}, so ports and --join were not checked");
    let mut findings = vec![Finding::new(Grade::Note, "settings", what, next)];
    let view = rights::ask_member(args).await;
    findings.push(match &view {
        Some(view) if view.state == gms_api::State::Member => Finding::ok("member", "runs, and may act"),
        Some(view) => {
            let grade = if view.state == gms_api::State::Isolated { Grade::Problem } else { Grade::Note };
            Finding::new(grade, "member", format!("is {}", view.state), "see gms status")
        }
        None => Finding::new(Grade::Note, "member", "does not answer this user", "see systemctl status gms"),
    });
    if let (Some(client), Some(view)) = (member::client(args), &view) {
        findings.extend(inbound::test_member(&client, view).await);
    }
    findings.extend(rights::judge(args, view.map(rights::of_answer).unwrap_or_default()));
    findings
}

#[cfg(test)]
mod tests;

//! `gms why` and `gms history`, which read a member's record of past changes.
//!
//! The API calls a job a *role*.

use gms_api::History;
use gms_api::client::{Error, ErrorKind};

use super::roles::job_failure;
use super::status::VIEWS;
use crate::args::{HistoryArgs, WhyArgs};
use crate::exit::{Code, Failure};
use crate::render::{absences_text, history_text, job_story_text, show, story_text};
use crate::{output, remote};

/// `gms why`: what happened to a member or a job.
pub(crate) fn why(args: &WhyArgs) -> Result<Code, Failure> {
    let (asked, name) = (remote::reader(&args.at)?, &args.member);
    let job = || {
        let story = asked.ask(async |client| client.explain_role(name).await)?;
        Ok::<_, Error>(show(&story, args.json, job_story_text))
    };
    let text = if args.role {
        job().map_err(job_failure)?
    } else {
        match asked.ask(async |client| client.explain(name).await) {
            Ok(story) => show(&story, args.json, story_text),
            // No member has this name, so try it as a job's name.
            Err(no_member) if is_unknown(&no_member) => job().map_err(|no_job| {
                Failure::fault(format!("{}; {}", no_member.kind, job_failure(no_job).sentence))
            })?,
            Err(error) => return Err(error.into()),
        }
    };
    output::line(&text)?;
    Ok(Code::Success)
}

fn is_unknown(error: &Error) -> bool {
    matches!(&error.kind, ErrorKind::Refused(problem) if problem.status == 404)
}

/// `gms history`: who came and went, and where jobs moved.
pub(crate) fn history(args: &HistoryArgs) -> Result<Code, Failure> {
    let History { mut views, absences, .. } =
        remote::reader(&args.at)?.ask(async |client| client.history(VIEWS, 0).await)?;
    views.retain(|view| {
        let is_wanted = !view.changes.is_routine() || args.all && !view.changes.jobs.is_empty();
        args.json || is_wanted || !view.commands.is_empty() || !view.reunions.is_empty()
    });
    output::line(&show(&views[views.len().saturating_sub(args.last)..], args.json, history_text))?;
    // They have their own table, so that a flapping link hides no removal.
    let absences = &absences[absences.len().saturating_sub(args.last)..];
    if !args.json && !absences.is_empty() {
        output::line(&show(absences, false, absences_text))?;
    }
    Ok(Code::Success)
}

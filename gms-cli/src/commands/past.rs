//! `gms why` and `gms history`, which read a member's record of past changes.

use std::collections::{BTreeMap, BTreeSet};
use std::io::IsTerminal as _;

use gms_api::client::{Error, ErrorKind};
use gms_api::{Absence, History, PastView, Retagged, ServiceChange, ServiceChangeKind};
use serde::Serialize;

use crate::args::{HistoryArgs, WhyArgs};
use crate::exit::{Code, Failure};
use crate::render::{absences_text, history_text, job_story_text, json, show, story_text};
use crate::{output, remote};

/// All past views that a member keeps.
pub(super) const VIEWS: usize = 1024;

/// `gms why`: what happened to a member, a job or a service.
pub(crate) fn why(args: &WhyArgs) -> Result<Code, Failure> {
    let (asked, name) = (remote::reader(&args.at)?, &args.member);
    let job = || {
        let story = asked.ask(async |client| client.explain_role(name).await)?;
        Ok::<_, Error>(show(&story, args.json, job_story_text))
    };
    let text = if args.role {
        job()?
    } else {
        match asked.ask(async |client| client.explain(name).await) {
            Ok(story) => show(&story, args.json, story_text),
            // No member has this name, so try it as a job's name.
            Err(no_member) if is_unknown(&no_member) => job().map_err(|no_job| {
                Failure::fault(format!("{}; {}", no_member.kind, Failure::from(no_job).sentence))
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
    // A script gets every change.
    if !args.json && std::io::stdout().is_terminal() {
        drop_good_starts(&mut views);
        drop_good_starts_of_services(&mut views);
    }
    views.retain(|view| {
        let is_news = !view.changes.is_routine() || view.changes.has_drains();
        let is_wanted = is_news || (args.all && !view.changes.jobs.is_empty());
        let has_own_events = !view.reunions.is_empty() || !view.isolations.is_empty();
        args.json || is_wanted || !view.commands.is_empty() || has_own_events
    });
    let views = &views[views.len().saturating_sub(args.last)..];
    if args.json {
        return output::line(&json(&with_absences(views, &absences))).map(|()| Code::Success);
    }
    output::line(&show(views, false, history_text))?;
    // They have their own table, so that a flapping link hides no removal.
    let absences = &absences[absences.len().saturating_sub(args.last)..];
    if !absences.is_empty() {
        output::line(&show(absences, false, absences_text))?;
    }
    Ok(Code::Success)
}

/// Removes each member's first passed check, which would double the lines of a deploy.
fn drop_good_starts(views: &mut [PastView]) {
    let mut unchecked = BTreeSet::new();
    for changes in views.iter_mut().map(|view| &mut view.changes) {
        changes.retagged.retain(|it| {
            let is_first = it.check_passes.is_some() && unchecked.remove(&it.member);
            !is_first || it.check_passes == Some(false) || !it.services.is_empty()
        });
        unchecked.extend(changes.joined.iter().cloned());
    }
}

/// The same for each named service.
fn drop_good_starts_of_services(views: &mut [PastView]) {
    // For each member whose start is in `views`: its services that have had a change since.
    let mut seen = BTreeMap::<String, BTreeSet<String>>::new();
    for changes in views.iter_mut().map(|view| &mut view.changes) {
        for member in &mut changes.retagged {
            let Some(seen) = seen.get_mut(&member.member) else { continue };
            let is_news = |it: &ServiceChange| {
                let is_first = seen.insert(it.service.clone());
                !is_first || it.change != ServiceChangeKind::Passing
            };
            member.services.retain(is_news);
        }
        changes.retagged.retain(Retagged::has_news);
        seen.extend(changes.joined.iter().map(|name| (name.clone(), BTreeSet::new())));
    }
}

/// One entry of `gms history --json`. Scripts expect a list of views, so the absences go inside.
#[derive(Serialize)]
struct Entry<'a> {
    #[serde(flatten)]
    view: &'a PastView,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    absences: Vec<&'a Absence>,
}

/// Gives each view the absences that began while it held.
fn with_absences<'a>(views: &'a [PastView], absences: &'a [Absence]) -> Vec<Entry<'a>> {
    let mut entries: Vec<_> = views.iter().map(|view| Entry { view, absences: Vec::new() }).collect();
    for absence in absences {
        if let Some(entry) = entries.iter_mut().rfind(|it| it.view.at <= absence.at) {
            entry.absences.push(absence);
        }
    }
    entries
}

#[cfg(test)]
mod tests {
    use gms_api::testing::sample;
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_first_passed_check_is_dropped() {
        let check = |passes| json!({ "retagged": [{ "member": "a", "check_passes": passes }] });
        let mut views = [json!({ "joined": ["a"] }), check(true), check(false), check(true)].map(sample);
        drop_good_starts(&mut views);
        assert_eq!(views.map(|it| it.changes.retagged.len()), [0, 0, 1, 1]);
    }

    #[test]
    fn so_is_that_of_each_service() {
        let check = |service, change| {
            let services = json!([{ "service": service, "change": change }]);
            json!({ "retagged": [{ "member": "a", "only_services": true, "services": services }] })
        };
        let joined = json!({ "joined": ["a"] });
        let mut views =
            [joined, check("web", "passing"), check("db", "failing"), check("db", "passing")].map(sample);
        drop_good_starts_of_services(&mut views);
        assert_eq!(views.map(|it| it.changes.retagged.len()), [0, 0, 1, 1]);
    }
}

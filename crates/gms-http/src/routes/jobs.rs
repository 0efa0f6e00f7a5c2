//! The routes behind `gms why JOB` and the dashboard's timeline: which member owns a job, and why it moved.

use gms_api::{JobChange, JobState, JobStory, Role, StoryLine, Timeline, convert};
use gms_core::clock;
use gms_core::roles::label;

use super::call::Call;
use super::roles::now_ms;
use crate::problem::Problem;

pub(super) async fn timeline(call: Call) -> Result<Timeline, Problem> {
    let mut timeline = Timeline::default();
    (timeline.now, timeline.moves) = (convert::stamp(clock::wall()), call.app.archive.moves());
    Ok(timeline)
}

pub(super) async fn why(Call { app, name, .. }: Call) -> Result<JobStory, Problem> {
    let status = app.status().await?;
    let waits_for = app.majority_advice().await?;
    let (me, view) = (&status.me.name, status.view.as_deref());
    let group_of = |role: &str| view?.group_of(role).map(String::from);
    let is_meant = |role: &str| role == name || group_of(role).as_ref() == Some(&name);
    let mut roles = convert::roles_where(&status, now_ms(), is_meant).roles;
    roles.retain(|it| it.job.is_some() || it.lock.is_some() || status.is_stale());
    // A shard's history is stored under its group.
    let past = app.archive.job(group_of(&name).as_ref().filter(|_| !roles.is_empty()).unwrap_or(&name));
    let shown = label(&name);
    let mut story = JobStory::default();
    story.summary = match &roles[..] {
        [] if past.is_empty() => {
            let detail = format!(
                "{me} knows no job {name:?}, and a lock leaves no trace once it is released: gms jobs lists the jobs"
            );
            return Err(Problem::not_found(detail).with_code("unknown_role"));
        }
        _ if status.is_stale() => {
            story.advice = waits_for.unwrap_or_else(|| vec!["Ask on another host.".into()]);
            format!("{me} is not in contact with the cluster, so it can't know who has {shown}.")
        }
        [] => format!("Nobody asks for {shown} any more."),
        [role] => summary(role),
        shards => {
            let owned = shards.iter().filter(|shard| shard.owner.is_some()).count();
            format!("{owned} of the {} shards of {shown} have an owner.", shards.len())
        }
    };
    for problem in roles.iter().flat_map(|role| &role.job).flat_map(|job| &job.problems) {
        if !story.summary.contains(&problem.what) {
            story.summary = format!("{} {}", story.summary, problem.what).trim_start().into();
            story.advice.push(format!("Next: {}", convert::step_after_why(problem)));
        }
    }
    let group = group_of(&name);
    let is_asked_for = |role: &String| *role == name || Some(role) == group.as_ref();
    let hosts =
        convert::damped(&status).filter(|it| it.roles.iter().any(|request| is_asked_for(&request.role)));
    // Damping does not concern locks.
    if roles.iter().any(|role| role.job.is_some())
        && let Some(note) = convert::explain_damping(hosts)
    {
        story.summary = format!("{} {}", story.summary, note.what).trim_start().into();
        story.advice.push(format!("Next: {}", note.next));
    }
    story.advice.extend(last_loss(&past));
    story.story = past.iter().map(line).collect();
    super::commands::tell(&app.archive, &mut story.story, |it| it.role.as_ref() == Some(&name));
    if let Some(service) = super::service_story::tell(&app, &status, &name).await? {
        super::service_story::add_to(service, &mut story.summary, &mut story.story, &mut story.advice);
    }
    (story.role, story.asked, story.since) = (name, me.clone(), app.archive.views(0).since);
    Ok(story)
}

/// Says which member has a job. It is empty without an owner, which the job's problems then explain.
fn summary(role: &Role) -> String {
    let name = label(&role.role);
    let Some(job) = &role.job else {
        return format!("{name} is a lock, and {} holds it.", role.holder().as_deref().unwrap_or("nobody"));
    };
    let Some(owner) = &role.owner else { return String::new() };
    let mut text = format!("{owner} {} {name}.", if job.state == JobState::Running { "runs" } else { "has" });
    if let Some(to) = &role.moves_to {
        text.push_str(&format!(" It is moving to {to}."));
    }
    if job.progress.as_ref().is_some_and(|progress| progress.paused_ms.is_some()) {
        text.push_str(" It is paused.");
    }
    if let Some(at) = &job.next_run {
        text.push_str(&format!(" Its next run is due at {at}."));
    }
    text
}

/// Points to the last owner's own story, if that is why the job moved.
fn last_loss(past: &[JobChange]) -> Option<String> {
    let (from, cause) = past.iter().rev().find_map(|it| Some((it.from.as_ref()?, it.cause.as_deref())))?;
    matches!(cause?, "crashed" | "unreachable")
        .then(|| format!("`gms why {}` tells what happened to {from}.", gms_text::argument(from)))
}

fn line(change: &JobChange) -> StoryLine {
    let mut line = StoryLine::default();
    line.at =
        change.at.parse::<jiff::Timestamp>().map_or_else(|_| change.at.clone(), |at| format!("{at:.3}"));
    line.text = format!("{}.", change.text);
    line
}

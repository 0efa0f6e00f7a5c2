//! Health, stories and past views for people.

use gms_api::{Changes, JobStory, PastView, Story, StoryLine, Verdict};

use super::Paint;
use crate::health::{Grade, Health};

/// The health of a cluster on one screen.
pub(crate) fn health_text(health: &Health, paint: Paint) -> String {
    let headline = match health.health {
        Grade::Healthy => paint.good("healthy"),
        Grade::Starting => paint.warn("starting: ask again in a few seconds"),
        Grade::Degraded => paint.warn("degraded: the cluster works, but something needs attention"),
        Grade::NoMajority => paint.bad("no majority: the member asked can't act for the cluster"),
    };
    let Health { draining, quorum, builds, .. } = health;
    let spare = match quorum.may_lose {
        0 => String::from("none may fail"),
        n => format!("{n} may fail"),
    };
    let mut out = format!("{headline}\n\n");
    out.push_str(&format!("cluster      {}, view {}\n", health.cluster, health.view));
    if !health.jobs.is_empty() {
        let jobs: Vec<_> = health.jobs.iter().map(|(state, count)| format!("{count} {state}")).collect();
        out.push_str(&format!("jobs         {}\n", jobs.join(", ")));
    }
    if let Some(word) = &health.schedules {
        let kept =
            if word == "restoring" { "waiting for the seeds' memos".into() } else { word.replace('_', " ") };
        out.push_str(&format!("schedules    {kept}\n"));
    }
    out.push_str(&format!("members      {}\n", health.members));
    out.push_str(&format!("coordinator  {}\n", health.coordinator.as_deref().unwrap_or("-")));
    if !draining.is_empty() {
        out.push_str(&format!("draining     {}\n", draining.join(", ")));
    }
    out.push_str(&format!(
        "seeds        {} of {} in contact, {} needed, {spare}\n",
        quorum.reachable, quorum.seeds, quorum.needed
    ));
    out.push_str(&format!("asked        {} (gms {})", health.asked, health.version));
    if builds.len() > 1 {
        let builds: Vec<String> = builds.iter().map(|(build, count)| format!("{build} ({count})")).collect();
        out.push_str(&format!("\nbuilds       {}: finish the upgrade (gms versions)", builds.join(", ")));
    }
    for problem in &health.problems {
        out.push_str(&format!("\n\n{}\n  {}", problem.what, paint.dim(&format!("→ {}", problem.next))));
    }
    for note in &health.notes {
        out.push_str(&format!("\n\nNote: {}\n  {}", note.what, paint.dim(&format!("→ {}", note.next))));
    }
    out
}

/// What happened to a member.
pub(crate) fn story_text(story: &Story, paint: Paint) -> String {
    told(&story.summary, &story.story, &story.advice, (&story.asked, &story.since), paint)
}

/// What happened to a job.
pub(crate) fn job_story_text(story: &JobStory, paint: Paint) -> String {
    told(&story.summary, &story.story, &story.advice, (&story.asked, &story.since), paint)
}

fn told(
    summary: &str,
    lines: &[StoryLine],
    advice: &[String],
    (asked, since): (&str, &str),
    paint: Paint,
) -> String {
    let mut out = summary.to_owned();
    if !lines.is_empty() {
        out.push('\n');
    }
    for line in lines {
        out.push_str(&format!("\n{}  {}", paint.dim(&line.at), line.text));
    }
    let since = format!("{asked} remembers what happened since {since}.");
    for (n, line) in advice.iter().chain([&since]).enumerate() {
        out.push_str(if n == 0 { "\n\n" } else { "\n" });
        out.push_str(line);
    }
    out
}

/// The past views, a line each.
pub(crate) fn history_text(views: &[PastView], paint: Paint) -> String {
    let mut out = paint.dim(&format!("{:27}  {:>6}  {:>7}  CHANGE", "AT", "VIEW", "MEMBERS"));
    for view in views {
        out.push_str(&format!(
            "\n{:27}  {:>6}  {:>7}  {}",
            view.at,
            view.view,
            view.size,
            change(&view.changes)
        ));
        for command in &view.commands {
            out.push_str(&format!("\n{:27}  {:>6}  {:>7}  {}", command.at, "", "", command.text));
        }
    }
    out
}

/// Who came and went, which jobs moved, and why.
fn change(changes: &Changes) -> String {
    let mut parts: Vec<String> = changes.joined.iter().map(|name| format!("{name} joined")).collect();
    parts.extend(changes.left.iter().map(|name| format!("{name} left")));
    parts.extend(changes.crashed.iter().map(|name| {
        let is_gone = changes.evidence(name).is_some_and(|it| it.verdict == Verdict::Gone);
        let why = if is_gone { "its process had ended" } else { "nobody could reach it" };
        format!("{name} was removed ({why})")
    }));
    parts.extend(changes.expelled.iter().map(|name| {
        let reason = changes.expulsion(name).map_or("no reason", |it| &it.reason);
        format!("{name} was removed by an operator ({reason})")
    }));
    parts.extend(changes.gone.iter().map(|name| format!("{name} was gone")));
    parts.extend(changes.job_sentences());
    if parts.is_empty() { String::from("roles, tags or seeds changed") } else { parts.join("; ") }
}

//! Formats the output of `gms why` (a *story*) and of `gms history` (past views).

use gms_api::internal::AFTER_OUTAGE;
use gms_api::{Absence, Event, EventKind, JobStory, PastView, Story, StoryLine, Verdict};

use super::Paint;

/// What happened to a member.
pub(crate) fn story_text(story: &Story, paint: Paint) -> String {
    let mut lines = story.story.clone();
    lines.retain(|line| line.routine != Some(true));
    for absence in &story.absences {
        let mut line = StoryLine::default();
        let at = absence
            .at
            .parse::<jiff::Timestamp>()
            .map_or_else(|_| absence.at.clone(), |at| format!("{at:.3}"));
        line.at = at;
        line.text.clone_from(&absence.text);
        let place = lines.iter().position(|it| it.at > line.at).unwrap_or(lines.len());
        lines.insert(place, line);
    }
    lay_out_story(&story.summary, &lines, &story.advice, (&story.asked, &story.since), paint)
}

/// The absences from service, as a table beneath that of the views.
pub(crate) fn absences_text(absences: &[Absence], paint: Paint) -> String {
    let mut out = format!("\n{}", paint.dim(&format!("{:27}  OUT OF SERVICE", "SINCE")));
    for Absence { at, text, .. } in absences {
        out.push_str(&format!("\n{at:27}  {text}"));
    }
    out
}

/// What happened to a job.
pub(crate) fn job_story_text(story: &JobStory, paint: Paint) -> String {
    lay_out_story(&story.summary, &story.story, &story.advice, (&story.asked, &story.since), paint)
}

/// Lays out a story. `asked` is the member that answered, and `since` is when its records begin.
fn lay_out_story(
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
        let commands = view.commands.iter().map(|command| (&command.at, command.text.clone()));
        let reunions = view.reunions.iter().map(|event| (&event.at, event.sentence()));
        let isolations = view.isolations.iter().map(|event| (&event.at, isolation(event)));
        let mut later: Vec<_> = commands.chain(reunions).chain(isolations).collect();
        later.sort_by_key(|(at, _)| *at);
        let lines = std::iter::once((&view.at, change(view))).chain(later);
        for (at, text) in lines.filter(|(_, text)| !text.is_empty()) {
            out.push_str(&format!("\n{at:27}  {:>6}  {:>7}  {text}", view.view, view.size));
        }
    }
    out
}

/// The start or end of a time in which the member that answers lacked a majority, or was down.
fn isolation(Event { me, kind, .. }: &Event) -> String {
    if matches!(kind, EventKind::Started { .. }) {
        return format!("{me} {AFTER_OUTAGE}");
    }
    let verb = if matches!(kind, EventKind::Connected(_) | EventKind::QuorumRegained(_)) {
        "regained"
    } else {
        "lost"
    };
    format!("{me} {verb} contact with a majority of the voters")
}

/// Who came and went, which jobs moved, and why.
fn change(PastView { changes, size, .. }: &PastView) -> String {
    // After a rejoin everybody is listed as joined, although the others have not moved.
    let lists_all_as_joined = changes.joined.len() == *size;
    let (back, gone): (Vec<_>, Vec<_>) =
        changes.gone.iter().partition(|name| lists_all_as_joined && changes.joined.contains(name));
    let mut parts: Vec<String> = back.iter().map(|name| format!("{name} joined again")).collect();
    if back.is_empty() {
        parts.extend(changes.joined.iter().map(|name| format!("{name} joined")));
    }
    parts.extend(changes.left.iter().map(|name| format!("{name} left")));
    parts.extend(changes.crashed.iter().map(|name| {
        let is_gone = changes.evidence(name).is_some_and(|it| it.verdict == Verdict::Gone);
        let why = if is_gone { "its process ended" } else { "it stopped answering" };
        format!("{name} was removed ({why})")
    }));
    parts.extend(changes.expelled.iter().map(|name| {
        let reason = changes.expulsion(name).map_or("no reason", |it| &it.reason);
        format!("{name} was removed by an operator ({reason})")
    }));
    parts.extend(gone.iter().map(|name| format!("{name} was no longer listed")));
    parts.extend(changes.member_sentences().chain(changes.job_sentences()));
    parts.join("; ")
}

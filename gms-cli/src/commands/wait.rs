//! `gms wait`: blocks until the member has joined or is serving, or the cluster has enough members.

use std::time::Duration;

use gms_api::{Service, State, View};
use gms_core::clock;

use crate::args::{At, WaitArgs};
use crate::exit::{Code, Failure};
use crate::render::grade_word;
use crate::{output, remote};

/// How often the member is asked.
const PERIOD: Duration = Duration::from_millis(100);
/// How long the command may outlast its timeout, to say why it gave up.
const VERDICT_TAKES_MAX: Duration = Duration::from_secs(2);
/// How long the command keeps quiet while no member answers. A member that starts beside it needs less.
const QUIET_WITHOUT_ANSWER: Duration = Duration::from_secs(3);
/// How long it keeps quiet otherwise, and between two notes. A new cluster is ready sooner, by default.
const QUIET: Duration = Duration::from_secs(10);

/// Decides when to say what the command waits for.
#[derive(Debug, Default)]
struct Progress {
    /// The last note, and how long the command had waited by then.
    last: Option<(String, Duration)>,
}

impl Progress {
    /// Returns a note on what is `missing`, if one is due.
    fn note(&mut self, waited: Duration, has_answered: bool, missing: &str) -> Option<String> {
        let is_due = match &self.last {
            Some((said, at)) => said != missing && waited >= *at + QUIET,
            None if has_answered => waited >= QUIET,
            None => waited >= QUIET_WITHOUT_ANSWER,
        };
        if !is_due {
            return None;
        }
        self.last = Some((missing.into(), waited));
        Some(format!("still waiting: {missing}"))
    }
}

/// Polls until the conditions hold. A default timeout grows with the cluster's failure-detection timeout.
pub(crate) fn command(args: &WaitArgs, has_default_timeout: bool) -> Result<Code, Failure> {
    let (began, mut timeout) = (clock::now(), args.timeout);
    let mut progress = Progress::default();
    loop {
        let left = (began + timeout).since(clock::now());
        // A frozen member must not hold the first note back. A slow one gets more time with each request.
        let patience = clock::now().since(began).max(QUIET_WITHOUT_ANSWER);
        let at =
            At { at: args.at.clone(), timeout: left.clamp(PERIOD, patience), http_ca: args.http_ca.clone() };
        let answer = remote::first_reader(&at)?.ask(gms_api::internal::peek_view);
        if has_default_timeout && let Ok(view) = &answer {
            timeout = timeout.max(super::timeout::scaled(args.timeout, view));
        }
        let has_answered = answer.is_ok();
        let missing = match answer {
            Ok(view) if args.serving => {
                let missing = missing(&view, args.members, true)
                    .or_else(|| not_serving(&view, args.service.as_deref()));
                if missing.is_none() {
                    warn_if_few_serve(&view, args.members.unwrap_or(0));
                }
                missing
            }
            Ok(view) => missing(&view, args.members, args.ready),
            Err(error) => Some(Failure::from(error).sentence),
        };
        let Some(missing) = missing else { return Ok(Code::Success) };
        if clock::now() + PERIOD >= began + timeout {
            let timeout = humantime::format_duration(timeout);
            let verdict = if has_answered { verdict(at) } else { None };
            let verdict = verdict.unwrap_or_default();
            return Err(Failure::fault(format!("not ready after {timeout}: {missing}{verdict}")));
        }
        if let Some(note) = progress.note(clock::now().since(began), has_answered, &missing) {
            output::complain(&note);
        }
        std::thread::sleep(PERIOD);
    }
}

/// Returns the first cause of `gms status` and its step, each after a line break.
fn verdict(at: At) -> Option<String> {
    let member = remote::first_reader(&At { timeout: VERDICT_TAKES_MAX, ..at }).ok()?;
    let health = super::status::ask(&member).ok()?;
    let diagnosis = health.to_diagnosis();
    let cause = format!("{}: {}", grade_word(&health.health).0, diagnosis.headline);
    let step = diagnosis.causes.first().map(|cause| format!("→ {}", cause.next));
    let lines = [cause].into_iter().chain(step);
    Some(lines.map(|line| format!("\n  {}", gms_text::escape(&line))).collect())
}

/// Describes the first unmet condition of `--members` and `--ready`, if any.
fn missing(view: &View, members: Option<usize>, ready: bool) -> Option<String> {
    let count = view.members.len();
    if let Some(wanted) = members.filter(|wanted| count < *wanted) {
        return Some(format!("the cluster has {count} of {wanted} members (see gms members)"));
    }
    // `--members` alone asks only for a count.
    let must_be_member = ready || members.is_none();
    let is_ready = view.state == State::Member || !must_be_member;
    if is_ready {
        return None;
    }
    let state = match &view.state {
        State::Resting => "is in a new cluster, which is not ready yet".into(),
        State::Isolated => "has no contact with a majority of the voters".into(),
        State::Excluded => "was removed from its cluster".into(),
        other => format!("is {other}"),
    };
    Some(format!("{} {state} (see gms status)", view.me))
}

/// `--serving --members 3` reads like "three members serve", but scripts rely on what it does.
fn warn_if_few_serve(view: &View, wanted: usize) {
    let serving = view.members.iter().filter(|it| it.service == Some(Service::Serving)).count();
    if serving < wanted {
        let (me, all) = (&view.me, view.members.len());
        output::warn(&format!(
            "--serving waits only for {me}, and --members counts all members: {serving} of {all} serving (see gms members)"
        ));
    }
}

/// Says what does not serve: that `service`, or else the member or any of its services.
fn not_serving(view: &View, service: Option<&str>) -> Option<String> {
    let me = &view.me;
    if view.pending {
        return Some(format!("the cluster does not have the last change of {me} yet (see gms status)"));
    }
    let own = view.members.iter().find(|it| it.id == view.id);
    let Some((own, state)) = own.and_then(|own| Some((own, own.service.as_ref()?))) else {
        return Some(format!("{me} does not say whether it serves"));
    };
    let see_why = format!("(see gms why {})", gms_text::argument(me));
    if service.is_none() && *state != Service::Serving {
        return Some(format!("{me} is {state} {see_why}"));
    }
    let mut awaited = own.services.iter().filter(|it| service.is_none_or(|name| it.name == name)).peekable();
    // A reload may be about to add it.
    if let (Some(name), None) = (service, awaited.peek()) {
        return Some(format!("{me} has no service {name:?} (see gms members)"));
    }
    let out = awaited.find(|it| it.state != Service::Serving)?;
    Some(format!("{} on {me} is {} {see_why}", out.name, out.state))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_a_long_wait_gets_notes() {
        let note = |progress: &mut Progress, seconds, has_answered, missing| {
            progress.note(Duration::from_secs(seconds), has_answered, missing)
        };
        let mut good_start = Progress::default();
        assert_eq!(note(&mut good_start, 1, false, "no member"), None);
        assert_eq!(note(&mut good_start, 8, true, "too new"), None);
        let mut late = Progress::default();
        assert_eq!(note(&mut late, 3, false, "no member").unwrap(), "still waiting: no member");
        assert_eq!(note(&mut late, 4, true, "joining"), None);
        assert_eq!(note(&mut late, 13, true, "joining").unwrap(), "still waiting: joining");
        assert_eq!(note(&mut late, 50, true, "joining"), None);
    }

    #[test]
    fn what_is_missing_is_said() {
        let view =
            |state: &str| gms_api::testing::sample(json!({ "me": "a", "state": state, "members": [{}, {}] }));
        assert_eq!(missing(&view("member"), None, false), None);
        assert_eq!(missing(&view("resting"), Some(2), false), None);
        let too_new = "a is in a new cluster, which is not ready yet (see gms status)";
        assert_eq!(missing(&view("resting"), Some(2), true).unwrap(), too_new);
        assert_eq!(missing(&view("resting"), None, false).unwrap(), too_new);
        assert!(missing(&view("member"), Some(3), true).unwrap().starts_with("the cluster has 2 of 3"));
    }
}

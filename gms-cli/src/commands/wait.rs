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

/// Polls until the conditions hold. A default timeout grows with the cluster's failure-detection timeout.
pub(crate) fn command(args: &WaitArgs, has_default_timeout: bool) -> Result<Code, Failure> {
    let (began, mut timeout) = (clock::now(), args.timeout);
    loop {
        let left = (began + timeout).since(clock::now());
        let at = At { at: args.at.clone(), timeout: left.max(PERIOD), http_ca: args.http_ca.clone() };
        let answer = remote::first_reader(&at)?.ask(gms_api::internal::peek_view);
        if has_default_timeout && let Ok(view) = &answer {
            timeout = timeout.max(super::timeout::scaled(args.timeout, view));
        }
        let has_answered = answer.is_ok();
        let missing = match answer {
            Ok(view) if args.serving => {
                let missing = missing(&view, args.members, true).or_else(|| not_serving(&view));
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
            let verdict = verdict.map_or_else(String::new, |line| format!("\n  {line}"));
            return Err(Failure::fault(format!("not ready after {timeout}: {missing}{verdict}")));
        }
        std::thread::sleep(PERIOD);
    }
}

/// Returns the first line of `gms status`, which has the cause.
fn verdict(at: At) -> Option<String> {
    let member = remote::first_reader(&At { timeout: VERDICT_TAKES_MAX, ..at }).ok()?;
    let health = super::status::ask(&member).ok()?;
    let line = format!("{}: {}", grade_word(&health.health).0, health.to_diagnosis().headline);
    Some(gms_text::escape(&line).into_owned())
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
    (!is_ready).then(|| format!("{} is {} (see gms status)", view.me, view.state))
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

fn not_serving(view: &View) -> Option<String> {
    let me = &view.me;
    match view.members.iter().find(|it| it.id == view.id).and_then(|it| it.service.as_ref()) {
        Some(Service::Serving) => None,
        Some(state) => Some(format!("{me} is {state} (see gms why {})", gms_text::argument(me))),
        None => Some(format!("{me} does not say whether it serves: upgrade it to 0.1.7 or later")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn what_is_missing_is_said() {
        let view =
            |state: &str| gms_api::testing::sample(json!({ "me": "a", "state": state, "members": [{}, {}] }));
        assert_eq!(missing(&view("member"), None, false), None);
        assert_eq!(missing(&view("resting"), Some(2), false), None);
        assert_eq!(missing(&view("resting"), Some(2), true).unwrap(), "a is resting (see gms status)");
        assert_eq!(missing(&view("resting"), None, false).unwrap(), "a is resting (see gms status)");
        assert!(missing(&view("member"), Some(3), true).unwrap().starts_with("the cluster has 2 of 3"));
    }
}

//! What `gms status` prints.

use std::collections::BTreeMap;
use std::time::Duration;

use gms_api::{Grade, Health, Outage, Warning};
use gms_core::roles::label;

use super::table::{MEMBERS_ONLY_LINE, vote_lines};
use super::{Paint, words};

/// Most problems of one kind that get their own lines.
const ALIKE_MAX: usize = 5;

/// The health of a cluster on one screen.
pub(crate) fn health_text(health: &Health, paint: Paint) -> String {
    let headline = match health.health {
        Grade::Healthy => paint.good("healthy"),
        Grade::Starting => paint.warn("starting: ask again in a few seconds"),
        Grade::NoMajority if health.members_only => {
            paint.bad("no majority: the member asked has no current list")
        }
        Grade::NoMajority => paint.bad("no majority: the member asked can't act for the cluster"),
        _ => paint.warn("degraded: the cluster works, but something needs attention"),
    };
    let Health { draining, quorum, builds, .. } = health;
    let spare = match quorum.may_lose {
        _ if health.voters.is_some() && health.health == Grade::NoMajority => {
            String::from("waiting for a majority")
        }
        0 => String::from("none may fail"),
        n => format!("{n} may fail"),
    };
    let mut out = format!("{headline}\n\n");
    out.push_str(&format!("cluster      {}, view {}\n", health.cluster, health.view));
    out.extend(health.members_only.then_some(MEMBERS_ONLY_LINE));
    if !health.jobs.is_empty() {
        let jobs: Vec<_> = health.jobs.iter().map(|(state, count)| format!("{count} {state}")).collect();
        out.push_str(&format!("jobs         {}\n", jobs.join(", ")));
    }
    if let Some(word) = &health.schedules {
        let kept = if word == "restoring" {
            format!(
                "restoring schedules from the {}",
                if health.voters.is_some() { "voters" } else { "seeds" }
            )
        } else {
            word.replace('_', " ")
        };
        out.push_str(&format!("schedules    {kept}\n"));
    }
    out.push_str(&format!("members      {}\n", health.members));
    out.push_str(&format!("coordinator  {}\n", health.coordinator.as_deref().unwrap_or("-")));
    if !draining.is_empty() {
        out.push_str(&format!("draining     {}\n", draining.join(", ")));
    }
    let contact =
        format!("{} of {} in contact, {} needed, {spare}", quorum.reachable, quorum.seeds, quorum.needed);
    out.push_str(&vote_lines(health.voters.as_ref(), &contact));
    let mut lonely = BTreeMap::<_, Vec<_>>::new();
    for (job, host) in health.one_host.iter().filter(|_| health.members > 1) {
        lonely.entry(host).or_default().push(label(job).into_owned());
    }
    for (host, jobs) in lonely {
        out.push_str(&format!("one host     only {host} can run {}\n", words::list(&jobs)));
    }
    out.push_str(&detector_lines(health));
    out.push_str(&format!("asked        {} (gms {})", health.asked, health.version));
    if builds.len() > 1 {
        let builds: Vec<String> = builds.iter().map(|(build, count)| format!("{build} ({count})")).collect();
        out.push_str(&format!("\nbuilds       {}: finish the upgrade (gms versions)", builds.join(", ")));
    }
    out.push_str(&problems_text(&health.problems, paint));
    out.extend(health.notes.iter().map(|it| advice(&format!("Note: {}", it.what), &it.next, paint)));
    out
}

/// Lists the problems by kind. A long run of one kind would push the others off the screen.
fn problems_text(problems: &[Warning], paint: Paint) -> String {
    let (mut out, mut rest) = (String::new(), Vec::from_iter(problems));
    while let Some(first) = rest.first().copied() {
        let alike: Vec<_> = rest.extract_if(.., |it| it.kind == first.kind).collect();
        let names: Vec<_> = alike.iter().filter_map(|it| missing_name(it)).collect();
        if names.len() > ALIKE_MAX {
            let what =
                format!("{} members failed and have not come back: {}.", names.len(), words::list(&names));
            out.push_str(&advice(
                &what,
                &format!("gms status --json lists all; for the first: {}", first.next),
                paint,
            ));
            continue;
        }
        out.extend(alike.iter().take(ALIKE_MAX).map(|it| advice(&it.what, &it.next, paint)));
        if alike.len() > ALIKE_MAX {
            let what = format!("And {} more of this kind ({}).", alike.len() - ALIKE_MAX, first.kind);
            out.push_str(&advice(&what, "gms status --json lists all", paint));
        }
    }
    out
}

/// The member that a `member_missing` is about. Problems have no field for that.
fn missing_name(problem: &Warning) -> Option<String> {
    let (_, command) = problem.next.split_once("gms why ").filter(|_| problem.kind == "member_missing")?;
    Some(command.split_once("; then ")?.0.into())
}

/// The transport, the member timeout, and the measured advice on it.
fn detector_lines(health: &Health) -> String {
    let mut out = String::new();
    out.extend(health.transport.iter().map(|name| format!("transport    {name}\n")));
    let Some(timeout) = &health.member_timeout_ms else { return out };
    out.push_str(&format!("timeout      {:?}", timeout.to_duration()));
    let Some(it) = &health.timeout_advice else { return out + "\n" };
    out.push_str(&match it.shortest_ms.map(Duration::from_millis) {
        Some(shortest) => format!("; so far, {shortest:?} is the shortest with a margin of two\n"),
        None => "; none would have covered the worst delay\n".into(),
    });
    let [stall, delay] =
        [it.stall_ms, it.delay_ms].map(|ms| if ms < 1000 { format!("{ms} ms") } else { words::took(ms) });
    out.push_str(&format!(
        "worst        stall {stall} on {}, delay to a majority {delay} on {}\n",
        it.stall_at, it.delay_at
    ));
    let [least, most] = [it.observed_by_all_ms, it.observed_ms].map(|ms| match ms / 1000 {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7200 => format!("{} min", seconds / 60),
        seconds => format!("{} h", seconds / 3600),
    });
    let span = if least == most { most } else { format!("{least} to {most}") };
    let is_brief = it.observed_by_all_ms < 3_600_000;
    let caution = if is_brief { "; wait a day before you shorten the timeout" } else { "" };
    out + &format!("observed     {span}, on {} of {} members{caution}\n", it.members, health.members)
}

/// What would happen without a host.
pub(crate) fn outage_text(outage: &Outage, paint: Paint) -> String {
    let (host, voters) = (&outage.host, if outage.voters.is_some() { "voters" } else { "seeds" });
    let mut out = match outage.exit_code {
        _ if outage.stale => return paint.bad("no majority: the member asked can't tell; see gms status"),
        0 => paint.good(&format!("without {host}, nothing would stop")),
        1 => paint.warn(&format!("without {host}, jobs would stop")),
        _ => paint.bad(&format!("without {host}, the cluster would stop")),
    };
    for (heading, jobs) in [("would stop", &outage.stops), ("would move", &outage.moves)] {
        if !jobs.is_empty() {
            let jobs: Vec<_> = jobs.iter().map(|job| label(job)).collect();
            out.push_str(&format!("\n{heading}   {}", jobs.join(", ")));
        }
    }
    if let Some(majority) = &outage.lost_majority {
        let lack = match majority.as_str() {
            "certificates" => "have valid certificates",
            "disks" => "store the schedules",
            "clocks" => "have right clocks",
            _ => "are in contact with each other",
        };
        let next = match &outage.voters {
            Some(voters) if voters.members.len() + voters.spares == 1 => "start more replicas that may vote",
            Some(_) => {
                "repair what gms status names; or stop that replica with SIGTERM, so that it hands over its vote"
            }
            None => "repair what gms status names, or add seeds on other hosts",
        };
        out.push_str(&advice(&format!("Too few of the other {voters} {lack}."), next, paint));
    } else if !outage.stops.is_empty() {
        out.push_str(&advice("No other host can run them now.", "start, undrain or repair a standby", paint));
    }
    out.extend(outage.notes.iter().map(|it| advice(&format!("Note: {}", it.what), &it.next, paint)));
    if !outage.has_member {
        let next = format!(
            "the members that its clients use count as lost {voters}; if one runs there, ask for its name"
        );
        out.push_str(&advice(&format!("Note: No running member is called {host}."), &next, paint));
    }
    out
}

fn advice(what: &str, next: &str, paint: Paint) -> String {
    format!("\n\n{what}\n  {}", paint.dim(&format!("→ {next}")))
}

#[cfg(test)]
mod tests {
    use gms_api::testing::sample;
    use serde_json::json;

    use super::*;

    #[test]
    fn like_problems_share_a_line() {
        let names: Vec<_> = (0..147).map(|n| format!("w{n}")).collect();
        let view = sample(json!({ "state": "member" }));
        let history = sample(json!({ "views": [{ "at": "1970-01-01T00:00:00Z", "crashed": names }] }));
        let health =
            Health::of(&view, &sample(json!({ "outdated": names })), &sample(json!({})), &history, 0);
        let text = problems_text(&health.problems, Paint(false));
        assert!(
            text.contains("147 members failed and have not come back: w0, w1, w2 and 144 more."),
            "{text}"
        );
        assert!(text.contains("And 142 more of this kind (outdated_seeds)."), "{text}");
        assert_eq!(text.matches('→').count(), 7, "{text}");
    }
}

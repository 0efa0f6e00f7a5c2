//! What `gms status` prints: the causes of the problems, or with `--verbose` all that the member found.
//!
//! The member has already judged the cluster, and this module lays out the text. *Voters* are the members
//! that count towards a majority.

use std::time::Duration;

use gms_api::{Diagnosis, Grade, Health, Outage, Warning};
use gms_core::roles::label;

use super::table::{MEMBERS_ONLY_LINE, vote_lines};
use super::{Paint, Tone, words};

/// The exit code of `gms status --without` if nothing would stop.
const NOTHING_STOPS: u8 = 0;
/// Its exit code if jobs or services would stop, but the cluster would keep its majority.
const WORK_STOPS: u8 = 1;
/// Advice on the timeout comes with a caution until all members have measured for an hour.
const OBSERVED_ENOUGH_MS: u64 = 3_600_000;

/// The word that a verdict begins with. Scripts match it.
pub(crate) const fn grade_word(grade: &Grade) -> (&'static str, Tone) {
    match grade {
        Grade::Healthy => ("healthy", Tone::Good),
        Grade::Starting => ("starting", Tone::Warn),
        Grade::NoMajority => ("no majority", Tone::Bad),
        _ => ("degraded", Tone::Warn),
    }
}

/// Each cause with its next step. Only a healthy cluster gets an overview, which would distract from them.
pub(crate) fn health_text(health: &Health, paint: Paint) -> String {
    let diagnosis = health.to_diagnosis();
    let mut out = headline(health, &diagnosis, paint);
    for (n, cause) in diagnosis.causes.iter().enumerate() {
        let mut lines = cause.details.clone();
        // The headline has already shown the first cause's summary.
        if n > 0 {
            lines.insert(0, cause.summary.clone());
        }
        if lines.is_empty() {
            out += &step(&cause.next, paint);
        } else {
            out += &advice(&lines.join("\n"), &cause.next, paint);
        }
    }
    out += &notes(&diagnosis.notes, paint);
    if !diagnosis.causes.is_empty() {
        if diagnosis.services.is_some() {
            out += "\n\n";
            out += service_line(&diagnosis).trim_end();
        }
        return out;
    }
    out += &format!("\n\ncluster      {}, view {}", health.cluster, health.view);
    if let Some(name) = &health.transport {
        out += &format!(", over {}", name.to_uppercase());
    }
    if let Some(timeout) = &health.member_timeout_ms {
        out += &format!(", timeout {:?}", timeout.to_duration());
    }
    let titled = |name: &String| match &health.coordinator {
        Some(coordinator) if coordinator == name => format!("{name} (coordinator)"),
        _ => name.clone(),
    };
    let voters = match &diagnosis.voters[..] {
        // A member outside a view can only count them.
        [] => health.quorum.seeds.to_string(),
        names => names.iter().map(titled).collect::<Vec<_>>().join(", "),
    };
    out += &format!("\nvoters       {voters}\n");
    // Spares are members that can take over a vote.
    if let Some(voters) = &health.voters {
        out += &format!("spares       {}\n", voters.spares);
    }
    out + &service_line(&diagnosis)
        + &job_lines(health)
        + &one_host_lines(&diagnosis)
        + &release_lines(health)
}

/// All counts, and each problem with all its cures.
pub(crate) fn health_details(health: &Health, paint: Paint) -> String {
    let (Health { draining, quorum, .. }, diagnosis) = (health, health.to_diagnosis());
    let margin = match quorum.may_lose {
        _ if health.health == Grade::NoMajority => String::from("waiting for a majority"),
        0 => String::from("none may fail"),
        n => format!("{n} may fail"),
    };
    let mut out = headline(health, &diagnosis, paint);
    out += &format!("\n\ncluster      {}, view {}\n", health.cluster, health.view);
    out += &service_line(&diagnosis);
    out += &job_lines(health);
    out += &format!("members      {}\n", health.members);
    out += &format!("coordinator  {}\n", health.coordinator.as_deref().unwrap_or("-"));
    if !draining.is_empty() {
        out += &format!("draining     {}\n", draining.join(", "));
    }
    let contact =
        format!("{} of {} in contact, {} needed, {margin}", diagnosis.voters_up, quorum.seeds, quorum.needed);
    out += &vote_lines(health.voters.as_ref(), &contact);
    out += &one_host_lines(&diagnosis);
    out += &detector_lines(health);
    out += &release_lines(health);
    for problem in &health.problems {
        out += &advice(&problem.what, &problem.next, paint);
    }
    out + &notes(&health.notes, paint)
}

fn headline(health: &Health, diagnosis: &Diagnosis, paint: Paint) -> String {
    let (word, tone) = grade_word(&health.health);
    paint.tone(tone, &format!("{word}: {}", diagnosis.headline))
}

fn service_line(diagnosis: &Diagnosis) -> String {
    diagnosis.services.as_ref().map_or_default(|summary| format!("services     {summary}\n"))
}

fn job_lines(health: &Health) -> String {
    let mut out = String::new();
    if health.members_only {
        out += MEMBERS_ONLY_LINE;
    }
    if !health.jobs.is_empty() {
        let jobs: Vec<_> = health.jobs.iter().map(|(state, count)| format!("{count} {state}")).collect();
        out += &format!("jobs         {}\n", jobs.join(", "));
    }
    match health.schedules.as_deref() {
        Some("restoring") => out += "schedules    restoring schedules from the voters\n",
        Some(state) => out += &format!("schedules    {}\n", state.replace('_', " ")),
        None => {}
    }
    out
}

/// What depends on a single host.
fn one_host_lines(diagnosis: &Diagnosis) -> String {
    diagnosis.one_host.iter().map(|phrase| ["one host     ", phrase, "\n"].concat()).collect()
}

fn release_lines(health: &Health) -> String {
    let mut out = format!("asked        {} (gms {})", health.asked, health.version);
    if health.builds.len() > 1 {
        let builds: Vec<_> =
            health.builds.iter().map(|(build, count)| format!("{build} ({count})")).collect();
        out += &format!("\nbuilds       {}: finish the upgrade (gms versions)", builds.join(", "));
    }
    out
}

/// The transport, the member timeout, and the measured advice on it.
fn detector_lines(health: &Health) -> String {
    let mut out = String::new();
    if let Some(name) = &health.transport {
        out += &format!("transport    {name}\n");
    }
    let Some(timeout) = &health.member_timeout_ms else { return out };
    out += &format!("timeout      {:?}", timeout.to_duration());
    let Some(it) = &health.timeout_advice else { return out + "\n" };
    out += &match it.shortest_ms.map(Duration::from_millis) {
        Some(shortest) => format!("; so far, {shortest:?} is the shortest with a margin of two\n"),
        None => "; none would have covered the worst delay\n".into(),
    };
    let [stall, delay] =
        [it.stall_ms, it.delay_ms].map(|ms| if ms < 1000 { format!("{ms} ms") } else { words::took(ms) });
    out += &format!(
        "worst        stall {stall} on {}, delay to a majority {delay} on {}\n",
        it.stall_at, it.delay_at
    );
    // Members have measured for different times. The units change at two minutes and at two hours.
    let [least, most] = [it.observed_by_all_ms, it.observed_ms].map(|ms| match ms / 1000 {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7200 => format!("{} min", seconds / 60),
        seconds => format!("{} h", seconds / 3600),
    });
    let span = if least == most { most } else { format!("{least} to {most}") };
    let is_brief = it.observed_by_all_ms < OBSERVED_ENOUGH_MS;
    let caution = if is_brief { "; wait a day before you shorten the timeout" } else { "" };
    out + &format!("observed     {span}, on {} of {} members{caution}\n", it.members, health.members)
}

/// What would happen without a host.
pub(crate) fn outage_text(outage: &Outage, paint: Paint) -> String {
    let host = &outage.host;
    let work = match (outage.stops.is_empty(), outage.stops_services.is_empty()) {
        (true, false) => "services",
        (false, false) => "jobs and services",
        (_, true) => "jobs",
    };
    let mut out = match outage.exit_code {
        _ if outage.stale => return paint.bad("no majority: the member asked can't tell; see gms status"),
        NOTHING_STOPS => paint.good(&format!("without {host}, nothing would stop")),
        WORK_STOPS => paint.warn(&format!("without {host}, {work} would stop")),
        _ => paint.bad(&format!("without {host}, the cluster would stop")),
    };
    for (heading, jobs) in [("would stop", &outage.stops), ("would move", &outage.moves)] {
        if !jobs.is_empty() {
            let jobs: Vec<_> = jobs.iter().map(|job| label(job)).collect();
            out += &format!("\n{heading}   {}", jobs.join(", "));
        }
    }
    if let Some(majority) = &outage.lost_majority {
        // `majority` names the condition that too few voters would meet.
        let lack = match majority.as_str() {
            "certificates" => "have valid certificates",
            "disks" => "store the schedules",
            "clocks" => "have right clocks",
            _ => "are in contact with each other",
        };
        let next = match &outage.voters {
            // Only one member may vote, so no other can take over.
            Some(voters) if voters.members.len() + voters.spares == 1 => "start more replicas that may vote",
            Some(_) => {
                "repair what gms status names; or stop that replica with SIGTERM, so that it hands over its vote"
            }
            // The voters are the fixed addresses in `--join`.
            None => "repair what gms status names, or add voters on other hosts",
        };
        out += &advice(&format!("Too few of the other voters {lack}."), next, paint);
    } else if !outage.stops.is_empty() {
        out += &advice("No other host can run them now.", "start, undrain or repair a standby", paint);
    }
    if !outage.stops_services.is_empty() {
        let what = format!("No other host serves {} now.", outage.stops_services.join(", "));
        out += &advice(
            &what,
            "start, undrain or repair that on another host; or accept it with gms drain",
            paint,
        );
    }
    out += &notes(&outage.notes, paint);
    if !outage.has_member {
        let next =
            "the members that its clients use count as lost voters; if one runs there, ask for its name";
        out += &advice(&format!("Note: No running member is called {host}."), next, paint);
    }
    out
}

fn notes(notes: &[Warning], paint: Paint) -> String {
    notes.iter().map(|it| advice(&format!("Note: {}", it.what), &it.next, paint)).collect()
}

/// A new paragraph, with the next step beneath it.
fn advice(what: &str, next: &str, paint: Paint) -> String {
    format!("\n\n{what}{}", step(next, paint))
}

fn step(next: &str, paint: Paint) -> String {
    format!("\n  {}", paint.dim(&format!("→ {next}")))
}

#[cfg(test)]
mod tests;

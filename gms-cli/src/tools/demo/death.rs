//! Runs one round of `gms demo`, and measures how fast the cluster drops failed members.
//!
//! The round starts real processes, and waits until they agree on a view. It then signals the *victims*, and
//! waits for a view without them. All times come from the members' trace files.

use std::collections::BTreeMap;
use std::time::Duration;

use gms_api::ViewSummary;
use gms_core::{Timestamp, clock};
use rustix::process::Signal;

use super::cluster::{Cluster, Seen};
use super::notice::Scene;
use super::plan::Plan;
use crate::args::Fault;
use crate::exit::Failure;
use crate::tools::diagram::{Mark, Sequence, Window, lanes};
use crate::trace::Line;

/// Beyond the protocol's own bounds, what a loaded machine may add before the demo gives up.
const PATIENCE: Duration = Duration::from_secs(20);
/// How long the last lines of a trace may take to reach the disk.
const TRACES_TAKE_MAX: Duration = Duration::from_secs(5);
/// What a diagram shows beyond the last survivor's view.
const DIAGRAM_MARGIN: Duration = Duration::from_millis(20);

/// The results of one round.
pub(super) struct Death {
    /// Who died.
    pub(super) victims: Vec<String>,
    /// The coordinator before the fault.
    pub(super) coordinator: String,
    /// The survivors' view.
    pub(super) view: Option<ViewSummary>,
    /// From the fault to each survivor's view without the victims.
    pub(super) took: Vec<(String, Duration)>,
    /// The view in which the last killed service went out.
    services_out_in: Option<u64>,
    /// How many view changes happened between the fault and `view`.
    pub(super) views: u64,
    /// Each frozen victim, with the times from SIGCONT until it learned of its removal, and until it rejoined.
    pub(super) back: Vec<(String, Option<Duration>, Option<Duration>)>,
    /// How the survivors noticed, as lines of the story.
    pub(super) noticed: Vec<String>,
    /// The sequence diagram of the messages after the fault.
    pub(super) sequence: Sequence,
    pub(super) fault: Fault,
    /// What went wrong.
    pub(super) problem: Option<String>,
}

/// Starts the cluster, injects the plan's fault, and measures the reaction.
pub(super) fn play(plan: &Plan, cluster: &mut Cluster) -> Result<Death, Failure> {
    let wait_limit = plan.member_timeout * 10 + PATIENCE;
    cluster.start(plan)?;
    cluster.story.started(plan)?;
    let is_whole = |seen: &BTreeMap<String, Seen>| {
        agreed(seen, |_| true).is_some_and(|v| v.members.len() == plan.members)
    };
    cluster.wait("one view of all members", wait_limit, is_whole)?;
    // Leave time for the first heartbeats, so that the fault hits a steady cluster.
    cluster.watch(plan.member_timeout * 2 / 5)?;
    // The first result of each service makes a view.
    cluster.wait("a steady cluster", wait_limit, is_whole)?;
    let before = agreed(&cluster.seen, |_| true)
        .ok_or_else(|| Failure::fault("the cluster was not steady before the fault"))?;
    cluster.seen.values_mut().for_each(Seen::start_round);
    cluster.story.agreed(&before.members)?;
    let coordinator = before.coordinator.clone();
    let victims = plan.choose(&coordinator, &before.members);
    cluster.story.failed(plan, &victims)?;
    let fault_at = inject_fault(plan, cluster, &victims)?;
    let survives = |name: &String| !victims.contains(name);
    wait_for_removal(plan, cluster, &victims, wait_limit)?;
    // Watch a little longer, to catch a wrong removal of a survivor.
    cluster.watch(plan.member_timeout / 5 + Duration::from_millis(100))?;
    let view = agreed(&cluster.seen, survives);
    let dead = if plan.fault == Fault::Service { &[] } else { &victims[..] };
    let problem = problem(&cluster.seen, dead, &before);
    let mut continued_at = None;
    if plan.fault == Fault::Stop {
        continued_at = Some(revive(cluster, &victims, wait_limit, plan.members)?);
    }
    let mut death = Death {
        coordinator,
        took: Vec::new(),
        services_out_in: cluster.seen.values().flat_map(|it| it.services_out.values().copied()).max(),
        views: view.as_ref().map_or_default(|view| view.view.saturating_sub(before.view)),
        view,
        back: Vec::new(),
        noticed: Vec::new(),
        sequence: Sequence { lanes: Vec::new(), rows: Vec::new() },
        fault: plan.fault,
        problem,
        victims,
    };
    let deadline = clock::now() + TRACES_TAKE_MAX;
    loop {
        cluster.transcript.finish()?;
        measure(&mut death, cluster.transcript.traces(), &before.members, fault_at, continued_at);
        // Members write their traces a moment after they report an event.
        if death.is_measured(before.members.len()) || clock::now() > deadline {
            break;
        }
        cluster.watch(Duration::from_millis(20))?;
    }
    let scene = Scene {
        traces: cluster.transcript.traces(),
        ring: &before.members,
        victims: &death.victims,
        fault_ns: fault_at.as_nanos(),
        member_timeout: plan.member_timeout,
    };
    death.noticed =
        if plan.fault == Fault::Service { death.followers() } else { scene.sentences(&death.took) };
    Ok(death)
}

fn wait_for_removal(
    plan: &Plan,
    cluster: &mut Cluster,
    victims: &[String],
    limit: Duration,
) -> Result<(), Failure> {
    if plan.fault == Fault::Service {
        let knows = |seen: &Seen| victims.iter().all(|it| seen.services_out.contains_key(it));
        return cluster
            .wait("all members to take the killed services out", limit, |seen| seen.values().all(knows));
    }
    let survives = |name: &String| !victims.contains(name);
    cluster.wait("all survivors to install one view without the victims", limit, |seen| {
        agreed(seen, survives).is_some_and(|v| v.members.iter().all(survives))
            // Only a frozen victim's process lives on.
            && (plan.fault == Fault::Stop || victims.iter().all(|v| seen[v].ended))
    })
}

/// The view of the members for which `of` holds, if all of them have the same.
fn agreed(seen: &BTreeMap<String, Seen>, of: impl Fn(&String) -> bool) -> Option<ViewSummary> {
    let mut views = seen.iter().filter(|(name, _)| of(name)).map(|(_, s)| s.view.as_ref());
    let first = views.next()??;
    views.all(|view| view == Some(first)).then(|| first.clone())
}

/// Sends the fault's signal to the victims, and returns when it did.
fn inject_fault(plan: &Plan, cluster: &mut Cluster, victims: &[String]) -> Result<Timestamp, Failure> {
    let (signal, word) = match plan.fault {
        Fault::Kill => (Signal::KILL, "is killed (SIGKILL)"),
        Fault::Service => (Signal::KILL, "has its service killed (SIGKILL)"),
        Fault::Abort => (Signal::ABORT, "aborts (SIGABRT)"),
        Fault::Hang | Fault::Stop => (Signal::STOP, "is stopped (SIGSTOP)"),
        Fault::Leave => (Signal::TERM, "is asked to leave (SIGTERM)"),
    };
    let at = clock::now();
    cluster.transcript.listen(at);
    for victim in victims {
        cluster.member(victim)?.signal(signal)?;
    }
    for victim in victims {
        cluster.transcript.mark(at, victim, word);
    }
    Ok(at)
}

/// Wakes frozen victims, and waits for a view of all `members`. Returns when it woke them.
fn revive(
    cluster: &mut Cluster,
    victims: &[String],
    wait_limit: Duration,
    members: usize,
) -> Result<Timestamp, Failure> {
    let at = clock::now();
    for victim in victims {
        cluster.member(victim)?.signal(Signal::CONT)?;
        cluster.transcript.mark(at, victim, "is continued (SIGCONT)");
    }
    cluster.wait(
        "the continued members to learn that they are out, and to join again",
        wait_limit,
        |seen| {
            victims.iter().all(|v| seen[v].excluded && seen[v].rejoined)
                && agreed(seen, |_| true).is_some_and(|view| view.members.len() == members)
        },
    )?;
    Ok(at)
}

/// Describes the first survivor that was removed, has exited, or has a view of the wrong size.
fn problem(seen: &BTreeMap<String, Seen>, victims: &[String], before: &ViewSummary) -> Option<String> {
    for (name, seen) in seen.iter().filter(|(name, _)| !victims.contains(name)) {
        if let Some(other) = seen.removed.iter().find(|removed| !victims.contains(removed)) {
            return Some(format!("{name} saw {other} removed, to which nothing had happened"));
        }
        let survivor_count = before.members.len() - victims.len();
        if seen.view.as_ref().is_none_or(|view| view.members.len() != survivor_count) {
            return Some(format!("{name} does not have the view of the {survivor_count} survivors"));
        }
        if seen.ended {
            return Some(format!("{name} ended, to which nothing had happened"));
        }
    }
    None
}

/// Takes times and the diagram from the traces.
fn measure(
    death: &mut Death,
    traces: &BTreeMap<String, Vec<Line>>,
    members: &[String],
    fault_at: Timestamp,
    continued_at: Option<Timestamp>,
) {
    // The time from `since` to the member's first matching event.
    let event_at = |name: &String, since: Timestamp, is: &dyn Fn(&Line) -> bool| {
        let mut lines = traces.get(name)?.iter().filter(|l| l.step == "event" && l.at_ns >= since.as_nanos());
        lines.find(|line| is(line)).map(|line| Duration::from_nanos(line.at_ns - since.as_nanos()))
    };
    let drops_victims = |line: &Line| {
        let lacks_victims = line.members.iter().all(|m| death.victims.iter().all(|v| v != m));
        let lacks_services = death.services_out_in.is_some_and(|view| line.view >= Some(view));
        line.event == "view_installed" && (lacks_victims || lacks_services)
    };
    let survivors = members.iter().filter(|name| !death.victims.contains(name));
    death.took = survivors
        .filter_map(|name| Some((name.clone(), event_at(name, fault_at, &drops_victims)?)))
        .collect();
    if let Some(at) = continued_at {
        let named = |word: &'static str| move |line: &Line| line.event == word;
        death.back = death
            .victims
            .iter()
            .map(|v| (v.clone(), event_at(v, at, &named("excluded")), event_at(v, at, &named("rejoined"))))
            .collect();
    }
    let last = death.last().unwrap_or_default();
    let to = fault_at + last + DIAGRAM_MARGIN;
    let window = Window { from_ns: fault_at.as_nanos(), to_ns: to.as_nanos(), zero_ns: fault_at.as_nanos() };
    let lanes = lanes(members, &death.victims);
    let lines: Vec<Vec<Line>> =
        lanes.iter().map(|name| traces.get(name).cloned().unwrap_or_default()).collect();
    let text = match death.fault {
        Fault::Kill => "killed (SIGKILL)",
        Fault::Service => "service killed (SIGKILL)",
        Fault::Abort => "aborted (SIGABRT)",
        Fault::Hang | Fault::Stop => "stopped (SIGSTOP)",
        Fault::Leave => "asked to leave (SIGTERM)",
    };
    let mark = |lane: &String| Mark { at_ns: fault_at.as_nanos(), lane: lane.clone(), text: text.to_owned() };
    let marks: Vec<Mark> = death.victims.iter().map(mark).collect();
    death.sequence = Sequence::build(&lanes, &lines, window, &marks);
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn only_removals_after_the_fault_are_a_problem() {
        let view = |members: &[&str]| -> ViewSummary {
            let view = serde_json::json!({ "view": 1, "token": 1, "digest": "", "coordinator": "m1", "members": members });
            serde_json::from_value(view).unwrap()
        };
        let removed = BTreeSet::from(["m2".to_owned()]);
        let m1 = Seen { view: Some(view(&["m1", "m2"])), removed, ..Seen::default() };
        let mut seen = BTreeMap::from([("m1".to_owned(), m1)]);
        let (victims, before) = (["m3".to_owned()], view(&["m1", "m2", "m3"]));
        assert!(problem(&seen, &victims, &before).is_some());
        seen.values_mut().for_each(Seen::start_round);
        assert_eq!(problem(&seen, &victims, &before), None);
    }
}

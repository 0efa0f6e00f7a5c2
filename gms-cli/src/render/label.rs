//! Turns a line of a protocol trace into a short label, for the arrows and notes of sequence diagrams.

use crate::trace::Line;

/// A message's name with the facts that matter to a reader.
pub(crate) fn label(line: &Line) -> String {
    let name = line.message.as_str();
    match name {
        "Heartbeat" => match line.answers.as_str() {
            "request" => String::from("Heartbeat (answers request)"),
            "accusation" => String::from("Heartbeat (answers accusation)"),
            _ => String::from("Heartbeat"),
        },
        "HeartbeatRequest" | "FinalCheckPassed" | "VerifyRequest" | "Fenced" | "Heard" | "Join" | "Leave"
        | "Remove" => {
            format!("{name}({})", line.member)
        }
        "NotYet" => format!("NotYet({}, {} ms)", line.member, line.left_ms),
        // No check has this id, which marks a watcher's hint (fd-43).
        "VerifyReply" if line.check == "ffffffffffffffff" => format!("DeathHint({})", line.member),
        "VerifyReply" => format!("VerifyReply({}: {})", line.member, line.finding),
        // The report is sent twice: as a datagram for speed, and by stream for reliability.
        "SuspectMembers" if line.channel == "stream" => {
            format!("SuspectMembers({}) by stream", line.members.join(", "))
        }
        "SuspectMembers" | "Fence" => format!("{name}({})", line.members.join(", ")),
        "Prepare" => format!("Prepare({})", change(line)),
        "Install" => format!("Install({})", change(line)),
        // These messages decide on the view that follows `base`.
        "Promise" => format!("Promise(view {})", line.base.unwrap_or(0) + 1),
        "Promised" | "Accepted" => format!("{name}(view {})", line.base.unwrap_or(0) + 1),
        "Refused" => format!("Refused({})", line.why.replace('_', " ")),
        "Installed" => format!("Installed(view {})", line.installed.unwrap_or(0)),
        "Unfinished" => format!("Unfinished({})", line.why),
        "ViewRequest" => format!("ViewRequest(holds {})", line.held.unwrap_or(0)),
        "JoinRefused" => format!("JoinRefused: {}", line.why),
        _ => name.to_owned(),
    }
}

fn change(line: &Line) -> String {
    format!("view {}{}", line.makes.unwrap_or(0), changed_members(line))
}

fn changed_members(line: &Line) -> String {
    let kinds = [
        ("joined", &line.joined),
        ("left", &line.left),
        ("crashed", &line.crashed),
        ("expelled", &line.expelled),
    ];
    let named = kinds.iter().filter(|(_, names)| !names.is_empty());
    named.map(|(kind, names)| format!(", {kind} {}", names.join(" "))).collect()
}

/// What an event or a connection says beside its member's lane; `None` where it is not worth a row.
pub(crate) fn note(line: &Line) -> Option<String> {
    match line.step.as_str() {
        "probe_done" => {
            let outcome = line.outcome.replace('_', " ");
            Some(format!("connection to {}: {outcome}", line.peer.as_deref().unwrap_or("?")))
        }
        "event" => event(line),
        _ => None,
    }
}

fn event(line: &Line) -> Option<String> {
    let member = &line.member;
    match line.event.as_str() {
        "member_suspected" if line.by == line.me => Some(format!("suspects {member}")),
        "member_quiet" => Some(format!("warns that {member} is quiet")),
        "member_heard" => Some(format!("hears {member} again")),
        "final_check_started" => Some(format!("final check of {member} begins")),
        "final_check_passed" => Some(format!("final check of {member}: alive")),
        "final_check_failed" => Some(format!("final check of {member}: {}", line.verdict)),
        "member_cleared" if line.by == line.me => Some(format!("clears {member}")),
        "view_installed" => {
            Some(format!("installs view {}{}", line.view.unwrap_or(0), changed_members(line)))
        }
        "rejoined" => Some(format!("is in view {} again", line.view.unwrap_or(0))),
        "joined" => Some(format!("joined in view {}", line.view.unwrap_or(0))),
        "excluded" => Some(format!("knows that it is not in view {}", line.view.unwrap_or(0))),
        "isolated" => Some(String::from("is isolated")),
        "connected" => Some(String::from("is connected again")),
        "quorum_lost" => Some(String::from("has lost the quorum")),
        "quorum_regained" => Some(String::from("has the quorum again")),
        "paused" => Some(format!("stood still for {} ms", line.for_ms.unwrap_or(0))),
        "stopped" => Some(format!("stopped: {}", line.reason.replace('_', " "))),
        _ => None,
    }
}

/// A sentence for the step, and the recipients if it sends a message. `None` for steps that only
/// repeat another, such as a received message.
pub(crate) fn step_sentence(line: &Line) -> Option<(Vec<String>, String)> {
    match line.step.as_str() {
        "event" => Some((Vec::new(), line.sentence.clone()?)),
        "sent" => Some((vec![line.peer.clone()?], label(line))),
        "probe_done" => {
            let outcome = line.outcome.replace('_', " ");
            Some((Vec::new(), format!("fresh connection to {}: {outcome}", line.peer.as_deref()?)))
        }
        _ => None,
    }
}

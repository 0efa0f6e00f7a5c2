//! `gms doctor`: reports who can run, pause or move the cluster's jobs.
//!
//! Every member accepts commands for all jobs, so one member with `--operators everyone` leaves them all open.

use gms_core::member::Access;
use gms_core::view::View;
use gms_net::accounts::Entrance;

use super::{Finding, Grade, member, settings};
use crate::args::{HttpAddr, RunArgs};
use crate::daemon::operators;

const ABOUT: &str = "operators";
const NEXT: &str = "set --operators GROUP there, in place of everyone";

/// Each member's name, and who can command it. Embedded members don't say, and have `None`.
pub(super) type Members = Vec<(String, Option<Access>)>;

pub(super) fn of_view(view: &View) -> Members {
    view.records().map(|member| (member.name.clone(), member.access())).collect()
}

/// Fetches the view over local HTTP. That needs no access to the cluster's key.
pub(super) async fn ask_member(args: &RunArgs) -> Option<gms_api::View> {
    gms_api::internal::peek_view(&member::client(args)?).await.ok()
}

pub(super) fn of_answer(view: gms_api::View) -> Members {
    let read = |word: String| match word.as_str() {
        "everyone" => Some(Access::Everyone),
        "clients" => Some(Access::Clients),
        "operators" => Some(Access::Operators),
        _ => None,
    };
    view.members.into_iter().map(|member| (member.name, member.access.and_then(read))).collect()
}

/// Names the members that accept commands from non-operators. This one counts by its settings until it has
/// joined.
pub(super) fn judge(args: &RunArgs, mut members: Members) -> Vec<Finding> {
    // Without these flags, the user may only be inspecting a cluster that this host will not join.
    let describes_member = members.is_empty() || args.name.is_some() || args.outside.operators.is_some();
    if let Ok(me) = settings::name(args)
        && members.iter().all(|(name, _)| *name != me)
        && describes_member
    {
        members.push((me, Some(operators::access(&args.outside))));
    }
    members.sort_by(|one, other| one.0.cmp(&other.0));
    // Where all members are open, that is on purpose.
    let has_operators = members.iter().any(|(_, access)| *access == Some(Access::Operators));
    let grade = if has_operators { Grade::Warning } else { Grade::Note };
    let (command_all, command) = if args.member.members_only {
        ("give commands", "give commands")
    } else {
        ("command all jobs", "command jobs")
    };
    let kinds = [
        (Access::Everyone, format!("every local user can {command_all} on")),
        (Access::Clients, format!("every client that may take a role can also {command_all} on")),
    ];
    let finding = |(kind, what): (Access, String)| {
        let names: Vec<_> = members.iter().filter(|it| it.1 == Some(kind)).map(|it| it.0.as_str()).collect();
        (!names.is_empty()).then(|| Finding::new(grade, ABOUT, format!("{what} {}", names.join(", ")), NEXT))
    };
    let mut findings: Vec<_> = kinds.into_iter().filter_map(finding).collect();
    if findings.is_empty() && has_operators {
        let seen =
            if members.len() == 1 { members[0].0.clone() } else { format!("all {} members", members.len()) };
        findings.push(Finding::ok(ABOUT, format!("only operators can {command} on {seen}")));
    }
    findings
}

/// Reports where a member with these settings, in this process's place, could not recognise its operators.
pub(super) fn blindness(args: &RunArgs) -> Vec<Finding> {
    let outside = &args.outside;
    let Ok(accounts) = operators::accounts(outside) else { return Vec::new() };
    let port = if let HttpAddr::At(addr) = outside.http { Some(addr) } else { None };
    if port.is_some() && outside.http_secret.is_some() {
        return Vec::new();
    }
    let port = port.filter(|addr| addr.ip().to_canonical().is_loopback()).map(|_| Entrance::Port);
    let socket = outside.socket.as_ref().map(|_| Entrance::Socket);
    let finding = |at| {
        let (what, next) = gms_http::daemon::blindness(at, accounts.operators())?;
        Some(Finding::new(Grade::Warning, ABOUT, what, next))
    };
    port.into_iter().chain(socket).filter_map(finding).collect()
}

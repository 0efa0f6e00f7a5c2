//! `gms view`: the cluster as one member sees it.

use gms_api::client::{Client, Error};
use gms_api::convert::variant_name;
use gms_api::internal::{peek_view, some};
use gms_api::{Member, State, View};

use super::watch::watch;
use crate::args::{Listing, ViewArgs};
use crate::exit::{Code, Failure};
use crate::render::{Layout, as_heard, member_status, show, status_cell, view_text};
use crate::{output, remote};

pub(crate) fn command(args: &ViewArgs) -> Result<Code, Failure> {
    let args = &args.list;
    let member = remote::reader(&args.at)?;
    let filtered = |mut view: View| {
        if !args.json {
            view.members = as_heard(&view, &view.members);
        }
        view.members.retain(|member| is_selected(args, member));
        show(&view, args.json, |view, paint| view_text(view, Layout::of_stdout(), paint))
    };
    if args.watch {
        return watch(&member, args.json, || {
            let view = member.ask(cluster_view)?;
            Ok(((view.digest.clone(), member_facts(&view)), filtered(view)))
        });
    }
    let view = member.ask(cluster_view)?;
    // Exit code 6 tells scripts not to rely on what was printed.
    let code = if matches!(view.state, State::Isolated | State::Unknown(_)) {
        Code::Isolated
    } else {
        Code::Success
    };
    if let Some(why) = explain_no_name(args, &view.members) {
        output::complain(&why);
    }
    output::line(&filtered(view))?;
    Ok(code)
}

/// Returns the view without held members. The first request has the member test its links, to show who is quiet.
async fn cluster_view(client: &Client) -> Result<View, Error> {
    let view = client.view().await?;
    if view.members_only { peek_view(client).await } else { Ok(view) }
}

pub(super) fn is_selected(args: &Listing, member: &Member) -> bool {
    // `--status` matches the table's detailed status, and also the coarser one in JSON, which scripts rely on.
    // The state of any service counts too.
    let has_status = |word: &str| {
        let is_in_a_service = member.services.iter().any(|it| it.state.as_str() == word);
        is_in_a_service
            || [member.status.as_str(), member_status(member), &status_cell(member)].contains(&word)
    };
    args.status.map(variant_name).is_none_or(has_status)
        && args.name.as_ref().is_none_or(|name| name.is_match(&member.name))
}

/// Says which names there are, if `--name` matches none of them.
pub(super) fn explain_no_name(args: &Listing, members: &[Member]) -> Option<String> {
    let pattern = args.name.as_ref()?;
    if members.is_empty() || members.iter().any(|it| pattern.is_match(&it.name)) {
        return None;
    }
    Some(format!(
        "no name matches {pattern}: the members are {}",
        some(members.iter().map(|it| it.name.clone()))
    ))
}

/// The facts that `--watch` compares to detect a change. They exclude measurements, and the view's number,
/// which also rises when a client takes a lock.
fn member_facts(view: &View) -> (State, Vec<Member>) {
    (view.state.clone(), view.members.iter().map(gms_api::internal::without_measurements).collect())
}

#[cfg(test)]
mod tests {
    use gms_api::testing::sample;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_new_view_alone_changes_no_member() {
        let facts = |view: u64, zone: &str| {
            let member = json!({ "silent_for_ms": view, "tags": { "zone": zone } });
            member_facts(&sample(json!({ "view": view, "members": [member] })))
        };
        assert_eq!(facts(1, "a"), facts(2, "a"));
        assert_ne!(facts(1, "a"), facts(2, "b"));
    }
}

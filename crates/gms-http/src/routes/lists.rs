//! Long-polling routes for the list of all members, and for the *serving list*: those that should get
//! requests.
//!
//! A *follower*, such as a load balancer, sends the version that it has, and waits for another. The serving
//! list depends on the follower's previous one. So its version encodes its members, and the server needs no
//! state.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, StreamExt as _};
use gms_api::convert;
use gms_api::internal::{FORMING, filter_by_tags, list_or_stale, listed_in, narrow, shrinks_by_restart};
use gms_api::{MemberList, MembersQuery, ServingQuery};
use gms_core::event::{MemberRow, MemberStatus};
use gms_core::followers::{PARTIAL, Shown};
use gms_core::member::{entry_in, has_service, service_in};
use gms_core::view::{View, ViewId, ViewMember};
use gms_core::{Member, MemberChange, MemberId};
use tokio::time::{Instant, timeout_at};

use super::call::Call;
use super::queries;
use crate::app::App;
use crate::problem::Problem;

/// How long a request waits for another list, unless it sets `wait_ms`.
const WAIT_DEFAULT_MS: u64 = 5_000;
const WAIT_MAX_MS: u64 = 60_000;
/// How often a waiting request looks for suspicions, which the stream of changes lacks.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How many changes share one look at the list. A new stream begins with one for each member.
const CHANGES_MAX: usize = 1024;

const QUERY_ADVICE: &str = "send tag=KEY=VALUE,KEY=VALUE, after=VERSION and wait_ms=MILLISECONDS, each once";

/// Which of the members with the query's tags a follower wants.
#[derive(Clone, Copy)]
enum Wanted {
    All,
    Serving,
}

pub(super) async fn members(call: Call<MembersQuery>) -> Result<MemberList, Problem> {
    let query = call.query(QUERY_ADVICE)?;
    let app = call.into_app();
    wait(&app, query, Wanted::All).await
}

pub(super) async fn serving(call: Call<ServingQuery>) -> Result<MemberList, Problem> {
    // Both queries have the same fields.
    let call = call.taking::<MembersQuery>();
    let query = call.query(QUERY_ADVICE)?;
    let app = call.into_app();
    wait(&app, query, Wanted::Serving).await
}

/// Answers once the list differs from the follower's.
async fn wait(app: &App, query: MembersQuery, wanted: Wanted) -> Result<MemberList, Problem> {
    let tags = queries::filter(query.tag.as_deref())?;
    let end =
        Instant::now() + Duration::from_millis(query.wait_ms.unwrap_or(WAIT_DEFAULT_MS).min(WAIT_MAX_MS));
    // The members of the follower's previous list.
    let listed = listed_in(query.after.as_deref().unwrap_or_default());
    let changes = stream::iter(app.control.watch_members()).flatten();
    // `pending` keeps the loop from spinning once the changes have ended.
    let mut changes = changes.ready_chunks(CHANGES_MAX).chain(stream::pending()).boxed();
    let mut pool = Pool { tags: &tags, known: BTreeMap::new() };
    loop {
        let (view, records) = match wanted {
            Wanted::All => followed_view(app).await?,
            Wanted::Serving => pool_view(app, &tags).await?,
        };
        let mut list = list_or_stale(&view, query.stale_of.as_deref()).map_err(|why| unknown(&why))?;
        if list.forming {
            return Err(unknown(FORMING));
        }
        if query.after.as_ref().is_some_and(|version| shrinks_by_restart(&list, version)) {
            return Err(unknown(PARTIAL));
        }
        match (wanted, records) {
            (Wanted::Serving, Some(view)) => {
                narrow(&mut list, &tags, app.control.choose_serving(view, &tags, &listed))
            }
            _ => filter_by_tags(&mut list, &tags),
        }
        if list.awaited && !listed.is_empty() {
            return Err(unknown(&list.warning.unwrap_or_default()));
        }
        if query.after.as_ref() != Some(&list.version) || Instant::now() >= end {
            return Ok(list);
        }
        let next_change = async {
            while let Some(changes) = changes.next().await {
                let of_pool = changes.into_iter().filter(|change| pool.is_touched_by(change)).count();
                if of_pool > 0 || matches!(wanted, Wanted::All) {
                    break;
                }
            }
        };
        let _ = timeout_at(end.min(Instant::now() + POLL_INTERVAL), next_change).await;
    }
}

/// Tells the changes of one pool from those of the members' other services.
struct Pool<'a> {
    tags: &'a [(String, String)],
    known: BTreeMap<MemberId, Arc<Member>>,
}

impl Pool<'_> {
    /// Call it with each change, in order.
    fn is_touched_by(&mut self, change: &MemberChange) -> bool {
        let (MemberChange::Added(new) | MemberChange::Updated(new)) = change else { return true };
        let old = self.known.insert(new.id, Arc::clone(new));
        // An update with the same tags may announce a leave.
        let Some(old) = old.filter(|old| old.tags != new.tags) else { return true };
        let facts = |member| entry_in(member, self.tags).map(|entry| (entry.tags.clone(), entry.drains));
        facts(&old) != facts(new)
    }
}

/// Like [`followed_view`], but without the warnings and the members that lack the pool's service. So its cost
/// grows with the pool.
async fn pool_view(
    app: &App,
    tags: &[(String, String)],
) -> Result<(gms_api::View, Option<Arc<View>>), Problem> {
    let service = service_in(tags);
    let status = match service {
        Some(service) => app.pool_status(service).await?,
        None => app.status().await?,
    };
    let me = status.me.id;
    // A view describes this member by its row.
    let keeps = |member: &Member| member.id == me || service.is_none_or(|name| has_service(member, name));
    let local = app.state_of(status, Vec::new());
    Ok(with_held(local.view, local.status.view, app.control.member_list().shown(), keeps))
}

/// Returns the view as followers get it, with the members that are held for them, and its records.
pub(super) async fn followed_view(app: &App) -> Result<(gms_api::View, Option<Arc<View>>), Problem> {
    let local = app.present_state().await?;
    Ok(with_held(local.view, local.status.view, app.control.member_list().shown(), |_| true))
}

/// Gives `view` the members that are `shown` to followers, if it `keeps` them. `records` is the core's form of that view.
fn with_held(
    mut view: gms_api::View,
    records: Option<Arc<View>>,
    shown: &Shown,
    keeps: impl Fn(&Member) -> bool,
) -> (gms_api::View, Option<Arc<View>>) {
    // The status may be a step ahead of the roster, which then still has the former cluster's list. A follower
    // would take that for the new cluster with everybody back, and go on to accept its partial lists.
    //= docs/protocol.md#fd-41
    let is_of_this_cluster = |list: &View| records.as_ref().is_some_and(|it| it.cluster() == list.cluster());
    let has_own_list = view.members_only || shown.list.as_deref().is_some_and(is_of_this_cluster);
    if !has_own_list || records.is_none() {
        return (view, records);
    }
    // For the same reason, the status may lack members that are about to be held.
    let Some(list) = &shown.list else {
        view.stale = Some(true);
        return (view, records);
    };
    let mut rows: BTreeMap<_, _> = view.members.drain(..).map(|it| (it.id.clone(), it)).collect();
    let row = |it: &ViewMember| rows.remove(&it.member.id.to_string()).unwrap_or_else(|| held_row(list, it));
    view.members = list.members().iter().filter(|it| keeps(&it.member)).map(row).collect();
    convert::mark_shown(&mut view.members, shown);
    view.partial = shown.partial.map(|id| id.to_string());
    (view, Some(Arc::clone(list)))
}

/// Describes a member outside the view. It counts as alive, because a follower may filter by that.
pub(super) fn held_row(list: &View, held: &ViewMember) -> gms_api::Member {
    unmeasured(Some(list), &held.member, held.joined_in)
}

/// Describes a member by its record alone.
pub(super) fn unmeasured(list: Option<&View>, member: &Member, joined_in: ViewId) -> gms_api::Member {
    let row = MemberRow {
        member: member.clone(),
        joined_in,
        status: MemberStatus::Alive,
        silent_for: Duration::ZERO,
        watched_by: None,
        rtt: None,
        loss_in: 0.0,
        loss_out: 0.0,
    };
    convert::member(list, &row)
}

/// The 503 answer that tells a follower to keep its last list.
pub(super) fn unknown(why: &str) -> Problem {
    let problem = Problem::unavailable(format!("{why}: keep your last list, and ask again"));
    Problem { reason: Some(why.into()), ..problem.with_code("list_unknown") }
}

#[cfg(test)]
mod tests {
    use gms_api::testing::alone;
    use gms_core::member::{ClusterId, Endpoint};
    use gms_core::view::Founding;

    use super::*;

    #[test]
    //= docs/protocol.md#fd-41
    fn a_new_cluster_does_not_get_the_members_of_the_former_one() {
        let status = alone();
        let current = status.view.clone().unwrap();
        let names = |cluster| {
            let founding = Founding {
                cluster,
                cluster_name: "test".into(),
                timing: current.timing().clone(),
                epoch: 1,
                seeds: current.seeds().clone(),
                founder: status.me.id,
            };
            let endpoint = Endpoint::single(([127, 0, 0, 2], 7790).into());
            let held = Member::new(MemberId::from_bytes([2; 16]), "m2", endpoint);
            let mut shown = Shown::default();
            shown.list = Some(Arc::new(View::founding(founding, vec![status.me.clone(), held]).unwrap()));
            let (view, _) =
                with_held(convert::view("test", &status, &[]), status.view.clone(), &shown, |_| true);
            Vec::from_iter(view.members.into_iter().map(|it| it.name))
        };
        assert_eq!(names(current.cluster()), ["m1", "m2"]);
        assert_eq!(names(ClusterId::from_bytes([1; 16])), ["m1"]);
    }
}

//! What only the project's own crates may use. Any release may change or remove it.
//!
//! A public item is a promise, even if the documentation hides it. So an item that the program, the
//! HTTP API or the simulator needs, and users don't, is exported here and nowhere else.

pub use crate::engine::rejoin::FLAPS_WITHIN;
pub use crate::engine::seat_guard::wait_for_seed_name;
pub use crate::engine::shutdown::Shutdown;
pub use crate::event::status::Delays;
pub use crate::followers::list::MemberList;
pub use crate::followers::news::{
    ServiceNews, check_result, drain_change, new_check_result, new_drain, service_news,
};
pub use crate::followers::serving::{Choice, PARTIAL, RECENT, Service, keeps_gray, service_key, services_of};
pub use crate::followers::{Gray, Shown};
pub use crate::member::services::{
    HEALTH_TAG, SERVICE_TAG, UNCHECKED_TAG, entry_in, has_service, is_services_tag, named_service,
    named_services, service_in,
};
pub use crate::membership::replicas::advice::{DEAD_END, bootstrap_advice};
pub use crate::membership::replicas::discovery::Listing;
pub use crate::membership::replicas::lookups::{LOOKUP_TIMEOUT, LookupWork};
pub use crate::membership::replicas::order::OrderRequest;
pub use crate::membership::replicas::report::{
    BootstrapError, BootstrapProgress, Census, Doubts, LoopbackName, Meeting, Outsiders, ReplicaReport, Wait,
};
pub use crate::membership::replicas::reunion::obstacle::Obstacle;
pub use crate::membership::replicas::voters::choice::Electorate;
pub use crate::membership::replicas::{ReplicaSetup, Reunite, VOTERS_DEFAULT, VOTERS_MAX, members_only_name};
pub use crate::model::identity::is_one_host;
#[cfg(feature = "runtime")]
pub use crate::platform::IS_LINUX;
#[cfg(feature = "runtime")]
pub use crate::runtime::address::advertise::choose_address;
#[cfg(feature = "runtime")]
pub use crate::runtime::address::host_name::HostName;
#[cfg(feature = "runtime")]
pub use crate::runtime::address::resolve::is_unanswered;
#[cfg(feature = "runtime")]
pub use crate::runtime::address::sources::TwoSources;
#[cfg(feature = "runtime")]
pub use crate::runtime::state_dir::check_permissions as check_state_dir;
pub use crate::seeds::founders::Founders;
pub use crate::seeds::join::{Join, parse_join};
pub use crate::seeds::personal::{Mode, Origin};
pub use crate::wire::roles::words::{Mistake, RUNS_AS};

use crate::diagnosis::PeerReport;
#[cfg(feature = "runtime")]
use crate::diagnosis::{Advice, JoinCause, OwnSettings};
use crate::roles::{RoleChange, RoleMark};
use crate::seeds::{SeedList, SeedName};
use crate::view::lift::ClusterChange;
use crate::{Member, View};

/// Whether a member runs a release that is too old to share a cluster with this build.
pub fn is_unsupported(member: &Member) -> bool {
    member.is_unsupported()
}

/// Returns the personal seat of a replica that has drawn this random number.
pub fn personal_seat(random: u64) -> SeedName {
    SeedName::personal(random)
}

/// Whether a seat belongs to a replica, and not to an address. Users need never see such a name.
pub fn is_personal(seat: &SeedName) -> bool {
    seat.is_personal()
}

/// Undoes [`members_only_name`]. Returns `None` for any other cluster's name.
pub fn plain_name(name: &str) -> Option<&str> {
    crate::config::plain_name(name)
}

/// Returns who chooses the voters of a list.
pub fn mode(list: &SeedList) -> Mode {
    list.mode()
}

/// Returns where a list comes from.
pub fn origin(list: &SeedList) -> Origin {
    list.origin()
}

/// Whether a full disk can store this list, if it has stored one before.
pub fn reuses_disk_space(list: &SeedList) -> bool {
    list.reuses_disk_space()
}

/// Returns the target for `step_seeds` that makes all seats personal.
pub fn automatic_seeds() -> SeedList {
    SeedList::placeholder()
}

/// Returns who could vote, if any seat of the cluster is personal.
pub fn electorate(view: &View) -> Option<Electorate<'_>> {
    view.seeds().has_personal_seat().then(|| Electorate::of(view))
}

/// Whether a replica has `--trust-dns`. Returns `None` for a member that is no replica.
pub fn trusts_dns(member: &Member) -> Option<bool> {
    Some(member.replica()?.trusts_dns)
}

/// Whether a job's state comes from a line of a crontab.
pub const fn is_from_crontab(mark: &RoleMark) -> bool {
    mark.is_from_crontab()
}

/// Returns the first row of a change that lifts its cluster's tokens to `epoch`.
pub fn lift_row(epoch: u64) -> RoleChange {
    ClusterChange::Lift { epoch }.encode()
}

/// Returns the records of `view` that may differ in `other`, without comparing all of them.
pub fn records_apart_from<'a>(view: &'a View, other: &'a View) -> impl Iterator<Item = &'a Member> {
    view.records_apart_from(other)
}

/// Has a member advertise the address of a host name, and follow it. Set no other address to advertise.
#[cfg(feature = "runtime")]
pub fn advertise_name(builder: crate::Builder, name: HostName) -> crate::Builder {
    builder.advertise_name(name)
}

/// Lets a member without a state directory keep its state below `folder`, if that is possible.
#[cfg(feature = "runtime")]
pub fn state_home(builder: crate::Builder, folder: std::path::PathBuf) -> crate::Builder {
    builder.state_home(folder)
}

/// Returns who must take part in founding a cluster, by the settings and the disk of a voter bound to `bound`.
///
/// # Errors
///
/// Says what to do if its list is too short to found one.
#[cfg(feature = "runtime")]
pub fn founders(builder: &crate::Builder, bound: std::net::SocketAddr) -> Result<Founders, Advice> {
    builder.founders(bound)
}

/// Returns `list` as a view with this token would have decided it.
pub fn decided_by(list: &SeedList, token: crate::Token) -> SeedList {
    list.decided_by(token)
}

/// Whether an engine would know after this incarnation that its list of voters has worked.
pub fn has_proven_list(engine: &crate::engine::Engine) -> bool {
    engine.node().has_proven_list()
}

/// Returns the names that a node needs resolved, beside those of its list and its `--join`.
pub fn unpolled_names(node: &crate::protocol::Node) -> impl Iterator<Item = &SeedName> {
    node.unpolled_names()
}

/// Returns a member's worst delays of the last day.
#[cfg(feature = "runtime")]
pub fn delays(gms: &crate::Gms) -> Option<Delays> {
    gms.delays()
}

/// Returns the status with rows only for this member and those that have `service`.
///
/// # Errors
///
/// The member has stopped.
#[cfg(feature = "runtime")]
pub async fn pool_status(
    gms: &crate::Gms,
    service: String,
) -> Result<crate::event::Status, crate::CommandError> {
    gms.pool_status(service).await
}

/// Returns which members of `view` with these tags serve. `listed` has the keys of the follower's last list.
#[cfg(feature = "runtime")]
pub fn choose_serving(
    gms: &crate::Gms,
    view: std::sync::Arc<View>,
    tags: &[(String, String)],
    listed: &[u32],
) -> Choice {
    gms.choose_serving(view, tags, listed)
}

/// Starts or ends an operator's drain of a member, or of one of its services. It outlasts a crash.
///
/// # Errors
///
/// The member has no such service, or can't make requests now.
#[cfg(feature = "runtime")]
pub fn order_drain(
    gms: &crate::Gms,
    service: Option<String>,
    drains: bool,
) -> impl Future<Output = Result<(), crate::CommandError>> {
    gms.order_drain(service, drains)
}

/// Returns a stream that also reports the leaves that no view shows yet.
#[cfg(feature = "runtime")]
pub fn watch_leavers(gms: &crate::Gms) -> crate::MemberStream {
    gms.watch_members().keep_last().with_leavers()
}

/// Whether a member has flapped, and so takes no role from a steady owner yet.
pub fn is_damped(member: &Member) -> bool {
    member.is_damped()
}

/// Returns what an engine shows its followers.
pub fn shown_by(engine: &crate::engine::Engine) -> &std::sync::Arc<Shown> {
    &engine.node().roster.shown
}

/// Returns what an engine knows of its peers.
pub fn peer_report_of(engine: &crate::engine::Engine) -> PeerReport {
    engine.node().peer_report()
}

/// Returns what a running member knew of its peers when it was last asked for its status.
#[cfg(feature = "runtime")]
pub fn peer_report(gms: &crate::Gms) -> PeerReport {
    gms.peer_report()
}

/// Returns a running member's list, without counting as a follower of it.
#[cfg(feature = "runtime")]
pub fn member_list(gms: &crate::Gms) -> MemberList {
    gms.member_list()
}

/// Whether followers kept an earlier incarnation of `joiner` in service until it came.
#[cfg(feature = "runtime")]
pub fn was_held_for(gms: &crate::Gms, joiner: &Member) -> bool {
    gms.was_held_for(joiner)
}

/// Adds early warnings to `events`, without counting as a follower of the list.
#[cfg(feature = "runtime")]
pub fn peek_quiet_events(events: crate::EventStream) -> crate::EventStream {
    events.peek_quiet()
}

/// Whether anyone follows or polls a member's list.
#[cfg(feature = "runtime")]
pub fn is_followed(gms: &crate::Gms) -> bool {
    gms.is_followed()
}

/// Returns how much longer a removed member waits before it rejoins.
#[cfg(feature = "runtime")]
pub fn rejoin_wait(gms: &crate::Gms) -> Option<std::time::Duration> {
    gms.rejoin_wait()
}

/// Whether a member runs with `--members-only`.
#[cfg(feature = "runtime")]
pub fn is_members_only(gms: &crate::Gms) -> bool {
    gms.is_members_only()
}

/// Returns the name of a member's transport.
#[cfg(feature = "runtime")]
pub fn transport_name(gms: &crate::Gms) -> &'static str {
    gms.transport_name()
}

/// Returns the settings with which a member compares other processes' answers.
#[cfg(feature = "runtime")]
pub fn own_settings(gms: &crate::Gms) -> OwnSettings {
    gms.own_settings()
}

/// Explains a member's event `Waiting`, unless it is a replica that logs its wait by itself.
#[cfg(feature = "runtime")]
pub fn why_outside(
    gms: &crate::Gms,
    search: &crate::event::Search,
    refusal: Option<&crate::event::JoinRefusal>,
) -> Option<(JoinCause, String)> {
    gms.why_outside(search, refusal)
}

/// Returns what a replica waits for or has noticed, or `None` for any other member.
#[cfg(feature = "runtime")]
pub fn replica_report(gms: &crate::Gms) -> Option<ReplicaReport> {
    gms.replica_report()
}

/// Gives or renews an operator's order to found a cluster, and says how far it has come.
#[cfg(feature = "runtime")]
pub fn order_bootstrap(
    gms: &crate::Gms,
    request: OrderRequest,
) -> impl Future<Output = Result<BootstrapProgress, BootstrapError>> {
    gms.order_bootstrap(request)
}

/// Returns the name by which the runtime's warnings call a seat.
pub fn shown_seat(seat: &crate::event::SeedRow) -> SeedName {
    seat.name.shown(seat.member.as_deref())
}

/// Tags as text.
pub mod tags {
    pub use crate::member::tags::{check, explain_no_match, parse_filter, parse_one, parse_setting};
}

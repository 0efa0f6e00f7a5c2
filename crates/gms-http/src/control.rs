//! The trait through which HTTP handlers use the running member, so that tests can substitute a fake.
//!
//! Most methods forward to [`Gms`], which documents them. A *role* is a job, lock or shard with one owner at
//! a time, a *turn* is one period of ownership, and a *claim* is a client's request for a role.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use gms_core::diagnosis::PeerReport;
use gms_core::event::{Delays, State, Status, StopReason, Warning};
use gms_core::evidence::Verdict;
use gms_core::followers::{MemberList, PoolChoice};
use gms_core::member::MemberId;
use gms_core::metrics::Metrics;
use gms_core::replicas::{BootstrapProgress, OrderRequest, ReplicaReport};
use gms_core::roles::{ClaimRequest, ClaimState, Order, Progress, StoppedTurn};
use gms_core::seeds::{BootstrapError, Bootstrapped, SeedChange, SeedList, SeedName, SeedProgress};
use gms_core::transport::CertificateStatus;
use gms_core::view::View;
use gms_core::wire::WireVersion;
use gms_core::{
    AskError, ClaimError, ClientClaim, ClientSession, CommandError, Drains, ForgetError, Gms, MoveError,
    OrderError, SeedsError, Stats, Token,
};
use tokio::time::{sleep, timeout};

/// How long a member that is told to leave waits for the end of its work: longer than `--stop-timeout` unless that was changed.
const HANDOVER_MAX: Duration = Duration::from_secs(15);

/// A running member, as the HTTP interface sees it.
#[async_trait]
pub(crate) trait Control: Send + Sync + 'static {
    /// Its account of itself, asked from the protocol's loop.
    async fn status(&self) -> Result<Status, CommandError>;
    /// The same, with rows only for itself and the members that have `service`.
    async fn pool_status(&self, service: String) -> Result<Status, CommandError>;
    /// What needs an operator.
    async fn warnings(&self) -> Result<Vec<Warning>, CommandError>;
    /// Its newest view, without waiting for the protocol's loop.
    fn view(&self) -> Option<Arc<View>>;
    /// Its state, in the same way.
    fn state(&self) -> State;
    /// Its counters.
    fn stats(&self) -> Stats;
    /// What it shows its followers. Reading this does not count as following.
    fn member_list(&self) -> MemberList {
        MemberList::default()
    }
    /// What it knew of its peers at the last call of `status`.
    fn peer_report(&self) -> PeerReport {
        PeerReport::default()
    }
    /// Notes that a client may route requests by its list.
    fn note_follower(&self) {}
    /// The metrics of early warnings and reunions.
    fn more_metrics(&self) -> Metrics {
        Metrics(Vec::new())
    }
    /// The certificates of its transport.
    fn certificate_status(&self) -> Option<CertificateStatus> {
        None
    }
    /// The changes to its member list, with those of quietness. The stream counts as a follower.
    fn watch_members(&self) -> Option<gms_core::MemberStream> {
        None
    }
    /// The same without quietness, so this stream is no follower.
    fn watch_leavers(&self) -> Option<gms_core::MemberStream> {
        None
    }
    /// The members of a view that should get requests, given a pool's tags and the follower's last list.
    fn choose_serving(&self, _: Arc<View>, _: &[(String, String)], _: &[u32]) -> PoolChoice {
        PoolChoice::default()
    }
    /// Its worst delays of the last day.
    fn delays(&self) -> Option<Delays> {
        None
    }
    /// What it waits for or has noticed, if it is a replica.
    fn replica_report(&self) -> Option<ReplicaReport> {
        None
    }
    /// Whether it keeps only a member list.
    fn is_members_only(&self) -> bool {
        false
    }
    /// The name of its transport.
    fn transport_name(&self) -> Option<&'static str> {
        None
    }
    /// How much longer it waits before it rejoins.
    fn rejoin_wait(&self) -> Option<Duration> {
        None
    }
    /// Accuses a member.
    async fn suspect(&self, member: MemberId, reason: String) -> Result<(), CommandError>;
    /// Checks a member.
    async fn check(&self, member: MemberId) -> Result<Verdict, CommandError>;
    /// Has a member removed.
    async fn remove(&self, member: MemberId, reason: String) -> Result<(), CommandError>;
    /// Has one seed added or removed.
    async fn change_seeds(&self, change: SeedChange, confirmed: Vec<SeedName>) -> Result<(), SeedsError>;
    /// Takes the next step towards a seed list.
    async fn step_seeds(&self, seeds: &SeedList, confirmed: &[SeedName]) -> Result<SeedProgress, SeedsError>;
    /// Goes on without seeds that are permanently lost.
    async fn recover(&self, lost: Vec<SeedName>) -> Result<(), SeedsError>;
    /// Starts a cluster of replicas, unless one works.
    async fn bootstrap(&self) -> Result<Bootstrapped, BootstrapError> {
        Err(BootstrapError::FixedSeeds)
    }
    /// Takes one step of that.
    async fn order_bootstrap(&self, _: OrderRequest) -> Result<BootstrapProgress, BootstrapError> {
        Err(BootstrapError::FixedSeeds)
    }
    /// Changes some tags, and returns all.
    async fn change_tags(
        &self,
        set: Vec<(String, String)>,
        remove: Vec<String>,
    ) -> Result<Vec<(String, String)>, CommandError>;
    /// Has a role handed over to a member.
    async fn move_role(&self, role: String, to: MemberId) -> Result<(), MoveError>;
    /// Accepts that a job has one host.
    async fn forget_standbys(&self, role: String) -> Result<(), ForgetError>;
    /// Drops a job that nobody asks for.
    async fn forget_role(&self, role: String) -> Result<(), ForgetError>;
    /// Gives a scheduled job an order, and waits for the view that has it.
    async fn order(&self, role: String, order: Order) -> Result<Progress, OrderError>;
    /// Starts or ends the drain of one service, or else of the member.
    async fn drain(&self, service: Option<String>, drains: bool) -> Result<Drains, CommandError>;
    /// Keeps the cluster at a wire version, or lets it use the newest again.
    async fn limit_wire_version(&self, newest: Option<WireVersion>) -> Result<(), CommandError>;
    /// Opens a claim for a client.
    async fn claim(&self, request: ClaimRequest) -> Result<ClientClaim, ClaimError>;
    /// The same, with a renewal of the offers that come within `patience`.
    async fn claim_and_renew(
        &self,
        request: ClaimRequest,
        patience: Duration,
    ) -> Result<(ClientClaim, ClaimState), ClaimError>;
    /// Begins a session for a client.
    fn session(&self) -> Result<ClientSession, ClaimError>;
    /// Passes on a client's word that turns have stopped, unless too many wait.
    async fn release_by_secret(&self, turns: Vec<StoppedTurn>) -> Result<bool, ClaimError>;
    /// The turn in which work on a role may run here now.
    async fn active_turn(&self, role: &str) -> Option<Token>;
    /// Puts a question to another member.
    async fn ask(&self, member: MemberId, question: Vec<u8>, time: Duration) -> Result<Vec<u8>, AskError>;
    /// Leaves; returns when the member stopped.
    async fn leave(&self) -> StopReason;
}

#[async_trait]
impl Control for Gms {
    async fn status(&self) -> Result<Status, CommandError> {
        Self::status(self).await
    }

    async fn pool_status(&self, service: String) -> Result<Status, CommandError> {
        Self::pool_status(self, service).await
    }

    async fn warnings(&self) -> Result<Vec<Warning>, CommandError> {
        Self::warnings(self).await
    }

    fn view(&self) -> Option<Arc<View>> {
        Self::view(self)
    }

    fn state(&self) -> State {
        Self::state(self)
    }

    fn watch_members(&self) -> Option<gms_core::MemberStream> {
        self.watch_leavers().map(gms_core::MemberStream::with_quiet)
    }

    fn watch_leavers(&self) -> Option<gms_core::MemberStream> {
        Some(Self::watch_members(self).keep_last().with_leavers())
    }

    fn choose_serving(&self, view: Arc<View>, tags: &[(String, String)], listed: &[u32]) -> PoolChoice {
        Self::choose_serving(self, view, tags, listed)
    }

    fn stats(&self) -> Stats {
        Self::stats(self)
    }

    fn delays(&self) -> Option<Delays> {
        Self::delays(self)
    }

    fn replica_report(&self) -> Option<ReplicaReport> {
        Self::replica_report(self)
    }

    fn is_members_only(&self) -> bool {
        Self::is_members_only(self)
    }

    fn transport_name(&self) -> Option<&'static str> {
        Some(Self::transport_name(self))
    }

    fn rejoin_wait(&self) -> Option<Duration> {
        Self::rejoin_wait(self)
    }

    fn member_list(&self) -> MemberList {
        Self::member_list(self)
    }

    fn peer_report(&self) -> PeerReport {
        Self::peer_report(self)
    }

    fn note_follower(&self) {
        Self::quiet_members(self);
    }

    fn more_metrics(&self) -> Metrics {
        Metrics([self.quiet_metrics().0, self.reunion_metrics().0].concat())
    }

    fn certificate_status(&self) -> Option<CertificateStatus> {
        Self::certificate_status(self)
    }

    async fn suspect(&self, member: MemberId, reason: String) -> Result<(), CommandError> {
        Self::suspect(self, member, reason).await
    }

    async fn check(&self, member: MemberId) -> Result<Verdict, CommandError> {
        Self::check(self, member).await
    }

    async fn remove(&self, member: MemberId, reason: String) -> Result<(), CommandError> {
        Self::remove(self, member, reason).await
    }

    async fn change_seeds(&self, change: SeedChange, confirmed: Vec<SeedName>) -> Result<(), SeedsError> {
        Self::change_seeds(self, change, confirmed).await
    }

    async fn step_seeds(&self, seeds: &SeedList, confirmed: &[SeedName]) -> Result<SeedProgress, SeedsError> {
        Self::step_seeds(self, seeds, confirmed).await
    }

    async fn recover(&self, lost: Vec<SeedName>) -> Result<(), SeedsError> {
        Self::recover(self, lost).await
    }

    async fn bootstrap(&self) -> Result<Bootstrapped, BootstrapError> {
        Self::bootstrap(self).await
    }

    async fn order_bootstrap(&self, request: OrderRequest) -> Result<BootstrapProgress, BootstrapError> {
        Self::order_bootstrap(self, request).await
    }

    async fn change_tags(
        &self,
        set: Vec<(String, String)>,
        remove: Vec<String>,
    ) -> Result<Vec<(String, String)>, CommandError> {
        Self::change_tags(self, set, remove).await
    }

    async fn move_role(&self, role: String, to: MemberId) -> Result<(), MoveError> {
        Self::move_role(self, role, to).await
    }

    async fn forget_standbys(&self, role: String) -> Result<(), ForgetError> {
        Self::forget_standbys(self, role).await
    }

    async fn forget_role(&self, role: String) -> Result<(), ForgetError> {
        Self::forget_role(self, role).await
    }

    async fn order(&self, role: String, order: Order) -> Result<Progress, OrderError> {
        self.control_job(role, order).await
    }

    async fn drain(&self, service: Option<String>, drains: bool) -> Result<Drains, CommandError> {
        Self::order_drain(self, service, drains).await
    }

    async fn limit_wire_version(&self, newest: Option<WireVersion>) -> Result<(), CommandError> {
        Self::limit_wire_version(self, newest).await
    }

    async fn claim(&self, request: ClaimRequest) -> Result<ClientClaim, ClaimError> {
        Self::claim(self, request).await
    }

    async fn claim_and_renew(
        &self,
        request: ClaimRequest,
        patience: Duration,
    ) -> Result<(ClientClaim, ClaimState), ClaimError> {
        Self::claim_and_renew(self, request, patience).await
    }

    fn session(&self) -> Result<ClientSession, ClaimError> {
        Ok(Self::session(self))
    }

    async fn release_by_secret(&self, turns: Vec<StoppedTurn>) -> Result<bool, ClaimError> {
        Self::release_by_secret(self, turns).await
    }

    async fn active_turn(&self, role: &str) -> Option<Token> {
        Self::active_turn(self, role).await
    }

    async fn ask(&self, member: MemberId, question: Vec<u8>, time: Duration) -> Result<Vec<u8>, AskError> {
        Self::ask(self, member, question, time).await
    }

    async fn leave(&self) -> StopReason {
        hand_over(self, Duration::MAX).await;
        Self::leave(self).await
    }
}

/// Lets others take over the roles of this member first. Otherwise they wait until its leases must have expired.
///
/// A member whose vote the cluster needs also stays for the clients of members that stop with it. Scheduled runs get
/// `runs_max` to finish.
pub async fn hand_over(gms: &Gms, runs_max: Duration) {
    let (me, mut views) = (gms.me().id, gms.watch_view());
    let owns_any = |view: &View| view.roles_of(me).next().is_some();
    let has_clients = |view: &View| view.roles().iter().any(|role| view.is_client_turn(&role.name));
    if !gms.view().is_some_and(|view| owns_any(&view) || view.is_voter(&me) && has_clients(&view)) {
        return;
    }
    let lease = gms.lease();
    let awaits_a_run = |view: &Option<Arc<View>>| {
        let Some(view) = view else { return false };
        let waits_for_others = !owns_any(view);
        let mut awaited = view.handovers().filter(|role| waits_for_others || role.member() == Some(me));
        awaited.any(|role| view.role_mark(&role.name).and_then(|record| record.progress?.running).is_some())
    };
    let out_of_time = async {
        // If work takes longer, it ends with the member.
        sleep(HANDOVER_MAX).await;
        if awaits_a_run(&views.borrow()) {
            let _ = timeout(runs_max, views.wait_for(|view| !awaits_a_run(view))).await;
            // The run's owner may still have to run `--on-failure`.
            sleep(HANDOVER_MAX).await;
        }
    };
    tokio::select! {
        () = gms.drain_and_wait() => {}
        () = out_of_time => {}
        // Without a majority, no view will show the handover.
        () = lease.ended() => {}
    }
}

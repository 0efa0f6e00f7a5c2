//! [`Gms`], the application's handle. It reads the state that the event loop publishes, and sends
//! it requests.
//!
//! The *seeds* are the addresses of the voters. A *role* is a job with one owner at a time, and a
//! *turn* is one term of ownership. *Shards* are a group of numbered roles. A member may act only
//! while it has a *lease*, which contact with a majority of the voters renews.

use std::sync::{Arc, Once};
use std::time::Duration;

use tokio::sync::{mpsc, oneshot, watch};

use crate::event::{Delays, State, Status, StopReason, Warning};
use crate::evidence::Verdict;
use crate::io::{Command, CommandError, SeedsError};
use crate::member::{Member, MemberId};
use crate::model::roles::refusals::ClaimError;
use crate::runtime::errors::JoinError;
use crate::runtime::lease::Lease;
use crate::runtime::metrics::Metrics;
use crate::runtime::observe::stats::Stats;
use crate::runtime::questions::{self, AskError, Question, QuestionInbox};
use crate::runtime::request::{Request, RequestQueue};
use crate::runtime::shared::{Published, Shared};
use crate::runtime::streams::events::EventStream;
use crate::runtime::streams::members::MemberStream;
use crate::runtime::warnings::{certificates, similar_roles};
use crate::runtime::watchdog::Watchdog;
use crate::seeds::{SeedChange, SeedName};
use crate::transport::CertificateStatus;
use crate::view::View;
use crate::wire::{WireVersion, WireVersions};

/// A handle to a running member, created with [`Gms::builder`].
///
/// The member runs on its own thread, so a busy application doesn't delay its heartbeats.
///
/// | to | call |
/// | --- | --- |
/// | route requests to healthy members | [`watch_serving`](Self::watch_serving) |
/// | say whether this member should get requests | [`set_health`](Self::set_health) |
/// | stop without counting as crashed | [`shut_down`](Self::shut_down) |
/// | follow or read the member list | [`watch_members`](Self::watch_members), [`view`](Self::view) |
/// | do exclusive work | [`role`](Self::role), [`shards`](Self::shards), [`lock`](Self::lock) |
///
/// Clones are cheap and refer to the same member. Dropping the last one makes it leave in the
/// background. Call [`leave`](Self::leave) to wait for that. Streams and roles don't keep the
/// member alive, so it logs a warning if you still follow its members or ask for a role.
#[derive(Clone, Debug)]
pub struct Gms {
    inner: Arc<HandleState>,
}

#[derive(Debug)]
struct HandleState {
    cluster: String,
    shared: Arc<Shared>,
    requests: RequestQueue,
}

impl Drop for HandleState {
    fn drop(&mut self) {
        self.requests.send(Request::Dropped);
    }
}

impl Gms {
    pub(super) fn new(cluster: String, shared: Arc<Shared>, requests: RequestQueue) -> Self {
        Self { inner: Arc::new(HandleState { cluster, shared, requests }) }
    }

    /// Returns the name of the cluster, even before the member has joined it.
    pub fn cluster_name(&self) -> &str {
        &self.inner.cluster
    }

    /// Returns this member's record, as the current view has it. Its id changes each time the
    /// member rejoins.
    pub fn me(&self) -> Arc<Member> {
        let published = self.inner.shared.published();
        let in_view = published.view.as_ref().and_then(|view| view.record(&published.me.id));
        Arc::clone(in_view.unwrap_or(&published.me))
    }

    /// Returns the current view, or `None` while the member is not in a cluster. Never blocks.
    ///
    /// An isolated member keeps its last view, which may be out of date.
    pub fn view(&self) -> Option<Arc<View>> {
        self.inner.shared.published().view.clone()
    }

    /// Returns a receiver that always holds the latest [`view`](Self::view).
    ///
    /// It skips views if you read slowly, and closes when the member stops.
    ///
    /// # Examples
    ///
    /// ```
    /// # async fn wait_for_three(gms: gms_core::Gms) -> Result<(), Box<dyn std::error::Error>> {
    /// let mut views = gms.watch_view();
    /// views.wait_for(|view| view.as_ref().is_some_and(|view| view.len() >= 3)).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn watch_view(&self) -> watch::Receiver<Option<Arc<View>>> {
        self.inner.shared.watch_view()
    }

    /// Returns a stream of the present members, and then of each addition, update and removal.
    ///
    /// It also says when the list is [stale](crate::MemberChange::Stale), and
    /// [why a member went](MemberStream::departure).
    ///
    /// # Examples
    ///
    /// ```
    /// # async fn follow(gms: gms_core::Gms) {
    /// use gms_core::MemberChange::{Added, Removed, Updated};
    ///
    /// let (mut changes, mut peers) = (gms.watch_members().keep_last(), std::collections::BTreeMap::new());
    /// while let Some(change) = changes.next().await {
    ///     match change {
    ///         Added(member) | Updated(member) => peers.insert(member.id, member),
    ///         Removed(member) => peers.remove(&member.id),
    ///         _ => None,
    ///     };
    /// }
    /// # }
    /// ```
    pub fn watch_members(&self) -> MemberStream {
        MemberStream::new(self.inner.shared.members.clone()).counted_in(&self.inner.shared.followers)
    }

    /// Returns the members that are [quiet](crate::MemberChange::Quiet) now.
    ///
    /// Above 32 members, the voters say who is quiet. Up to 128, this member also tests its own link
    /// to each peer, for 90 s after each call. Over QUIC, it connects to two more peers each second.
    pub fn quiet_members(&self) -> Vec<MemberId> {
        self.inner.shared.followers.note_read();
        self.peek_quiet_members()
    }

    /// Whether anyone follows or polls this member's list.
    pub fn is_followed(&self) -> bool {
        self.inner.shared.followers.exist(crate::clock::now())
    }

    pub(crate) fn peek_quiet_members(&self) -> Vec<MemberId> {
        self.inner.shared.members.borrow().quiet.clone()
    }

    /// Returns the metrics of early warnings and health checks. Append them to those of
    /// [`Metrics::of`].
    pub fn quiet_metrics(&self) -> Metrics {
        let (list, counters) = (self.member_list(), &self.inner.shared.counters);
        Metrics::of_quiet(
            self.view().as_deref(),
            &self.me().id,
            list.quiet(),
            &list.shown().leaving,
            counters,
        )
    }

    /// Returns the metrics of [reunions](crate::Event::Reunited). Append them to those of [`Metrics::of`].
    pub fn reunion_metrics(&self) -> Metrics {
        let last = self.replica_report().and_then(|report| report.reunion);
        Metrics::of_reunions(&self.inner.shared.counters, last.map_or_default(|it| it.overlap))
    }

    /// Returns the member's current state. Never blocks.
    pub fn state(&self) -> State {
        let published = self.inner.shared.published();
        match published.state {
            State::Member if !self.is_current(&published) => State::Isolated,
            state => state,
        }
    }

    /// The installed view while the member has a lease, and `None` otherwise. Takes no lock.
    ///
    /// Use it to look up who owns a role: [`Gms::view`] keeps the last view of a member that is cut
    /// off. With [`members_only`](crate::Builder::members_only), a current list stands in for the lease.
    pub fn current_view(&self) -> Option<Arc<View>> {
        let published = self.inner.shared.published();
        if self.is_current(&published) { published.view.clone() } else { None }
    }

    fn is_current(&self, published: &Published) -> bool {
        if self.is_members_only() { published.state == State::Member } else { published.has_lease() }
    }

    /// Whether this member runs with `--members-only`.
    pub fn is_members_only(&self) -> bool {
        self.inner.shared.members_only
    }

    /// Returns the member that owns the [shard of `key`](View::shard_of) in `group`. Never blocks.
    ///
    /// Returns `None` while the shard has no owner, or this member has no lease. Use it to route
    /// requests. Only a valid [`Turn`](crate::Turn) permits work on the shard.
    pub fn owner_of(&self, group: &str, key: impl AsRef<[u8]>) -> Option<Arc<Member>> {
        let view = self.current_view()?;
        view.record(&view.owner_of(group, key)?.id).cloned()
    }

    /// Returns the member's current right to act for the cluster. Never blocks.
    ///
    /// If the member has no lease now, the result stays invalid. Many members hold leases at once,
    /// so use a [`role`](Self::role) for exclusive work.
    ///
    /// With [`members_only`](crate::Builder::members_only) no lease is valid, and the first call logs an error.
    pub fn lease(&self) -> Lease {
        static LOGGED: Once = Once::new();
        if self.is_members_only() {
            LOGGED.call_once(|| tracing::error!(target: "gms::replica", "{}", ClaimError::MembersOnly));
        }
        Lease::current(&self.inner.shared)
    }

    /// Waits until the member is in a cluster, and returns its view.
    ///
    /// # Errors
    ///
    /// Fails if the member is rejected, times out or stops.
    pub async fn joined(&self) -> Result<Arc<View>, JoinError> {
        let end = |published: &Published| match (&published.stopped, &published.view) {
            (Some(StopReason::JoinFailed(failure)), _) => Some(Err(JoinError::Failed(failure.clone()))),
            (Some(reason), _) => Some(Err(JoinError::Stopped(reason.clone()))),
            (None, view) => view.clone().map(Ok),
        };
        self.inner.shared.wait_for(end).await
    }

    /// Returns a snapshot of what the member knows. An answer also shows that its thread runs.
    ///
    /// # Errors
    ///
    /// Returns [`CommandError::Stopped`] if the member has stopped.
    pub async fn status(&self) -> Result<Status, CommandError> {
        self.inner.requests.request(|reply| Request::Status { service: None, reply }).await
    }

    /// Returns the status with rows only for this member and those that have `service`.
    ///
    /// # Errors
    ///
    /// The member has stopped.
    pub async fn pool_status(&self, service: String) -> Result<Status, CommandError> {
        self.inner.requests.request(|reply| Request::Status { service: Some(service), reply }).await
    }

    /// Returns the problems that need an operator, as far as this member can see: at most 16 of
    /// each kind. Why it has not joined yet is in its log, and in [`Event::Waiting`](crate::Event::Waiting).
    ///
    /// # Errors
    ///
    /// [`CommandError::Stopped`].
    pub async fn warnings(&self) -> Result<Vec<Warning>, CommandError> {
        let mut warnings = self.inner.requests.request(Request::Warnings).await?;
        // Compare role names in the caller's task: thousands of them would delay the event loop.
        warnings.extend(self.current_view().iter().flat_map(|view| similar_roles(view)));
        if let Some(seen) = self.certificate_status() {
            warnings.extend(certificates(&seen, &self.me(), self.view().as_deref(), crate::clock::wall()));
        }
        Ok(warnings)
    }

    /// Asks the cluster to check a member, and to remove it if the check fails.
    ///
    /// The reason appears in this member's log and in
    /// [`StampedEvent::note`](crate::StampedEvent::note).
    ///
    /// # Errors
    ///
    /// Fails if `member` is not in the view, or if this member can't make requests now.
    pub async fn suspect(&self, member: MemberId, reason: impl Into<String>) -> Result<(), CommandError> {
        let reason = reason.into();
        let name = self.view().map_or_else(|| member.to_string(), |view| view.name_of(&member));
        let given = Some(reason.as_str()).filter(|reason| !reason.is_empty());
        tracing::info!(target: "gms::suspicion_requested", member = name, reason = given);
        if let Some(reason) = given {
            self.inner.shared.subscriptions.note_request(member, reason.to_owned());
        }
        self.command(member, Command::Suspect { member }).await
    }

    /// Checks whether a member answers, and returns the verdict.
    ///
    /// # Errors
    ///
    /// Fails like [`Gms::suspect`], and with [`CommandError::NotNow`] if this member is removed
    /// or cut off meanwhile.
    pub async fn check(&self, member: MemberId) -> Result<Verdict, CommandError> {
        self.inner.requests.request(|reply| Request::Check { member, reply }).await.unwrap_or_else(|_| {
            let is_stopped = self.inner.shared.published().stopped.is_some();
            Err(if is_stopped { CommandError::Stopped } else { CommandError::NotNow })
        })
    }

    /// Asks the cluster to remove a member, even a healthy one, and records the reason.
    ///
    /// # Errors
    ///
    /// Fails like [`Gms::suspect`], and with [`CommandError::Needed`] if the majority needs that
    /// member.
    pub async fn remove(&self, member: MemberId, reason: impl Into<String>) -> Result<(), CommandError> {
        self.command(member, Command::Remove { member, reason: reason.into() }).await
    }

    /// Replaces the tags of this member. They appear in a later view.
    ///
    /// Its [health](Self::set_health) stays as it is, unless `tags` has `gms.health`. Until it passes, its
    /// health counts towards the limit of tags.
    ///
    /// A member that is joining or cut off publishes them as soon as it can.
    ///
    /// # Errors
    ///
    /// Fails if the tags are invalid, or if this member is leaving or has stopped.
    pub async fn set_tags(&self, tags: Vec<(String, String)>) -> Result<(), CommandError> {
        self.inner.requests.request(|reply| Request::ReplaceTags(tags, reply)).await?.map(drop)
    }

    /// Adds or replaces one tag of this member, and keeps the others. It appears in a later view.
    ///
    /// # Errors
    ///
    /// Fails like [`Gms::set_tags`].
    pub async fn set_tag(
        &self,
        key: impl Into<String>,
        value: impl Into<String>,
    ) -> Result<(), CommandError> {
        self.change_tags(vec![(key.into(), value.into())], Vec::new()).await.map(drop)
    }

    /// Removes one tag of this member, if it has it, and keeps the others.
    ///
    /// # Errors
    ///
    /// Fails if this member is leaving or has stopped.
    pub async fn remove_tag(&self, key: impl Into<String>) -> Result<(), CommandError> {
        self.change_tags(Vec::new(), vec![key.into()]).await.map(drop)
    }

    /// Removes some tags and then sets others, in one step. Returns all tags that the member will
    /// have.
    ///
    /// Each change builds on those before it, even if no view shows them yet.
    ///
    /// # Errors
    ///
    /// Fails like [`Gms::set_tags`], and then changes nothing.
    pub async fn change_tags(
        &self,
        set: Vec<(String, String)>,
        remove: Vec<String>,
    ) -> Result<Vec<(String, String)>, CommandError> {
        self.inner.requests.request(|reply| Request::ChangeTags { set, remove, reply }).await?
    }

    /// Starts to hand over all roles of this member, and takes no new ones.
    ///
    /// Each role moves when you drop its turn: see
    /// [`Turn::handover_asked`](crate::Turn::handover_asked).
    ///
    /// # Errors
    ///
    /// Fails if this member can't make requests now.
    pub async fn drain(&self) -> Result<(), CommandError> {
        self.command(self.me().id, Command::Drain(true)).await
    }

    /// Lets this member take roles again after [`Gms::drain`].
    ///
    /// # Errors
    ///
    /// Fails if this member can't make requests now.
    pub async fn undrain(&self) -> Result<(), CommandError> {
        self.command(self.me().id, Command::Drain(false)).await
    }

    /// Keeps the cluster's wire version at or below `newest`, so that older builds can join.
    ///
    /// The limit ends when you pass `None`, or when this member leaves.
    ///
    /// # Errors
    ///
    /// Fails if a member doesn't speak that version, or if this member can't make requests now.
    //= docs/protocol.md#wr-7
    pub async fn limit_wire_version(&self, newest: Option<WireVersion>) -> Result<(), CommandError> {
        let spoken = WireVersions::of_this_build();
        // Ignore the view's upper bound: it may come from the very limit that this call replaces.
        let all =
            self.view().map_or(spoken, |view| WireVersions { newest: spoken.newest, ..view.wire_versions() });
        if newest.is_some_and(|newest| !all.contain(newest)) {
            return Err(CommandError::WireVersion(all));
        }
        self.command(self.me().id, Command::LimitWire(newest)).await
    }

    /// Asks the cluster to add or remove one seed. The new list appears in a later view.
    ///
    /// The cluster can't check the settings of seeds that are down, or of the one removed last.
    /// List them in `confirmed` to vouch that they will start with the current list.
    ///
    /// # Errors
    ///
    /// Fails if the change is not safe yet. The error says what to do first.
    pub async fn change_seeds(&self, change: SeedChange, confirmed: Vec<SeedName>) -> Result<(), SeedsError> {
        self.inner.requests.request(|reply| Request::ChangeSeeds { change, confirmed, reply }).await?
    }

    /// Starts a new cluster with the surviving seeds, after a majority was lost permanently.
    ///
    /// **Make sure that the `lost` seeds are off.** If they still run behind a partition, there
    /// will be two clusters.
    ///
    /// # Errors
    ///
    /// Fails, and changes nothing, for the reasons in
    /// [`RecoveryRefusal`](crate::seeds::RecoveryRefusal).
    pub async fn recover(&self, lost: Vec<SeedName>) -> Result<(), SeedsError> {
        self.inner.requests.request(|reply| Request::Recover { lost, reply }).await?
    }

    /// Leaves the cluster, and waits until the member has stopped.
    ///
    /// This takes little more than the [leave timeout](crate::Builder::leave_timeout) at worst, and
    /// 5 s more if the state directory hangs. Time in which the process stands still does not count.
    /// Drop your turns first, or their roles wait for 1.25 member timeouts. Jobs are cancelled at once:
    /// [`shut_down`](Self::shut_down) lets them finish.
    pub async fn leave(&self) -> StopReason {
        self.inner.requests.send(Request::Leave);
        self.stopped().await
    }

    /// Waits until the member has stopped, for whatever reason.
    pub async fn stopped(&self) -> StopReason {
        self.inner.shared.wait_for(|published| published.stopped.clone()).await
    }

    /// Stops the member at once, without leaving. The others record a crash.
    pub fn abort(&self) {
        self.inner.requests.send(Request::Abort);
    }

    /// Creates a watchdog that you must [feed](Watchdog::feed) at least once per `timeout`.
    ///
    /// Otherwise the member reports itself as sick, and the cluster removes it.
    pub fn watchdog(&self, timeout: Duration) -> Watchdog {
        Watchdog::new(timeout, &self.inner.requests)
    }

    /// Returns a new stream of the events from now on.
    pub fn events(&self) -> EventStream {
        self.inner.shared.subscriptions.subscribe()
    }

    /// Returns a snapshot of the member's counters.
    pub fn stats(&self) -> Stats {
        self.inner.shared.stats()
    }

    /// Returns the worst delays of the last day, or `None` until the member has had a lease.
    pub fn delays(&self) -> Option<Delays> {
        self.inner.shared.counters.delays().worst(crate::clock::now())
    }

    /// Returns the name of the member's transport, such as `udp`.
    pub fn transport_name(&self) -> &'static str {
        self.inner.shared.transport.name()
    }

    /// Returns how much longer a removed member waits before it rejoins.
    pub fn rejoin_wait(&self) -> Option<Duration> {
        self.inner.shared.published().rejoin_at.map(|at| at.since(crate::clock::now()))
    }

    /// Returns the certificates of this member and its peers, or `None` if its transport checks
    /// none.
    pub fn certificate_status(&self) -> Option<CertificateStatus> {
        self.inner.shared.transport.certificate_status()
    }

    /// Sends a request to the application of `member`, which may be this one, and waits for the
    /// response. The response is empty if that application takes no requests.
    ///
    /// The request is repeated after half of `timeout`, so it may arrive several times.
    ///
    /// # Errors
    ///
    /// See [`AskError`].
    pub async fn ask(
        &self,
        member: MemberId,
        question: Vec<u8>,
        timeout: Duration,
    ) -> Result<Vec<u8>, AskError> {
        if question.len() > questions::BYTES_MAX {
            return Err(AskError::TooLarge);
        }
        if member != self.me().id && !self.view().is_some_and(|view| view.contains(&member)) {
            return Err(AskError::NoSuchMember);
        }
        let send = |is_retry| {
            let (answer, responded) = oneshot::channel();
            self.inner.requests.send(Request::Ask { member, question: question.clone(), is_retry, answer });
            self.inner.requests.unless_stopped(responded)
        };
        // A firewall may have forgotten the connection, and a member that is just joining drops
        // requests. The retry and its response also go in datagrams.
        //= docs/protocol.md#wr-13
        let retry = async {
            tokio::time::sleep((timeout / 2).max(questions::RETRY_AFTER_MIN)).await;
            send(true).await
        };
        tokio::select! {
            biased;
            response = send(false) => response.map_err(|_| AskError::Stopped),
            response = retry => response.map_err(|_| AskError::Stopped),
            () = tokio::time::sleep(timeout) => Err(AskError::TimedOut),
        }
    }

    /// Returns a receiver for the requests that members send with [`Gms::ask`]. It closes when the
    /// member stops, or at the next call.
    ///
    /// Questions beyond 32 unread ones are dropped.
    pub fn questions(&self) -> mpsc::Receiver<Question> {
        let (queue, questions) = mpsc::channel(questions::WAITING_MAX);
        let requests = self.inner.requests.clone();
        let send_note = Arc::new(move |to, body| requests.send(Request::SendNote(to, body)));
        self.inner.requests.send(Request::TakeQuestions(QuestionInbox(queue, send_note)));
        questions
    }

    /// Returns the shared state and the request queue, from which other handles are built.
    pub(super) fn parts(&self) -> (&Arc<Shared>, &RequestQueue) {
        (&self.inner.shared, &self.inner.requests)
    }

    async fn command(&self, member: MemberId, command: Command) -> Result<(), CommandError> {
        self.inner.requests.request(|reply| Request::Command { member, command, reply }).await?
    }
}

//! One method for each route.

use std::time::Duration;

use super::{Client, Error, ErrorKind};
use crate::certificates::Certificates;
use crate::runs::{OutputRequest, PastRun, RunOutput, Runs, StopRequest};
use crate::{
    Accepted, BootstrapStep, BootstrapStepRequest, Bootstrapped, Checked, Config, Forgotten, Health, Healthy,
    History, HistoryQuery, Inbound, JobStory, Keys, Left, LimitAccepted, LimitRequest, Member,
    MemberAccepted, MoveAccepted, MoveRequest, Ordered, Outage, Ready, ReasonRequest, RecoverRequest, Role,
    Roles, RolesQuery, Seeds, SeedsRequest, SeedsStep, SeedsStepRequest, Story, TagsAccepted, TagsRequest,
    Target, Timeline, View, routes,
};

/// Like [`Client::view`], for a caller that routes nothing by it. The member need not test its links then.
pub async fn peek_view(client: &Client) -> Result<View, Error> {
    view_with(client, serde_json::json!({ "follows": false })).await
}

/// Like [`peek_view`], with the members that are held for followers.
pub async fn peek_list(client: &Client) -> Result<View, Error> {
    view_with(client, serde_json::json!({ "follows": false, "held": true })).await
}

async fn view_with(client: &Client, query: serde_json::Value) -> Result<View, Error> {
    let (asked, body) = Box::pin(client.exchange(routes::VIEW.spec, "", query)).await?;
    super::parse(&body).map_err(|kind| asked.error(kind))
}

impl Client {
    /// Returns the metrics in the text format of Prometheus.
    pub async fn metrics(&self) -> Result<String, Error> {
        let (_, body) = self.exchange(routes::METRICS.spec, "", serde_json::Value::Null).await?;
        let text = String::from_utf8_lossy(&body).into_owned();
        let is_ours = text.lines().any(|line| line.starts_with("gms_"));
        is_ours.then_some(text).ok_or_else(|| self.unexpected("its answer has no metrics of GMS"))
    }

    /// Succeeds if the member may act for the cluster.
    pub async fn ready(&self) -> Result<Ready, Error> {
        let answer = self.call(routes::READY, "", ()).await?;
        answer.ready.then_some(answer).ok_or_else(|| self.unexpected("it answered OK, but is not ready"))
    }

    /// Succeeds if the member's process works.
    pub async fn healthy(&self) -> Result<Healthy, Error> {
        let answer = self.call(routes::HEALTHY, "", ()).await?;
        answer.healthy.then_some(answer).ok_or_else(|| self.unexpected("it answered OK, but is not healthy"))
    }

    fn unexpected(&self, why: &str) -> Error {
        self.error(ErrorKind::Unexpected(why.into()))
    }

    /// Lists the members as targets for Prometheus.
    pub async fn targets(&self) -> Result<Vec<Target>, Error> {
        self.call(routes::TARGETS, "", ()).await
    }

    /// Returns the verdict on the cluster.
    pub async fn status(&self) -> Result<Health, Error> {
        self.call(routes::STATUS, "", ()).await
    }

    /// Tells what would stop if this member, seed or client's host went down now.
    pub async fn outage(&self, host: &str) -> Result<Outage, Error> {
        self.call(routes::OUTAGE, host, ()).await
    }

    /// Tests whether other members can open TCP connections to this one. It can take 7 s.
    pub async fn inbound(&self) -> Result<Inbound, Error> {
        self.call(routes::INBOUND, "", ()).await
    }

    /// Accepts that a job which had standbys has one host.
    pub async fn forget_standbys(&self, name: &str) -> Result<Accepted, Error> {
        self.call(routes::FORGET_STANDBYS, name, ()).await
    }

    /// Returns the cluster as the member sees it.
    pub async fn view(&self) -> Result<View, Error> {
        self.call(routes::VIEW, "", ()).await
    }

    /// Returns one member, by name or id.
    pub async fn member(&self, name: &str) -> Result<Member, Error> {
        self.call(routes::MEMBER, name, ()).await
    }

    /// Tells what happened to a member, which may be gone.
    pub async fn explain(&self, name: &str) -> Result<Story, Error> {
        self.call(routes::EXPLAIN, name, ()).await
    }

    /// Returns at most this many of the last views and events.
    pub async fn history(&self, views: usize, events: usize) -> Result<History, Error> {
        self.call(routes::HISTORY, "", HistoryQuery { views: Some(views), events }).await
    }

    /// Lists the seeds.
    pub async fn seeds(&self) -> Result<Seeds, Error> {
        self.call(routes::SEEDS, "", ()).await
    }

    /// Lists the roles.
    pub async fn roles(&self) -> Result<Roles, Error> {
        self.call(routes::ROLES, "", RolesQuery::default()).await
    }

    /// Lists the roles without their candidates, which keeps the answer small in a large cluster.
    pub async fn owners(&self) -> Result<Roles, Error> {
        self.call(routes::ROLES, "", RolesQuery { candidates: Some(false) }).await
    }

    /// Returns one role.
    pub async fn role(&self, name: &str) -> Result<Role, Error> {
        self.call(routes::ROLE, name, ()).await
    }

    /// Tells where a job moved, and why.
    pub async fn explain_role(&self, name: &str) -> Result<JobStory, Error> {
        self.call(routes::EXPLAIN_ROLE, name, ()).await
    }

    /// Lists the last runs of a scheduled job, from all its hosts.
    pub async fn runs(&self, name: &str) -> Result<Runs, Error> {
        self.call(routes::RUNS, name, ()).await
    }

    /// Fetches the output of one of those runs. This needs the rights of a write.
    pub async fn run_output(&self, name: &str, run: OutputRequest) -> Result<RunOutput, Error> {
        self.call(routes::RUN_OUTPUT, name, run).await
    }

    /// Has the member keep a run that has ended, or the new output of one that is going.
    pub async fn keep_run(&self, name: &str, run: RunOutput) -> Result<PastRun, Error> {
        self.call(routes::KEEP_RUN, name, run).await
    }

    /// Tells who owned the jobs when.
    pub async fn timeline(&self) -> Result<Timeline, Error> {
        self.call(routes::TIMELINE, "", ()).await
    }

    /// Drops a job that nobody asks for any more.
    pub async fn forget_role(&self, name: &str) -> Result<Forgotten, Error> {
        self.call(routes::FORGET_ROLE, name, ()).await
    }

    /// Asks for one extra run of a scheduled job.
    pub async fn run_role(&self, name: &str) -> Result<Ordered, Error> {
        self.call(routes::RUN_ROLE, name, ()).await
    }

    /// Stops the run of this slot, or else whichever is open. It gets no further attempt.
    pub async fn stop_run(&self, name: &str, slot_ms: Option<u64>) -> Result<Ordered, Error> {
        self.call(routes::STOP_RUN, name, StopRequest { slot_ms }).await
    }

    /// Pauses a schedule on all hosts.
    pub async fn pause_role(&self, name: &str) -> Result<Ordered, Error> {
        self.call(routes::PAUSE_ROLE, name, ()).await
    }

    /// Fetches a job's file, line and command from its hosts.
    pub async fn show_role(&self, name: &str) -> Result<crate::Definitions, Error> {
        self.call(routes::SHOW_ROLE, name, ()).await
    }

    /// Ends a pause.
    pub async fn resume_role(&self, name: &str) -> Result<Ordered, Error> {
        self.call(routes::RESUME_ROLE, name, ()).await
    }

    /// Acknowledges a failed run or a gap.
    pub async fn acknowledge_role(&self, name: &str) -> Result<Ordered, Error> {
        self.call(routes::ACKNOWLEDGE_ROLE, name, ()).await
    }

    /// Tells which member uses which key.
    pub async fn keys(&self) -> Result<Keys, Error> {
        self.call(routes::KEYS, "", ()).await
    }

    /// Tells which member shows which certificate.
    pub async fn certificates(&self) -> Result<Certificates, Error> {
        self.call(routes::CERTIFICATES, "", ()).await
    }

    /// Returns the flags that the member was started with.
    pub async fn config(&self) -> Result<Config, Error> {
        self.call(routes::CONFIG, "", ()).await
    }

    /// Makes the member leave. This waits for its handovers, so allow a long timeout.
    pub async fn leave(&self) -> Result<Left, Error> {
        self.call(routes::LEAVE, "", ()).await
    }

    /// Makes the member hand its roles over and take no new ones.
    pub async fn drain(&self) -> Result<MemberAccepted, Error> {
        self.call(routes::DRAIN, "", ()).await
    }

    /// Lets the member have roles again.
    pub async fn undrain(&self) -> Result<MemberAccepted, Error> {
        self.call(routes::UNDRAIN, "", ()).await
    }

    /// Takes one of the member's services out of the serving list.
    pub async fn drain_service(&self, name: &str) -> Result<MemberAccepted, Error> {
        self.call(routes::DRAIN_SERVICE, name, ()).await
    }

    /// Lets that service serve again.
    pub async fn undrain_service(&self, name: &str) -> Result<MemberAccepted, Error> {
        self.call(routes::UNDRAIN_SERVICE, name, ()).await
    }

    /// Hands a role over to the member `to`.
    pub async fn move_role(&self, name: &str, to: &str) -> Result<MoveAccepted, Error> {
        self.call(routes::MOVE_ROLE, name, MoveRequest { to: to.into() }).await
    }

    /// Changes the member's tags.
    pub async fn change_tags(&self, change: TagsRequest) -> Result<TagsAccepted, Error> {
        self.call(routes::CHANGE_TAGS, "", change).await
    }

    /// Keeps the cluster at a wire version. `None` lifts the limit.
    pub async fn limit_wire_version(&self, limit: Option<u8>) -> Result<LimitAccepted, Error> {
        self.call(routes::LIMIT_WIRE_VERSION, "", LimitRequest { limit }).await
    }

    /// Adds or removes one seed.
    pub async fn change_seeds(&self, change: SeedsRequest) -> Result<Accepted, Error> {
        self.call(routes::CHANGE_SEEDS, "", change).await
    }

    /// Takes the next safe step towards this seed list. Repeat it until it is `done`.
    pub async fn step_seeds(&self, seeds: &[String], confirm: &[String]) -> Result<SeedsStep, Error> {
        self.call(routes::STEP_SEEDS, "", SeedsStepRequest { seeds: seeds.into(), confirm: confirm.into() })
            .await
    }

    /// Continues without these seeds. If they still run, two clusters result.
    pub async fn recover(&self, lost: &[String]) -> Result<Accepted, Error> {
        self.call(routes::RECOVER, "", RecoverRequest { lost: lost.into() }).await
    }

    /// Starts a cluster of replicas, unless one works. If replicas still run out of this member's
    /// reach, two clusters result.
    ///
    /// It allows 12 member timeouts and 3 s on top of the client's timeout. If you drop the future,
    /// the member gives up within 3 s, unless it has put the last voters' list out of use already.
    pub async fn bootstrap(&self) -> Result<Bootstrapped, Error> {
        // The operator vouches for what one member reaches, so no other may stand in.
        let first = self.split().swap_remove(0);
        let member_timeout = first.view().await?.timing.member_timeout_ms.to_duration();
        let takes = member_timeout.saturating_mul(12).saturating_add(Duration::from_secs(3));
        first.with_timeout(self.timeout.saturating_add(takes)).call(routes::BOOTSTRAP, "", ()).await
    }

    /// The same in steps. Repeat it with `continues`, at least every second, until it has a result.
    ///
    /// If you name the `lost` replicas, the member refuses while any other is silent.
    pub async fn step_bootstrap(
        &self,
        lost: Option<&[String]>,
        continues: bool,
    ) -> Result<BootstrapStep, Error> {
        let request = BootstrapStepRequest { lost: lost.map(Vec::from), continues };
        self.split().swap_remove(0).call(routes::STEP_BOOTSTRAP, "", request).await
    }

    /// Has a member checked, and removed if it does not answer.
    pub async fn suspect(&self, name: &str, reason: &str) -> Result<MemberAccepted, Error> {
        self.call(routes::SUSPECT, name, ReasonRequest { reason: reason.into() }).await
    }

    /// Checks a member and returns the verdict. [Allow](Self::with_timeout) two member timeouts for that.
    pub async fn check(&self, name: &str) -> Result<Checked, Error> {
        self.call(routes::CHECK, name, ()).await
    }

    /// Has a member removed.
    pub async fn remove(&self, name: &str, reason: &str) -> Result<MemberAccepted, Error> {
        self.call(routes::REMOVE, name, ReasonRequest { reason: reason.into() }).await
    }
}

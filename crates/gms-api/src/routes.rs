//! Every route, with the types that it takes and returns.
//!
//! To add one, add a line here, a handler in `gms-http` and a method to the client. It is for
//! operators, unless `crates/gms-http/src/routes/rights.rs` lists it.

use std::marker::PhantomData;

use utoipa::ToSchema;
use utoipa::openapi::{RefOr, Schema};

use crate::certificates::Certificates;
use crate::runs::{OutputRequest, PastRun, RunOutput, Runs, StopRequest};
use crate::{
    Accepted, BootstrapStep, BootstrapStepRequest, Bootstrapped, Checked, Claim, ClaimQuery, ClaimRequest,
    Config, Entry, Event, Forgotten, Health, Healthy, History, HistoryQuery, Inbound, JobStory, Keys, Left,
    LimitAccepted, LimitRequest, Member, MemberAccepted, MoveAccepted, MoveRequest, Ordered, Outage, Proof,
    ProofRequest, PublishRequest, Ready, ReasonRequest, RecoverRequest, ReleaseRequest, Released, Renewal,
    RenewalRequest, Report, Role, Roles, RolesQuery, Seeds, SeedsRequest, SeedsStep, SeedsStepRequest, Story,
    TagsAccepted, TagsRequest, Target, Timeline, TurnId, TurnsRequest, View, Woken,
};

/// A route that takes `In` and returns `Out`. `In` is the query of a GET, or the body of a POST.
#[derive(Debug)]
pub struct Route<In, Out> {
    /// Everything but the types.
    pub spec: Spec,
    types: PhantomData<fn(In) -> Out>,
}

/// How a route appears in HTTP.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Spec {
    /// Whether it reads or writes.
    pub method: Method,
    /// Its path, in which `{name}` stands for a member, a role, a claim or a session.
    pub path: &'static str,
    /// The status of a success.
    pub status: u16,
    /// The media type of a success.
    pub media_type: &'static str,
}

/// The methods that the API uses.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Method {
    /// Reads.
    Get,
    /// Writes, and may need the member's secret.
    Post,
}

pub(crate) const JSON: &str = "application/json";
const HTML: &str = "text/html";
const TEXT: &str = "text/plain";
pub(crate) const STREAM: &str = "text/event-stream";

/// A visitor of all routes. The OpenAPI document implements it.
pub(crate) trait Describe {
    /// Registers `T` and the types within it. Returns its schema, or `None` for `()`.
    fn schema<T: ToSchema + 'static>(&mut self) -> Option<Shape>;

    fn route(
        &mut self,
        id: &str,
        doc: &str,
        spec: Spec,
        types: (Option<Shape>, Option<Shape>),
        errors: &[u16],
    );
}

pub(crate) type Shape = RefOr<Schema>;

/// `or` lists the errors that are particular to a route. `|` adds an input to a route whose released type has none.
macro_rules! routes {
    ($($(#[doc = $doc:literal])+
       $name:ident: $method:ident $path:literal, $input:ty $(| $added:ty)? => $status:literal $media:ident $output:ty
       $(, or $($error:literal)+)?;)*) => {
        $($(#[doc = $doc])+
        pub const $name: Route<$input, $output> = Route {
            spec: Spec { method: Method::$method, path: $path, status: $status, media_type: $media },
            types: PhantomData,
        };)*

        /// All routes.
        pub const ALL: &[Spec] = &[$($name.spec),*];

        pub(crate) fn describe(document: &mut impl Describe) {
            $(let types = (document.schema::<$input>()$(.or_else(|| document.schema::<$added>()))?, document.schema::<$output>());
            document.route(stringify!($name), concat!($($doc),+), $name.spec, types, &[$($($error),+)?]);)*
        }
    };
}

routes! {
    /// 200 if the member may act for the cluster, else 503 and the reason. For load balancers.
    READY: Get "/readyz", () => 200 JSON Ready;
    /// 200 if the process works. For restarts.
    HEALTHY: Get "/healthz", () => 200 JSON Healthy;
    /// The metrics, for Prometheus.
    METRICS: Get "/metrics", () => 200 TEXT String;
    /// The members, for the service discovery of Prometheus. 503 until this member knows them.
    TARGETS: Get "/v1/sd", () | crate::TargetsQuery => 200 JSON Vec<Target>;
    /// The cluster live, as a page for browsers.
    DASHBOARD: Get "/", () => 200 HTML String;
    /// The OpenAPI document of this API.
    OPENAPI: Get "/v1/openapi.json", () => 200 JSON serde_json::Value;
    /// Whether the cluster is healthy, and if not, what to do.
    STATUS: Get "/v1/status", () => 200 JSON Health;
    /// What would stop if this member, seed or client's host went down now.
    OUTAGE: Get "/v1/status/without/{name}", () => 200 JSON Outage;
    /// Asks up to three members to open a TCP connection to this one. It can take 7 s.
    INBOUND: Get "/v1/inbound", () => 200 JSON Inbound;
    /// The view, and how each member looks from here.
    VIEW: Get "/v1/view", () => 200 JSON View;
    /// The current members, or 503 if this member does not know them. With `after`, it waits for a change.
    MEMBERS: Get "/v1/members", crate::MembersQuery => 200 JSON crate::MemberList;
    /// The members that should get requests now. It waits and fails like `/v1/members`.
    SERVING: Get "/v1/serving", crate::ServingQuery => 200 JSON crate::MemberList;
    /// One member, by name or id.
    MEMBER: Get "/v1/members/{name}", () => 200 JSON Member;
    /// What happened to a member, by name, id or address. It may be gone.
    EXPLAIN: Get "/v1/explain/{name}", () => 200 JSON Story;
    /// Who came and went, and what happened to jobs.
    HISTORY: Get "/v1/history", HistoryQuery => 200 JSON History;
    /// Events as they happen, as server-sent events. `?quiet=true` adds `member_quiet` and `member_heard`.
    EVENTS: Get "/v1/events", () => 200 STREAM Event, or 400;
    /// The seeds, and who runs there.
    SEEDS: Get "/v1/seeds", () => 200 JSON Seeds;
    /// Who has which role, and how its job is doing.
    ROLES: Get "/v1/roles", RolesQuery => 200 JSON Roles;
    /// One role.
    ROLE: Get "/v1/roles/{name}", () => 200 JSON Role, or 409;
    /// Fetches a job's file, line and command from its hosts. It changes nothing, but needs the rights of a command.
    SHOW_ROLE: Post "/v1/roles/{name}/show", () => 200 JSON crate::Definitions;
    /// Where a job moved, and why.
    EXPLAIN_ROLE: Get "/v1/roles/{name}/explain", () => 200 JSON JobStory, or 409;
    /// The last runs of a scheduled job, from all its hosts, without their output.
    RUNS: Get "/v1/roles/{name}/runs", () => 200 JSON Runs, or 409;
    /// Fetches a run's output from its host. It changes nothing, but needs the rights of a command.
    RUN_OUTPUT: Post "/v1/roles/{name}/output", OutputRequest => 200 JSON RunOutput, or 504;
    /// A client has the member keep a run that has ended, or the new output of one that is `running`.
    KEEP_RUN: Post "/v1/roles/{name}/runs", RunOutput => 200 JSON PastRun;
    /// Who owned the jobs when.
    TIMELINE: Get "/v1/timeline", () => 200 JSON Timeline;
    /// 200 if a valid turn runs on this member or one of its clients, else 503. For load balancers.
    ACTIVE: Get "/v1/roles/{name}/active", () => 200 JSON TurnId, or 409;
    /// Which member uses which key. 404 over QUIC and from an embedded member.
    KEYS: Get "/v1/keys", () => 200 JSON Keys, or 404;
    /// Which member shows which certificate. 404 from a member that checks none.
    CERTIFICATES: Get "/v1/certificates", () => 200 JSON Certificates, or 404;
    /// How the member was started. 404 from an embedded member.
    CONFIG: Get "/v1/config", () => 200 JSON Config, or 404;
    /// The member hands its roles over, leaves and ends.
    LEAVE: Post "/v1/leave", () => 200 JSON Left, or 504;
    /// Takes the member out of service. It hands its roles over and takes no new ones.
    DRAIN: Post "/v1/drain", () => 202 JSON MemberAccepted;
    /// Ends a drain.
    UNDRAIN: Post "/v1/undrain", () => 202 JSON MemberAccepted;
    /// Takes one of the member's services out of service. Its other services and its roles stay.
    DRAIN_SERVICE: Post "/v1/services/{name}/drain", () => 202 JSON MemberAccepted;
    /// Ends the drain of one service.
    UNDRAIN_SERVICE: Post "/v1/services/{name}/undrain", () => 202 JSON MemberAccepted;
    /// Hands a role over to another member.
    MOVE_ROLE: Post "/v1/roles/{name}/move", MoveRequest => 202 JSON MoveAccepted;
    /// Drops a job that nobody asks for any more.
    FORGET_ROLE: Post "/v1/roles/{name}/forget", () => 200 JSON Forgotten;
    /// Accepts that a job which had standbys has one host.
    FORGET_STANDBYS: Post "/v1/roles/{name}/forget-standbys", () => 200 JSON Accepted;
    /// Asks for one extra run of a scheduled job. It starts when no other run is going.
    RUN_ROLE: Post "/v1/roles/{name}/run", () => 202 JSON Ordered, or 504;
    /// Stops the open run of a scheduled job, which gets no further attempt.
    STOP_RUN: Post "/v1/roles/{name}/stop", StopRequest => 202 JSON Ordered, or 504;
    /// Pauses a schedule on all hosts. A run that is going finishes.
    PAUSE_ROLE: Post "/v1/roles/{name}/pause", () => 200 JSON Ordered, or 504;
    /// Ends a pause. The times that fell into it don't run.
    RESUME_ROLE: Post "/v1/roles/{name}/resume", () => 200 JSON Ordered, or 504;
    /// Acknowledges a failed run or a gap, so that it no longer counts as a problem.
    ACKNOWLEDGE_ROLE: Post "/v1/roles/{name}/ack", () => 200 JSON Ordered, or 504;
    /// Changes the member's tags until it restarts.
    CHANGE_TAGS: Post "/v1/tags", TagsRequest => 202 JSON TagsAccepted;
    /// Limits the wire version, before a downgrade.
    LIMIT_WIRE_VERSION: Post "/v1/wire-version", LimitRequest => 202 JSON LimitAccepted;
    /// Adds or removes one seed.
    CHANGE_SEEDS: Post "/v1/seeds", SeedsRequest => 202 JSON Accepted;
    /// Takes the next safe step towards a seed list. Repeat it until it is `done`.
    STEP_SEEDS: Post "/v1/seeds/step", SeedsStepRequest => 200 JSON SeedsStep;
    /// Continues without a majority of seeds that is permanently lost.
    RECOVER: Post "/v1/recover", RecoverRequest => 202 JSON Accepted;
    /// Starts a cluster of replicas, unless one works. It can take 12 member timeouts and 3 s.
    BOOTSTRAP: Post "/v1/bootstrap", () => 200 JSON Bootstrapped;
    /// The same in steps, with warnings and a check of who is lost. Repeat it at least every second until it has a `result`.
    STEP_BOOTSTRAP: Post "/v1/bootstrap/step", BootstrapStepRequest => 200 JSON BootstrapStep;
    /// Checks a member, and removes it if it does not answer.
    SUSPECT: Post "/v1/members/{name}/suspect", ReasonRequest => 202 JSON MemberAccepted;
    /// Checks a member and says what was found.
    CHECK: Post "/v1/members/{name}/check", () => 200 JSON Checked;
    /// Removes a member, or gives up one that has failed.
    REMOVE: Post "/v1/members/{name}/remove", ReasonRequest => 202 JSON MemberAccepted;
    /// Claims a role, a lock or shards for a client. With `?renew=true`, it also renews the first offers.
    OPEN_CLAIM: Post "/v1/claims", ClaimRequest => 200 JSON Claim, or 410 429;
    /// Waits for news of the claim with this id. It renews nothing.
    CLAIM: Get "/v1/claims/{name}", ClaimQuery => 200 JSON Claim, or 409 410 429;
    /// Keeps a claim alive, and gives time in the named turns.
    RENEW: Post "/v1/claims/{name}/renew", TurnsRequest => 200 JSON Claim, or 410 429;
    /// Renews all claims of a session, and waits for news of any.
    RENEW_ALL: Post "/v1/renewals", RenewalRequest => 200 JSON Renewal, or 410 429;
    /// Ends the wait of this session's renewal, or of its next one.
    WAKE: Post "/v1/renewals/{name}/wake", () => 200 JSON Woken;
    /// Says how a candidate for a role is doing. It renews nothing.
    REPORT: Post "/v1/claims/{name}/report", Report => 200 JSON Claim, or 410 429;
    /// Asks the cluster to move the role's schedule one step forward. It renews nothing.
    PROPOSE: Post "/v1/claims/{name}/entries", Entry => 200 JSON Claim, or 410 429;
    /// Publishes a text with the running turns, such as who holds a lock. It renews nothing.
    PUBLISH: Post "/v1/claims/{name}/publish", PublishRequest => 200 JSON Claim, or 410 429;
    /// Says what a candidate for a role runs, for operators to see. It renews nothing.
    DEFINE: Post "/v1/claims/{name}/define", crate::Definition => 200 JSON Claim, or 410 429;
    /// The client has stopped working in the named turns.
    RELEASE: Post "/v1/claims/{name}/release", TurnsRequest => 200 JSON Released;
    /// A client that has lost its claim or its member has stopped working in these turns.
    RELEASE_BY_SECRET: Post "/v1/releases", ReleaseRequest => 200 JSON Released, or 429;
    /// The client has stopped all work of the claim, which ends.
    CLOSE_CLAIM: Post "/v1/claims/{name}/close", () => 200 JSON Released;
    /// Watches the client on this connection to the Unix socket. It names itself, or attaches its pidfd.
    OPEN_PROOF: Post "/v1/proofs", () | ProofRequest => 200 JSON Proof, or 429;
}

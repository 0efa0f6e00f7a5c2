//! The HTTP API of a GMS member: a type for every request, answer and event, and a client.
//!
//! ```no_run
//! # #[cfg(feature = "client")]
//! # async fn example() -> Result<(), gms_api::client::Error> {
//! let client = gms_api::client::Client::new("127.0.0.1:7780");
//! for member in client.view().await?.members {
//!     println!("{} is {}", member.name, member.status);
//! }
//! # Ok(())
//! # }
//! ```
//!
//! [`routes`] ties each path to its types. The client, the server (`gms-http`) and the
//! [OpenAPI document](openapi()) all follow that table.
//!
//! # Members of other releases
//!
//! A field that every release sends is required, so `{}` is not a [`View`]. Newer fields are
//! optional. Unknown fields are accepted, and an unknown word or event becomes the variant `Unknown`.
//!
//! # Effects on your program
//!
//! The crate turns on serde_json's `preserve_order`, so a `Map` no longer sorts its keys.

mod candidates;
mod certificates;
mod claims;
#[cfg(feature = "client")]
pub mod client;
mod config;
#[doc(hidden)]
pub mod convert;
mod definitions;
mod event;
mod evidence;
#[doc(hidden)]
pub mod groups;
mod health;
mod history;
#[doc(hidden)]
pub mod internal;
mod jobs;
mod keys;
mod members;
mod monitoring;
mod openapi;
mod problem;
mod roles;
pub mod routes;
mod runs;
mod seeds;
mod services;
#[cfg(any(test, feature = "testing"))]
#[doc(hidden)]
pub mod testing;
mod values;
mod view;
mod warning;
mod writes;

pub use candidates::{Entry, Gap, Notice, Progress, Report, Retry, Run};
pub use certificates::{Certificate, Certificates, MemberCertificate};
pub use claims::{
    Claim, ClaimQuery, ClaimRequest, ClaimTurns, ClientTurn, EndedClaim, Proof, ProofRequest, PublishRequest,
    ReleaseRequest, Released, Renewal, RenewalRequest, StoppedTurn, TurnId, TurnsRequest, Woken,
};
pub use config::{Config, Recipients, Timing};
pub use definitions::{Definition, Definitions};
pub use event::Event;
pub use event::kind::EventKind;
pub use event::parts::{
    Changes, CheckResult, Contact, ExclusionCause, Expulsion, Link, QuorumChange, Removal, Retagged,
    SeedReply, ServiceChange, ServiceChangeKind, Turn, ViewSummary, Vitals,
};
pub use evidence::{Accusation, Connection, Evidence, Finding, Reason, Verdict, Verifier};
pub use health::diagnosis::{Cause, Diagnosis};
pub use health::service_rows::{ServiceGrade, ServiceRow};
pub use health::services::ServiceCount;
pub use health::timeout::TimeoutAdvice;
pub use health::{Grade, Health, Outage};
pub use history::{Absence, History, HistoryQuery, JobStory, PastCommand, PastView, Story, StoryLine};
pub use jobs::{
    CRONTAB_PREFIX, Candidate, Forgotten, Job, JobChange, JobChangeKind, JobResult, JobState, Ordered,
    Timeline,
};
pub use keys::{KeyDrops, Keys, MemberKey};
pub use members::{MemberList, MembersQuery, ServingQuery};
pub use monitoring::{Healthy, Inbound, Ready, Target, TargetsQuery};
pub use openapi::openapi;
pub use problem::Problem;
pub use roles::{MoveAccepted, MoveRequest, Role, RoleState, Roles, RolesQuery};
pub use runs::{MissedTimes, OutputRequest, PastRun, RunOutput, Runs, StopRequest};
pub use seeds::{
    AnswerKind, BootstrapStep, BootstrapStepRequest, Bootstrapped, RecoverRequest, Seed, Seeds, SeedsRequest,
    SeedsStep, SeedsStepRequest,
};
pub use values::{Millis, Tags};
pub use view::{
    Member, MemberService, MemberStatus, Office, Quorum, Seat, Service, State, View, Voters, WireVersions,
};
pub use warning::Warning;
#[doc(hidden)]
pub use warning::codes::{NOTE_CODES, PROBLEM_CODES};
pub use writes::{
    Accepted, Checked, Drains, Left, LimitAccepted, LimitRequest, MemberAccepted, ReasonRequest,
    TagsAccepted, TagsRequest,
};

#[cfg(test)]
mod tests;

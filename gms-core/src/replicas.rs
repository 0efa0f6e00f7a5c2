//! What a cluster of identical *replicas* reports, and what a driver of the [`engine`](crate::engine) does for it.
//!
//! Replicas join with `any:HOST`, and their cluster chooses its voters itself. A [`ReplicaSetup`] makes a
//! member one. Its driver resolves the names that [`LookupWork`] asks for. A [`ReplicaReport`] says what it
//! waits for, and the [`Electorate`] who could vote.
//!
//! With the runtime, a program needs none of this: see [`Builder::join`](crate::Builder::join).

pub use crate::membership::replicas::advice::{DEAD_END, bootstrap_advice};
pub use crate::membership::replicas::discovery::DnsListing;
pub use crate::membership::replicas::lookups::{LOOKUP_TIMEOUT, LookupWork};
pub use crate::membership::replicas::order::OrderRequest;
pub use crate::membership::replicas::report::{
    BootstrapProgress, Census, ClusterDoubts, LoopbackName, Meeting, Outsiders, ReplicaReport, Wait,
};
pub use crate::membership::replicas::reunion::obstacle::ReunionObstacle;
pub use crate::membership::replicas::voters::choice::Electorate;
pub use crate::membership::replicas::{ReplicaSetup, VOTERS_DEFAULT, VOTERS_MAX, members_only_name};

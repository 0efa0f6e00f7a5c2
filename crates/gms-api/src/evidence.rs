//! Why a member was judged alive or dead.
//!
//! Members report a suspect to the *coordinator*, the cluster's leader. That runs a *final check*: it sends
//! heartbeat requests, opens a new connection, and asks other members to try too.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::values::{Unknown, words};

/// What led to the verdict of a final check.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Evidence {
    /// All of it, for people.
    pub sentence: String,
    /// The member that checked.
    pub checker: String,
    /// Why the check began.
    pub reason: Reason,
    /// Who reported the member.
    pub accusations: Vec<Accusation>,
    /// Reports that are not listed.
    pub more_accusations: u32,
    /// How long the member had been silent at the verdict.
    pub silent_for_ms: u64,
    /// How long the check took.
    pub check_took_ms: u64,
    /// Heartbeat requests sent to the member.
    pub requests_sent: u32,
    /// How a new connection ended. Null if it was still pending.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub connection: Option<Connection>,
    /// Other members that were asked to look.
    pub verifiers: Vec<Verifier>,
    /// The result.
    pub verdict: Verdict,
    /// The members that cut it off.
    pub fenced_by: Vec<String>,
    #[serde(flatten)]
    #[schema(ignore)]
    pub(crate) unknown: Unknown,
}

/// One report that a member may have failed.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Accusation {
    /// Who reported it.
    pub by: String,
    /// Why.
    pub reason: Reason,
    /// How long the member had been silent then.
    pub silent_for_ms: u64,
    /// Time from the report to the verdict.
    pub age_ms: u64,
}

/// A second opinion.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Verifier {
    /// Who was asked.
    pub by: String,
    /// Null if it had not answered by the verdict.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub finding: Option<Finding>,
}

words! {
    /// Why a member is suspected.
    Reason {
        Silent = "silent",
        /// Another process answers at its address.
        Replaced = "replaced",
        /// An operator or a program asked for the check.
        Requested = "requested",
        /// It was silent while another member was checked.
        SilentBesideAnother = "silent_beside_another",
        /// It was silent while it should have coordinated.
        InOffice = "in_office",
        /// Its address refused a connection.
        Refused = "refused",
        /// Its connection broke, and its address refused the next.
        Disconnected = "disconnected",
    }
}

words! {
    /// The result of a final check.
    Verdict {
        Alive = "alive",
        /// Its process has ended.
        Gone = "gone",
        /// Nobody could reach it.
        Silent = "silent",
    }
}

words! {
    /// What a second member found.
    Finding {
        Alive = "alive",
        Refused = "refused",
        Replaced = "another incarnation",
        Silent = "silent",
    }
}

words! {
    /// How a new connection to a suspect ended.
    Connection {
        Answered = "answered",
        Replaced = "another incarnation answered",
        Sick = "answered that it is sick",
        Refused = "refused",
        Reset = "reset",
        TimedOut = "timed out",
        Unreachable = "unreachable",
        LocalFault = "failed locally",
        Garbage = "answered garbage",
        Elsewhere = "answered from another cluster",
        Joining = "answered that it is still joining",
    }
}

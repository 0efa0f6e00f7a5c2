//! The answer to `gms jobs show`: the command of each *candidate*, a process that could run the job.
//!
//! It is only shown. No host runs a command that another has sent.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What one candidate runs for a job.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Definition {
    /// The member that the candidate asks through. The member sets it.
    #[serde(default)]
    pub member: String,
    /// The crontab.
    pub file: Option<String>,
    /// The line in it, from 1.
    pub line: Option<u64>,
    /// The user that runs the command.
    pub user: Option<String>,
    /// The command, without its input and variables. It may hold secrets.
    pub command: String,
}

/// What the candidates of a job run.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Definitions {
    /// The job.
    pub role: String,
    /// One for each candidate that has told its member.
    pub definitions: Vec<Definition>,
    /// Members whose candidates tell nothing, such as a library.
    pub untold: Vec<String>,
    /// Members that did not answer, or were not asked because the job has more than 64.
    pub silent: Vec<String>,
    /// Members that refused, because the member that asks would show the commands to all its clients.
    pub withheld: Vec<String>,
}

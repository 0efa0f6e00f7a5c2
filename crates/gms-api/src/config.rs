//! A member's settings.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::values::{Millis, Tags, Unknown};

/// The flags that a member was started with. Secrets appear as file names only.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Config {
    /// `--cluster`
    pub cluster: String,
    /// The member's name.
    pub name: String,
    /// Where it listens.
    pub bind: String,
    /// Where others reach it.
    pub addr: String,
    /// `--join`
    pub join: Vec<String>,
    /// `--voters`
    #[serde(skip_serializing_if = "Option::is_none")]
    pub voters: Option<u8>,
    /// `--trust-dns`
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trust_dns_ms: Option<Millis>,
    /// `--reunite`
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reunite: Option<String>,
    /// True with `--members-only`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub members_only: bool,
    /// `--transport`
    pub transport: String,
    /// `--key`
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub key: Option<String>,
    /// `--insecure`
    pub insecure: bool,
    /// `--tls-cert`
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub tls_cert: Option<String>,
    /// `--tls-ca`
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub tls_ca: Option<String>,
    /// `--seat`
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub seat: Option<String>,
    /// `--tag`
    #[schema(value_type = std::collections::BTreeMap<String, String>)]
    pub tags: Tags,
    /// `--join-timeout`
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub join_timeout_ms: Option<Millis>,
    /// `--leave-timeout`
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub leave_timeout_ms: Option<Millis>,
    /// False with `--no-rejoin`.
    pub rejoin: bool,
    /// `--token-file`
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub token_file: Option<String>,
    /// `--state-dir`
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state_dir: Option<String>,
    /// `--durable-schedules`
    #[serde(skip_serializing_if = "Option::is_none")]
    pub durable_schedules: Option<bool>,
    /// True with `--member-health-cmd` or `--member-health-url`. The check itself may hold secrets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub has_health_check: Option<bool>,
    /// `--http`
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub http: Option<String>,
    /// `--http-secret`
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub http_secret: Option<String>,
    /// `--http-cert`
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub http_cert: Option<String>,
    /// `--on-event`
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub on_event: Option<String>,
    /// `--trace`
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub trace: Option<String>,
    /// `--history-file`
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub history_file: Option<String>,
    /// The timing in force.
    pub timing: Timing,
    /// Its Unix socket.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub socket: Option<String>,
    /// `--operators`, or an empty text without it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operators: Option<String>,
    /// `--tls-key`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls_key: Option<String>,
    /// Where relative file names start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub working_dir: Option<String>,
}

/// The timing of a cluster.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Timing {
    /// How long a member may be silent.
    pub member_timeout_ms: Millis,
    /// Time between heartbeats.
    pub heartbeat_interval_ms: Millis,
    /// How long a check waits for an answer.
    pub check_timeout_ms: Millis,
    /// How long a member may still answer after a refused connection.
    pub refused_grace_ms: Millis,
    /// Who gets a member's heartbeats.
    pub heartbeat_recipients: Recipients,
    /// `fast` or `strict`.
    pub crash_detection: String,
    #[serde(flatten)]
    #[schema(ignore)]
    pub(crate) unknown: Unknown,
}

/// `auto`, `all`, or a number of predecessors in the ring.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(untagged)]
#[non_exhaustive]
pub enum Recipients {
    /// `auto` or `all`.
    Named(String),
    /// This many predecessors.
    Predecessors(u64),
}

impl Default for Recipients {
    fn default() -> Self {
        Self::Named("auto".into())
    }
}

//! Parses the JSON lines that `--trace` writes, one per protocol step, for diagrams and the demo.

use gms_api::{EventKind, Verifier};
use serde::Deserialize;

/// One line of a trace. Fields that its `step` does not use keep their default.
#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Line {
    /// Nanoseconds since the machine booted.
    pub(crate) at_ns: u64,
    /// The member's name.
    pub(crate) me: String,
    /// The first 8 bytes of the member's id, which changes at each restart.
    pub(crate) id: String,
    /// What it is about: `sent`, `received`, `event`, …
    pub(crate) step: String,
    /// `datagram` or `stream`.
    pub(crate) channel: String,
    /// The message's name.
    pub(crate) message: String,
    /// The other end's name, if known, else its address.
    pub(crate) peer: Option<String>,
    /// The other end's id.
    pub(crate) peer_id: Option<String>,
    /// The other end's address.
    pub(crate) peer_addr: Option<String>,
    pub(crate) number: u64,
    /// What an event says, if it has all the fields of this release.
    #[serde(skip)]
    pub(crate) sentence: Option<String>,

    // The fields of particular steps, messages and events.
    pub(crate) wall: String,
    pub(crate) addr: String,
    pub(crate) check_addr: String,
    pub(crate) answers: String,
    pub(crate) request: String,
    pub(crate) check: String,
    pub(crate) member: String,
    pub(crate) by: String,
    pub(crate) reason: String,
    pub(crate) why: String,
    pub(crate) finding: String,
    pub(crate) outcome: String,
    pub(crate) verdict: String,
    pub(crate) event: String,
    pub(crate) members: Vec<String>,
    pub(crate) joined: Vec<String>,
    pub(crate) left: Vec<String>,
    pub(crate) crashed: Vec<String>,
    pub(crate) expelled: Vec<String>,
    pub(crate) view: Option<u64>,
    pub(crate) base: Option<u64>,
    pub(crate) makes: Option<u64>,
    pub(crate) installed: Option<u64>,
    pub(crate) held: Option<u64>,
    pub(crate) count: Option<u64>,
    pub(crate) for_ms: Option<u64>,
    pub(crate) left_ms: f64,
    pub(crate) evidence: Option<Evidence>,
}

/// The part of an event's evidence that the demo shows.
#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Evidence {
    pub(crate) verifiers: Vec<Verifier>,
}

impl Line {
    /// Whether this is the periodic heartbeat, or stands in for a late one. A member asks for a late
    /// heartbeat with request id 0, to decide on an *early warning* that the peer is quiet.
    pub(crate) fn is_periodic(&self) -> bool {
        let is_unasked = self.message == "Heartbeat" && self.answers == "nothing";
        let is_for_early_warning = self.request == "0000000000000000";
        is_unasked || is_for_early_warning
    }
}

/// Returns `None` for a malformed line: a killed process may leave half a line behind.
pub(crate) fn parse(text: &str) -> Option<Line> {
    let escaped = crate::printable::json(text);
    let text = escaped.as_deref().unwrap_or(text);
    let mut line: Line = serde_json::from_str(text).ok()?;
    if line.step == "event" {
        let fields: serde_json::Map<_, _> = serde_json::from_str(text).ok()?;
        line.sentence = EventKind::try_from(&fields).ok().map(|event| event.sentence());
    }
    Some(line)
}

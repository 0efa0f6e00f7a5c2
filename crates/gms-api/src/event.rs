//! Events: what a member prints, streams and remembers.

pub(crate) mod kind;
pub(crate) mod parts;
pub(crate) mod sentence;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::values::{Object, Unknown};
use kind::EventKind;

/// Something that happened to a member or its cluster.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(into = "Object", try_from = "Object")]
#[non_exhaustive]
pub struct Event {
    /// When it happened, in RFC 3339 and UTC.
    pub at: String,
    /// The member that reports it.
    pub me: String,
    /// What happened.
    #[serde(flatten)]
    pub kind: EventKind,
    /// The same in a sentence. Only sent over HTTP.
    pub text: Option<String>,
    #[serde(skip)]
    pub(crate) unknown: Unknown,
}

/// The field that names an event.
const NAME: &str = "event";

impl Event {
    /// Returns the event's name, even if this release does not know it.
    pub fn name(&self) -> &str {
        self.unknown.0.get(NAME).and_then(Value::as_str).unwrap_or_else(|| (&self.kind).into())
    }

    /// Says what happened. The result is safe to print on a terminal.
    pub fn sentence(&self) -> String {
        match (&self.kind, &self.text) {
            (EventKind::Unknown, Some(text)) => sentence::printable(text),
            (EventKind::Unknown, None) => sentence::printable(&self.name().replace('_', " ")),
            (known, _) => known.sentence(),
        }
    }
}

impl From<&EventKind> for Object {
    fn from(kind: &EventKind) -> Self {
        let Ok(Value::Object(mut object)) = serde_json::to_value(kind) else {
            unreachable!("a tagged enum with text keys becomes an object")
        };
        // Keep the released order of fields: `digest` follows `expelled`.
        if let Some(place) = object.keys().position(|key| key == "expelled")
            && let Some(digest) = object.shift_remove("digest")
        {
            object.shift_insert(place, "digest".into(), digest);
        }
        object
    }
}

impl From<Event> for Object {
    fn from(event: Event) -> Self {
        // The name stands between `at` and `me`, which `flatten` can't express.
        let mut object = Self::from(&event.kind);
        object.shift_insert(0, "at".into(), event.at.into());
        object.shift_insert(2, "me".into(), event.me.into());
        object.extend(event.unknown.0);
        object.extend(event.text.map(|text| ("text".into(), text.into())));
        object
    }
}

impl TryFrom<Object> for Event {
    type Error = serde_json::Error;

    fn try_from(mut object: Object) -> Result<Self, Self::Error> {
        #[derive(Deserialize)]
        struct Envelope {
            at: String,
            me: String,
            text: Option<String>,
            #[serde(flatten)]
            fields: Object,
        }
        // `gms run --json` reports a gap in its output without these fields.
        if object.get(NAME).is_some_and(|name| name == "lagged") {
            for key in ["at", "me"] {
                object.entry(key).or_insert_with(|| "".into());
            }
        }
        let Envelope { at, me, text, mut fields } = Envelope::deserialize(object)?;
        let kind = EventKind::try_from(&fields)?;
        if kind != EventKind::Unknown {
            let known = Object::from(&kind);
            fields.retain(|key, _| !known.contains_key(key));
        }
        Ok(Self { at, me, kind, text, unknown: Unknown(fields) })
    }
}

/// Other crates call this, so that the large parser is compiled only once.
impl TryFrom<&Object> for EventKind {
    type Error = serde_json::Error;

    fn try_from(fields: &Object) -> Result<Self, Self::Error> {
        Self::deserialize(fields)
    }
}

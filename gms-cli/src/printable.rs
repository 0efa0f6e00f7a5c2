//! Escapes control characters in every string of a value, so that text from peers can't control the terminal.
//!
//! It goes through JSON, so that no renderer can forget a field.

use std::borrow::Cow;

use gms_text::escape;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// A copy with escaped strings, or `None` if the value needs none.
pub(crate) fn copy<T: Serialize + ToOwned<Owned: DeserializeOwned> + ?Sized>(value: &T) -> Option<T::Owned> {
    serde_json::from_slice(json(&serde_json::to_string(value).ok()?)?.as_bytes()).ok()
}

/// The same for a line of JSON.
pub(crate) fn json(line: &str) -> Option<String> {
    // This spares almost every line of a trace a second parse.
    if !line.contains('\\') && matches!(escape(line.trim_end()), Cow::Borrowed(_)) {
        return None;
    }
    Some(escaped(serde_json::from_str(line).ok()?).to_string())
}

fn escaped(value: Value) -> Value {
    match value {
        Value::String(text) => escape(&text).into(),
        Value::Array(items) => items.into_iter().map(escaped).collect(),
        Value::Object(fields) => {
            fields.into_iter().map(|(key, value)| (escape(&key).into_owned(), escaped(value))).collect()
        }
        other => other,
    }
}

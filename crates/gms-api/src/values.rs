//! The kinds of value that many types share.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Keys and their values, in the order in which they were set.
pub type Tags = indexmap::IndexMap<String, String>;

/// A JSON object that keeps the order of its fields.
pub(crate) type Object = serde_json::Map<String, serde_json::Value>;

/// Fields from a newer release. They are kept, so that `gms view --json` prints all that a member sent.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[schema(value_type = Object)]
#[serde(transparent)]
pub(crate) struct Unknown(pub(crate) Object);

/// Milliseconds, with a fraction only where one is needed.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[schema(value_type = f64)]
pub struct Millis(serde_json::Number);

impl Millis {
    /// Returns the duration, or zero if the number is out of range.
    pub fn to_duration(&self) -> Duration {
        self.0.as_f64().and_then(|ms| Duration::try_from_secs_f64(ms / 1e3).ok()).unwrap_or_default()
    }
}

impl Default for Millis {
    fn default() -> Self {
        Duration::ZERO.into()
    }
}

impl From<Duration> for Millis {
    fn from(duration: Duration) -> Self {
        let has_fraction = !duration.subsec_nanos().is_multiple_of(1_000_000);
        let exact = serde_json::Number::from_f64((duration.as_secs_f64() * 1e6).round() / 1e3);
        match exact {
            Some(exact) if has_fraction => Self(exact),
            _ => Self(whole_millis(duration).into()),
        }
    }
}

/// Rounds a measured duration down to milliseconds.
pub fn whole_millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Defines an enum of words to which a later release may add.
macro_rules! words {
    (#[doc = $doc:literal] $name:ident { $($(#[$meta:meta])* $variant:ident = $word:literal,)* }) => {
        #[doc = $doc]
        #[derive(Clone, PartialEq, Eq, Debug)]
        #[non_exhaustive]
        pub enum $name {
            $(#[doc = concat!(" `", $word, "`.")] $(#[$meta])* $variant,)*
            /// A word that this release does not know.
            Unknown(String),
        }

        impl $name {
            /// Returns the word as JSON has it.
            pub fn as_str(&self) -> &str {
                match self {
                    $(Self::$variant => $word,)*
                    Self::Unknown(word) => word,
                }
            }
        }

        impl From<&str> for $name {
            fn from(word: &str) -> Self {
                match word {
                    $($word => Self::$variant,)*
                    _ => Self::Unknown(word.to_owned()),
                }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.as_str())
            }
        }

        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                to.serialize_str(self.as_str())
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                Ok(<String as serde::Deserialize>::deserialize(from)?.as_str().into())
            }
        }

        impl utoipa::ToSchema for $name {}

        impl utoipa::PartialSchema for $name {
            fn schema() -> utoipa::openapi::RefOr<utoipa::openapi::Schema> {
                crate::values::words_schema($doc, &[$($word),*])
            }
        }
    };
}
pub(crate) use words;

/// Lists the words as examples. With `enum`, generated clients would reject a later word.
pub(crate) fn words_schema(doc: &str, words: &[&str]) -> utoipa::openapi::RefOr<utoipa::openapi::Schema> {
    let string = utoipa::openapi::ObjectBuilder::new().schema_type(utoipa::openapi::Type::String);
    string.description(Some(doc.trim())).examples(words.iter().copied()).into()
}

/// The first few items, because a job can have a thousand candidates.
pub fn some(mut items: impl Iterator<Item = String>) -> String {
    let first = items.by_ref().take(5).collect::<Vec<_>>().join(", ");
    match items.count() {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}

//! The optional *fields* by which an encoded value grows.
//!
//! Each has a one-byte tag, a one-byte length and a value. So a reader can skip those that it doesn't know.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::decode::{read_value, value_bytes};

pub(super) fn write_field(bytes: &mut Vec<u8>, tag: u8, value: Option<impl Serialize>) {
    let Some(value) = value.map(|value| value_bytes(&value)) else { return };
    bytes.extend([tag, u8::try_from(value.len()).expect("no field is that long")]);
    bytes.extend(value);
}

/// Iterates over the fields. Yields each tag with the whole field, including tag and length.
pub(super) fn fields(mut bytes: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
    std::iter::from_fn(move || {
        let [tag, length] = *bytes.first_chunk()?;
        let (field, rest) = bytes.split_at_checked(2 + usize::from(length))?;
        bytes = rest;
        Some((tag, field))
    })
}

pub(super) fn value_of<T: DeserializeOwned>(field: &[u8]) -> Option<T> {
    Some(read_value(&field[2..])?.0)
}

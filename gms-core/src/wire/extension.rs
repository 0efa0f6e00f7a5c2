//! The numbered byte strings by which a member's *record*, its entry in the view, grows.
//!
//! A build that doesn't know an extension passes it on unchanged, so a new one needs no new wire version.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::model::roles::secret::TurnKey;
use crate::model::token::Token;

use super::decode::{read_value, value_bytes};

/// Longest extension, in bytes. Only the role requests may be longer.
pub const EXTENSION_BYTES_MAX: usize = 64;
/// Room for an address and an update for every role of a view, and two candidates for every request.
const REQUESTS_BYTES_MAX: usize = 2 << 20;

/// The extension with the role requests. Readers skip flags and attributes that they don't know.
pub(crate) const REQUESTS: u8 = 1;
/// The extension with the stamp (version) of the seed list that the member has stored.
pub(super) const STORED_STAMP: u8 = 2;
/// The extension that summarizes a member's stored snapshot of the schedules.
pub(crate) const SNAPSHOT_SUMMARY: u8 = 3;
/// The extension that reports what a member has synced to disk.
pub(crate) const STORAGE: u8 = 4;
/// The extension that reports who may send commands to a member.
pub(crate) const ACCESS: u8 = 6;

/// An extension with its number.
pub(super) type Numbered = (u8, Vec<u8>);

/// A value that a record carries as a numbered extension of at most 64 bytes.
pub(crate) trait Extension: Serialize + DeserializeOwned {
    const NUMBER: u8;
}

/// The offset of a member's wall clock, as sign and magnitude because the decoder does not support
/// `i64`.
#[derive(Serialize, serde::Deserialize)]
pub(crate) struct ClockError {
    pub(crate) is_behind: bool,
    pub(crate) ms: u64,
}

impl Extension for ClockError {
    const NUMBER: u8 = 5;
}

impl Extension for TurnKey {
    const NUMBER: u8 = 7;
}

pub(crate) fn find(extensions: &[Numbered], wanted: u8) -> Option<&[u8]> {
    extensions.iter().find(|(number, _)| *number == wanted).map(|(_, bytes)| &bytes[..])
}

/// Returns the size limit of an extension.
pub(crate) const fn extension_bytes_max(number: u8) -> usize {
    if number == REQUESTS { REQUESTS_BYTES_MAX } else { EXTENSION_BYTES_MAX }
}

pub(crate) fn read_stored_stamp(extensions: &[Numbered]) -> Option<Token> {
    Some(Token(u64::from_be_bytes(*find(extensions, STORED_STAMP)?.first_chunk()?)))
}

pub(crate) fn write_stored_stamp(extensions: &mut Vec<Numbered>, stamp: Token) {
    extensions.retain(|(number, _)| *number != STORED_STAMP);
    // Insert at the front, because `write_requests` appends. A changed order would look like a
    // changed record.
    extensions.insert(0, (STORED_STAMP, stamp.0.to_be_bytes().to_vec()));
}

pub(crate) fn read_extension<T: Extension>(extensions: &[(u8, Vec<u8>)]) -> Option<T> {
    let (_, bytes) = extensions.iter().find(|(number, _)| *number == T::NUMBER)?;
    Some(read_value(bytes)?.0)
}

pub(crate) fn write_extension<T: Extension>(extensions: &mut Vec<(u8, Vec<u8>)>, value: Option<&T>) {
    let index = extensions.iter().position(|(number, _)| *number == T::NUMBER);
    // Insert at the front, so that the role requests stay last. A changed order would look like a
    // changed record.
    extensions.splice(index.map_or(0..0, |at| at..at + 1), value.map(|it| (T::NUMBER, value_bytes(it))));
}

//! How version 2 carries role requests, job state and the stored seed list in the types of version 1.
//!
//! Those types are public and can't gain fields. So requests are an extension of a member's record, and a
//! job's state is the name of a hidden row in the role table. `message/v2.rs` does the like for messages.

use crate::model::job::{Class, JobUpdate, RoleMark, Terms};
use crate::model::options::{is_address, is_schedule};
use crate::model::request::{Kind, Requests, RoleRequest, WISHES_MAX};
use crate::token::Token;

use super::decode::{read_value, value_bytes};
use super::{WireVersion, WireVersions, v3};

/// Longest extension, in bytes. From wire version 2, extension 1 may be longer.
pub const EXTENSION_BYTES_MAX: usize = 64;
/// Room for an address and an update for every role of a view, and two candidates for every wish.
const REQUESTS_BYTES_MAX: usize = 2 << 20;
/// Room for a job's name and its largest state, at two bytes for each.
pub(crate) const JOB_ROW_BYTES_MAX: usize = 768;

/// The extension with a byte of flags for each wish, and then notes. Readers skip flags and notes that they don't know.
const REQUESTS: u8 = 1;
/// The extension with the stamp of the stored seed list.
const STORED_STAMP: u8 = 2;

const FLAG_CLIENT: u8 = 1;
const FLAG_LOCK: u8 = 2;
const FLAG_DESCRIBED: u8 = 4;
const FLAG_SCHEDULED: u8 = 8;
const NOTE_WEIGHT: u8 = 1;
const NOTE_ADDRESS: u8 = 2;
const NOTE_CANDIDATE: u8 = 3;
const NOTE_UPDATE: u8 = 4;
/// The index in a note that belongs to no wish.
const NO_WISH: usize = 0xFFFF;

type Extension = (u8, Vec<u8>);

pub(crate) fn find(extensions: &[Extension], wanted: u8) -> Option<&[u8]> {
    extensions.iter().find(|(number, _)| *number == wanted).map(|(_, bytes)| &bytes[..])
}

/// The size limit of an extension. Old builds refuse large ones, so a member that has one must not offer version 1.
pub(crate) fn extension_bytes_max(spoken: WireVersions, number: u8) -> usize {
    let may_be_large = number == REQUESTS && spoken.oldest >= WireVersion::V2;
    if may_be_large { REQUESTS_BYTES_MAX } else { EXTENSION_BYTES_MAX }
}

/// Whether a build of version 1 would refuse a record for its size.
pub(crate) fn is_large(extensions: &[Extension], wishes: usize) -> bool {
    wishes > WISHES_MAX || extensions.iter().any(|(_, bytes)| bytes.len() > EXTENSION_BYTES_MAX)
}

/// The oldest version that a record may offer.
pub(crate) fn oldest_version(is_large: bool) -> WireVersion {
    if is_large { WireVersion::V2 } else { WireVersions::of_this_build().oldest }
}

pub(crate) fn read_stored_stamp(extensions: &[Extension]) -> Option<Token> {
    Some(Token(u64::from_be_bytes(*find(extensions, STORED_STAMP)?.first_chunk()?)))
}

pub(crate) fn write_stored_stamp(extensions: &mut Vec<Extension>, stamp: Token) {
    extensions.retain(|(number, _)| *number != STORED_STAMP);
    // Requests are rewritten at the end. Another order would look like a new record.
    extensions.insert(0, (STORED_STAMP, stamp.0.to_be_bytes().to_vec()));
}

/// The kind of the wish at `place`.
pub(crate) fn read_kind(extensions: &[Extension], place: usize) -> Kind {
    // If the flags are cut short, it is safe to assume a client.
    let flags =
        find(extensions, REQUESTS).map_or(0, |bytes| bytes.get(place).copied().unwrap_or(FLAG_CLIENT));
    Kind { is_client: flags & FLAG_CLIENT != 0, is_lock: flags & FLAG_LOCK != 0 }
}

pub(crate) fn read_is_scheduled(extensions: &[Extension], place: usize) -> bool {
    find(extensions, REQUESTS)
        .and_then(|bytes| bytes.get(place))
        .is_some_and(|flags| flags & FLAG_SCHEDULED != 0)
}

pub(crate) fn has_any_requests(extensions: &[Extension]) -> bool {
    find(extensions, REQUESTS).is_some()
}

/// The requests of a record with this number of wishes.
//= docs/protocol.md#wr-10
pub(crate) fn read_requests(extensions: &[Extension], wishes: usize) -> Requests {
    let bytes = find(extensions, REQUESTS).unwrap_or_default();
    let (flags, mut unread) = bytes.split_at(wishes.min(bytes.len()));
    let mut requests = Requests::default();
    for (place, _) in flags.iter().enumerate().filter(|(_, flags)| *flags & FLAG_DESCRIBED != 0) {
        requests.by_wish.entry(place).or_default().candidates = Some(Vec::new());
    }
    while let Some((place, number, value)) = next_note(&mut unread) {
        match number {
            NOTE_UPDATE => requests.updates.extend(read_update(value)),
            NOTE_WEIGHT | NOTE_ADDRESS | NOTE_CANDIDATE if place < wishes => {
                read_note(requests.by_wish.entry(place).or_default(), number, value);
            }
            _ => {}
        }
    }
    requests
}

/// The index of a note's wish, the note's number and its value.
fn next_note<'a>(unread: &mut &'a [u8]) -> Option<(usize, u8, &'a [u8])> {
    let ([place @ .., number, high, low], rest) = unread.split_first_chunk::<5>()?;
    let (value, rest) = rest.split_at_checked(u16::from_be_bytes([*high, *low]).into())?;
    *unread = rest;
    Some((u16::from_be_bytes(*place).into(), *number, value))
}

fn read_note(request: &mut RoleRequest, number: u8, value: &[u8]) {
    match number {
        NOTE_WEIGHT => request.weight = value.first_chunk().map(|weight| u16::from_be_bytes(*weight).max(1)),
        NOTE_ADDRESS => request.addresses.extend(read_address(value)),
        _ => {
            let said = v3::read_candidate(value);
            let said = said.filter(|said| said.schedule.as_deref().is_none_or(is_schedule));
            request.candidates.get_or_insert_default().extend(said);
        }
    }
}

fn read_address(value: &[u8]) -> Option<(String, Vec<(u16, Token)>)> {
    let (length, rest) = value.split_first()?;
    let (address, turns) = rest.split_at_checked(usize::from(*length))?;
    let address = str::from_utf8(address).ok().filter(|address| is_address(address))?;
    let turns = turns.as_chunks::<10>().0.iter().map(|[high, low, token @ ..]| {
        (u16::from_be_bytes([*high, *low]), Token(u64::from_be_bytes(*token)))
    });
    Some((address.to_owned(), turns.collect()))
}

pub(crate) fn update_bytes(role: &str, update: &JobUpdate) -> Vec<u8> {
    let mut bytes = [role.as_bytes(), &[0], &value_bytes(update)].concat();
    v3::write_update_fields(&mut bytes, update);
    bytes
}

pub(crate) fn read_update(value: &[u8]) -> Option<(String, JobUpdate)> {
    let mut parts = value.splitn(2, |byte| *byte == 0);
    let (role, (mut update, fields)) = (str::from_utf8(parts.next()?).ok()?, read_value(parts.next()?)?);
    v3::read_update_fields(&mut update, fields);
    Some((role.to_owned(), update))
}

pub(crate) fn write_requests(extensions: &mut Vec<Extension>, kinds: &[Kind], requests: &Requests) {
    extensions.retain(|(number, _)| *number != REQUESTS);
    extensions.extend(request_bytes(kinds, requests).map(|bytes| (REQUESTS, bytes)));
}

/// Whether [`write_requests`] would change nothing.
pub(crate) fn has_requests(extensions: &[Extension], kinds: &[Kind], requests: &Requests) -> bool {
    find(extensions, REQUESTS) == request_bytes(kinds, requests).as_deref()
}

/// The extension, unless all wishes are bare jobs.
fn request_bytes(kinds: &[Kind], requests: &Requests) -> Option<Vec<u8>> {
    let flag = |is_set: bool, flag: u8| u8::from(is_set) * flag;
    let mut bytes: Vec<u8> =
        kinds.iter().map(|kind| flag(kind.is_client, FLAG_CLIENT) | flag(kind.is_lock, FLAG_LOCK)).collect();
    for (place, request) in &requests.by_wish {
        let is_scheduled = request.candidates.iter().flatten().any(|said| said.schedule.is_some());
        bytes[*place] |=
            flag(request.candidates.is_some(), FLAG_DESCRIBED) | flag(is_scheduled, FLAG_SCHEDULED);
        if let Some(weight) = request.weight {
            write_note(&mut bytes, *place, NOTE_WEIGHT, &weight.to_be_bytes());
        }
        for (address, turns) in &request.addresses {
            let mut value = vec![u8::try_from(address.len()).expect("addresses are checked on the way in")];
            value.extend(address.bytes());
            for (shard, token) in turns {
                value.extend(shard.to_be_bytes().into_iter().chain(token.0.to_be_bytes()));
            }
            write_note(&mut bytes, *place, NOTE_ADDRESS, &value);
        }
    }
    for (place, request) in &requests.by_wish {
        for said in request.candidates.iter().flatten() {
            write_note(&mut bytes, *place, NOTE_CANDIDATE, &v3::candidate_bytes(said));
        }
    }
    for (role, update) in &requests.updates {
        write_note(&mut bytes, NO_WISH, NOTE_UPDATE, &update_bytes(role, update));
    }
    bytes.iter().any(|byte| *byte != 0).then_some(bytes)
}

fn write_note(bytes: &mut Vec<u8>, place: usize, number: u8, value: &[u8]) {
    let short = |n: usize| u16::try_from(n).expect("wishes and shards are limited").to_be_bytes();
    bytes.extend([&short(place)[..], &[number], &short(value.len()), value].concat());
}

/// Whether a row of the role table holds a job's state. No role has a control character in its name, and
/// this one sorts first.
//= docs/protocol.md#wr-10
pub(crate) fn is_job_row(name: &str) -> bool {
    name.starts_with('\0')
}

/// The name of the row with a job's state, with or without the fields of version 3.
pub(crate) fn job_row(role: &str, class: Class, mark: &RoleMark, has_fields: bool) -> String {
    let mut bytes = value_bytes(&v3::plain_mark(mark));
    if has_fields {
        v3::write_mark_fields(&mut bytes, mark);
    }
    row(role, class, bytes)
}

/// The name of the row with the terms. No job has an empty name, so it comes first.
pub(crate) fn terms_row(terms: Terms) -> String {
    row("", Class::Terms, value_bytes(&terms))
}

/// Names are text, so each byte becomes the character with that number.
fn row(role: &str, class: Class, bytes: Vec<u8>) -> String {
    let class = match class {
        Class::Job => 'j',
        Class::Orphan => 'o',
        Class::Schedule => 's',
        Class::Terms => 't',
    };
    let mut row = format!("\0{role}\0{class}");
    row.extend(bytes.into_iter().map(char::from));
    row
}

fn read_row(row: &str) -> (&str, Class, Vec<u8>) {
    let row = row.strip_prefix('\0').unwrap_or(row);
    let (role, rest) = row.split_once('\0').unwrap_or((row, ""));
    let mut rest = rest.chars();
    let class = match rest.next() {
        Some('s') => Class::Schedule,
        Some('o') => Class::Orphan,
        Some('t') if role.is_empty() => Class::Terms,
        _ => Class::Job,
    };
    (role, class, rest.map(|c| u8::try_from(c).ok()).collect::<Option<_>>().unwrap_or_default())
}

/// The job's name, its class, and its state if this build can read that.
pub(crate) fn read_job_row(row: &str, has_fields: bool) -> (&str, Class, Option<RoleMark>) {
    let (role, class, bytes) = read_row(row);
    let mark = read_value::<RoleMark>(&bytes).filter(|_| class != Class::Terms).map(|(mut mark, fields)| {
        mark.progress = mark.progress.map(|progress| progress.renewed(progress.version));
        if has_fields {
            v3::read_mark_fields(&mut mark, fields);
        }
        mark
    });
    (role, class, mark)
}

pub(crate) fn is_terms_row(row: &str) -> bool {
    row.starts_with("\0\0t")
}

pub(crate) fn read_terms_row(row: &str) -> Option<Terms> {
    Some(read_value(&read_row(Some(row).filter(|row| is_terms_row(row))?).2)?.0)
}

#[cfg(test)]
mod tests;

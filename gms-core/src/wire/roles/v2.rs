//! Packs the data of wire version 2 into the types of version 1.
//!
//! The layout of those types is fixed, so the data goes into two existing places.
//!
//! The first is a member's *record*, its entry in the membership view. A record lists the member's
//! *requests* for roles, and has *extensions*, which are numbered byte strings. Extension 1 holds
//! one byte of flags per request, followed by attributes: a weight, an address, a candidate (a
//! description of a would-be owner) or a job update. Each attribute has the layout `request index
//! (2), tag (1), length (2), value`.
//!
//! The second is the view's table of roles (jobs, locks and shards). A [`JobRecord`] is encoded in
//! the name of a hidden row: `NUL, role, NUL, class letter, state`. The class tells plain jobs,
//! scheduled jobs and orphans (whose last candidate crashed) apart.
//!
//! `message/v2.rs` does the same for messages.

mod touched;

use std::collections::BTreeMap;

use crate::model::roles::job::{Class, JobRecord, JobUpdate, Terms};
use crate::model::roles::options::{is_address, is_schedule};
use crate::model::roles::request::{RequestDetails, RequestKind};
use crate::model::token::Token;
use crate::wire::decode::{read_value, value_bytes};
use crate::wire::extension::{Numbered, REQUESTS, find};

use super::v3;

pub(crate) use touched::RawRequests;

const FLAG_CLIENT: u8 = 1;
const FLAG_LOCK: u8 = 2;
/// The request has an explicit list of candidates, which may be empty.
const FLAG_DESCRIBED: u8 = 4;
const FLAG_SCHEDULED: u8 = 8;
const FLAG_SERVICE: u8 = 16;
const ATTRIBUTE_WEIGHT: u8 = 1;
const ATTRIBUTE_ADDRESS: u8 = 2;
const ATTRIBUTE_CANDIDATE: u8 = 3;
const ATTRIBUTE_UPDATE: u8 = 4;
/// The request index of an attribute that belongs to no request.
const NO_REQUEST: usize = 0xFFFF;

/// Returns the flags that a record has stored, and those of any request beyond them.
fn stored_flags(extensions: &[Numbered]) -> (&[u8], u8) {
    // If the flags are cut short, assume a client. That is the safe side: the cluster then expects
    // that the work may outlive the member.
    find(extensions, REQUESTS).map_or((&[][..], 0), |bytes| (bytes, FLAG_CLIENT))
}

/// Returns the flags of each request. The caller knows where they end.
fn flags(extensions: &[Numbered]) -> impl Iterator<Item = u8> {
    let (stored, missing) = stored_flags(extensions);
    stored.iter().copied().chain(std::iter::repeat(missing))
}

/// Reads whether the request at this index comes from an external client, and whether it is for a
/// lock.
pub(crate) fn read_kind(extensions: &[Numbered], index: usize) -> RequestKind {
    let (stored, missing) = stored_flags(extensions);
    let flags = stored.get(index).copied().unwrap_or(missing);
    RequestKind { is_client: flags & FLAG_CLIENT != 0, is_lock: flags & FLAG_LOCK != 0 }
}

pub(crate) fn read_is_scheduled(extensions: &[Numbered], index: usize) -> bool {
    find(extensions, REQUESTS)
        .and_then(|bytes| bytes.get(index))
        .is_some_and(|flags| flags & FLAG_SCHEDULED != 0)
}

pub(crate) fn has_any_requests(extensions: &[Numbered]) -> bool {
    find(extensions, REQUESTS).is_some()
}

/// Decodes the details of each request that has any, in a record that has this many `request_count`.
//= docs/protocol.md#wr-10
pub(crate) fn read_details(extensions: &[Numbered], request_count: usize) -> BTreeMap<usize, RequestDetails> {
    let mut details = BTreeMap::<usize, RequestDetails>::new();
    for (index, flags) in flags(extensions).take(request_count).enumerate() {
        if flags & FLAG_DESCRIBED != 0 {
            details.entry(index).or_default().candidates = Some(Vec::new());
        }
        if flags & FLAG_SERVICE != 0 {
            details.entry(index).or_default().is_service = true;
        }
    }
    for (index, number, value) in attributes(extensions, request_count) {
        if index < request_count
            && matches!(number, ATTRIBUTE_WEIGHT | ATTRIBUTE_ADDRESS | ATTRIBUTE_CANDIDATE)
        {
            read_attribute(details.entry(index).or_default(), number, value);
        }
    }
    details
}

/// Decodes the job updates, by role.
pub(crate) fn read_updates(extensions: &[Numbered], request_count: usize) -> BTreeMap<String, JobUpdate> {
    let updates = attributes(extensions, request_count).filter(|(_, number, _)| *number == ATTRIBUTE_UPDATE);
    updates.filter_map(|(.., value)| read_update(value)).collect()
}

/// Whether [`read_details`] returns the same for two records that both have this many `request_count`.
pub(crate) fn has_same_details(one: &[Numbered], other: &[Numbered], request_count: usize) -> bool {
    let is_detail = |attribute: &(usize, u8, &[u8])| attribute.1 != ATTRIBUTE_UPDATE;
    flags(one).take(request_count).eq(flags(other).take(request_count))
        && attributes(one, request_count)
            .filter(is_detail)
            .eq(attributes(other, request_count).filter(is_detail))
}

/// Returns the request index, tag and value of each attribute.
fn attributes(extensions: &[Numbered], request_count: usize) -> impl Iterator<Item = (usize, u8, &[u8])> {
    let mut unread =
        find(extensions, REQUESTS).and_then(|bytes| bytes.get(request_count..)).unwrap_or_default();
    std::iter::from_fn(move || next_attribute(&mut unread))
}

/// Consumes one attribute, and returns its request index, tag and value.
fn next_attribute<'a>(unread: &mut &'a [u8]) -> Option<(usize, u8, &'a [u8])> {
    let ([index @ .., number, high, low], rest) = unread.split_first_chunk::<5>()?;
    let (value, rest) = rest.split_at_checked(u16::from_be_bytes([*high, *low]).into())?;
    *unread = rest;
    Some((u16::from_be_bytes(*index).into(), *number, value))
}

fn read_attribute(details: &mut RequestDetails, number: u8, value: &[u8]) {
    match number {
        ATTRIBUTE_WEIGHT => {
            details.weight = value.first_chunk().map(|weight| u16::from_be_bytes(*weight).max(1))
        }
        ATTRIBUTE_ADDRESS => details.addresses.extend(read_address(value)),
        _ => {
            let candidate = v3::read_candidate(value);
            let candidate =
                candidate.filter(|candidate| candidate.schedule.as_deref().is_none_or(is_schedule));
            details.candidates.get_or_insert_default().extend(candidate);
        }
    }
}

/// Decodes an advertised address, and the terms of ownership (shard and fencing token) that it
/// applies to.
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
    [role.as_bytes(), &[0], &v3::update_bytes(update)].concat()
}

pub(crate) fn read_update(value: &[u8]) -> Option<(String, JobUpdate)> {
    let mut parts = value.splitn(2, |byte| *byte == 0);
    Some((str::from_utf8(parts.next()?).ok()?.to_owned(), v3::read_update(parts.next()?)?))
}

/// The flags and attributes of one request. They lack its index, so they stay valid as other requests come
/// and go.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct EncodedDetails {
    flags: u8,
    /// The weight and the addresses.
    attributes: Vec<u8>,
    candidates: Vec<u8>,
}

impl EncodedDetails {
    pub(crate) fn new(kind: RequestKind, details: &RequestDetails) -> Self {
        let flag = |is_set: bool, flag: u8| u8::from(is_set) * flag;
        let is_scheduled = details.candidates.iter().flatten().any(|candidate| candidate.schedule.is_some());
        let flags = flag(kind.is_client, FLAG_CLIENT)
            | flag(kind.is_lock, FLAG_LOCK)
            | flag(details.candidates.is_some(), FLAG_DESCRIBED)
            | flag(is_scheduled, FLAG_SCHEDULED)
            | flag(details.is_service, FLAG_SERVICE);
        let mut attributes = Vec::new();
        if let Some(weight) = details.weight {
            write_attribute(&mut attributes, NO_REQUEST, ATTRIBUTE_WEIGHT, &weight.to_be_bytes());
        }
        for (address, turns) in &details.addresses {
            let mut value = vec![u8::try_from(address.len()).expect("addresses are checked on the way in")];
            value.extend(address.bytes());
            for (shard, token) in turns {
                value.extend(shard.to_be_bytes().into_iter().chain(token.0.to_be_bytes()));
            }
            write_attribute(&mut attributes, NO_REQUEST, ATTRIBUTE_ADDRESS, &value);
        }
        let mut candidates = Vec::new();
        for candidate in details.candidates.iter().flatten() {
            write_attribute(
                &mut candidates,
                NO_REQUEST,
                ATTRIBUTE_CANDIDATE,
                &v3::candidate_bytes(candidate),
            );
        }
        Self { flags, attributes, candidates }
    }
}

/// Builds the request extension from the `details` of each request, and `updates` from
/// [`update_bytes`]. Returns `None` if there are no flags or attributes.
pub(crate) fn join_requests<'a>(
    details: &[&EncodedDetails],
    updates: impl Iterator<Item = &'a Vec<u8>>,
) -> Option<Vec<u8>> {
    let mut bytes: Vec<u8> = details.iter().map(|it| it.flags).collect();
    let attributes = details.iter().map(|it| &it.attributes).enumerate();
    let candidates = details.iter().map(|it| &it.candidates).enumerate();
    for (index, encoded) in attributes.chain(candidates) {
        let mut unread = encoded.as_slice();
        while let Some((_, number, value)) = next_attribute(&mut unread) {
            write_attribute(&mut bytes, index, number, value);
        }
    }
    for update in updates {
        write_attribute(&mut bytes, NO_REQUEST, ATTRIBUTE_UPDATE, update);
    }
    bytes.iter().any(|byte| *byte != 0).then_some(bytes)
}

/// Returns `extensions` with other `requests`, which come last.
pub(crate) fn with_request_bytes(extensions: &[Numbered], requests: Option<Vec<u8>>) -> Vec<Numbered> {
    let others = extensions.iter().filter(|(number, _)| *number != REQUESTS).cloned();
    others.chain(requests.map(|bytes| (REQUESTS, bytes))).collect()
}

fn write_attribute(bytes: &mut Vec<u8>, index: usize, number: u8, value: &[u8]) {
    let short = |n: usize| u16::try_from(n).expect("requests and shards are limited").to_be_bytes();
    bytes.extend(short(index));
    bytes.push(number);
    bytes.extend(short(value.len()));
    bytes.extend_from_slice(value);
}

/// Returns whether a row of the role table holds a job's state. NUL is the marker because role
/// names have no control characters, and it sorts first.
//= docs/protocol.md#wr-10
pub(crate) fn is_job_row(name: &str) -> bool {
    name.starts_with('\0')
}

/// Encodes a job's state as a row name.
pub(crate) fn job_row(role: &str, class: Class, record: &JobRecord) -> String {
    row(role, class, v3::job_record_bytes(record))
}

/// Encodes the cluster-wide [`Terms`] (whether schedules are durable) as a row name. Its role is
/// empty, so it sorts before all jobs.
pub(crate) fn terms_row(terms: Terms) -> String {
    row("", Class::Terms, value_bytes(&terms))
}

/// Builds a row name. Names are text, so each byte becomes the character with that code point.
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

/// Splits a row name into the job's name and the rest.
pub(crate) fn split_job_row(row: &str) -> (&str, &str) {
    let row = row.strip_prefix('\0').unwrap_or(row);
    row.split_once('\0').unwrap_or((row, ""))
}

fn read_row(row: &str) -> (&str, Class, Vec<u8>) {
    let (role, rest) = split_job_row(row);
    let mut rest = rest.chars();
    let class = match rest.next() {
        Some('s') => Class::Schedule,
        Some('o') => Class::Orphan,
        Some('t') if role.is_empty() => Class::Terms,
        _ => Class::Job,
    };
    (role, class, rest.map(|c| u8::try_from(c).ok()).collect::<Option<_>>().unwrap_or_default())
}

/// Decodes a row name into the job's name, its class and, if this build can read it, its state.
pub(crate) fn read_job_row(row: &str) -> (&str, Class, Option<JobRecord>) {
    let (role, class, bytes) = read_row(row);
    let record = if class == Class::Terms { None } else { v3::read_job_record(&bytes) };
    (role, class, record)
}

pub(crate) fn is_terms_row(row: &str) -> bool {
    row.starts_with("\0\0t")
}

pub(crate) fn read_terms_row(row: &str) -> Option<Terms> {
    Some(read_value(&read_row(Some(row).filter(|row| is_terms_row(row))?).2)?.0)
}

#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;

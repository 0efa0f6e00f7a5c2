//! Marks: further facts about wishes and roles, such as "for a client" or an owner's address.
//!
//! The message types are public and can't gain fields, so marks travel in lists that exist. Those on
//! wishes are an extension of the record: a byte of flags for each wish, and then notes. Readers skip
//! flags and notes that they don't know.

use std::collections::BTreeSet;

use crate::codec::{decode_mark, encode_mark};
use crate::member::{EXTENSION_BYTES_MAX, Member};
use crate::token::Token;
use crate::view::View;
use crate::wire::WireVersion;

use super::candidacy::Candidacy;
use super::ledger::Notice;
use super::options::{is_address, is_schedule};
use super::wishes::{cover, place_of};

/// The extension of a record that marks its wishes.
pub(super) const WISH_MARKS: u8 = 1;
/// Room for an address and a notice for every role of a view, and two candidates for every wish.
const WISH_MARKS_BYTES_MAX: usize = 2 << 20;
/// Room for a role's name and its largest mark, at two bytes for each.
pub(super) const ROLE_MARK_BYTES_MAX: usize = 768;

const FLAG_CLIENT: u8 = 1;
const FLAG_LOCK: u8 = 2;
// These two spare readers a search through the notes.
const FLAG_DESCRIBED: u8 = 4;
const FLAG_SCHEDULED: u8 = 8;
const NOTE_WEIGHT: u8 = 1;
const NOTE_ADDRESS: u8 = 2;
const NOTE_CANDIDACY: u8 = 3;
const NOTE_NOTICE: u8 = 4;
/// The place of a note that belongs to no wish.
const NO_PLACE: usize = 0xFFFF;

/// Whether a row of the role table is a mark. No role has a control character in its name, and
/// this one sorts first.
//= docs/protocol.md#wr-10
pub(super) fn is_role_mark(name: &str) -> bool {
    name.starts_with('\0')
}

/// What a wish is for. The default is a job of the member's own process.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Kind {
    /// The work runs in another process, which may outlive the member.
    pub(crate) is_client: bool,
    pub(crate) is_lock: bool,
}

impl Kind {
    /// That of the wish which covers `role`.
    pub(super) fn of(record: &Member, role: &str) -> Self {
        let wish = bytes(record).and_then(|_| cover(record, role));
        wish.map(|(place, _)| Self::at(record, place)).unwrap_or_default()
    }

    /// That of the wish at `place`.
    pub(super) fn at(record: &Member, place: usize) -> Self {
        let flags = flags_at(record, place);
        Self { is_client: flags & FLAG_CLIENT != 0, is_lock: flags & FLAG_LOCK != 0 }
    }

    fn flags(self) -> u8 {
        (u8::from(self.is_client) * FLAG_CLIENT) | (u8::from(self.is_lock) * FLAG_LOCK)
    }
}

fn flags_at(record: &Member, place: usize) -> u8 {
    // If the marks are cut short, it is safe to assume a client.
    bytes(record).map_or(0, |bytes| bytes.get(place).copied().unwrap_or(FLAG_CLIENT))
}

impl View {
    /// The roles for which some candidate has a schedule.
    pub(crate) fn scheduled_roles(&self) -> BTreeSet<&str> {
        let wishes = self.records().flat_map(|m| {
            m.roles.iter().enumerate().filter(move |(place, _)| flags_at(m, *place) & FLAG_SCHEDULED != 0)
        });
        wishes.map(|(_, wish)| wish.role.as_str()).collect()
    }

    /// Whether the owner of this role holds it for a client.
    pub fn is_client_turn(&self, role: &str) -> bool {
        self.owner_record(role).is_some_and(|owner| Kind::of(owner, role).is_client)
    }

    /// The address that the owner of this role has published for its present turn.
    ///
    /// It appears one view after the work began. See [`RoleOptions::address`](super::RoleOptions::address).
    //= docs/protocol.md#ro-12
    pub fn role_address(&self, role: &str) -> Option<&str> {
        let owner = self.owner_record(role)?;
        let (place, shard) = cover(owner, role)?;
        let turn = turn_bytes(shard.unwrap_or(0), self.turn_token(self.role(role)?));
        notes(owner).filter(|(at, number, _)| (*at, *number) == (place, NOTE_ADDRESS)).find_map(
            |(.., value)| {
                let (length, rest) = value.split_first()?;
                let (address, turns) = rest.split_at_checked(usize::from(*length))?;
                turns.chunks(turn.len()).find(|named| *named == turn)?;
                str::from_utf8(address).ok().filter(|address| is_address(address))
            },
        )
    }
}

/// The roles that a member asks for as jobs: singly, and not as locks.
pub(super) fn jobs(record: &Member) -> impl Iterator<Item = &str> {
    let single = record.roles.iter().enumerate().filter(|(_, wish)| wish.shards.is_none());
    single.filter(|(place, _)| !Kind::at(record, *place).is_lock).map(|(_, wish)| wish.role.as_str())
}

/// The place of the wish for `role`, if that is one of the member's [`jobs`].
pub(super) fn job_place(record: &Member, role: &str) -> Option<usize> {
    place_of(record, (false, role)).filter(|place| !Kind::at(record, *place).is_lock)
}

/// Whether the wish for `role` is a client's or has a schedule. An old build would protect neither.
pub(super) fn needs_version_two(record: &Member, role: &str) -> bool {
    cover(record, role)
        .is_some_and(|(place, _)| flags_at(record, place) & (FLAG_CLIENT | FLAG_SCHEDULED) != 0)
}

/// All candidates that a record describes, with their roles. One that this build can't read is `None`, and gets no turn.
pub(super) fn candidacies(record: &Member) -> impl Iterator<Item = (&str, Option<Candidacy>)> {
    let notes = notes(record).filter(|(_, number, _)| *number == NOTE_CANDIDACY);
    notes
        .filter_map(|(place, _, value)| Some((record.roles.get(place)?.role.as_str(), read_candidacy(value))))
}

/// The candidates behind the wish at `place`. A bare wish stands for one without options.
pub(super) fn candidacies_at(record: &Member, place: usize) -> Vec<Candidacy> {
    if flags_at(record, place) & FLAG_DESCRIBED == 0 {
        return vec![Candidacy::default()];
    }
    let notes = notes(record).filter(|(at, number, _)| (*at, *number) == (place, NOTE_CANDIDACY));
    notes.filter_map(|(.., value)| read_candidacy(value)).collect()
}

fn read_candidacy(value: &[u8]) -> Option<Candidacy> {
    decode_mark::<Candidacy>(value).filter(|said| said.schedule.as_deref().is_none_or(is_schedule))
}

/// What a record says for the marks of roles.
pub(super) fn notices(record: &Member) -> impl Iterator<Item = (&str, Notice)> {
    notes(record).filter(|(_, number, _)| *number == NOTE_NOTICE).filter_map(|(.., value)| {
        let mut parts = value.splitn(2, |byte| *byte == 0);
        Some((str::from_utf8(parts.next()?).ok()?, decode_mark(parts.next()?)?))
    })
}

/// The groups whose shards a member takes for several clients, and for how many.
pub(super) fn weights(record: &Member) -> impl Iterator<Item = (&str, usize)> {
    notes(record).filter(|(_, number, _)| *number == NOTE_WEIGHT).filter_map(|(place, _, value)| {
        let weight = u16::from_be_bytes(*value.first_chunk()?).max(1);
        Some((record.roles.get(place)?.role.as_str(), weight.into()))
    })
}

/// The notes on all wishes but locks: the wish's name, the note's number and its value.
pub(super) fn notes_on_jobs(record: &Member) -> impl Iterator<Item = (&str, u8, &[u8])> {
    let notes = notes(record).filter(|(place, ..)| !Kind::at(record, *place).is_lock);
    notes.filter_map(|(place, number, value)| Some((record.roles.get(place)?.role.as_str(), number, value)))
}

/// The place of each note's wish, the note's number and its value.
fn notes(record: &Member) -> impl Iterator<Item = (usize, u8, &[u8])> {
    fn number(bytes: &[u8]) -> Option<(usize, &[u8])> {
        bytes.split_first_chunk().map(|(number, rest)| (u16::from_be_bytes(*number).into(), rest))
    }
    let mut unread = bytes(record).and_then(|bytes| bytes.get(record.roles.len()..)).unwrap_or_default();
    std::iter::from_fn(move || {
        let (place, rest) = number(unread)?;
        let (kind, rest) = rest.split_first()?;
        let (length, rest) = number(rest)?;
        let (value, rest) = rest.split_at_checked(length)?;
        unread = rest;
        Some((place, *kind, value))
    })
}

fn turn_bytes(shard: u16, token: Token) -> Vec<u8> {
    [&shard.to_be_bytes()[..], &token.0.to_be_bytes()].concat()
}

/// The marks on a record's wishes, if it has any.
pub(super) fn bytes(record: &Member) -> Option<&[u8]> {
    record.extensions.iter().find(|(number, _)| *number == WISH_MARKS).map(|(_, bytes)| &bytes[..])
}

/// Gives a record other marks.
pub(super) fn replace(record: &mut Member, marks: Option<Vec<u8>>) {
    record.extensions.retain(|(number, _)| *number != WISH_MARKS);
    record.extensions.extend(marks.map(|marks| (WISH_MARKS, marks)));
}

/// Writes the marks on a list of wishes.
pub(super) struct Writer(Vec<u8>);

impl Writer {
    pub(super) fn new(kinds: impl Iterator<Item = Kind>) -> Self {
        Self(kinds.map(Kind::flags).collect())
    }

    pub(super) fn weight(&mut self, place: usize, weight: u16) {
        if weight > 1 {
            self.note(place, NOTE_WEIGHT, &weight.to_be_bytes());
        }
    }

    /// Publishes an address for these shards and turns. A single role counts as shard 0.
    pub(super) fn address(&mut self, place: usize, address: &str, turns: &[(u16, Token)]) {
        let mut value = vec![u8::try_from(address.len()).expect("addresses are checked on the way in")];
        value.extend(
            address.bytes().chain(turns.iter().flat_map(|(shard, token)| turn_bytes(*shard, *token))),
        );
        self.note(place, NOTE_ADDRESS, &value);
    }

    pub(super) fn candidacy(&mut self, place: usize, said: &Candidacy) {
        self.0[place] |= FLAG_DESCRIBED | (u8::from(said.schedule.is_some()) * FLAG_SCHEDULED);
        self.note(place, NOTE_CANDIDACY, &encode_mark(said));
    }

    pub(super) fn notice(&mut self, role: &str, notice: &Notice) {
        self.note(NO_PLACE, NOTE_NOTICE, &[role.as_bytes(), &[0], &encode_mark(notice)].concat());
    }

    fn note(&mut self, place: usize, number: u8, value: &[u8]) {
        let short = |n: usize| u16::try_from(n).expect("wishes and shards are limited").to_be_bytes();
        self.0.extend([&short(place)[..], &[number], &short(value.len()), value].concat());
    }

    /// The extension, unless nothing is marked.
    pub(super) fn finish(self) -> Option<Vec<u8>> {
        self.0.iter().any(|byte| *byte != 0).then_some(self.0)
    }
}

/// The size limit of an extension. Old builds refuse large ones, so a member that has one must
/// not offer version 1.
pub(crate) fn extension_bytes_max(record: &Member, number: u8) -> usize {
    let is_large = number == WISH_MARKS && record.wire.oldest >= WireVersion::V2;
    if is_large { WISH_MARKS_BYTES_MAX } else { EXTENSION_BYTES_MAX }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::codec::{decode_frame, encode_frame};
    use crate::message::{Frame, FrameBody, Head, Installation};
    use crate::roles::testing::Desk;
    use crate::roles::{Owner, RoleChange, RoleWish};
    use crate::testing::id;
    use crate::view::{Change, View};

    /// The view as a joiner gets it.
    fn sent(view: &View) -> View {
        let whole = Installation::Whole { view: Box::new(view.clone()), rest: Duration::ZERO };
        let mut bytes = Vec::new();
        encode_frame(&Frame { head: Head::default(), body: FrameBody::Install(whole) }, &mut bytes).unwrap();
        match decode_frame(&bytes).unwrap().body {
            FrameBody::Install(Installation::Whole { view, .. }) if view.is_plausible() => *view,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    //= docs/protocol.md#wr-10
    fn role_marks_last_until_the_version_falls() {
        let mut desk = Desk::new(4, &RoleWish::new("job"));
        let mark = format!("\0job\0{}", "x".repeat(200));
        desk.install(Change { roles: vec![RoleChange::owner(&mark, Owner::Blocked)], ..desk.empty() });
        desk.hear(60_000, None);
        desk.decide(desk.empty());
        let view = sent(&desk.facts.view);
        assert_eq!(view.roles().iter().map(|role| &role.name).collect::<Vec<_>>(), ["job"]);
        assert_eq!(view.roles[0].name, mark);
        desk.decide(desk.amended(&id(1), |member| member.wire.newest = WireVersion(1)));
        assert_eq!(desk.facts.view.roles.len(), 1);
    }

    #[test]
    //= docs/protocol.md#wr-10
    fn unknown_and_broken_notes_are_skipped() {
        let mut desk = Desk::new(4, &RoleWish::new("job"));
        desk.install(Change { roles: vec![RoleChange::owner("job", Owner::Member(id(1)))], ..desk.empty() });
        let token = desk.facts.view.token();
        let mut writer = Writer::new([Kind { is_client: true, is_lock: true }].into_iter());
        writer.note(0, 99, b"x");
        writer.address(0, "a", &[(0, token)]);
        let bytes = writer.finish().unwrap();
        assert_eq!(
            bytes,
            [&b"\x03\0\0\x63\0\x01x\0\0\x02\0\x0c\x01a\0\0"[..], &token.0.to_be_bytes()].concat()
        );
        for length in 0..=bytes.len() {
            desk.install(desk.amended(&id(1), |m| replace(m, Some(bytes[..length].to_vec()))));
            assert!(desk.facts.view.is_client_turn("job"));
            assert_eq!(desk.facts.view.role_address("job"), (length == bytes.len()).then_some("a"));
        }
    }

    #[test]
    //= docs/protocol.md#wr-10
    fn candidates_keep_their_bytes() {
        let mut desk = Desk::new(3, &RoleWish::new("job"));
        desk.install(Change { roles: vec![RoleChange::owner("job", Owner::Free)], ..desk.empty() });
        [1, 2].into_iter().for_each(|n| desk.install(desk.amended(&id(n), |m| m.roles.clear())));
        let said = Candidacy { priority: -2, schedule: Some("s".into()), ..Candidacy::default() };
        let mut writer = Writer::new([Kind::default()].into_iter());
        writer.candidacy(0, &said);
        let mut bytes = writer.finish().unwrap();
        assert_eq!(bytes, b"\x0c\0\0\x03\0\x0c\0\x03\0\x01\x01s\0\0\0\0\0\0");
        desk.install(desk.amended(&id(0), |m| replace(m, Some(bytes.clone()))));
        assert_eq!(desk.facts.view.candidacies("job")[0].1, said);
        // Its member would give each turn back, and views would never end.
        bytes[6] = 9;
        assert_eq!(desk.assign(&desk.empty()), [RoleChange::owner("job", Owner::Member(id(0)))]);
        assert_eq!(desk.assign(&desk.amended(&id(0), |m| replace(m, Some(bytes)))), []);
    }

    #[test]
    fn large_wish_marks_need_version_two() {
        let mut desk = Desk::new(4, &RoleWish::new("job"));
        let extensions = vec![(WISH_MARKS, vec![7; 100_000])];
        let [offers_one, needs_two] = [1, 2].map(|oldest| {
            desk.amended(&id(1), |m| {
                (m.extensions, m.wire.oldest) = (extensions.clone(), WireVersion(oldest))
            })
        });
        assert!(desk.facts.view.apply(&offers_one).is_err());
        desk.install(needs_two);
        assert_eq!(sent(&desk.facts.view).member(&id(1)).unwrap().extensions, extensions);
    }
}

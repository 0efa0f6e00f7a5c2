//! Marks: the room that wire version 2 has for further facts about wishes and roles.
//!
//! The message types are public and can't gain fields, so marks travel in lists that exist. This
//! build makes no marks. It agrees on them and passes them on, so it can share a cluster with a
//! build that does.

use crate::member::{EXTENSION_BYTES_MAX, Member};
use crate::wire::WireVersion;

/// The extension of a record that marks its wishes, such as a priority or "for a client".
pub(super) const WISH_MARKS: u8 = 1;
/// Room for a thousand wishes with their names.
const WISH_MARKS_BYTES_MAX: usize = 128 << 10;
/// Room for a role's name, and three times as much about it.
pub(super) const ROLE_MARK_BYTES_MAX: usize = 256;

/// Whether a row of the role table is a mark. No role has a control character in its name, and
/// this one sorts first.
//= docs/protocol.md#wr-10
pub(super) fn is_role_mark(name: &str) -> bool {
    name.starts_with('\0')
}

/// Whether the member's work may run in other processes, which outlive it.
pub(super) fn has_wish_marks(record: &Member) -> bool {
    record.extensions.iter().any(|(number, _)| *number == WISH_MARKS)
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

//! Index arithmetic for the ring in which members watch each other for failures.
//!
//! The ring is the view's member list, with the first member following the last. Each member
//! watches the next one that it does not suspect.

use std::iter;

/// Returns all other indices of a ring of `len`, going forward from `from`.
pub fn after(len: usize, from: usize) -> impl Iterator<Item = usize> {
    (1..len).map(move |step| (from + step) % len)
}

/// Returns all other indices of a ring of `len`, going backward from `from`.
pub fn before(len: usize, from: usize) -> impl Iterator<Item = usize> {
    (1..len).map(move |step| (from + len - step) % len)
}

/// Returns the index that the member at `me` watches: the next one that it does not suspect.
///
/// Returns `None` if the member is alone or suspects all others.
//= docs/protocol.md#fd-7
pub fn watched(len: usize, me: usize, mut is_suspect: impl FnMut(usize) -> bool) -> Option<usize> {
    after(len, me).find(|index| !is_suspect(*index))
}

/// Returns the index of a member's watcher: its nearest predecessor that is not a suspect.
pub fn watcher(len: usize, index: usize, mut is_suspect: impl FnMut(usize) -> bool) -> Option<usize> {
    before(len, index).find(|p| !is_suspect(*p))
}

/// Returns the consecutive silent indices after `first`, stopping before `me`.
///
/// A watcher checks these together with `first`, because neighbours often fail together.
//= docs/protocol.md#fd-9
pub fn silent_run(
    len: usize,
    me: usize,
    first: usize,
    mut is_silent: impl FnMut(usize) -> bool,
) -> impl Iterator<Item = usize> {
    let mut rest = after(len, first);
    iter::from_fn(move || rest.next().filter(|index| *index != me && is_silent(*index)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whom_i_watch_table() {
        // members, me, suspects, watched
        let table: &[(usize, usize, &[usize], Option<usize>)] = &[
            (1, 0, &[], None),
            (2, 0, &[], Some(1)),
            (2, 1, &[], Some(0)),
            (5, 1, &[], Some(2)),
            (5, 4, &[], Some(0)),
            (5, 1, &[2, 3], Some(4)),
            (5, 3, &[4, 0], Some(1)),
            (3, 0, &[1, 2], None),
        ];
        for (len, me, suspects, expected) in table {
            assert_eq!(watched(*len, *me, |p| suspects.contains(&p)), *expected, "{len} {me} {suspects:?}");
        }
    }

    #[test]
    fn watcher_is_the_inverse_of_watched() {
        for len in 2..8 {
            for me in 0..len {
                let subject = watched(len, me, |_| false).unwrap();
                assert_eq!(watcher(len, subject, |_| false), Some(me));
            }
        }
        assert_eq!(watcher(1, 0, |_| false), None);
    }

    #[test]
    fn adjacent_silent_members_are_checked_together() {
        let silent = [2, 3, 5];
        let run: Vec<_> = silent_run(6, 0, 1, |p| silent.contains(&p)).collect();
        assert_eq!(run, [2, 3]);
        let all_but_me: Vec<_> = silent_run(4, 3, 0, |_| true).collect();
        assert_eq!(all_but_me, [1, 2]);
    }
}

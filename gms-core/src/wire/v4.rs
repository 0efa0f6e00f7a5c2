//! Delta encoding of member records, added in wire version 4.
//!
//! A member's *record* is its entry in the membership view. It lists the roles that the member
//! requests (`roles`), and has numbered byte strings (`extensions`). With many roles it is large
//! but changes little, so a message can carry just the difference from an earlier version.
//!
//! A patch copies and inserts bytes, like VCDIFF (RFC 3284). It does not interpret them, so it also
//! works for fields that later builds add.

use serde::{Deserialize, Serialize};

use super::{WireVersion, WireVersions};

/// The number of the extension that holds a [`Delta`].
pub(crate) const DELTA: u8 = 9;
/// An empty version range, which marks a record that holds a delta. Every build rejects such a
/// record, so an unexpanded delta can't get into a view.
pub(crate) const NO_VERSIONS: WireVersions = WireVersions { oldest: WireVersion(4), newest: WireVersion(0) };

/// The shortest match that a patch looks for.
const BLOCK: usize = 16;

/// How a record differs from an earlier one of its member.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Delta {
    /// The version of the earlier record.
    pub(crate) base: u32,
    pub(crate) wire: WireVersions,
    /// The checksum of the patched data. A view's digest covers only a record's version, so it
    /// would not reveal a wrong base.
    pub(crate) checksum: [u8; 8],
    pub(crate) roles: Patch,
    /// Each patch applies to the base's extension with that number, or to empty input if there is
    /// none.
    pub(crate) extensions: Vec<(u8, Patch)>,
}

pub(crate) fn checksum(roles: &[u8], extensions: &[(u8, Vec<u8>)]) -> [u8; 8] {
    let mut hasher = blake3::Hasher::new();
    hasher.update(roles);
    for (number, bytes) in extensions {
        hasher.update(&[*number]).update(&(bytes.len() as u64).to_be_bytes()).update(bytes);
    }
    *hasher.finalize().as_bytes().first_chunk().expect("a hash has 32 bytes")
}

/// The instructions that turn the old bytes into the new ones.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Patch(Vec<PatchOp>);

/// Appends `insert`, and then `length` old bytes from `offset`.
#[derive(Debug, Serialize, Deserialize)]
struct PatchOp {
    insert: Vec<u8>,
    offset: u32,
    length: u32,
}

impl Patch {
    /// Computes a patch from `old` to `new`. Matching is greedy, so the patch is not always the
    /// shortest.
    pub(crate) fn between(old: &[u8], new: &[u8]) -> Self {
        let front = common_prefix(old, new);
        let back = common_suffix(&old[front..], &new[front..]);
        let (old, new) = (&old[..old.len() - back], &new[..new.len() - back]);
        let blocks = old[front..].as_chunks::<BLOCK>().0.iter().enumerate();
        let mut blocks: Vec<_> =
            blocks.map(|(index, block)| (u128::from_ne_bytes(*block), front + index * BLOCK)).collect();
        blocks.sort_unstable();
        let first_offset = |block: &[u8; BLOCK]| {
            let wanted = u128::from_ne_bytes(*block);
            let (found, offset) = blocks.get(blocks.partition_point(|(other, _)| *other < wanted))?;
            (*found == wanted).then_some(*offset)
        };
        let mut patch = Self::default();
        patch.push(&[], 0, front);
        // The offsets at which the last copy ended.
        let (mut old_end, mut new_end) = (front, front);
        let mut at = front;
        while let Some(block) = new[at..].first_chunk::<BLOCK>() {
            // Most edits keep the length, and many blocks look alike. So first try the offset that
            // lines up with the last copy.
            let in_line = old_end + (at - new_end);
            let is_in_line = old.get(in_line..).is_some_and(|rest| rest.starts_with(block));
            let Some(found) = (if is_in_line { Some(in_line) } else { first_offset(block) }) else {
                at += 1;
                continue;
            };
            let before = common_suffix(&old[..found], &new[new_end..at]);
            let after = common_prefix(&old[found..], &new[at..]);
            patch.push(&new[new_end..at - before], found - before, before + after);
            at += after;
            (old_end, new_end) = (found + after, at);
        }
        patch.push(&new[new_end..], old.len(), back);
        patch
    }

    fn push(&mut self, insert: &[u8], offset: usize, length: usize) {
        if !insert.is_empty() || length > 0 {
            let [offset, length] = [offset, length].map(|n| u32::try_from(n).expect("a record fits a frame"));
            self.0.push(PatchOp { insert: insert.to_vec(), offset, length });
        }
    }

    /// Applies the patch, and subtracts the result's length from `room`. Returns `None` if the
    /// result exceeds `room`, or a copy lies outside `old`.
    pub(crate) fn apply(&self, old: &[u8], room: &mut usize) -> Option<Vec<u8>> {
        let mut parts = Vec::new();
        for PatchOp { insert, offset, length } in &self.0 {
            let copy = old.get(*offset as usize..)?.get(..*length as usize)?;
            *room = room.checked_sub(insert.len() + copy.len())?;
            parts.extend([&insert[..], copy]);
        }
        Some(parts.concat())
    }
}

fn common_prefix(a: &[u8], b: &[u8]) -> usize {
    // Slices compare many times faster than their single bytes.
    let same: usize =
        a.chunks(256).zip(b.chunks(256)).take_while(|(a, b)| a == b).map(|(a, _)| a.len()).sum();
    same + a[same..].iter().zip(&b[same..]).take_while(|(a, b)| a == b).count()
}

fn common_suffix(a: &[u8], b: &[u8]) -> usize {
    let same: usize =
        a.rchunks(256).zip(b.rchunks(256)).take_while(|(a, b)| a == b).map(|(a, _)| a.len()).sum();
    same + a.iter().rev().skip(same).zip(b.iter().rev().skip(same)).take_while(|(a, b)| a == b).count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::decode::value_bytes;

    #[test]
    fn a_patch_makes_the_new_bytes_and_grows_with_the_edits() {
        for seed in 0..600 {
            let mut rng = fastrand::Rng::with_seed(seed);
            // With few letters, blocks match in wrong places.
            let last_letter = [0, 1, 255][seed as usize % 3];
            let old: Vec<u8> = (0..rng.usize(..2_000)).map(|_| rng.u8(..=last_letter)).collect();
            let (mut new, edits) = (old.clone(), rng.usize(..5));
            for _ in 0..edits {
                let from = rng.usize(..=new.len());
                let to = new.len().min(from + rng.usize(..40));
                new.splice(from..to, (0..rng.usize(..10)).map(|_| rng.u8(..)));
            }
            let patch = Patch::between(&old, &new);
            assert_eq!(patch.apply(&old, &mut new.len()), Some(new), "seed {seed}");
            assert!(value_bytes(&patch).len() <= 8 + edits * 40, "seed {seed}: {patch:?}");
        }
    }

    #[test]
    fn a_patch_keeps_to_its_base_and_its_room() {
        let twice =
            |offset, length| Patch([7, 8].map(|byte| PatchOp { insert: vec![byte], offset, length }).into());
        assert_eq!(twice(1, 2).apply(&[1, 2, 3], &mut 6), Some(vec![7, 2, 3, 8, 2, 3]));
        for (offset, length, mut room) in [(1, 2, 5), (1, 3, 99), (4, 0, 99), (u32::MAX, u32::MAX, 99)] {
            assert_eq!(twice(offset, length).apply(&[1, 2, 3], &mut room), None);
        }
    }
}

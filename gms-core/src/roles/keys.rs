//! Maps an application's keys to shards and their owners.

use crate::member::Member;
use crate::view::View;

/// Returns the hash of a key. In a group of `count` shards, the key belongs to shard
/// `hash % count`.
///
/// The hash is the CRC-32 of zlib and gzip, so that clients in other languages can compute it. It
/// will never change. It doesn't resist keys that were chosen to collide.
pub fn key_hash(key: impl AsRef<[u8]>) -> u32 {
    crc32fast::hash(key.as_ref())
}

impl View {
    /// Returns the shard of `group` that `key` belongs to, by its [`key_hash`].
    ///
    /// Returns `None` if no member asks for the group.
    pub fn shard_of(&self, group: &str, key: impl AsRef<[u8]>) -> Option<u16> {
        key_hash(key).checked_rem(self.shard_count(group)?.into())?.try_into().ok()
    }

    /// Returns the member that owns the [shard of `key`](Self::shard_of) in this view, if any does.
    ///
    /// Use it to route requests. Only a valid turn permits work on the shard.
    pub fn owner_of(&self, group: &str, key: impl AsRef<[u8]>) -> Option<&Member> {
        let shard = self.shard_of(group, key)?;
        self.member(&self.role(&format!("{group}/{shard}"))?.member()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::roles::testing::{Fixture, tenants};

    /// These values come from zlib. Users store data by them, so never update them.
    #[test]
    fn the_hash_never_changes() {
        let views = [12, 64].map(|count| Fixture::new(3, &tenants(count)).facts.view);
        let vectors: [(&[u8], u32, [u16; 2]); 6] = [
            (b"", 0, [0, 0]),
            (b"123456789", 3_421_780_262, [2, 38]),
            (b"acme", 96_778_814, [2, 62]),
            ("Zürich".as_bytes(), 3_540_756_798, [6, 62]),
            // The library hashes long keys in another way.
            (&[b'k'; 300], 3_176_628_713, [5, 41]),
            (&[0, 255, 128], 2_178_787_136, [8, 0]),
        ];
        for (key, hash, shards) in vectors {
            assert_eq!(key_hash(key), hash, "{key:?}");
            assert_eq!(views.each_ref().map(|view| view.shard_of("tenants", key)), shards.map(Some));
        }
    }

    #[test]
    fn unassigned_shards_and_unknown_groups_have_no_owner() {
        let view = Fixture::new(3, &tenants(12)).facts.view;
        assert_eq!(view.owner_of("tenants", "acme"), None);
        assert_eq!(view.shard_of("others", "acme"), None);
    }
}

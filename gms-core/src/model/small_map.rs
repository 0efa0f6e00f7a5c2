//! The map for tables that are small, or seldom changed.
//!
//! Each pair of types in a `BTreeMap` costs about 10 KB of machine code, and the core has about a
//! hundred. A sorted vector costs far less, and iterates in the same order, so simulated runs don't
//! change. But an insert or a removal moves all later entries. So a table with thousands of large
//! entries that come and go, such as that of claims, stays a `BTreeMap`. So does one that a peer's
//! message can make long. `extend` may sort the whole map, so add single entries with `insert`.

pub(crate) type SmallMap<K, V> = litemap::LiteMap<K, V>;

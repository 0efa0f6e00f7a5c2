//! The plain data types that members' records, views and the wire format are built from.
//!
//! They live here so that views and the codec need not depend on the logic of roles and clients.
//! The public modules re-export them.

pub(crate) mod identity;
pub(crate) mod proof;
pub(crate) mod roles;
pub(crate) mod small_map;
pub(crate) mod token;

//! Why a process can't join its cluster, and what its operator should do.

pub(crate) mod addresses;
pub(crate) mod lists;
#[cfg(feature = "runtime")]
pub(crate) mod outsider;
#[cfg(feature = "runtime")]
pub(crate) mod overheard;
pub(crate) mod replicas;
pub(crate) mod search;

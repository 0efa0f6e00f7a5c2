//! Ids that match the failure detector's responses to its requests.

use serde::{Deserialize, Serialize};

/// Defines a newtype for each kind of id, so that they can't be mixed up.
macro_rules! id_type {
    ($($(#[$doc:meta])+ $name:ident)*) => {$(
        $(#[$doc])+
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, Deserialize)]
        pub struct $name(pub u64);
    )*};
}
id_type! {
    /// Identifies a heartbeat request. It is random, so that an old response can't pass for new.
    RequestId
    /// Identifies one of a member's accusations.
    AccusationId
    /// Identifies one of a member's final checks, the last test of a suspect before its removal.
    CheckId
}

impl RequestId {
    /// The id of an early warning's requests. Checks have random ids, so none takes the response for its own.
    pub(crate) const EARLY_WARNING: Self = Self(0);
    /// No request has this id. A response with it asks the recipient to test its link to the sender.
    pub(crate) const ASKS_FOR_TESTS: Self = Self(u64::MAX);
}

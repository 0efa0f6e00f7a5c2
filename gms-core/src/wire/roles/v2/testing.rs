//! Writes all role requests of a record at once, for tests.

use super::*;
use crate::member::Member;
use crate::model::roles::request::RoleWish;

/// The role data that a member's record carries in addition to its list of wishes.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Requests {
    pub(crate) by_wish: BTreeMap<usize, RoleRequest>,
    pub(crate) updates: BTreeMap<String, JobUpdate>,
}

pub(crate) fn request_bytes(kinds: &[Kind], requests: &Requests) -> Option<Vec<u8>> {
    let bare = RoleRequest::default();
    let encode = |(index, kind): (usize, &Kind)| {
        EncodedDetails::new(*kind, requests.by_wish.get(&index).unwrap_or(&bare))
    };
    let details: Vec<_> = kinds.iter().enumerate().map(encode).collect();
    let updates: Vec<_> = requests.updates.iter().map(|(role, update)| update_bytes(role, update)).collect();
    join_requests(&Vec::from_iter(&details), updates.iter())
}

pub(crate) fn write_requests(extensions: &mut Vec<Numbered>, kinds: &[Kind], requests: &Requests) {
    *extensions = with_request_bytes(extensions, request_bytes(kinds, requests));
}

impl Member {
    /// Replaces all role requests. `kinds` must have one entry for each.
    pub(crate) fn set_requests(&mut self, wishes: Vec<RoleWish>, kinds: &[Kind], requests: &Requests) {
        assert_eq!(wishes.len(), kinds.len());
        self.roles = wishes;
        write_requests(&mut self.extensions, kinds, requests);
    }
}

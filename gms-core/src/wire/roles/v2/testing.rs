//! Writes all role requests of a record at once, for tests.

use super::*;
use crate::member::Member;
use crate::model::roles::request::RoleRequest;

/// The role data that a member's record carries in addition to its list of requests.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Requests {
    pub(crate) details: BTreeMap<usize, RequestDetails>,
    pub(crate) updates: BTreeMap<String, JobUpdate>,
}

pub(crate) fn request_bytes(kinds: &[RequestKind], requests: &Requests) -> Option<Vec<u8>> {
    let bare = RequestDetails::default();
    let encode = |(index, kind): (usize, &RequestKind)| {
        EncodedDetails::new(*kind, requests.details.get(&index).unwrap_or(&bare))
    };
    let details: Vec<_> = kinds.iter().enumerate().map(encode).collect();
    let updates: Vec<_> = requests.updates.iter().map(|(role, update)| update_bytes(role, update)).collect();
    join_requests(&Vec::from_iter(&details), updates.iter())
}

pub(crate) fn write_requests(extensions: &mut Vec<Numbered>, kinds: &[RequestKind], requests: &Requests) {
    *extensions = with_request_bytes(extensions, request_bytes(kinds, requests));
}

impl Member {
    /// Replaces all role requests. `kinds` must have one entry for each.
    pub(crate) fn set_requests(
        &mut self,
        role_requests: Vec<RoleRequest>,
        kinds: &[RequestKind],
        requests: &Requests,
    ) {
        assert_eq!(role_requests.len(), kinds.len());
        self.roles = role_requests;
        write_requests(&mut self.extensions, kinds, requests);
    }
}

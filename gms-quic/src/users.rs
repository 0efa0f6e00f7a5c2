//! Keeps the processes of other users from a transport without certificates.
//!
//! Both ends check each other after the handshake. That has shown that the peer receives at its address, so the
//! owner of the socket there is the peer's user.

use gms_net::accounts::Refusal;
use quinn::{ApplicationClose, Connection, ConnectionError};

use crate::close_code::CloseCode;
use crate::shared::Shared;

/// Closes the connection unless its peer is admitted. The error is the one that the peer sees.
//= docs/protocol.md#wr-36
pub(crate) fn check(shared: &Shared, connection: &Connection) -> Result<(), ConnectionError> {
    let Some(keyless) = &shared.keyless else { return Ok(()) };
    let error_code = match keyless.check_udp_peer(connection.remote_address()) {
        Ok(()) => return Ok(()),
        Err(Refusal::OtherUser) => CloseCode::OtherUser.code(),
        Err(Refusal::Unknown) => CloseCode::Cut.code(),
    };
    connection.close(error_code, b"");
    Err(ConnectionError::ApplicationClosed(ApplicationClose { error_code, reason: bytes::Bytes::new() }))
}

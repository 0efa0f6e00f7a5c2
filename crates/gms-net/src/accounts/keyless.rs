//! Admits only the operators' processes to a transport that has neither a key nor certificates.
//!
//! A member can command every job, so a process that may join must also be one that may give commands.
//! Such a transport listens only on loopback, where the kernel names the user behind each peer's socket.
//! It checks the peers that it dials too, because any user can take the port of a member that is down.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use gms_core::{Timestamp, clock};

use super::{Accounts, SocketOwners};

/// How long datagrams from an admitted address need no further lookup.
const ADMISSION_LASTS: Duration = Duration::from_secs(5);
/// Beyond this number, the addresses whose admission has run out are forgotten.
const ADMITTED_MAX: usize = 2048;
/// A refused peer keeps trying.
const LOG_INTERVAL: Duration = Duration::from_mins(1);

/// Why a transport without credentials does not open.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Unprotected {
    /// Other hosts could reach it.
    BeyondLoopback,
    /// The system does not say which user owns a socket.
    UsersUnknown,
}

/// Why a peer is not admitted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refusal {
    /// Its user is no operator.
    OtherUser,
    /// It has closed its socket, or its groups are not known yet. Its next attempt may succeed.
    Unknown,
}

/// The guard of one transport.
#[derive(Debug)]
pub struct Keyless {
    accounts: Accounts,
    owners: SocketOwners,
    /// The address of the transport's UDP socket.
    own: SocketAddr,
    /// When each sender of datagrams was last admitted.
    admitted: Mutex<BTreeMap<SocketAddr, Timestamp>>,
    logged_at: Mutex<Option<Timestamp>>,
}

impl Keyless {
    /// Guards the transport whose UDP socket is bound to `own`.
    ///
    /// # Errors
    ///
    /// Fails if the guard could not tell the operators from others.
    //= docs/protocol.md#wr-36
    pub fn new(own: SocketAddr, accounts: Accounts) -> Result<Self, Unprotected> {
        if !own.ip().to_canonical().is_loopback() {
            return Err(Unprotected::BeyondLoopback);
        }
        let owners = SocketOwners::open().map_err(|_| Unprotected::UsersUnknown)?;
        // A kernel may lack the module `udp_diag`.
        owners.of_udp_peer(own, own).ok_or(Unprotected::UsersUnknown)?;
        Ok(Self { accounts, owners, own, admitted: Mutex::default(), logged_at: Mutex::default() })
    }

    /// Checks a TCP connection that the transport has accepted from `peer`.
    ///
    /// # Errors
    ///
    /// Fails unless an operator has opened it.
    pub fn check_caller(&self, connection: &impl AsFd, peer: SocketAddr) -> Result<(), Refusal> {
        self.check(self.owners.of_caller(connection), peer)
    }

    /// Checks a TCP connection that the transport has opened to `peer`.
    ///
    /// # Errors
    ///
    /// Fails unless an operator listens there.
    pub fn check_listener(&self, connection: &impl AsFd, peer: SocketAddr) -> Result<(), Refusal> {
        self.check(self.owners.of_listener(connection), peer)
    }

    /// Checks the UDP socket at `peer`.
    ///
    /// # Errors
    ///
    /// Fails unless it is an operator's.
    pub fn check_udp_peer(&self, peer: SocketAddr) -> Result<(), Refusal> {
        self.check(self.owners.of_udp_peer(self.own, peer), peer)
    }

    /// Like [`check_udp_peer`](Self::check_udp_peer), but cheap enough for each datagram.
    ///
    /// # Errors
    ///
    /// Fails unless an operator had that address a moment ago.
    pub fn check_sender(&self, now: Timestamp, from: SocketAddr) -> Result<(), Refusal> {
        let is_fresh = |at: &Timestamp| now.since(*at) < ADMISSION_LASTS;
        let mut admitted = lock(&self.admitted);
        if admitted.get(&from).is_some_and(is_fresh) {
            return Ok(());
        }
        self.check_udp_peer(from)?;
        if admitted.len() >= ADMITTED_MAX {
            admitted.retain(|_, at| is_fresh(at));
        }
        admitted.insert(from, now);
        Ok(())
    }

    fn check(&self, uid: Option<u32>, peer: SocketAddr) -> Result<(), Refusal> {
        let uid = uid.ok_or(Refusal::Unknown)?;
        if self.accounts.is_operator_now(uid).ok_or(Refusal::Unknown)? {
            return Ok(());
        }
        let now = clock::now();
        let mut logged_at = lock(&self.logged_at);
        if logged_at.is_none_or(|at| now.since(at) >= LOG_INTERVAL) {
            *logged_at = Some(now);
            tracing::warn!(
                target: "gms::transport",
                %peer,
                "refused a process of the user with uid {uid}, who is no operator: to admit it, give all members \
                 one key, or certificates over QUIC"
            );
        }
        Err(Refusal::OtherUser)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

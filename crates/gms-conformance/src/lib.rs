//! What every transport of [`gms_core`] must do, as one suite of tests.
//!
//! Say how to open one ([`Kind`]), and let [`suite!`] write the tests:
//!
//! ```text
//! struct Mine;
//! #[async_trait::async_trait]
//! impl gms_conformance::Kind for Mine {
//!     type Transport = MyTransport;
//!     async fn open_at(&self, at: Option<SocketAddr>) -> MyTransport { … }
//! }
//! gms_conformance::suite!(Mine);
//! ```
//!
//! Some cases need more of a [`Kind`], such as a process to kill. A case that can't run passes, and
//! prints `did not run` with its name and the reason.
//!
//! A case panics where the transport does something else. Time decides nothing but how long a failing case takes: what must
//! come is waited for half a minute, and what must not come is asked for after what was sent later has arrived.

// A suite of tests, though compiled as a library.
#![allow(clippy::unwrap_used, reason = "a failing case is a panic")]

pub mod addresses;
pub mod checks;
pub mod datagrams;
pub mod frames;
pub mod members;
pub mod proof_of_death;
mod proxy;
#[doc(hidden)]
pub mod shared;
#[doc(hidden)]
pub mod strict;
pub mod tools;
pub mod victim;
pub mod watches;
pub mod whole;

use std::any::Any;
use std::net::SocketAddr;

use async_trait::async_trait;
use gms_core::transport::Transport;

pub use tools::{LONG, SHORT};
use victim::Victim;

/// A factory for the transport under test, which also says what that transport supports.
#[async_trait]
pub trait Kind: Send + Sync {
    /// The transport under test.
    type Transport: Transport;

    /// Opens a transport at `at`, where an earlier one was closed, or at any free address for `None`.
    async fn open_at(&self, at: Option<SocketAddr>) -> Self::Transport;

    /// Opens a transport at any free address.
    async fn open(&self) -> Self::Transport {
        self.open_at(None).await
    }

    /// Starts a process with a transport, for cases to freeze or kill. Default: none, and they do not run.
    fn victim(&self) -> Option<Victim> {
        None
    }

    /// Whether one hears of a killed process by itself: from a watch, or from a datagram that comes back. Default: yes.
    fn sees_crashes(&self) -> bool {
        true
    }

    /// Whether it proves deaths over TCP, by [`Transport::open_watch`]. Default: no, and the cases
    /// check that it claims no proof.
    fn proves_deaths(&self) -> bool {
        false
    }

    /// Opens one that passes accepted watch connections to `share`. Default: it can't.
    async fn open_sharing(&self, _share: proof_of_death::Share) -> Option<Self::Transport> {
        None
    }

    /// Starts fake peers that send malformed answers. Default: none, and `checks::garbage` does not run.
    async fn babblers(&self) -> Vec<Babbler> {
        Vec::new()
    }

    /// With how many others one talks at once in [`whole::many_peers`]. Default 250: each of them may have a thread and
    /// several descriptors of this one process.
    fn peers(&self) -> usize {
        250
    }
}

/// A fake peer that answers a liveness check with malformed bytes.
pub struct Babbler {
    /// The address at which it listens.
    pub addr: SocketAddr,
    /// What it does, for the message of a case that fails.
    pub what: &'static str,
    /// Keeps the fake peer running until this is dropped.
    pub keeps: Box<dyn Any + Send>,
}

impl std::fmt::Debug for Babbler {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} at {}", self.what, self.addr)
    }
}

/// Writes the tests of all cases for a kind of transport; `suite!(KIND; watches: crash, silence)` those of some.
///
/// An attribute before the kind takes the place of `#[tokio::test]`: `suite!(#[my::test] KIND)`.
/// The cases that need IPv6 can get one more: `suite!(#[tokio::test] KIND, ipv6: #[ignore])`.
#[macro_export]
macro_rules! suite {
    (#[$test:meta] $kind:expr $(, ipv6: #[$mark:meta])?) => {
        $crate::suite!(#[$test] $kind; datagrams: delivery, size_limit, batches, nobody_there);
        $crate::suite!(#[$test] $kind; frames: order, size, slow_reader, answers, refusal, broken_midway, deadline);
        $crate::suite!(#[$test] $kind; checks: answered, other_incarnation, refused, accepted_but_silent, garbage, given_up);
        $crate::suite!(#[$test] $kind; watches: goodbye, crash, silence);
        $crate::suite!(#[$test] $kind; proof_of_death: killed, nobody_there, other_incarnation, closed, proxy_dies, shared);
        $crate::suite!(#[$test] $kind; addresses: $(#[$mark])? ipv6, $(#[$mark])? both_families);
        $crate::suite!(#[$test] $kind; whole: flood, close_while_busy, many_peers, giving_up_loses_nothing);
        $crate::suite!(#[$test] $kind; members: cluster);
    };
    (#[$test:meta] $kind:expr; $group:ident: $($(#[$mark:meta])? $case:ident),+) => {
        mod $group {
            use super::*;
            $(
                #[$test]
                $(#[$mark])?
                async fn $case() {
                    $crate::$group::$case(&$kind).await;
                }
            )+
        }
    };
    ($kind:expr $(; $group:ident: $($case:ident),+)?) => {
        $crate::suite!(#[tokio::test] $kind $(; $group: $($case),+)?);
    };
}

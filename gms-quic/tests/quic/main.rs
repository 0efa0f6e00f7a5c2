//! The transport over QUIC, from outside. Tests that need their own limits or allocator are programs of their own.

#![allow(clippy::unwrap_used, reason = "helpers of tests fail the test")]

mod conformance;
mod example;
mod hostile;
mod identity;
mod overload;
mod own_certificates;
mod paths;
#[cfg(all(target_os = "linux", not(gms_portable)))]
mod priority;
#[path = "../../../crates/gms-conformance/tests/support/processes.rs"]
mod processes;
mod renewal;
mod support;
mod transport;
#[cfg(all(target_os = "linux", not(gms_portable)))]
mod watches;

//! The transport over UDP and TCP, from outside. Tests that need their own limits or allocator are programs of their own.

#![allow(clippy::unwrap_used, reason = "helpers of tests fail the test")]

mod conformance;
mod datagrams;
mod examples;
mod frames;
mod guides;
mod hostile;
mod keys;
mod lifecycle;
#[cfg(target_os = "linux")]
mod lost_syn;
mod members;
mod probes;
#[path = "../../../crates/gms-conformance/tests/support/processes.rs"]
mod processes;
#[cfg(target_os = "linux")]
mod replay;
mod support;
mod watches;

//! Judges the dates of certificates, for QUIC and HTTPS alike.
//!
//! A [`Path`] says which certificates of a chain matter. Each has a [`Summary`], which says when it
//! needs renewing. [`provider()`] has the cryptography that checks them.
//!
//! This crate serves the other GMS crates, and may change in any release.

pub mod dates;
mod path;
mod provider;
mod summary;

pub use path::{Authorities, Path};
pub use provider::provider;
pub use summary::{Reminder, Stage, Summary};

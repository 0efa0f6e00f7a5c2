//! The commands that ask a member or write a file, in one module each.

pub(crate) mod certs;
pub(crate) mod check;
pub(crate) mod completions;
pub(crate) mod config;
pub(crate) mod drain;
pub(crate) mod events;
pub(crate) mod history;
pub(crate) mod key;
pub(crate) mod keygen;
pub(crate) mod leave;
pub(crate) mod man;
pub(crate) mod members;
pub(crate) mod recover;
pub(crate) mod remove;
pub(crate) mod roles;
pub(crate) mod seeds;
pub(crate) mod status;
pub(crate) mod suspect;
pub(crate) mod tag;
pub(crate) mod top;
pub(crate) mod undrain;
pub(crate) mod versions;
pub(crate) mod view;
pub(crate) mod wait;
mod watch;
pub(crate) mod why;

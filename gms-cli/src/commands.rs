//! The commands that ask a member or write a file.

pub(crate) mod bootstrap;
pub(crate) mod certs;
pub(crate) mod config;
pub(crate) mod drain;
pub(crate) mod events;
pub(crate) mod keys;
mod last_host;
mod logs;
pub(crate) mod manual;
pub(crate) mod members;
pub(crate) mod orders;
pub(crate) mod past;
pub(crate) mod recover;
pub(crate) mod roles;
pub(crate) mod seeds;
pub(crate) mod status;
pub(crate) mod timeout;
pub(crate) mod top;
pub(crate) mod versions;
pub(crate) mod view;
pub(crate) mod wait;
mod watch;

//! Stands in for `wire.rs` on systems without network namespaces, so that the crate compiles there.

use std::fs::File;
use std::io;
use std::net::{Ipv4Addr, UdpSocket};
use std::time::Duration;

/// There is no such value.
#[derive(Debug)]
pub(super) enum Wire {}

impl Wire {
    pub(super) fn open(_: &[String]) -> io::Result<Self> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(super) fn wait(&self, _: Duration) -> io::Result<()> {
        match *self {}
    }

    pub(super) fn receive(&mut self, _: &mut [u8]) -> io::Result<Option<(usize, Duration)>> {
        match *self {}
    }

    pub(super) fn send(&self, _: usize, _: &[u8]) -> io::Result<bool> {
        match *self {}
    }
}

pub(super) fn bind_in(_: &File, _: Ipv4Addr) -> io::Result<UdpSocket> {
    Err(io::ErrorKind::Unsupported.into())
}

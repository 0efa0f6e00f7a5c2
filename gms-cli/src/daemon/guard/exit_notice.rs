//! An eventfd that reports the exit code of a job's program, once all its descendants have ended too.
//!
//! The program runs below two nested helper processes, the *guardians*. Their exits would report the same,
//! but the job's next owner would then wait for the kernel to tear down both. So the inner one writes here.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe::Receiver;

/// A counter that the member and both guardians share: 0, and then the exit code plus 1.
#[derive(Debug)]
pub(super) struct ExitNotice(Receiver);

impl ExitNotice {
    pub(super) fn new() -> io::Result<Self> {
        Self::from_descriptor(crate::platform::eventfd()?)
    }

    pub(super) fn from_descriptor(counter: OwnedFd) -> io::Result<Self> {
        // It reads as a pipe does.
        Receiver::from_owned_fd_unchecked(counter).map(Self)
    }

    pub(super) fn give(&self, code: i32) {
        // After an error, the guardian's exit tells the others.
        let _ = rustix::io::write(self, &(u64::from(code.cast_unsigned()) + 1).to_ne_bytes());
    }

    /// Takes it without waiting. The runtime may not know yet what has arrived.
    pub(super) fn try_take(&self) -> Option<i32> {
        let mut count = [0; 8];
        rustix::io::read(self, &mut count).ok().map(|_| code_in(count))
    }

    /// Waits for it, and returns the exit code.
    pub(super) async fn take(&mut self) -> i32 {
        let mut count = [0; 8];
        match self.0.read_exact(&mut count).await {
            Ok(_) => code_in(count),
            Err(_) => std::future::pending().await,
        }
    }
}

fn code_in(count: [u8; 8]) -> i32 {
    u32::try_from(u64::from_ne_bytes(count) - 1).map_or(-1, u32::cast_signed)
}

impl AsFd for ExitNotice {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

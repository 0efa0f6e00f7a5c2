//! The link between the member and a guardian. The member says again and again until when the program may run, and
//! the guardian says when it begins to stop the program.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::os::fd::{AsFd as _, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;

use gms_core::Timestamp;
use tokio::io::Interest;

/// Until when the program may run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Permission {
    /// When it gets SIGTERM.
    pub(super) term_at: Timestamp,
    /// When it gets SIGKILL.
    pub(super) kill_at: Timestamp,
}

impl Permission {
    pub(super) const NONE: Self = Self { term_at: Timestamp::ZERO, kill_at: Timestamp::ZERO };
    /// A process at the gate does no work, so it may wait for ever.
    pub(super) const STANDBY: Self = Self { term_at: Timestamp::FAR_FUTURE, kill_at: Timestamp::FAR_FUTURE };

    /// The kernel passes so few bytes whole or not at all.
    fn write(self, mut socket: &UnixStream) -> io::Result<()> {
        socket
            .write_all([self.term_at, self.kill_at].map(|time| time.as_nanos().to_ne_bytes()).as_flattened())
    }

    fn read(mut socket: &UnixStream) -> io::Result<Self> {
        let mut times = [[0; 8]; 2];
        socket.read_exact(times.as_flattened_mut())?;
        let [term_at, kill_at] = times.map(|time| Timestamp::from_nanos(u64::from_ne_bytes(time)));
        Ok(Self { term_at, kill_at })
    }
}

/// What a guardian tells the member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Notice {
    /// The program's end is not its own doing.
    Stop,
    /// The program has ended, and the guardian kills what it left behind.
    Leftovers,
}

/// The member's end.
#[derive(Debug)]
pub(super) struct ToGuardian {
    near: UnixStream,
    far: UnixStream,
}

impl ToGuardian {
    pub(super) fn new() -> io::Result<Self> {
        let (near, far) = UnixStream::pair()?;
        near.set_nonblocking(true)?;
        far.set_nonblocking(true)?;
        Ok(Self { near, far })
    }

    /// What the guardian makes its [`ToMember`] of.
    pub(super) fn far_end(&self) -> BorrowedFd<'_> {
        self.far.as_fd()
    }

    pub(super) fn permit(&self, permission: Permission) -> io::Result<()> {
        permission.write(&self.near).or_else(|_| {
            // The link is full, because the guardian is frozen. When it wakes it needs the newest permission, so the
            // oldest makes room.
            let _ = Permission::read(&self.far);
            permission.write(&self.near)
        })
    }

    pub(super) fn take_notice(&self) -> Option<Notice> {
        let mut byte = [0];
        (&self.near).read_exact(&mut byte).ok()?;
        Some(if byte == [Notice::Leftovers as u8] { Notice::Leftovers } else { Notice::Stop })
    }
}

/// The guardian's end.
#[derive(Debug)]
pub(super) struct ToMember {
    /// Reads go straight to the kernel: after a freeze, the runtime does not know yet what has arrived.
    socket: UnixStream,
    /// The same socket, to wait for.
    bell: tokio::net::UnixStream,
}

impl ToMember {
    pub(super) fn new(far_end: OwnedFd) -> io::Result<Self> {
        let socket = UnixStream::from(far_end);
        Ok(Self { bell: tokio::net::UnixStream::from_std(socket.try_clone()?)?, socket })
    }

    /// Replaces `permission` with the newest one. An error says that the member is gone.
    pub(super) fn update(&self, permission: &mut Permission) -> io::Result<()> {
        loop {
            match Permission::read(&self.socket) {
                Ok(newer) => *permission = newer,
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
                Err(error) => return Err(error),
            }
        }
    }

    /// Waits until there may be something for [`Self::update`].
    pub(super) async fn news(&self) {
        let _ = self.bell.readable().await;
        // This makes the next call wait for more.
        let _ = self.bell.try_io::<()>(Interest::READABLE, || Err(ErrorKind::WouldBlock.into()));
    }

    pub(super) fn notify(&self, notice: Notice) {
        // An error says that the member is gone.
        let _ = (&self.socket).write_all(&[notice as u8]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_frozen_guardian_finds_the_newest_permission() {
        let member = ToGuardian::new().unwrap();
        let guardian = ToMember::new(member.far_end().try_clone_to_owned().unwrap()).unwrap();
        let nth = |n| Permission { term_at: Timestamp::from_millis(n), kill_at: Timestamp::FAR_FUTURE };
        (0..=20_000).for_each(|n| member.permit(nth(n)).unwrap());
        let mut permission = Permission::NONE;
        guardian.update(&mut permission).unwrap();
        assert_eq!(permission, nth(20_000));
    }
}

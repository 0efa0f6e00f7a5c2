//! Passes file descriptors between `gms` and its helper processes, over Unix sockets (`SCM_RIGHTS`).

use std::io::{self, IoSlice, IoSliceMut, Read as _};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;

use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, ReturnFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};

/// Most descriptors in one message: `SCM_MAX_FD` in `unix(7)`.
pub(super) const MAX: usize = 253;

/// Sends them with a message of one byte.
pub(super) fn send(socket: impl AsFd, descriptors: &[BorrowedFd<'_>]) -> io::Result<()> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(MAX))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    if !descriptors.is_empty() && !control.push(SendAncillaryMessage::ScmRights(descriptors)) {
        return Err(io::Error::other("too many descriptors for one message"));
    }
    sendmsg(socket, &[IoSlice::new(&[0])], &mut control, SendFlags::empty())?;
    Ok(())
}

pub(super) fn receive(socket: impl AsFd) -> io::Result<Vec<OwnedFd>> {
    read(socket, RecvFlags::empty())
}

/// Makes copies of those in the next message, which stays where it is.
pub(super) fn peek(socket: impl AsFd) -> io::Result<Vec<OwnedFd>> {
    read(socket, RecvFlags::PEEK)
}

fn read(socket: impl AsFd, flags: RecvFlags) -> io::Result<Vec<OwnedFd>> {
    let flags = flags | crate::platform::CMSG_CLOEXEC;
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(MAX))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let message = recvmsg(socket, &mut [IoSliceMut::new(&mut [0])], &mut control, flags)?;
    if message.flags.contains(ReturnFlags::CTRUNC) {
        return Err(io::Error::other("not all descriptors arrived"));
    }
    let descriptors = control.drain().filter_map(|message| match message {
        RecvAncillaryMessage::ScmRights(descriptors) => Some(descriptors),
        _ => None,
    });
    Ok(descriptors.flatten().collect())
}

/// Keeps descriptors open for as long as any process has the shelf, even a frozen one.
///
/// They wait as one message in the queue of a Unix socket, which the kernel empties when its last holder closes it.
#[derive(Debug)]
pub(super) struct Shelf {
    inlet: UnixStream,
    pub(super) queue: UnixStream,
}

impl Shelf {
    pub(super) fn new(descriptors: &[BorrowedFd<'_>]) -> io::Result<Self> {
        let (inlet, queue) = UnixStream::pair()?;
        inlet.set_nonblocking(true)?;
        queue.set_nonblocking(true)?;
        send(&inlet, descriptors)?;
        Ok(Self { inlet, queue })
    }

    /// What another process needs for [`Self::from_ends`].
    pub(super) fn ends(&self) -> [BorrowedFd<'_>; 2] {
        [self.inlet.as_fd(), self.queue.as_fd()]
    }

    pub(super) fn from_ends(ends: Vec<OwnedFd>) -> io::Result<Self> {
        let [inlet, queue] = ends.try_into().map_err(|_| io::ErrorKind::UnexpectedEof)?;
        Ok(Self { inlet: inlet.into(), queue: queue.into() })
    }

    /// Replaces what is on it. It never blocks. After an error, the old ones stay.
    pub(super) fn put(&self, descriptors: &[BorrowedFd<'_>]) -> io::Result<()> {
        // The new message goes in before the old one comes out, because this process may die in between.
        send(&self.inlet, descriptors)?;
        (&self.queue).read_exact(&mut [0])
    }

    /// Closes what is on it, for all holders.
    pub(super) fn clear(&self) {
        while (&self.queue).read_exact(&mut [0]).is_ok() {}
    }
}

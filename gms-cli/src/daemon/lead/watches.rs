//! Keeps the connections through which others watch this member open for as long as a guardian lives.
//!
//! The end of such a connection proves to the watcher that the program has stopped. A descriptor that waits in the
//! queue of a Unix socket stays open until the last holder closes that socket. So the member keeps all connections in
//! one message in such a queue, and each guardian holds the socket without ever reading it. This way a guardian has
//! every connection at once, even if it is frozen or starts later.

use std::io::{self, Read as _};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::sync::{Mutex, PoisonError};

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::descriptors;

/// The watch connections that this member has accepted. Whoever holds its descriptor keeps them open.
#[derive(Debug)]
pub(crate) struct Watches {
    inlet: UnixStream,
    queue: UnixStream,
    /// Copies of what is in the queue.
    connections: Mutex<Vec<OwnedFd>>,
}

impl Watches {
    pub(crate) fn new() -> io::Result<Self> {
        let (inlet, queue) = UnixStream::pair()?;
        inlet.set_nonblocking(true)?;
        queue.set_nonblocking(true)?;
        descriptors::send(&inlet, &[])?;
        Ok(Self { inlet, queue, connections: Mutex::default() })
    }

    /// Adds a connection, and drops those that have hung up. It never blocks. After an error, the others stay open.
    pub(crate) fn keep(&self, connection: BorrowedFd<'_>) -> io::Result<()> {
        let mut connections = self.connections.lock().unwrap_or_else(PoisonError::into_inner);
        connections.retain(|connection| !has_hung_up(connection));
        let copy = connection.try_clone_to_owned()?;
        let all: Vec<_> = connections.iter().chain([&copy]).map(AsFd::as_fd).collect();
        // The new message goes in before the old one comes out, because the member may die in between.
        descriptors::send(&self.inlet, &all)?;
        connections.push(copy);
        (&self.queue).read_exact(&mut [0])
    }
}

impl AsFd for Watches {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.queue.as_fd()
    }
}

fn has_hung_up(connection: &OwnedFd) -> bool {
    let mut polled = [PollFd::new(connection, PollFlags::empty())];
    poll(&mut polled, Some(&Timespec::default())).is_ok() && polled[0].revents().contains(PollFlags::HUP)
}

#[cfg(test)]
mod tests {
    use std::net::Shutdown;
    use std::time::Duration;

    use super::*;

    /// The watcher's end of a connection that nobody but `watches` keeps open.
    fn watcher(watches: &Watches) -> io::Result<UnixStream> {
        let (watcher, accepted) = UnixStream::pair().unwrap();
        watches.keep(accepted.as_fd()).map(|()| watcher)
    }

    fn ends_within(mut watcher: &UnixStream, time: Duration) -> bool {
        watcher.set_read_timeout(Some(time)).unwrap();
        watcher.read(&mut [0]).is_ok()
    }

    #[test]
    fn a_guardian_holds_earlier_and_later_connections() {
        let watches = Watches::new().unwrap();
        let earlier = watcher(&watches).unwrap();
        let guardian = watches.as_fd().try_clone_to_owned().unwrap();
        let both = [earlier, watcher(&watches).unwrap()];
        drop(watches);
        assert!(!both.iter().any(|watcher| ends_within(watcher, Duration::from_millis(10))));
        drop(guardian);
        assert!(both.iter().all(|watcher| ends_within(watcher, Duration::from_secs(60))));
    }

    #[test]
    fn connections_that_hung_up_are_dropped() {
        let watches = Watches::new().unwrap();
        for _ in 0..1000 {
            watcher(&watches).unwrap().shutdown(Shutdown::Both).unwrap();
        }
        assert_eq!(watches.connections.lock().unwrap().len(), 1);
        assert_eq!(rustix::io::ioctl_fionread(&watches), Ok(1), "one message waits");
    }

    #[test]
    fn one_too_many_costs_no_other_connection() {
        let watches = Watches::new().unwrap();
        let first = watcher(&watches).unwrap();
        let (_watcher, other) = UnixStream::pair().unwrap();
        (1..descriptors::MAX).for_each(|_| watches.keep(other.as_fd()).unwrap());
        watcher(&watches).unwrap_err();
        let _guardian = watches.as_fd().try_clone_to_owned().unwrap();
        drop(watches);
        assert!(!ends_within(&first, Duration::from_millis(10)));
    }
}

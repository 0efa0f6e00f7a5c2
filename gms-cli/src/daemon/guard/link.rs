//! The socket between the supervising `gms` ("the member") and a *guardian*, which stops a job's program.
//!
//! The member keeps sending a [`Permission`], whose deadlines move on while this host owns the job. If the
//! member freezes, the last one runs out. The guardian sends back one-byte [`Notice`]s.
//!
//! A guardian may freeze too. So it sets a kernel *timer* that kills it at the permission's `deadline`. It only
//! peeks at a permission until it has set that timer. So the oldest permission in the socket shows when a frozen
//! guardian's timer runs out.

use std::io::{self, ErrorKind};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;

use gms_core::{Timestamp, clock};
use rustix::net::{RecvFlags, recv};
use rustix::process::Pid;
use tokio::io::Interest;

/// Until when the program may run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Permission {
    /// `None` until this host owns the job.
    pub(super) program: Option<Pid>,
    /// When it gets SIGTERM.
    pub(super) term_at: Timestamp,
    /// When it gets SIGKILL.
    pub(super) kill_at: Timestamp,
    /// When the guardian's timer kills the guardian. Once all guardians are dead, the kernel kills the program.
    pub(super) deadline: Timestamp,
    /// The `deadline` of the previous permission. The timer stays set to it until the guardian reads this one.
    pub(super) old_deadline: Timestamp,
}

/// The five fields of a permission, as 64-bit numbers.
type Encoded = [[u8; 8]; 5];

impl Permission {
    /// A permission that has run out already.
    pub(super) const NONE: Self = Self::until(Timestamp::ZERO);
    /// For guardians whose program has not started yet. They may wait without a limit.
    pub(super) const STANDBY: Self = Self::until(Timestamp::FAR_FUTURE);

    const fn until(time: Timestamp) -> Self {
        Self { program: None, term_at: time, kill_at: time, deadline: time, old_deadline: time }
    }

    fn write(self, socket: impl AsFd) -> io::Result<()> {
        let program = Pid::as_raw(self.program).unsigned_abs().into();
        let [term_at, kill_at, deadline, old_deadline] =
            [self.term_at, self.kill_at, self.deadline, self.old_deadline].map(Timestamp::as_nanos);
        let words: Encoded = [program, term_at, kill_at, deadline, old_deadline].map(u64::to_ne_bytes);
        // The kernel passes so few bytes whole or not at all.
        Ok(rustix::io::write(socket, words.as_flattened()).map(drop)?)
    }

    fn read(socket: impl AsFd, flags: RecvFlags) -> io::Result<Self> {
        let mut words = Encoded::default();
        if recv(socket, words.as_flattened_mut(), flags)?.0 < size_of::<Encoded>() {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        let [program, times @ ..] = words.map(u64::from_ne_bytes);
        let [term_at, kill_at, deadline, old_deadline] = times.map(Timestamp::from_nanos);
        let program = program.try_into().ok().and_then(Pid::from_raw);
        Ok(Self { program, term_at, kill_at, deadline, old_deadline })
    }
}

/// What a guardian tells the member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Notice {
    /// The guardian has its first permission, so the program may start.
    Ready,
    /// It has no timer, so the kernel does not step in while it is frozen.
    NoTimer,
    /// The kernel will not kill the program when the guardians die.
    NoTripwire,
    /// A process has left the program's process group, so killing that group may no longer end the whole program.
    Stray,
    /// The kernel will not kill one of the program's processes.
    OutOfReach,
    /// The guardian is stopping the program, which has not ended by itself.
    Stop,
    /// The program has ended, and the guardian stops or kills what it left behind.
    Leftovers,
    /// The program and its work have ended, and the guardian stops the daemons that remain.
    Daemons,
}

impl Notice {
    const ALL: [Self; 8] = [
        Self::Ready,
        Self::NoTimer,
        Self::NoTripwire,
        Self::Stray,
        Self::OutOfReach,
        Self::Stop,
        Self::Leftovers,
        Self::Daemons,
    ];
}

/// Whether the guardian with this end has let its deadline pass, although a newer one waited. That tells a frozen
/// guardian, which its timer has killed, from one that somebody else has killed.
pub(super) fn has_missed_renewal(far_end: impl AsFd) -> bool {
    let Ok(oldest_unread) = Permission::read(far_end, RecvFlags::PEEK) else { return false };
    // The guardian may have frozen before or after it set its timer to this one. A run's first has no old deadline.
    clock::now() >= oldest_unread.old_deadline.min(oldest_unread.deadline)
}

/// Waits until there may be something to read. Reads go straight to the kernel: after a freeze, the runtime does not
/// know yet what has arrived.
async fn news(socket: &tokio::net::UnixStream) {
    let _ = socket.readable().await;
    // This makes the next call wait for more.
    let _ = socket.try_io::<()>(Interest::READABLE, || Err(ErrorKind::WouldBlock.into()));
}

/// The member's end.
#[derive(Debug)]
pub(super) struct ToGuardian {
    near: tokio::net::UnixStream,
    /// A copy of the guardian's end, through which the member inspects or drops unread permissions.
    far: UnixStream,
}

impl ToGuardian {
    pub(super) fn new() -> io::Result<Self> {
        let (near, far) = UnixStream::pair()?;
        near.set_nonblocking(true)?;
        far.set_nonblocking(true)?;
        Ok(Self { near: tokio::net::UnixStream::from_std(near)?, far })
    }

    /// What the guardian makes its [`ToMember`] of.
    pub(super) fn far_end(&self) -> BorrowedFd<'_> {
        self.far.as_fd()
    }

    pub(super) fn permit(&self, permission: Permission) -> io::Result<()> {
        permission.write(&self.near).or_else(|_| {
            // The link is full, because the guardian is frozen. When it wakes it needs the newest permission, so the
            // oldest makes room.
            let _ = Permission::read(&self.far, RecvFlags::empty());
            permission.write(&self.near)
        })
    }

    pub(super) fn has_unread(&self) -> bool {
        Permission::read(&self.far, RecvFlags::PEEK).is_ok()
    }

    pub(super) fn take_notice(&self) -> Option<Notice> {
        let mut byte = [u8::MAX];
        rustix::io::read(&self.near, &mut byte).ok()?;
        Notice::ALL.into_iter().find(|notice| byte == [*notice as u8])
    }

    /// Waits until there may be something for [`Self::take_notice`].
    pub(super) async fn news(&self) {
        news(&self.near).await;
    }
}

/// The guardian's end.
#[derive(Debug)]
pub(super) struct ToMember(tokio::net::UnixStream);

impl ToMember {
    pub(super) fn new(far_end: OwnedFd) -> io::Result<Self> {
        tokio::net::UnixStream::from_std(far_end.into()).map(Self)
    }

    /// Passes each new permission to `follow`, which sets the timer. An error says that the member is gone.
    pub(super) fn update(&self, follow: impl FnMut(Permission)) -> io::Result<()> {
        read_permissions(self.0.as_fd(), follow)
    }

    /// Waits until there may be something for [`Self::update`].
    pub(super) async fn news(&self) {
        news(&self.0).await;
    }

    pub(super) fn notify(&self, notice: Notice) {
        notify(&self.0, notice);
    }
}

/// Returns the permission with which a guardian may start its child. Without a valid one, it tells the member.
pub(super) fn first_permission(far_end: &OwnedFd) -> Option<Permission> {
    let (now, mut permission) = (clock::now(), Permission::NONE);
    let is_member_gone = read_permissions(far_end.as_fd(), |newer| permission = newer).is_err();
    if is_member_gone || now >= permission.term_at {
        notify(far_end, Notice::Stop);
        return None;
    }
    Some(permission)
}

fn read_permissions(far_end: BorrowedFd<'_>, mut follow: impl FnMut(Permission)) -> io::Result<()> {
    loop {
        match Permission::read(far_end, RecvFlags::PEEK) {
            Ok(newer) => {
                // Remove it from the socket only after the timer is set: see `has_missed_renewal`.
                follow(newer);
                let _ = Permission::read(far_end, RecvFlags::empty());
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
            Err(error) => return Err(error),
        }
    }
}

fn notify(far_end: impl AsFd, notice: Notice) {
    // An error says that the member is gone.
    let _ = rustix::io::write(far_end, &[notice as u8]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_frozen_guardian_finds_the_newest_permission() {
        let member = ToGuardian::new().unwrap();
        let guardian = ToMember::new(member.far_end().try_clone_to_owned().unwrap()).unwrap();
        let nth = |n| Permission { term_at: Timestamp::from_millis(n), ..Permission::STANDBY };
        (0..=20_000).for_each(|n| member.permit(nth(n)).unwrap());
        assert!(member.has_unread());
        let mut permission = Permission::NONE;
        guardian.update(|newer| permission = newer).unwrap();
        assert_eq!(permission, nth(20_000));
        assert!(!member.has_unread());
    }

    #[tokio::test]
    async fn a_guardian_that_freezes_as_it_sets_its_first_timer_misses_the_renewal() {
        for (deadline, is_missed) in [(clock::now(), true), (Timestamp::FAR_FUTURE, false)] {
            let member = ToGuardian::new().unwrap();
            let guardian = ToMember::new(member.far_end().try_clone_to_owned().unwrap()).unwrap();
            member.permit(Permission { deadline, ..Permission::STANDBY }).unwrap();
            let mut seen = None;
            guardian.update(|_| seen = Some(has_missed_renewal(member.far_end()))).unwrap();
            assert_eq!(seen, Some(is_missed));
        }
    }
}

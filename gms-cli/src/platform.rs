//! The system calls that only Linux has.
//!
//! Most of them serve to supervise jobs. Elsewhere, `main` refuses those commands. Their code still
//! compiles, against calls that always fail, so no other module needs a `cfg`.

pub(crate) use system::*;

/// The longest path of a Unix socket, in bytes.
pub(crate) const SOCKET_PATH_MAX: usize = if cfg!(target_os = "linux") { 107 } else { 103 };

#[cfg(all(target_os = "linux", not(gms_portable)))]
mod system {
    use std::io;
    use std::os::fd::OwnedFd;
    use std::path::Path;

    pub(crate) use gms_sentinel::kill::{KillTimer, signal_on_hangup};
    pub(crate) use gms_sentinel::{
        close_all_on_exec, fork, peer_groups, replace_arguments, set_realtime_priority,
    };
    use rustix::event::EventfdFlags;
    use rustix::fs::{MemfdFlags, XattrFlags};
    use rustix::io::Result;
    use rustix::mm::{MlockAllFlags, mlockall};
    pub(crate) use rustix::net::sockopt::socket_domain;
    use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType};
    use rustix::process::{
        DumpableBehavior, Gid, Resource, Rlimit, Uid, dumpable_behavior, getrlimit, set_dumpable_behavior,
        setrlimit,
    };
    pub(crate) use rustix::process::{set_child_subreaper, set_parent_process_death_signal};
    use rustix::thread::{set_thread_groups, set_thread_res_gid, set_thread_res_uid};

    /// A descriptor is an `int`.
    pub(crate) const OPEN_FILES_MAX: u64 = i32::MAX as u64;
    pub(crate) const NOSIGNAL: SendFlags = SendFlags::NOSIGNAL;
    pub(crate) const CMSG_CLOEXEC: RecvFlags = RecvFlags::CMSG_CLOEXEC;

    pub(crate) fn unix_socket() -> Result<OwnedFd> {
        rustix::net::socket_with(AddressFamily::UNIX, SocketType::STREAM, SocketFlags::CLOEXEC, None)
    }

    pub(crate) fn vsock_address(cid: u32, port: u32) -> io::Result<socket2::SockAddr> {
        Ok(socket2::SockAddr::vsock(cid, port))
    }

    /// Holds back the last packet of the handshake, without which a server does not learn of the connection.
    pub(crate) fn delay_acknowledgements(socket: &socket2::Socket) {
        let _ = socket.set_tcp_quickack(false);
    }

    pub(crate) fn set_acl(path: &Path, acl: &[u8]) -> Result<()> {
        rustix::fs::lsetxattr(path, "system.posix_acl_access", acl, XattrFlags::empty())
    }

    pub(crate) fn eventfd() -> Result<OwnedFd> {
        rustix::event::eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)
    }

    pub(crate) fn memfd(name: &str) -> Result<OwnedFd> {
        rustix::fs::memfd_create(name, MemfdFlags::CLOEXEC)
    }

    pub(crate) fn thread_id() -> io::Result<i32> {
        Ok(rustix::thread::gettid().as_raw_pid())
    }

    /// Changes only this thread.
    pub(crate) fn become_user(uid: u32, gid: u32, groups: &[u32]) -> io::Result<()> {
        let (uid, gid) = (Uid::from_raw(uid), Gid::from_raw(gid));
        set_thread_groups(&groups.iter().copied().map(Gid::from_raw).collect::<Vec<_>>())?;
        set_thread_res_gid(gid, gid, gid)?;
        Ok(set_thread_res_uid(uid, uid, uid)?)
    }

    /// The environment as it was before the loader removed variables from it.
    pub(crate) fn initial_environment() -> Option<Vec<u8>> {
        as_owner_of_proc(|| std::fs::read("/proc/self/environ")).ok()
    }

    /// Only a dumpable process owns its files in `/proc`, and one with file capabilities is not dumpable.
    fn as_owner_of_proc<T>(open: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        if dumpable_behavior() != Ok(DumpableBehavior::NotDumpable) {
            return open();
        }
        // Its capabilities still keep debuggers out.
        set_dumpable_behavior(DumpableBehavior::Dumpable)?;
        let opened = open();
        let _ = set_dumpable_behavior(DumpableBehavior::NotDumpable);
        opened
    }

    /// Locks each page into memory once it is touched.
    pub(crate) fn lock_used_memory() -> Result<()> {
        lock(MlockAllFlags::CURRENT | MlockAllFlags::FUTURE | MlockAllFlags::ONFAULT)
    }

    /// Loads and locks all present pages now, and later ones once they are touched.
    pub(crate) fn lock_all_memory() -> Result<()> {
        lock(MlockAllFlags::CURRENT)?;
        lock(MlockAllFlags::FUTURE | MlockAllFlags::ONFAULT)
    }

    fn lock(flags: MlockAllFlags) -> Result<()> {
        let limit = getrlimit(Resource::Memlock);
        // Under a finite limit, some later allocation would fail and end the process. With a limit of 0, the call
        // succeeds only if no limit binds this process.
        let all_or_nothing = Rlimit { current: limit.current.map(|_| 0), ..limit };
        let locked = setrlimit(Resource::Memlock, all_or_nothing).and_then(|()| mlockall(flags));
        setrlimit(Resource::Memlock, limit).and(locked)
    }
}

#[cfg(any(not(target_os = "linux"), gms_portable))]
mod system {
    use std::io::{ErrorKind, Result};
    use std::os::fd::{BorrowedFd, OwnedFd};
    use std::path::Path;
    use std::time::Duration;

    use rustix::io::{Errno, FdFlags};
    use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketType};
    use rustix::process::{Pid, Signal};

    /// `OPEN_MAX` of macOS, whose `setrlimit` may refuse more. The limit would then stay at 256.
    pub(crate) const OPEN_FILES_MAX: u64 = 10_240;
    pub(crate) const NOSIGNAL: SendFlags = SendFlags::empty();
    pub(crate) const CMSG_CLOEXEC: RecvFlags = RecvFlags::empty();

    pub(crate) fn unix_socket() -> Result<OwnedFd> {
        let socket = rustix::net::socket(AddressFamily::UNIX, SocketType::STREAM, None)?;
        rustix::io::fcntl_setfd(&socket, FdFlags::CLOEXEC)?;
        Ok(socket)
    }

    pub(crate) fn initial_environment() -> Option<Vec<u8>> {
        None
    }

    macro_rules! unsupported {
        ($(fn $name:ident($($argument:ty),*) -> $result:ty;)*) => {
            $(pub(crate) fn $name($(_: $argument),*) -> $result {
                Err(Errno::NOTSUP.into())
            })*
        };
    }

    unsupported! {
        fn become_user(u32, u32, &[u32]) -> Result<()>;
        fn close_all_on_exec() -> Result<()>;
        fn eventfd() -> Result<OwnedFd>;
        fn fork() -> Result<Option<Pid>>;
        fn lock_all_memory() -> rustix::io::Result<()>;
        fn lock_used_memory() -> rustix::io::Result<()>;
        fn memfd(&str) -> Result<OwnedFd>;
        fn peer_groups(BorrowedFd<'_>) -> Result<Vec<u32>>;
        fn replace_arguments(&[u8]) -> Result<()>;
        fn set_acl(&Path, &[u8]) -> Result<()>;
        fn set_child_subreaper(Option<Pid>) -> Result<()>;
        fn set_parent_process_death_signal(Option<Signal>) -> Result<()>;
        fn set_realtime_priority(i32, u8) -> Result<()>;
        fn signal_on_hangup(BorrowedFd<'_>, i32, i32) -> Result<()>;
        fn socket_domain(&OwnedFd) -> rustix::io::Result<AddressFamily>;
        fn thread_id() -> Result<i32>;
        fn vsock_address(u32, u32) -> Result<socket2::SockAddr>;
    }

    pub(crate) const fn delay_acknowledgements(_: &socket2::Socket) {}

    #[derive(Debug)]
    pub(crate) enum KillTimer {}

    impl KillTimer {
        pub(crate) fn new() -> Result<Self> {
            Err(ErrorKind::Unsupported.into())
        }

        pub(crate) fn set(&self, _: Duration) -> Result<()> {
            match *self {}
        }
    }
}

//! Takes from the sentinel every system call that it does not need: see `seccomp(2)`.
//!
//! A program that drops its privileges can still write to the sentinel's stack, so the sentinel must have no power
//! to lend. It must not change its user or capabilities instead: other processes could then trace it, and so write to
//! the memory of a program that is still privileged.

use std::ffi::{c_long, c_ulong};
use std::mem::offset_of;

use libc::{BPF_ABS, BPF_JEQ, BPF_JMP, BPF_LD, BPF_RET, seccomp_data, sock_filter, sock_fprog};
use rustix::process::{getegid, geteuid, getgid, getuid};

/// `AUDIT_ARCH_*` of `linux/audit.h`. One kernel may serve several, each with its own numbers for the calls.
const ARCH: Option<u32> = cfg_select! {
    target_arch = "x86_64" => { Some(0xC000_003E) }
    target_arch = "x86" => { Some(0x4000_0003) }
    all(target_arch = "aarch64", target_endian = "little") => { Some(0xC000_00B7) }
    all(target_arch = "arm", target_endian = "little") => { Some(0x4000_0028) }
    all(target_arch = "powerpc64", target_endian = "little") => { Some(0xC000_0015) }
    target_arch = "loongarch64" => { Some(0xC000_0102) }
    target_arch = "riscv64" => { Some(0xC000_00F3) }
    target_arch = "s390x" => { Some(0x8000_0016) }
    _ => { None }
};
/// `ppoll` of 32-bit systems. The others leave this number unused.
const SYS_PPOLL_TIME64: c_long = 414;
const ALLOWED: [c_long; 5] =
    [libc::SYS_ppoll, SYS_PPOLL_TIME64, libc::SYS_restart_syscall, libc::SYS_close_range, libc::SYS_exit];
/// Where a filter finds the low half of a call's fourth argument.
const FOURTH_ARGUMENT: usize =
    offset_of!(seccomp_data, args) + 3 * size_of::<u64>() + if cfg!(target_endian = "big") { 4 } else { 0 };

/// A filter that lets a process wait, exit, and signal the processes whose pidfds it has.
pub(crate) struct Sandbox(Vec<sock_filter>);

impl Sandbox {
    /// Returns `None` on an unknown architecture.
    pub(crate) fn new() -> Option<Self> {
        let step = |code: u32, k| sock_filter { code: code as u16, jt: 0, jf: 0, k };
        let load = |offset: usize| step(BPF_LD | BPF_ABS, offset as u32);
        let skip_if = |value| sock_filter { jt: 1, ..step(BPF_JMP | BPF_JEQ, value) };
        let skip_unless = |value| sock_filter { jf: 1, ..step(BPF_JMP | BPF_JEQ, value) };
        let allow = step(BPF_RET, libc::SECCOMP_RET_ALLOW);
        let refuse = step(BPF_RET, libc::SECCOMP_RET_ERRNO | libc::EPERM.cast_unsigned());

        let mut filter = vec![load(offset_of!(seccomp_data, arch)), skip_if(ARCH?), refuse];
        filter.push(load(offset_of!(seccomp_data, nr)));
        filter.extend(ALLOWED.into_iter().flat_map(|call| [skip_unless(call as u32), allow]));
        filter.extend([skip_if(libc::SYS_pidfd_send_signal as u32), refuse]);
        // A flag could send the signal to the whole process group.
        filter.extend([load(FOURTH_ARGUMENT), skip_if(0), refuse, allow]);
        Some(Self(filter))
    }

    /// Confines the calling thread for good, and says whether that worked. It allocates nothing.
    pub(crate) fn enter(&self) -> bool {
        let program = sock_fprog { len: self.0.len() as u16, filter: self.0.as_ptr().cast_mut() };
        let [on, unused, mode]: [c_ulong; 3] = [1, 0, libc::SECCOMP_MODE_FILTER as _];
        // SAFETY: it touches no memory.
        unsafe { libc::prctl(libc::PR_SET_NO_NEW_PRIVS, on, unused, unused, unused) };
        // SAFETY: the kernel copies the filter, and keeps no pointer.
        unsafe { libc::prctl(libc::PR_SET_SECCOMP, mode, &raw const program) == 0 }
    }
}

/// Whether this thread may have privileges that the program could drop later.
pub(crate) fn is_needed() -> bool {
    let status = std::fs::read_to_string("/proc/thread-self/status").unwrap_or_default();
    let may_have_capabilities = !status.contains("CapPrm:\t0000000000000000");
    may_have_capabilities || geteuid().is_root() || (getuid(), getgid()) != (geteuid(), getegid())
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    #[test]
    fn only_the_calls_of_the_sentinel_pass() {
        let needed = [(libc::SYS_ppoll, 0), (libc::SYS_pidfd_send_signal, 0)];
        let others = [libc::SYS_openat, libc::SYS_execve, libc::SYS_socket, libc::SYS_getpid];
        assert_eq!(needed.map(|(call, flags)| is_refused(call, flags)), [false; 2]);
        assert_eq!(others.map(|call| is_refused(call, 0)), [true; 4]);
        assert!(is_refused(libc::SYS_pidfd_send_signal, 4));
    }

    /// Makes the call in a confined child, with arguments that name nothing.
    fn is_refused(call: c_long, flags: c_long) -> bool {
        let sandbox = Sandbox::new().unwrap();
        // SAFETY: the child only makes system calls.
        let child = unsafe { libc::fork() };
        if child == 0 {
            sandbox.enter();
            // SAFETY: no descriptor or address is valid.
            let result = unsafe { libc::syscall(call, -1_isize, -1_isize, -1_isize, flags) };
            let is_refused = result == -1 && io::Error::last_os_error().raw_os_error() == Some(libc::EPERM);
            // SAFETY: it ends the child.
            unsafe { libc::syscall(libc::SYS_exit, c_long::from(is_refused)) };
        }
        let mut status = 0;
        // SAFETY: the pointer comes from a local variable.
        assert_eq!(unsafe { libc::waitpid(child, &raw mut status, 0) }, child);
        assert!(libc::WIFEXITED(status));
        libc::WEXITSTATUS(status) == 1
    }
}

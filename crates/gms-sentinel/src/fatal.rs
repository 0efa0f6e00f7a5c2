//! Fatal signals: the kernel writes a core dump before it closes anything, so the handler starts the closer.

use std::ffi::{c_int, c_void};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{mem, ptr};

use libc::{SIG_DFL, SIG_IGN, SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGSEGV, sigaction, siginfo_t};

use crate::{BEATS, closer};

type Handler = extern "C" fn(c_int, *mut siginfo_t, *mut c_void);

/// What handled each signal before, by its number. In a Rust program, the standard library handles
/// SIGSEGV and SIGBUS, to report stack overflows.
static BEFORE: [AtomicUsize; 32] = [const { AtomicUsize::new(SIG_DFL) }; 32];

// SAFETY: zero is valid for every field: the default action, no flags, an empty set of signals.
static DEFAULT: sigaction = unsafe { mem::zeroed() };

/// Handles the signals of crashes. An aborting panic raises SIGABRT.
pub(crate) fn catch_signals() {
    closer::prepare();
    for signal in [SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGSEGV] {
        let mut action = exchange(signal, None);
        let is_simple = action.sa_flags & libc::SA_SIGINFO == 0;
        if action.sa_sigaction == SIG_IGN || (action.sa_sigaction != SIG_DFL && is_simple) {
            continue;
        }
        BEFORE[signal as usize].store(action.sa_sigaction, Ordering::Relaxed);
        let handler: Handler = on_signal;
        action.sa_sigaction = handler as usize;
        // On the stack for signals, because the usual one may be what has overflowed.
        action.sa_flags |= libc::SA_SIGINFO | libc::SA_ONSTACK;
        exchange(signal, Some(&action));
    }
}

/// Sets what a signal does, if anything is given, and returns what it did before.
fn exchange(signal: c_int, new: Option<&sigaction>) -> sigaction {
    let mut before = DEFAULT;
    // SAFETY: both pointers come from references or are null. `on_signal`, the only handler that is set
    // here, does only what a signal handler may do.
    unsafe { sigaction(signal, new.map_or(ptr::null(), ptr::from_ref), &raw mut before) };
    before
}

#[inline(never)]
fn is_default(signal: c_int) -> bool {
    exchange(signal, None).sa_sigaction == SIG_DFL
}

/// Runs in a signal handler: it makes system calls, and allocates nothing.
///
/// After a stack overflow it is on the small signal stack twice, and with AVX-512 the kernel's two frames leave
/// it only a few hundred bytes. So SIGABRT, which comes second, must not pass through [`exchange`].
extern "C" fn on_signal(signal: c_int, info: *mut siginfo_t, context: *mut c_void) {
    match BEFORE[signal as usize].load(Ordering::Relaxed) {
        // SAFETY: the action is never freed, and nobody asks for the old one.
        SIG_DFL => _ = unsafe { sigaction(signal, &raw const DEFAULT, ptr::null_mut()) },
        handler => {
            // SAFETY: this was the handler of a signal with SA_SIGINFO, so it has this type.
            let handler =
                unsafe { mem::transmute::<*const (), Handler>(ptr::with_exposed_provenance::<()>(handler)) };
            handler(signal, info, context);
            // A handler that has mended the fault is still there. One that gives up restores the default action.
            // Rust's own handler does that.
            if !is_default(signal) {
                return;
            }
        }
    }
    // A core dump may take longer than the hang timeout.
    BEATS.store(0, Ordering::Relaxed);
    // SAFETY: the kernel passes a valid pointer to a handler with SA_SIGINFO.
    let code = unsafe { (*info).si_code };
    // After a fault, the same instruction fails again when this returns, and the core dump shows where.
    // That is not so for signals that somebody has sent, and for broken memory that nobody has touched.
    let must_raise = code <= 0 || code == libc::BUS_MCEERR_AO;
    // Process 1 survives the signals that it raises.
    if must_raise && std::process::id() == 1 {
        // `abort` knows that, and goes on to a fault, which leaves a core dump.
        if (signal, code) == (SIGABRT, libc::SI_TKILL) {
            return;
        }
        // SAFETY: `_exit` may be called in a handler.
        unsafe { libc::_exit(128 + signal) };
    }
    closer::start();
    if must_raise {
        // SAFETY: `raise` may be called in a handler. The signal is blocked until this returns.
        unsafe { libc::raise(signal) };
    }
}

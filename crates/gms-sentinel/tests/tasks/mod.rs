//! What the processes do that the tests start.

#![allow(clippy::print_stdout, reason = "a test reads it")]

pub(crate) mod tracee;

use std::ffi::{c_int, c_void};
use std::hint::black_box;
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::sync::atomic::{AtomicPtr, Ordering};
use std::thread::sleep;
use std::time::Duration;
use std::{fs, ptr};

use gms_sentinel::Pulse;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// How much memory the task `hold` has.
pub(crate) const BALLAST: usize = 64 << 20;

/// The hang timeout of the task `dump-slowly`.
pub(crate) const DUMP_HANG_TIMEOUT: Duration = Duration::from_secs(1);

/// A page that may not be read until [`mend`] has run.
static PAGE: AtomicPtr<c_void> = AtomicPtr::new(ptr::null_mut());

pub(crate) fn run(task: &str) {
    if task == "mend" {
        handle_faults();
    }
    let hang_timeout = match task {
        "hang" | "beat" | "rest" | "drop-root" => Some(Duration::from_millis(500)),
        "dump-slowly" => Some(DUMP_HANG_TIMEOUT),
        _ => None,
    };
    gms_sentinel::start(hang_timeout).unwrap();
    let ballast = vec![1_u8; if task == "hold" { BALLAST } else { 0 }];
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let addr = listener.local_addr().unwrap();
    let datagrams = UdpSocket::bind(addr).unwrap();
    let pulse = Pulse;
    if !matches!(task, "dump-slowly" | "drop-root") {
        pulse.beat();
    }
    let thread = fs::read_link("/proc/thread-self").unwrap();
    println!("READY {addr} {} {}", sentinel(), thread.file_name().unwrap().display());
    let (connection, _) = listener.accept().unwrap();
    // Work that goes on beside the task.
    std::thread::spawn(move || {
        let mut byte = [0];
        while (&connection).read_exact(&mut byte).and_then(|()| (&connection).write_all(&byte)).is_ok() {}
    });
    let _ = std::io::stdin().read(&mut [0]);
    match task {
        "abort" => std::process::abort(),
        "dump-slowly" => {
            pulse.beat();
            std::process::abort()
        }
        "drop-root" => {
            // SAFETY: it touches no memory.
            assert_eq!(unsafe { libc::setuid(65534) }, 0);
            pulse.beat();
        }
        "fault" => fault(),
        "overflow" => drop(overflow(&[0; 1024])),
        "dump" | "dump-fault" => {
            let limit = getrlimit(Resource::Core);
            setrlimit(Resource::Core, Rlimit { current: limit.maximum, ..limit }).unwrap();
            if task == "dump" { std::process::abort() } else { fault() }
        }
        "exec" => drop(Command::new("sleep").arg("60").exec()),
        "children" => {
            // SAFETY: it writes nothing, as the pointer is null.
            let child = unsafe { libc::waitpid(-1, ptr::null_mut(), 0) };
            assert_eq!((child, std::io::Error::last_os_error().raw_os_error()), (-1, Some(libc::ECHILD)));
            return;
        }
        "mend" => {
            // SAFETY: the fault handler makes this page readable.
            unsafe { PAGE.load(Ordering::Relaxed).cast::<u8>().read_volatile() };
            return drop(TcpStream::connect(addr).unwrap());
        }
        "rest" => {
            drop(pulse);
            return sleep(Duration::from_secs(1));
        }
        _ => {}
    }
    loop {
        if task == "beat" {
            pulse.beat();
        }
        sleep(Duration::from_millis(10));
        black_box((&ballast, &datagrams));
    }
}

/// The process id of this process's only child.
fn sentinel() -> String {
    let threads = fs::read_dir("/proc/self/task").unwrap();
    let children = threads.map(|thread| fs::read_to_string(thread.unwrap().path().join("children")).unwrap());
    children.collect::<String>().trim().to_owned()
}

fn fault() -> ! {
    // SAFETY: it is not safe: nothing is mapped there, which is the point.
    unsafe { black_box(8 as *const u8).read_volatile() };
    unreachable!("nothing can be read there")
}

#[expect(unconditional_recursion, reason = "it is to overflow the stack")]
fn overflow(on_stack: &[u8; 1024]) -> u8 {
    let more = [on_stack[0]; 1024];
    overflow(black_box(&more)) + black_box(&more)[0]
}

/// Handles faults as virtual machines do.
fn handle_faults() {
    // SAFETY: a new page, wherever there is room.
    let page = unsafe {
        libc::mmap(ptr::null_mut(), 4096, libc::PROT_NONE, libc::MAP_PRIVATE | libc::MAP_ANONYMOUS, -1, 0)
    };
    PAGE.store(page, Ordering::Relaxed);
    let handler: extern "C" fn(c_int, *mut libc::siginfo_t, *mut c_void) = mend;
    // SAFETY: zero is valid for every field.
    let mut action: libc::sigaction = unsafe { std::mem::zeroed() };
    action.sa_sigaction = handler as usize;
    action.sa_flags = libc::SA_SIGINFO;
    // SAFETY: the handler makes one system call.
    unsafe { libc::sigaction(libc::SIGSEGV, &raw const action, ptr::null_mut()) };
}

extern "C" fn mend(_: c_int, _: *mut libc::siginfo_t, _: *mut c_void) {
    // SAFETY: the page was mapped before.
    unsafe { libc::mprotect(PAGE.load(Ordering::Relaxed), 4096, libc::PROT_READ) };
}

//! Processes that end in many ways, and what becomes of their sockets.
//!
//! Each test starts this program again. There, only the test [`process`] runs: it is the process that dies.

#![cfg(all(target_os = "linux", not(gms_portable)))]
#![allow(clippy::disallowed_methods, reason = "tests wait with deadlines of the real clock")]
#![allow(clippy::unwrap_used, reason = "helpers of tests fail the test")]

mod tasks;

use std::fs;
use std::io::{BufRead as _, BufReader, ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use gms_lab::send_signal;
use rustix::process::{Pid, Resource, Signal, getrlimit};
use tempfile::TempDir;

use tasks::tracee::Tracee;

/// How long something may take that takes a millisecond on an idle machine.
const PATIENCE: Duration = Duration::from_secs(30);

#[test]
fn sockets_close_before_the_memory_is_freed() {
    let mut process = Process::start("hold");
    let mut sentinel = Tracee::seize(process.sentinel);
    process.signal(Signal::KILL);
    sentinel.hold_at_exit();
    process.expect_closed();
    let statm = fs::read_to_string(format!("/proc/{}/statm", process.sentinel)).unwrap();
    let pages: usize = statm.split(' ').nth(1).unwrap().parse().unwrap();
    // SAFETY: it touches no memory.
    let bytes = pages * unsafe { libc::sysconf(libc::_SC_PAGESIZE) } as usize;
    assert!(bytes > tasks::BALLAST / 2, "only {bytes} bytes are still to be freed");
}

#[test]
fn ports_are_free_when_wait_returns() {
    for _ in 0..20 {
        let mut process = Process::start("wait");
        process.signal(Signal::KILL);
        assert_eq!(process.ended_by(), Some(libc::SIGKILL));
        TcpListener::bind(process.addr).unwrap();
        UdpSocket::bind(process.addr).unwrap();
    }
}

#[test]
fn the_sentinel_ends_with_its_process() {
    for is_stopped in [false, true] {
        let mut process = Process::start("wait");
        // Then it has done all that comes first.
        process.wait_until(|process| setsid_of(process.sentinel) == process.sentinel.to_string());
        assert_eq!(fs::read_dir(format!("/proc/{}/fd", process.sentinel)).unwrap().count(), 2);
        if is_stopped {
            send_signal(process.sentinel, Signal::STOP).unwrap();
        }
        process.signal(Signal::KILL);
        assert_eq!(process.ended_by(), Some(libc::SIGKILL));
        process.expect_no_sentinel();
    }
}

#[test]
fn it_ends_when_another_program_takes_over() {
    let mut process = Process::start("exec");
    process.expect_no_sentinel();
    assert_eq!(process.child.try_wait().unwrap(), None);
}

#[test]
fn the_process_survives_its_sentinel() {
    let process = Process::start("wait");
    send_signal(process.sentinel, Signal::KILL).unwrap();
    process.expect_no_sentinel();
    TcpStream::connect(process.addr).unwrap();
}

#[test]
fn a_program_waits_for_its_own_children_only() {
    assert_eq!(Process::start("children").ended_by(), None);
}

#[test]
fn crashes_close_the_sockets_and_stay_crashes() {
    for signal in [Signal::ABORT, Signal::BUS, Signal::FPE, Signal::ILL, Signal::SEGV] {
        let mut process = Process::start("wait");
        process.signal(signal);
        assert_eq!(process.ended_by(), Some(signal.as_raw()));
    }
    for (task, signal) in [("abort", libc::SIGABRT), ("fault", libc::SIGSEGV), ("overflow", libc::SIGABRT)] {
        assert_eq!(Process::start(task).ended_by(), Some(signal), "{task}");
    }
}

#[test]
#[ignore = "needs root, Linux 5.16 and core dumps"]
fn a_core_dump_delays_nothing() {
    let pattern = fs::read_to_string("/proc/sys/kernel/core_pattern").unwrap();
    assert!(pattern.starts_with("core"), "needs the kernel.core_pattern `core`");
    assert_eq!(getrlimit(Resource::Core).maximum, None, "needs no hard limit on a dump's size");
    expect_closed_before_exit(["dump", "dump-fault"]);
}

#[test]
fn a_slow_exit_delays_nothing() {
    expect_closed_before_exit(["abort", "fault"]);
}

fn expect_closed_before_exit(tasks: [&str; 2]) {
    for (task, signal) in tasks.into_iter().zip([libc::SIGABRT, libc::SIGSEGV]) {
        let (mut process, mut crashing) = Process::trace(task);
        // As during a dump that never ends, no thread can run and the kernel closes nothing.
        crashing.hold_at_exit();
        process.expect_closed();
        drop(crashing);
        assert_eq!(process.ended_by(), Some(signal));
        assert!(
            !task.starts_with("dump") || process.child.wait().unwrap().core_dumped(),
            "the dump is not whole"
        );
    }
}

#[test]
fn nothing_closes_while_another_thread_runs() {
    for (task, signal) in [("abort", libc::SIGABRT), ("fault", libc::SIGSEGV)] {
        let (mut process, mut crashing) = Process::trace(task);
        // The signal comes once for the handler, and once more to end the process.
        crashing.hold_at_signal(signal);
        crashing.hold_at_signal(signal);
        process.expect_work_for(Duration::from_millis(200));
        drop(crashing);
        process.expect_closed();
        assert_eq!(process.ended_by(), Some(signal));
    }
}

#[test]
fn a_slow_crash_is_no_hang() {
    let (mut process, mut crashing) = Process::trace("dump-slowly");
    crashing.hold_at_signal(libc::SIGABRT);
    crashing.hold_at_signal(libc::SIGABRT);
    process.expect_work_for(tasks::DUMP_HANG_TIMEOUT * 2);
    drop(crashing);
    assert_eq!(process.ended_by(), Some(libc::SIGABRT));
}

#[test]
fn a_process_that_survives_a_fault_keeps_its_sockets() {
    assert_eq!(Process::start("mend").ended_by(), None);
}

#[test]
fn a_hung_process_is_killed() {
    assert_eq!(Process::start("hang").ended_by(), Some(libc::SIGKILL));
    let mut process = Process::start("beat");
    process.signal(Signal::STOP);
    assert_eq!(process.ended_by(), Some(libc::SIGKILL));
}

#[test]
fn the_sentinel_is_confined_when_start_returns() {
    let process = Process::start("wait");
    let filters = |process: Pid| {
        let status = fs::read_to_string(format!("/proc/{process}/status")).unwrap();
        status.lines().find_map(|line| line.strip_prefix("Seccomp_filters:\t")?.parse::<u32>().ok()).unwrap()
    };
    assert_eq!(filters(process.sentinel), filters(Pid::from_child(&process.child)) + 1);
}

#[test]
#[ignore = "needs root"]
fn a_hang_is_ended_after_dropping_root() {
    assert!(rustix::process::geteuid().is_root(), "needs root");
    let mut process = Process::start("drop-root");
    process.expect_closed();
    assert_eq!(process.ended_by(), Some(libc::SIGKILL));
    process.expect_no_sentinel();
}

#[test]
fn without_a_pulse_nothing_hangs() {
    assert_eq!(Process::start("rest").ended_by(), None);
}

/// The process that the other tests start.
#[test]
fn process() {
    if let Ok(task) = std::env::var("GMS_SENTINEL_TASK") {
        tasks::run(&task);
        // The harness would write to a test that listens no more.
        std::process::exit(0);
    }
}

/// A process that has a sentinel.
struct Process {
    child: Child,
    sentinel: Pid,
    /// Where it accepts connections and datagrams.
    addr: SocketAddr,
    connection: TcpStream,
    /// Where it writes its core dump.
    _dir: TempDir,
}

impl Process {
    /// Starts a process that performs a task, and waits until it says that it is about to.
    fn start(task: &str) -> Self {
        Self::start_with(task, drop).0
    }

    /// The same, with a hold on the thread that performs the task.
    fn trace(task: &str) -> (Self, Tracee) {
        Self::start_with(task, Tracee::seize)
    }

    fn start_with<T>(task: &str, with_thread: fn(Pid) -> T) -> (Self, T) {
        let dir = tempfile::tempdir().unwrap();
        let mut child = Command::new(std::env::current_exe().unwrap())
            .args(["--exact", "process", "--nocapture", "--test-threads=1"])
            .env("GMS_SENTINEL_TASK", task)
            .current_dir(&dir)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
        let said = lines.filter_map(|line| line.split_once("READY ").map(|(_, rest)| rest.to_owned())).next();
        let said = said.expect("it says that it is ready");
        let [addr, sentinel, thread] = said.split(' ').collect::<Vec<_>>().try_into().unwrap();
        let [sentinel, thread] = [sentinel, thread].map(|id| Pid::from_raw(id.parse().unwrap()).unwrap());
        let thread = with_thread(thread);
        let connection = TcpStream::connect(addr).unwrap();
        connection.set_read_timeout(Some(PATIENCE)).unwrap();
        // It goes on when its input ends.
        drop(child.stdin.take());
        (Self { child, sentinel, addr: addr.parse().unwrap(), connection, _dir: dir }, thread)
    }

    /// Checks that its second thread goes on answering.
    fn expect_work_for(&mut self, time: Duration) {
        for _ in 0..10 {
            std::thread::sleep(time / 10);
            self.connection.write_all(&[1]).unwrap();
            self.connection.read_exact(&mut [0]).expect("the connection is open");
        }
    }

    fn signal(&self, signal: Signal) {
        send_signal(Pid::from_child(&self.child), signal).unwrap();
    }

    /// Waits until nobody can reach it.
    fn expect_closed(&mut self) {
        let end = self.connection.read(&mut [0]);
        assert!(end.as_ref().map_or_else(|error| error.kind() == ErrorKind::ConnectionReset, |n| *n == 0));
    }

    fn expect_no_sentinel(&self) {
        self.wait_until(|process| is_over(process.sentinel));
    }

    fn wait_until(&self, is_true: impl Fn(&Self) -> bool) {
        let deadline = Instant::now() + PATIENCE;
        while !is_true(self) {
            assert!(Instant::now() < deadline, "waited in vain");
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// The signal that ended it; `None` where it ended by itself and well.
    fn ended_by(&mut self) -> Option<i32> {
        let status = self.child.wait().unwrap();
        assert!(status.success() || status.signal().is_some(), "{status}");
        status.signal()
    }
}

/// Whether a process has ended, even if nobody has waited for it.
fn is_over(process: Pid) -> bool {
    let stat = stat(process);
    stat.is_empty() || stat.starts_with(['Z', 'X'])
}

/// The id that a process got from `setsid`. It reads 0 if that was outside this container, where `rustix` would panic.
fn setsid_of(process: Pid) -> String {
    stat(process).split(' ').nth(3).unwrap_or_default().to_owned()
}

/// What the kernel says about a process, from its state on. Empty if there is no such process.
fn stat(process: Pid) -> String {
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
    stat.rsplit_once(") ").map(|(_, rest)| rest.to_owned()).unwrap_or_default()
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

//! Reads a process's CPU time, traffic and memory, mostly from `/proc`.

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

use super::{Failure, nanos};

/// What one process has used.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Used {
    /// Nanoseconds of processor time of its threads.
    pub cpu: u64,
    /// How often its threads have gone to sleep, and so had to be woken.
    pub wake_ups: u64,
    /// Packets sent by `eth0` in the process's network namespace.
    pub packets: u64,
    /// The size of those packets, including Ethernet headers.
    pub bytes: u64,
    /// Resident memory in KiB.
    pub rss: u64,
    /// Anonymous resident memory in KiB. Unlike mapped files, it is not shared with other members.
    pub private: u64,
}

impl Used {
    /// What the process has used up to this moment.
    pub fn of(process: u32) -> Result<Self, Failure> {
        let read = |file: &str| {
            std::fs::read_to_string(format!("/proc/{process}/{file}"))
                .map_err(|error| Failure::fault(format!("/proc/{process}/{file} can't be read: {error}")))
        };
        let tasks = std::fs::read_dir(format!("/proc/{process}/task"));
        let tasks = tasks.map_err(|error| Failure::fault(format!("a member has ended: {error}")))?;
        let (mut cpu, mut wake_ups) = (0, 0);
        for task in tasks.flatten() {
            // A thread may end between being listed and being read.
            let read = |file| std::fs::read_to_string(task.path().join(file)).unwrap_or_default();
            cpu += first_number(&read("schedstat"));
            wake_ups += field(&read("status"), "voluntary_ctxt_switches:");
        }
        let (packets, bytes) = sent(&read("net/dev")?).unwrap_or_default();
        let status = read("status")?;
        let (rss, private) = (field(&status, "VmRSS:"), field(&status, "RssAnon:"));
        Ok(Self { cpu, wake_ups, packets, bytes, rss, private })
    }
}

fn first_number(text: &str) -> u64 {
    text.split_whitespace().next().and_then(|word| word.parse().ok()).unwrap_or(0)
}

/// Packets and bytes that `eth0` sent, from the text of `net/dev`.
fn sent(text: &str) -> Option<(u64, u64)> {
    let line = text.lines().find_map(|line| line.trim_start().strip_prefix("eth0:"))?;
    let numbers: Vec<u64> = line.split_whitespace().map_while(|word| word.parse().ok()).collect();
    Some((*numbers.get(9)?, *numbers.get(8)?))
}

/// The number after a label in the text of `status`.
fn field(text: &str, label: &str) -> u64 {
    text.lines().find_map(|line| line.strip_prefix(label)).map_or_default(first_number)
}

/// Nanoseconds of processor time of this thread.
pub fn thread_cpu() -> u64 {
    spent(ClockId::ThreadCPUTime)
}

/// Nanoseconds of processor time of this process.
pub fn process_cpu() -> u64 {
    spent(ClockId::ProcessCPUTime)
}

fn spent(clock: ClockId) -> u64 {
    Duration::try_from(clock_gettime(clock)).map_or_default(nanos)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_found_in_the_files_of_proc() {
        let dev = "Inter-|   Receive                                                |  Transmit\n \
            face |bytes    packets errs drop fifo frame compressed multicast|bytes    packets errs drop fifo colls carrier compressed\n    \
            lo:       0       0    0    0    0     0          0         0        0       0    0    0    0     0       0          0\n  \
            eth0:    1046      13    0    0    0     0          0         0     2876      31    0    0    0     0       0          0\n";
        assert_eq!(sent(dev), Some((31, 2876)));
        assert_eq!(sent("lo: 1 2"), None);
        assert_eq!(field("Name:\tx\nVmRSS:\t    8704 kB\n", "VmRSS:"), 8704);
        assert_eq!(first_number("123456 789 2\n"), 123_456);
    }

    #[test]
    fn this_process_has_used_something() {
        std::thread::sleep(Duration::from_millis(1));
        let used = Used::of(std::process::id()).unwrap();
        assert!(used.rss > 0 && used.cpu > 0 && used.wake_ups > 0, "{used:?}");
    }
}

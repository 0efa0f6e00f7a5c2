//! Detects leaks of memory or file descriptors in a member during a fault injection run.
//!
//! Both are sampled after each round of faults. Some growth is normal while bounded histories and
//! connection pools fill. So only a minimum that keeps rising beyond an allowance counts as a leak.

use std::collections::HashSet;
use std::path::PathBuf;
use std::{fmt, fs, io};

use super::report::{Check, Report, Verdict};
use crate::harness::Process;

/// With fewer samples, a leak looks like a process that is warming up.
const SAMPLES_MIN: usize = 12;
/// The allowed memory growth: 2 KiB for each of the last 1024 events and 1024 member lists that a
/// member keeps. Those histories take hundreds of rounds to fill.
const MEMORY_KIB: u64 = 4096;
/// The allowed growth in descriptors, for connections to and from four other members.
const DESCRIPTORS: u64 = 10;

/// One sample for each round that a process has survived, taken after the cluster had recovered.
#[derive(Debug, Default)]
pub(super) struct Usage {
    memory_kib: Vec<u64>,
    descriptors: Vec<u64>,
}

impl Usage {
    pub(super) fn sample(&mut self, member: &Process) {
        // Count only anonymous memory, because the kernel loads and evicts the executable's pages
        // at will.
        let memory = member.status("RssAnon:");
        self.memory_kib.extend(memory.and_then(|text| text.strip_suffix(" kB")?.parse::<u64>().ok()));
        self.descriptors.extend(own_descriptors(member.pid));
    }

    /// The newest sample, for the journal.
    pub(super) fn newest(&self) -> String {
        format!("{}/{}", self.memory_kib.last().unwrap_or(&0), self.descriptors.last().unwrap_or(&0))
    }

    pub(super) fn judge(&self, member: &str, report: &mut Report) {
        let memory = levels_off(&self.memory_kib, MEMORY_KIB, &format!("the memory of {member}, in KiB,"));
        report.add(Check::Memory, memory);
        let descriptors =
            levels_off(&self.descriptors, DESCRIPTORS, &format!("the descriptor count of {member}"));
        report.add(Check::Descriptors, descriptors);
    }
}

/// Counts a member's descriptors, without those that its clients hold open. Followers move between
/// members after a fault, and a dozen that arrive in one round would look like a leak.
fn own_descriptors(pid: impl fmt::Display) -> io::Result<u64> {
    let clients = open_to_clients(&pid)?;
    let files = fs::read_dir(format!("/proc/{pid}/fd"))?.filter_map(|fd| fs::read_link(fd.ok()?.path()).ok());
    Ok(files.filter(|file| !clients.contains(file)).count() as u64)
}

/// Returns the established loopback connections on a member's host, as `/proc/PID/fd` names them.
/// A connection that its client has closed is no longer established, so a leak of those still counts.
fn open_to_clients(pid: impl fmt::Display) -> io::Result<HashSet<PathBuf>> {
    const ESTABLISHED: &str = "01";
    let loopback = format!("{:08X}:", u32::from_ne_bytes([127, 0, 0, 1]));
    let table = fs::read_to_string(format!("/proc/{pid}/net/tcp"))?;
    let sockets = table.lines().filter_map(|row| match row.split_whitespace().collect::<Vec<_>>()[..] {
        [_, _, remote, ESTABLISHED, _, _, _, _, _, inode, ..] if remote.starts_with(&loopback) => {
            Some(format!("socket:[{inode}]").into())
        }
        _ => None,
    });
    Ok(sockets.collect())
}

/// Compares the minimum of each third of the samples. Peaks pass, but a leak keeps raising the
/// minimum.
fn levels_off(samples: &[u64], allowance: u64, what: &str) -> Verdict {
    if samples.len() < SAMPLES_MIN {
        return Verdict::Exempt("the process lived for fewer than 12 rounds");
    }
    let third = |part: usize| &samples[samples.len() * part / 3..samples.len() * (part + 1) / 3];
    let [early, middle, late] = [0, 1, 2].map(|part| third(part).iter().copied().min().unwrap_or(0));
    let growth = late.saturating_sub(early);
    if growth > allowance && late.saturating_sub(middle) > allowance / 2 {
        return Verdict::Broken(format!("{what} keeps growing: {samples:?}"));
    }
    if late.saturating_sub(middle) > allowance / 8 {
        return Verdict::Exempt(
            "it was still growing, but by no more than bounded histories and pools explain",
        );
    }
    Verdict::Held(growth as f64)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::io::Read as _;
    use std::net::{TcpListener, TcpStream};
    use std::os::fd::AsRawFd as _;

    use super::*;

    #[test]
    fn a_connection_is_excused_only_while_its_client_holds_it() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (mut served, _) = listener.accept().unwrap();
        let socket = fs::read_link(format!("/proc/self/fd/{}", served.as_raw_fd())).unwrap();
        assert!(open_to_clients("self").unwrap().contains(&socket));
        drop(client);
        assert_eq!(served.read(&mut [0]).unwrap(), 0);
        assert!(!open_to_clients("self").unwrap().contains(&socket));
    }

    #[test]
    fn only_a_rising_floor_is_a_leak() {
        let judge =
            |count, value: fn(u64) -> u64| levels_off(&(0..count).map(value).collect::<Vec<_>>(), 10, "it");
        assert_matches!(judge(60, |round| 20 + round / 3), Verdict::Broken(_));
        assert_eq!(judge(60, |round| round.min(20)), Verdict::Held(20.0));
        assert_eq!(judge(60, |round| 20 + round % 2 * round), Verdict::Held(0.0));
        assert_matches!(judge(60, |round| 20 + round / 10), Verdict::Exempt(_));
        assert_matches!(judge(11, |_| 20), Verdict::Exempt(_));
    }
}

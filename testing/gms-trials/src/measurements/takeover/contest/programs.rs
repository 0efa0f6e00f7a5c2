//! Works out which host ran a job when, for the failover comparison.
//!
//! The job's program keeps appending lines with the time, its host's index (*place*) and its
//! process id. The first and last line of each process show takeovers and overlaps. Runs are told
//! apart by process id, because not every compared system has fencing tokens.

use crate::harness::Write;

/// One run of the program. Times are nanoseconds of the boot clock.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Program {
    pub(super) pid: u32,
    pub(super) place: usize,
    pub(super) first: u64,
    pub(super) last: u64,
}

/// All runs, in the order of their first lines.
#[derive(Debug, Default)]
pub(super) struct Programs(pub(super) Vec<Program>);

impl Programs {
    /// Records a line, and returns whether it is its program's first.
    pub(super) fn add(&mut self, Write { at, place, pid, .. }: Write) -> bool {
        let known = self.0.iter_mut().rfind(|program| (program.pid, program.place) == (pid, place));
        let is_new = known.map(|program| program.last = at).is_none();
        if is_new {
            self.0.push(Program { pid, place, first: at, last: at });
        }
        is_new
    }

    /// Returns the program that has written since `since`, if there is exactly one.
    pub(super) fn alone_since(&self, since: u64) -> Option<Program> {
        let mut working = self.0.iter().filter(|program| program.last >= since);
        working.next().copied().filter(|_| working.next().is_none())
    }

    /// Whether any two programs worked at once.
    pub(super) fn overlap(&self) -> bool {
        self.0.array_windows().any(|[a, b]| a.last > b.first)
    }

    /// Returns the first program that started on another host after a fault at `place`. The flag
    /// says whether the faulty host still wrote after that start.
    pub(super) fn successor(&self, place: usize, hit_at: u64) -> Option<(Program, bool)> {
        let next = *self.0.iter().find(|program| program.place != place && program.first > hit_at)?;
        Some((next, self.0.iter().any(|old| old.place == place && old.last > next.first)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_line_shows_an_overlap() {
        let mut programs = Programs::default();
        let mut add = |line| {
            programs.add(Write::parse(line).unwrap());
            let successor = programs.successor(0, 25).map(|(next, overlaps)| (next.first, overlaps));
            (successor, programs.alone_since(35).map(|owner| owner.pid))
        };
        assert_eq!(add("10 0 2 6"), (None, None), "an earlier owner");
        assert_eq!(add("30 0 0 7"), (None, None), "a restart on the same host");
        assert_eq!(add("40 0 1 8"), (Some((40, false)), Some(8)));
        assert_eq!(add("41 0 0 7"), (Some((40, true)), None));
        assert!(programs.overlap());
        programs.0.pop();
        assert!(!programs.overlap());
    }
}

//! Counts *late writes*: lines that a job's old owner wrote after its successor had started.
//!
//! Each owner runs `writers.sh`, whose processes append `HOST RUN WRITER` lines to one shared file.
//! Timestamps would prove nothing, because a writer reads the clock before it writes. So only the
//! order of the lines counts.
//!
//! That order is exact. Linux appends under the file's lock, and checks for a pending SIGKILL while
//! it holds the lock (`generic_perform_write` in `mm/filemap.c`). So a line after the successor's
//! first comes from a process that had not been killed by then.

/// How many children `writers.sh` starts.
pub(super) const CHILDREN: u8 = 20;
/// The writer number of the script itself. Its children have the following numbers.
const FIRST_WRITER: u16 = 1000;

/// One run of the script: the index of its host, and an id.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Run {
    pub(super) place: usize,
    pub(super) id: u32,
}

/// What the programs of one cluster have written.
#[derive(Debug, Default)]
pub(super) struct Judge {
    /// All runs, in the order of their first lines.
    runs: Vec<Run>,
    /// What all lines of the newest run begin with.
    prefix: String,
    /// One bit for each process of the newest run that has written.
    writers: u32,
    /// How many lines came after the first one of a newer run.
    pub(super) late: u64,
    /// The first line that could not be parsed.
    pub(super) unreadable: Option<String>,
}

impl Judge {
    pub(super) fn add(&mut self, line: &str) {
        // Parsing every line could fall behind the writers.
        if self.have_all_written() && line.starts_with(self.prefix.as_str()) {
            return;
        }
        let Some((run, writer)) = parse(line) else {
            self.unreadable.get_or_insert_with(|| line.into());
            return;
        };
        if self.owner() == Some(run) {
            self.writers |= 1 << writer;
        } else if self.runs.iter().rev().any(|known| *known == run) {
            self.late += 1;
        } else {
            self.runs.push(run);
            (self.prefix, self.writers) = (format!("{} {:08x} ", run.place, run.id), 1 << writer);
        }
    }

    /// The newest run.
    pub(super) fn owner(&self) -> Option<Run> {
        self.runs.last().copied()
    }

    /// Whether the newest run and all its children have written.
    pub(super) const fn have_all_written(&self) -> bool {
        self.writers.count_ones() > CHILDREN as u32
    }
}

fn parse(line: &str) -> Option<(Run, u16)> {
    let (place, rest) = line.split_at_checked(1)?;
    let (id, writer) = rest.strip_prefix(' ')?.split_at_checked(8)?;
    let run = Run { place: place.parse().ok()?, id: u32::from_str_radix(id, 16).ok()? };
    let writer = writer.trim_ascii().parse::<u16>().ok()?.checked_sub(FIRST_WRITER)?;
    (writer <= CHILDREN.into()).then_some((run, writer))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judge(lines: &str) -> Judge {
        let mut judge = Judge::default();
        lines.split(',').for_each(|line| judge.add(line));
        judge
    }

    #[test]
    fn every_line_after_a_newer_run_is_late() {
        for (lines, late) in [
            ("0 0000000a 1000,0 0000000a 1007,1 0000000b 1000,1 0000000b 1007", 0),
            ("0 0000000a 1000,1 0000000b 1000,0 0000000a 1007,1 0000000b 1003,0 0000000a 1007", 2),
            ("0 0000000a 1000,0 0000000b 1000,0 0000000a 1007", 1),
            ("0 0000000a 1000,1 0000000b 1000,2 0000000c 1000,0 0000000a 1020", 1),
        ] {
            let judge = judge(lines);
            assert_eq!((judge.late, judge.unreadable), (late, None), "{lines}");
        }
    }

    #[test]
    fn a_run_needs_all_of_its_own_writers() {
        let all: Vec<_> = (0..=CHILDREN).map(|writer| format!("0 0000000a 10{writer:02}")).collect();
        assert!(judge(&all.join(",")).have_all_written());
        assert!(!judge(&all[..all.len() - 1].join(",")).have_all_written());
        let next = judge(&(all.join(",") + ",1 0000000b 1000,0 0000000a 1007"));
        assert_eq!((next.have_all_written(), next.late), (false, 1));
    }

    #[test]
    fn a_broken_line_is_not_passed_over() {
        for line in ["", "0 0000000a", "0 0000000a 1021", "0 00001 0000000b 1000"] {
            assert_eq!(judge(line).unreadable.as_deref(), Some(line));
        }
    }
}

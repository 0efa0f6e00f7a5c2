//! Finds late writes by their order in the file alone.
//!
//! A time in the line would prove nothing, because a writer reads the clock before it writes. The order is exact: Linux
//! appends under the file's lock, and looks for a pending SIGKILL while it holds that (`generic_perform_write` in
//! `mm/filemap.c`). So a line after the next owner's first comes from a process that had not been killed by then.

/// How many children `writers.sh` starts.
pub(super) const CHILDREN: u8 = 20;
/// The number of the program itself. Its children have the next ones.
const FIRST_WRITER: u16 = 1000;

/// One run of the program.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Run {
    pub(super) place: usize,
    pub(super) id: u32,
}

/// What the programs of one cluster have written.
#[derive(Debug, Default)]
pub(super) struct Judge {
    /// In the order of their first lines.
    runs: Vec<Run>,
    /// What all lines of the newest run begin with.
    prefix: String,
    /// One bit for each process of the newest run that has written.
    writers: u32,
    /// How many lines came after the first one of a newer run.
    pub(super) late: u64,
    /// The first line that makes no sense.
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

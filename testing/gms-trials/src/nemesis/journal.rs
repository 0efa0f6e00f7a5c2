//! The timestamped log of a fault injection run: each action, and each *finding* (a violated
//! guarantee).
//!
//! Its times are seconds of the boot clock, so they can be matched with the members' traces.

use std::fs::File;
use std::io::Write as _;

use super::report::Report;
use crate::harness::{Folder, now, tell};

#[derive(Debug)]
pub(super) struct Journal {
    pub(super) file: File,
    /// Whether each line goes to standard error, too.
    pub(super) is_shown: bool,
    /// How many of the report's findings are already logged.
    pub(super) findings: usize,
}

impl Journal {
    pub(super) fn note(&self, text: &str) {
        let line = format!("{:.3}  {text}", now() as f64 / 1e9);
        // Ignore a failed write, because the report does not depend on the journal.
        drop(writeln!(&self.file, "{line}"));
        if self.is_shown {
            tell(&line);
        }
    }

    /// Writes the new findings, and keeps the folder with their evidence.
    pub(super) fn note_findings(&mut self, report: &mut Report, folder: &mut Folder) {
        while let Some(finding) = report.findings().get(self.findings) {
            self.note(&format!("FOUND in {finding}"));
            self.findings += 1;
            report.keep(folder);
        }
    }
}

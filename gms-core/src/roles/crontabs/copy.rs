//! Summarises this host's copy of a crontab as checksums.
//!
//! `gms cron` reads a crontab from the paths (files or folders) on its command line. It sends one
//! report for the whole copy, and one for each job's line. The reports say which files were
//! unreadable, so the cluster can tell a job that was deleted from one whose file is broken.

use std::collections::BTreeMap;

use crate::model::roles::crontab::{CrontabReport, FLAWED_MAX, FileId, Files, Part};
use crate::roles::keys::key_hash;
use crate::wire::decode::value_bytes;

/// The files of one crontab as this host has read them. Add each path, then its files, each
/// followed by its jobs.
#[derive(Debug, Default)]
pub struct CrontabCopy {
    files: Files,
    /// The bit of the path that was added last, in the masks `files.read` and `files.unread`. The
    /// first path has bit 0, the second bit 1, and so on.
    path: u8,
    /// A checksum of the name of the file that was added last.
    name: u32,
    lines: BTreeMap<String, Part>,
}

impl CrontabCopy {
    /// Adds a file or folder of the command line. A folder is valid if it could be listed and has
    /// any entry.
    pub fn add_path(&mut self, is_valid: bool) {
        // From the eighth on, paths share a bit, and count as valid only together.
        (self.path, self.name) = (self.path.saturating_mul(2).clamp(1, 0x80), 0);
        *(if is_valid { &mut self.files.read } else { &mut self.files.unread }) |= self.path;
    }

    /// Adds a file of the folder that was added last.
    pub fn add_file(&mut self, name: &[u8], is_valid: bool) {
        self.name = key_hash(name);
        if !is_valid && self.files.flawed.len() < FLAWED_MAX {
            self.files.flawed.push(FileId { path: self.path, name: self.name });
        } else if !is_valid {
            // The list of invalid files is full, so count the whole folder as unread.
            self.files.unread |= self.path;
        }
    }

    /// Adds a job, with a checksum of what it does.
    pub fn add_job(&mut self, name: &str, content: u32) {
        self.lines.insert(name.into(), Part::Line(FileId { path: self.path, name: self.name }, content));
    }

    /// Returns the reports for the whole crontab and for each job. `role` is the crontab's name in
    /// the cluster. `location` tells the copies on one host apart.
    pub fn reports(
        self,
        role: &str,
        host: &[u8],
        location: &[u8],
    ) -> (CrontabReport, BTreeMap<String, CrontabReport>) {
        let is_valid = |line: &Part| matches!(line, Part::Line(file, _) if self.files.is_valid(*file));
        let names: Vec<_> =
            self.lines.iter().filter(|(_, line)| is_valid(line)).map(|(name, _)| name).collect();
        let version = key_hash(value_bytes(&(&self.files, &names)));
        let [crontab, host, location] = [role.as_bytes(), host, location].map(key_hash);
        let report = |part| CrontabReport { crontab, version, host, location, part, edit: None };
        let copy =
            report(Part::Copy(Files { jobs: names.len().try_into().unwrap_or(u32::MAX), ..self.files }));
        (copy, self.lines.into_iter().map(|(name, line)| (name, report(line))).collect())
    }
}

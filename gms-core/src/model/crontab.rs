//! What hosts tell the cluster about their crontabs. It is all checksums: no command leaves its host.

mod versions;

use serde::{Deserialize, Serialize};

pub(crate) use versions::{Sighting, Versions};

/// How the role begins that stands for a whole crontab.
pub const CRONTAB_PREFIX: &str = "crontab:";
/// Most files with mistakes that a copy names.
pub(crate) const FLAWED_MAX: usize = 32;

/// Ties a candidate to one version of a crontab.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CrontabReport {
    /// Of the crontab's role.
    pub(crate) crontab: u32,
    /// Of which files are valid, and of the names of their jobs. An edit of a command or a time leaves it alone.
    pub(crate) version: u32,
    /// Of the host's name.
    pub(crate) host: u32,
    /// Tells the copies on one host apart.
    pub(crate) location: u32,
    pub(crate) part: Part,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Part {
    /// The candidate for the crontab's own role speaks for the host's whole copy.
    Copy(Files),
    /// A job, with a checksum of its command, user and variables.
    Line(FileId, u32),
}

/// What one host has read.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Files {
    /// How many jobs its valid files have.
    pub(crate) jobs: u32,
    /// The bits of the paths that are missing, empty, or files with a mistake.
    pub(crate) unread: u8,
    /// The bits of the other paths.
    pub(crate) read: u8,
    /// The same kinds of files within folders.
    pub(crate) flawed: Vec<FileId>,
}

/// A file, in terms that are the same on all hosts.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct FileId {
    /// One bit, for the place of its path on the command line.
    pub(crate) path: u8,
    /// Of its name within a folder.
    pub(crate) name: u32,
}

/// Where a job's line was last seen.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Origin {
    pub(crate) crontab: u32,
    pub(crate) version: u32,
    pub(crate) file: FileId,
}

impl Files {
    /// Whether a job that this file lacks was left out on purpose.
    pub(crate) fn is_valid(&self, file: FileId) -> bool {
        self.read & !self.unread & file.path != 0 && !self.flawed.contains(&file)
    }
}

impl CrontabReport {
    pub(crate) const fn origin(&self) -> Option<Origin> {
        let Part::Line(file, _) = self.part else { return None };
        Some(Origin { crontab: self.crontab, version: self.version, file })
    }

    pub(crate) const fn content(&self) -> Option<u32> {
        if let Part::Line(_, content) = self.part { Some(content) } else { None }
    }

    pub(crate) const fn files(&self) -> Option<&Files> {
        if let Part::Copy(files) = &self.part { Some(files) } else { None }
    }

    /// Returns whether the two are lines of different crontabs that do different things.
    pub fn clashes_with(&self, other: &Self) -> bool {
        self.crontab != other.crontab && self.content() != other.content()
    }

    /// Returns whether this copy shows that `line` was removed on purpose, given that it lacks the line.
    pub fn vouches_for(&self, line: &Self) -> bool {
        self.files().zip(line.origin()).is_some_and(|(files, origin)| files.is_valid(origin.file))
    }
}

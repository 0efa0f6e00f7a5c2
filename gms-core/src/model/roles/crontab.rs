//! What hosts report to the cluster about their crontabs.
//!
//! Each host of `gms cron` has its own copy of a crontab. Each job is a *role*, a name that one
//! host owns at a time, and one more role stands for the whole crontab. A host registers as a
//! *candidate* for each of these roles, and attaches a [`CrontabReport`]. From the reports, the
//! cluster can distinguish a deleted job from one whose file is unreadable.
//!
//! Reports hold only checksums and one file's name, so no command leaves its host.

mod hosts;

use serde::{Deserialize, Serialize};

pub(crate) use hosts::{Generation, HOSTS_MAX, Hold, HostSet, Hosts, Listing};

/// The prefix of the name of a role that stands for a whole crontab.
pub const CRONTAB_PREFIX: &str = "crontab:";
/// Most invalid files that one report lists.
pub(crate) const FLAWED_MAX: usize = 32;

/// Ties a candidate to one version of a crontab.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CrontabReport {
    /// A checksum of the name of the crontab's role.
    pub(crate) crontab: u32,
    /// A checksum of which files are valid, and of their jobs' names. Editing a command or a time
    /// does not change it.
    pub(crate) version: u32,
    /// A checksum of the host's name.
    pub(crate) host: u32,
    /// Distinguishes several copies on one host.
    pub(crate) location: u32,
    pub(crate) part: Part,
    /// How the copy last changed. It travels in a field of its own.
    #[serde(skip)]
    pub edit: Option<CrontabEdit>,
}

/// The last change to a host's copy. Only status reads it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CrontabEdit {
    /// When `gms cron` saw it, in milliseconds since 1970 by the host's clock.
    pub at_ms: u64,
    /// The file's name and its new checksum, or `None` if `gms cron` has started then.
    pub file: Option<(String, u32)>,
}

impl CrontabEdit {
    /// Whether it fits its field, and is safe to print.
    pub(crate) fn is_plain(&self) -> bool {
        self.file.iter().all(|(name, _)| name.len() <= 200 && !name.contains(char::is_control))
    }
}

/// The part of a crontab that a report describes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Part {
    /// The host's whole copy, reported by the candidate for the crontab's own role.
    Copy(Files),
    /// A job, with a checksum of its command, user and variables.
    Line(FileId, u32),
}

/// What one host has read.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Files {
    /// How many jobs its valid files have.
    pub(crate) jobs: u32,
    /// A bit mask of the command line's paths that are missing, empty or invalid.
    pub(crate) unread: u8,
    /// A bit mask of the other paths.
    pub(crate) read: u8,
    /// The invalid files within folders.
    pub(crate) flawed: Vec<FileId>,
}

/// A file, in terms that are the same on all hosts.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct FileId {
    /// One bit, for the position of its path on the command line.
    pub(crate) path: u8,
    /// A checksum of its name within a folder.
    pub(crate) name: u32,
}

/// Where a job's line was last seen.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct LineOrigin {
    pub(crate) crontab: u32,
    pub(crate) version: u32,
    pub(crate) file: FileId,
}

impl Files {
    /// Whether `file` was read without errors, so that a job missing from it was removed on
    /// purpose.
    pub(crate) fn is_valid(&self, file: FileId) -> bool {
        self.read & !self.unread & file.path != 0 && !self.flawed.contains(&file)
    }
}

impl CrontabReport {
    pub(crate) const fn origin(&self) -> Option<LineOrigin> {
        let Part::Line(file, _) = self.part else { return None };
        Some(LineOrigin { crontab: self.crontab, version: self.version, file })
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

    /// Returns whether this copy shows that `line` was removed on purpose, given that it lacks the
    /// line.
    pub fn vouches_for(&self, line: &Self) -> bool {
        self.files().zip(line.origin()).is_some_and(|(files, origin)| files.is_valid(origin.file))
    }
}

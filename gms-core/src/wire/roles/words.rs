//! Writes and reads the English in which candidates state facts about a job's host.
//!
//! A report's `detail` can hold one fact, such as "runs as root". [`JobFindings`] also have bytes of
//! their own, which this build always sends. But a client's report may have only the words, and members
//! of 0.2.0 read those too. So the words must stay, and this build turns them into types when they arrive.

use crate::model::roles::candidacy::{DETAIL_BYTES_MAX, JobFindings, Report, Trouble};
use crate::wire::decode::{read_value, value_bytes};

/// How the detail of a job begins if its line names no user. The user's name follows.
pub const RUNS_AS: &str = "runs as ";
const VERSION: &str = "version ";
const CHECK: &str = "; --check ";
const IS_WRONG: &str = " is wrong";
const SEVERAL_FILES: &str = " files, such as ";
/// The byte that follows the other findings if the job has a hook.
const HAS_HOOK: u8 = 1;

impl Trouble {
    /// Returns how its detail begins.
    pub const fn words(self) -> &'static str {
        match self {
            Self::NoProgram => "its program can't be started",
            Self::Lapse => "its turn lapsed: ",
            Self::NoAlarm => "there is no program for ",
            Self::Notice => "its on-failure ",
            Self::Mail => "its sendmail ",
        }
    }
}

impl Report {
    /// Returns the trouble that its detail names.
    pub fn trouble(&self) -> Option<Trouble> {
        let detail = self.detail.as_ref()?;
        Trouble::ALL.into_iter().find(|trouble| detail.starts_with(trouble.words()))
    }
}

impl JobFindings {
    /// Returns the detail for a host without troubles.
    pub fn words(&self) -> Option<String> {
        let user = self.user.as_ref().map(|user| format!("{RUNS_AS}{user}"));
        user.or_else(|| Some(format!("{VERSION}{:08x}", self.crontab_version?)))
    }

    fn from_words(report: &Report) -> Self {
        let after = |start: &str| report.detail.as_ref()?.strip_prefix(start);
        let mut findings = Self {
            user: after(RUNS_AS).map(String::from),
            crontab_version: after(VERSION)
                .filter(|digits| digits.len() == 8)
                .and_then(|digits| u32::from_str_radix(digits, 16).ok()),
            ..Self::NONE
        };
        report.trouble().into_iter().for_each(|trouble| findings.add(trouble));
        findings
    }

    /// Encodes a report's findings, if it has any.
    //= docs/protocol.md#wr-30
    pub fn write(report: &Report) -> Option<Vec<u8>> {
        let Self { troubles, user, crontab_version, has_hook } = &report.findings;
        if report.findings == Self::NONE {
            return None;
        }
        let mut bytes = value_bytes(&(troubles, user, crontab_version));
        // Release 0.2.0 ignores what follows those three.
        bytes.extend(has_hook.then_some(HAS_HOOK));
        Some(bytes)
    }

    /// Gives a report that has arrived its findings: those in `bytes`, or else those in its detail.
    pub fn read(report: &mut Report, bytes: Option<&[u8]>) {
        report.findings = match bytes.and_then(read_value) {
            Some(((troubles, user, crontab_version), rest)) => {
                Self { troubles, user, crontab_version, has_hook: rest.first() == Some(&HAS_HOOK) }
            }
            None => Self::from_words(report),
        };
    }
}

/// What is wrong with one host's copy of a crontab. It travels as a detail.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Mistake<'a> {
    /// The text for people.
    pub what: &'a str,
    /// If only one file is wrong: its first wrong line.
    pub line: Option<u32>,
    /// That file, if the crontab has several.
    pub file: Option<&'a str>,
    /// The flags and paths with which `gms cron --check` shows the mistake.
    pub check: Option<&'a str>,
}

impl<'a> Mistake<'a> {
    /// Reads the report of the role that stands for a crontab.
    pub fn of(report: &'a Report) -> Option<Self> {
        let detail = report.detail.as_deref().filter(|_| report.failing)?;
        let (what, check) = detail.split_once(CHECK).map_or((detail, None), |it| (it.0, Some(it.1)));
        let (file, place) = what.split_once(": ").map_or((None, what), |it| (Some(it.0), it.1));
        let line = place.strip_prefix("line ").and_then(|it| it.strip_suffix(IS_WRONG)?.parse().ok());
        let is_one_file = !what.contains(SEVERAL_FILES);
        let (line, file) = if is_one_file { (line, file) } else { (None, None) };
        Some(Self { what, line, file, check })
    }

    /// Writes the detail for these files, each with its first wrong line, or what else is wrong.
    pub fn write(files: &[(String, Result<usize, &str>)], names_file: bool) -> Option<String> {
        let (file, line) = files.first()?;
        let what = line.map_or_else(String::from, |it| format!("line {it}{IS_WRONG}"));
        Some(match files.len() {
            1 if !names_file => what,
            1 => format!("{file}: {what}"),
            count => format!("{count}{SEVERAL_FILES}{file}: {what}"),
        })
    }

    /// Adds [`check`](Self::check) to such a detail. Half a command is no use, so it must fit whole.
    pub fn add_check(detail: &mut String, check: &str) {
        if detail.len() + CHECK.len() + check.len() <= DETAIL_BYTES_MAX {
            detail.extend([CHECK, check]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arrived(detail: Option<&str>, bytes: Option<&[u8]>) -> Report {
        let mut report = Report { detail: detail.map(String::from), failing: true, ..Report::default() };
        JobFindings::read(&mut report, bytes);
        report
    }

    #[test]
    //= docs/protocol.md#wr-30
    fn findings_arrive_as_words_or_as_bytes() {
        for (detail, bytes) in [
            ("its program can't be started", &[1, 0, 0][..]),
            ("its sendmail exited with code 1", &[16, 0, 0]),
            ("runs as al", &[0, 1, 2, b'a', b'l', 0]),
            ("version 0000002a", &[0, 0, 1, 42]),
        ] {
            let old = arrived(Some(detail), None);
            assert_eq!(JobFindings::write(&old).as_deref(), Some(bytes));
            assert!(old.trouble().is_some() || old.findings.words() == old.detail);
            let trimmed = Report { detail: None, ..old };
            assert_eq!(JobFindings::write(&trimmed).as_deref(), Some(bytes));
            assert_eq!(arrived(None, Some(bytes)), trimmed);
        }
    }

    #[test]
    //= docs/protocol.md#wr-30
    fn a_hook_follows_the_other_findings() {
        let report = arrived(None, Some(&[0, 0, 0, 1]));
        assert!(report.findings.has_hook);
        assert_eq!(JobFindings::write(&report), Some(vec![0, 0, 0, 1]));
    }

    #[test]
    fn mistakes_keep_their_words() {
        let files = [("a".to_owned(), Ok(3)), ("b".to_owned(), Err("the file can't be used"))];
        for (files, names_file, what, line, file) in [
            (&files[..1], false, "line 3 is wrong", Some(3), None),
            (&files[..1], true, "a: line 3 is wrong", Some(3), Some("a")),
            (&files[1..], false, "the file can't be used", None, None),
            (&files[..], true, "2 files, such as a: line 3 is wrong", None, None),
        ] {
            let mut detail = Mistake::write(files, names_file).unwrap();
            Mistake::add_check(&mut detail, "/tab");
            assert_eq!(detail, format!("{what}; --check /tab"));
            let report = arrived(Some(&detail), None);
            assert_eq!(Mistake::of(&report), Some(Mistake { what, line, file, check: Some("/tab") }));
        }
    }
}

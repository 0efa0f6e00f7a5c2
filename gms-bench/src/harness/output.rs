//! Writes progress, tables and reports.

use std::io::Write as _;
use std::path::Path;

use super::Failure;

/// Reports progress on standard error. Nobody would read a complaint that this failed.
pub(crate) fn tell(text: &str) {
    let _ = writeln!(std::io::stderr(), "{text}");
}

/// Prints to standard output.
pub(crate) fn print(text: &str) -> Result<(), Failure> {
    let failed = |error| Failure::fault(format!("standard output can't be written: {error}"));
    std::io::stdout().write_all(text.as_bytes()).map_err(failed)
}

/// Makes the folder of `--out`. Commands call this first, so that no result is lost to a typo.
pub(crate) fn create_out(dir: &Path) -> Result<(), Failure> {
    std::fs::create_dir_all(dir).map_err(|error| {
        Failure::Usage(format!("--out {} can't be made ({error}): name a writable folder", dir.display()))
    })
}

pub(crate) fn write_file(dir: &Path, name: &str, text: &str) -> Result<(), Failure> {
    let path = dir.join(name);
    std::fs::write(&path, text)
        .map_err(|error| Failure::fault(format!("{} can't be written: {error}", path.display())))
}

pub(crate) fn write_json(dir: &Path, name: &str, report: &impl serde::Serialize) -> Result<(), Failure> {
    let failed = |error| Failure::fault(format!("the report can't be written as JSON: {error}"));
    write_file(dir, name, &(serde_json::to_string_pretty(report).map_err(failed)? + "\n"))
}

/// A table in Markdown.
pub(crate) fn table<R: AsRef<[String]>>(head: &[&str], rows: impl IntoIterator<Item = R>) -> String {
    let body: String =
        rows.into_iter().map(|cells| format!("| {} |\n", cells.as_ref().join(" | "))).collect();
    format!("| {} |\n|{}\n{body}", head.join(" | "), " --- |".repeat(head.len()))
}

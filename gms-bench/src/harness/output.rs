//! Writes progress, tables and reports.

use std::io::{IsTerminal as _, Write as _};
use std::path::Path;

use indicatif::{ProgressBar, ProgressStyle};

use super::{Failure, align};

/// The cell of a table for something that was not measured.
pub const DASH: &str = "–";

/// Reports progress on standard error. A failed write is ignored: there is nowhere to report it.
pub fn tell(text: &str) {
    let _ = writeln!(std::io::stderr(), "{text}");
}

/// Prints to standard output. A terminal gets aligned tables, and a pipe the text as it is.
pub fn print(text: &str) -> Result<(), Failure> {
    let failed = |error| Failure::fault(format!("standard output can't be written: {error}"));
    let mut out = std::io::stdout();
    let text = if out.is_terminal() { &align::tables(text) } else { text };
    out.write_all(text.as_bytes()).map_err(failed)
}

/// Makes the folder of `--out`, and tries it. Commands call this first, so that no result is lost to a typo.
pub fn create_out(dir: &Path) -> Result<(), Failure> {
    let refusal = |verb: &str, why: String| {
        format!("--out {} can't be {verb} ({why}): name a writable folder", dir.display())
    };
    std::fs::create_dir_all(dir).map_err(|error| Failure::Usage(refusal("made", error.to_string())))?;
    // Permissions don't show a read-only mount, so only a real file proves it.
    match tempfile::NamedTempFile::new_in(dir) {
        Ok(_) => Ok(()),
        // The whole error would name the temporary file.
        Err(error) => Err(Failure::fault(refusal("written", error.kind().to_string()))),
    }
}

/// Writes a file into `dir`.
pub fn write_file(dir: &Path, name: &str, text: &str) -> Result<(), Failure> {
    let path = dir.join(name);
    std::fs::write(&path, text)
        .map_err(|error| Failure::fault(format!("{} can't be written: {error}", path.display())))
}

/// Writes a report into `dir`, as JSON.
pub fn write_json(dir: &Path, name: &str, report: &impl serde::Serialize) -> Result<(), Failure> {
    let failed = |error| Failure::fault(format!("the report can't be written as JSON: {error}"));
    write_file(dir, name, &(serde_json::to_string_pretty(report).map_err(failed)? + "\n"))
}

/// A progress bar on standard error. Dropping it clears it.
pub fn progress_bar(steps: u64, template: &str) -> ProgressBar {
    ProgressBar::new(steps).with_style(ProgressStyle::with_template(template).expect("the template is valid"))
}

/// A table in Markdown. It leaves out a column that has a [`DASH`] in every row.
pub fn table<R: AsRef<[String]>>(head: &[&str], rows: impl IntoIterator<Item = R>) -> String {
    let rows = Vec::from_iter(rows);
    let body = Vec::from_iter(rows.iter().map(|row| Vec::from_iter(row.as_ref().iter().map(String::as_str))));
    let is_shown = |column: usize| body.is_empty() || body.iter().any(|row| row.get(column) != Some(&DASH));
    let line = |cells: &Vec<&str>| {
        let shown = cells.iter().enumerate().filter(|(column, _)| is_shown(*column));
        shown.map(|(_, cell)| format!("| {cell} ")).collect::<String>() + "|\n"
    };
    [head.to_vec(), vec!["---"; head.len()]].iter().chain(&body).map(line).collect()
}

/// A number with this many decimals, or a [`DASH`].
pub fn figure(value: Option<f64>, decimals: usize) -> String {
    value.map_or_else(|| DASH.into(), |value| format!("{value:.decimals$}"))
}

/// Formats a number with two significant digits. A few samples support no more.
pub fn two_digits(value: f64) -> String {
    let value = round_to_two_digits(value);
    let decimals = if value == 0.0 { 0.0 } else { (1.0 - value.abs().log10().floor()).max(0.0) };
    format!("{value:.*}", decimals as usize)
}

/// Formats a time with two significant digits.
pub fn time(seconds: f64) -> String {
    // Round first, so that 0.999 s does not become 1000 ms.
    match round_to_two_digits(seconds) {
        seconds if seconds.abs() < 1.0 => format!("{} ms", two_digits(seconds * 1e3)),
        seconds => format!("{} s", two_digits(seconds)),
    }
}

fn round_to_two_digits(value: f64) -> f64 {
    format!("{value:.1e}").parse().unwrap_or(value)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn figures_have_two_significant_digits() {
        assert_eq!(
            [0.0, 0.000_523, 0.005_33, 0.009_99, 0.228, 0.999, 5.94, 12.6].map(time),
            ["0 ms", "0.52 ms", "5.3 ms", "10 ms", "230 ms", "1.0 s", "5.9 s", "13 s"]
        );
        assert_eq!([0.1, 1584.0].map(two_digits), ["0.10", "1600"]);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn an_unwritable_folder_fails_at_once() {
        // Not even root can make a file there.
        let failure = create_out("/proc/self".as_ref()).unwrap_err();
        assert_matches!(failure, Failure::Fault(why) if why.ends_with("name a writable folder"));

        let dir = tempfile::tempdir().unwrap();
        create_out(dir.path()).unwrap();
        assert_eq!(dir.path().read_dir().unwrap().count(), 0);
    }
}

//! Parses and checks the flag values that several commands share.

use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::time::Duration;

use super::Failure;

/// The longest duration that a flag accepts.
const SPAN_MAX: Duration = Duration::from_hours(7 * 24);

/// Parses `5s`, `250ms`, `1m 30s`, up to a week.
pub fn duration(text: &str) -> Result<Duration, String> {
    let span = humantime::parse_duration(text)
        .map_err(|_| String::from("not a duration: write it like 5s, 250ms or 1m"))?;
    if span <= SPAN_MAX { Ok(span) } else { Err(String::from("longer than a week: name a shorter span")) }
}

/// Parses the path of an executable file.
pub fn program(text: &str) -> Result<PathBuf, String> {
    let file = std::fs::metadata(text).map_err(|error| format!("{error}: name a build of gms"))?;
    let is_executable = file.is_file() && file.permissions().mode() & 0o111 != 0;
    is_executable.then(|| text.into()).ok_or_else(|| "not an executable file: name a build of gms".into())
}

/// Checks that GMS accepts `timeout` as its member timeout: how long a member may be silent.
pub fn check_timeout(timeout: Duration) -> Result<(), Failure> {
    let (least, most) = (gms_core::config::MEMBER_TIMEOUT_MIN, gms_core::config::MEMBER_TIMEOUT_MAX);
    if (least..=most).contains(&timeout) {
        return Ok(());
    }
    let [timeout, least, most] = [timeout, least, most].map(humantime::format_duration);
    Err(Failure::Usage(format!("--member-timeout {timeout} is out of bounds: from {least} to {most}")))
}

/// Parses the duration of one measurement.
///
/// It must be long enough to give a meaningful result, but short enough not to hold up Ctrl-C.
pub fn measured(text: &str) -> Result<Duration, String> {
    let span = duration(text)?;
    let is_sensible = (Duration::from_millis(50)..=Duration::from_secs(10)).contains(&span);
    is_sensible.then_some(span).ok_or_else(|| String::from("write 50ms to 10s, and more --repeats for more"))
}

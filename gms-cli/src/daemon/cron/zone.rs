//! Finds the host's time zone, which applies to crontab lines that name none.
//!
//! Hosts compare their schedules as text, so the zone must have an IANA name.

use std::io::{self, ErrorKind};
use std::path::Path;

use jiff::tz::TimeZone;

use crate::crontab::UnusableZone;
use crate::schedule::{self, agree};

pub(super) const LOCALTIME: &str = "/etc/localtime";

/// Makes the next look read the files again. The library would keep their content for five minutes.
pub(super) fn forget() {
    jiff::tz::db().reset();
    jiff::tz::reset_system_time_zone_cache();
}

pub(super) fn of_host() -> Result<TimeZone, UnusableZone> {
    let Some(zone) = system() else { return Ok(TimeZone::UTC) };
    let uses_file = std::env::var_os("TZ").is_none_or(|name| name.to_string_lossy().ends_with(LOCALTIME));
    // `date` and cron obey the rules in the file, whatever its name.
    let in_file = if uses_file { zone_in(Path::new(LOCALTIME)) } else { None };
    let rules = in_file.unwrap_or_else(|| zone.clone());
    let named = match zone.iana_name() {
        Some(name) => schedule::time_zone(name).and_then(|named| {
            // A mount follows the link, so a container has its host's rules under the name UTC.
            agree(&named, &rules).then_some(named).ok_or_else(|| {
                format!(
                    "{LOCALTIME} has the rules of another zone than {name}: set CRON_TZ above this line, or --time-zone"
                )
            })
        }),
        None if agree(&rules, &TimeZone::UTC) => Ok(TimeZone::UTC),
        None => Err("this host's time zone has no name: set CRON_TZ above this line".into()),
    };
    named.map_err(|mistake| UnusableZone { rules, mistake })
}

/// Returns a warning if `TZ` or `/etc/localtime` is unusable. cron then falls back on UTC too.
pub(super) fn doubt() -> Option<String> {
    let zone = of_host().ok()?;
    let why = match std::env::var_os("TZ") {
        Some(name) if name.to_str().is_some_and(|name| schedule::time_zone(name).is_ok()) => return None,
        // `TZ` may still be a valid POSIX rule or path, so warn only if the library rejects it.
        Some(name) if !name.to_string_lossy().ends_with(LOCALTIME) => {
            system().is_none().then(|| format!("this host knows no zone TZ={}", name.display()))?
        }
        _ => is_broken(Path::new(LOCALTIME)).then(|| format!("{LOCALTIME} can't be read as a time zone"))?,
    };
    Some(format!(
        "{why}, so the times are in {}: set CRON_TZ or --time-zone",
        zone.iana_name().unwrap_or("UTC")
    ))
}

/// Returns the zone that the library finds. It would read any file in `TZ` to its end, so try that file first.
fn system() -> Option<TimeZone> {
    let name = std::env::var_os("TZ").unwrap_or_else(|| LOCALTIME.into());
    let name = name.to_string_lossy();
    let file = Path::new(name.strip_prefix(':').unwrap_or(&name));
    // A name such as `UTC` comes before a file of that name.
    let is_file = file.exists() && schedule::time_zone(&file.to_string_lossy()).is_err();
    let is_endless =
        |error: io::Error| matches!(error.kind(), ErrorKind::FileTooLarge | ErrorKind::InvalidInput);
    if is_file && read_rules(file).is_err_and(is_endless) {
        return None;
    }
    TimeZone::try_system().ok()
}

fn read_rules(file: &Path) -> io::Result<Vec<u8>> {
    gms_text::bytes_from(gms_text::open_plain(file)?, gms_text::limits::ZONE)
}

fn zone_in(file: &Path) -> Option<TimeZone> {
    TimeZone::tzif("local", &read_rules(file).ok()?).ok()
}

fn is_broken(file: &Path) -> bool {
    let names_utc = file.read_link().is_ok_and(|target| target.ends_with("UTC"));
    file.symlink_metadata().is_ok() && zone_in(file).is_none() && !names_utc
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broken_localtime_is_found() {
        let zones = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/zoneinfo");
        let files = ["Europe/London", "Europe", "Etc/GMT", "missing"].map(|file| zones.join(file));
        assert_eq!(files.each_ref().map(|file| is_broken(file)), [false, true, false, false]);
    }
}

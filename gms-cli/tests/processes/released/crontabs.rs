//! Hosts with different releases must read a crontab alike. A job with another name or other times would run twice.

use std::io::Write as _;
use std::path::Path;

use super::{V0_1_3, assert_kept, command, recorded_json, since, stdout};

/// Compares each job's name, schedule, command, input, variables and next times. The file's `version` is a checksum
/// that covers the options too, and hosts compare it.
fn is_read_alike(name: &str, flags: &str) {
    for release in since(V0_1_3) {
        let check = format!("cron {name}.crontab --check --json --after 2026-03-28T00:00Z --times 3 {flags}");
        let read = stdout(command(&check).env("GMS_TIME_ZONE", "UTC").current_dir(release));
        assert_kept(name, &recorded_json(release, &format!("{name}.json")), &read.parse().unwrap());
    }
}

#[test]
fn a_crontab_keeps_its_names_times_and_options() {
    is_read_alike("user", "");
}

#[test]
fn a_system_crontab_keeps_its_names_and_users() {
    is_read_alike("system", "--system");
}

#[test]
fn a_crontab_keeps_its_time_zones() {
    if Path::new("/usr/share/zoneinfo/Europe/Berlin").exists() {
        is_read_alike("zones", "");
    } else {
        // The test runner would swallow `eprintln!`.
        drop(writeln!(std::io::stderr(), "skipped a_crontab_keeps_its_time_zones: tzdata is not installed"));
    }
}

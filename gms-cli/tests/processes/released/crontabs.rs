//! Hosts with different releases must read a crontab alike. A job with another name or other times would run twice.

use super::*;

/// Compares each job's name, schedule, command, input, variables and next times. The file's `version` is a checksum
/// that covers the options too, and hosts compare it.
fn is_read_alike(name: &str, flags: &str) {
    is_read_alike_since("0.1.3", name, &format!("{name}.crontab {flags}"));
}

fn is_read_alike_since(first: &str, name: &str, arguments: &str) {
    for release in since(first) {
        let check = format!("cron {arguments} --check --json --after 2026-03-28T00:00Z --times 3");
        let read = stdout(command(&check).env("GMS_TIME_ZONE", "UTC").current_dir(release.folder()));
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
fn jobs_in_a_folder_keep_their_names() {
    is_read_alike_since("0.1.4", "folder", "system.crontab cron.d --system");
}

#[test]
fn a_crontab_keeps_its_time_zones() {
    is_read_alike("zones", "");
}

//! Hooks keep their own files beside those of GMS, which must destroy none.

use crate::support::*;

const LIST: &str = "{\"workers\":[\"web1\"]}\n";

/// Starts a member in a folder where a hook has written these files.
fn start_among(files: &[&str], flags: &str) -> (Hosts, Member) {
    let hosts = Hosts::new(1);
    fs::create_dir(hosts.path("runs")).unwrap();
    for file in files {
        hosts.dir.write(file, LIST);
    }
    let flags = format!("--member-timeout {MEMBER_TIMEOUT} {}", flags.replace("SELF", &hosts.addrs[0]));
    let member = Member::spawn("m0", hosts.member(gms(&["run"]), 0, &flags));
    (hosts, member)
}

#[track_caller]
fn assert_intact(hosts: &Hosts, mut member: Member, files: &[&str]) {
    assert_eq!(member.end_by(Signal::TERM), Some(0));
    let lost: Vec<_> = files.iter().filter(|file| hosts.dir.read(file) != LIST).collect();
    assert!(lost.is_empty(), "{lost:?}");
}

#[test]
fn a_seed_leaves_a_hooks_files_alone() {
    let files = ["members", "members.new", "seat", "lock", "runs/1.json"];
    let (hosts, member) = start_among(&files, "--state-dir .");
    let mut lead = gms(&["lead", "tick", "--schedule", "@every 1s", "--at", &member.http, "--", "true"]);
    let mut lead = Guard::piped(&mut lead);
    wait_until("a run is kept", || (2..30).any(|n| hosts.path(&format!("runs/{n}.json")).exists()));
    lead.end_by(Signal::TERM);
    assert_intact(&hosts, member, &files);
}

#[test]
fn a_list_beside_the_history_stays() {
    let (hosts, mut member) = start_among(&["log.members"], "--history-file log");
    member.wait_lease();
    assert_intact(&hosts, member, &["log.members"]);
}

#[test]
fn a_replica_moves_only_what_is_in_its_way() {
    let files = ["addresses", "seat", "seat.found-1", "format"];
    let (hosts, mut member) = start_among(&files, "--state-dir . --join any:SELF --voters 1");
    printed(&["bootstrap", "--at", &member.http]);
    member.wait_lease();
    hosts.dir.wait_for("format", "2");
    assert_intact(&hosts, member, &["addresses", "seat.found-1", "seat.found-2", "format.found-1"]);
}

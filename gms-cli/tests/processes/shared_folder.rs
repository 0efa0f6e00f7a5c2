//! Hooks keep their own files beside those of GMS, which must destroy none.

use crate::support::*;

const LIST: &str = "{\"workers\":[\"web1\"]}\n";

/// Starts a member in a folder where a hook has written these files.
fn start_among(files: &[&str], flags: &str) -> (Cluster, Member) {
    let cluster = Cluster::new(1);
    fs::create_dir(cluster.path("runs")).unwrap();
    for file in files {
        cluster.dir.write(file, LIST);
    }
    let member = cluster.run(0, &flags.replace("SELF", &cluster.addrs[0]));
    (cluster, member)
}

#[track_caller]
fn assert_intact(cluster: &Cluster, mut member: Member, files: &[&str]) {
    assert_eq!(member.end_by(Signal::TERM), Some(0));
    let lost: Vec<_> = files.iter().filter(|file| cluster.dir.read(file) != LIST).collect();
    assert!(lost.is_empty(), "{lost:?}");
}

#[test]
fn a_seed_leaves_a_hooks_files_alone() {
    let files = ["members", "members.new", "seat", "lock", "runs/1.json", "history"];
    let (cluster, member) = start_among(&files, "--state-dir .");
    let mut lead = gms(&["lead", "tick", "--schedule", "@every 1s", "--at", &member.http, "--", "true"]);
    let mut lead = Guard::piped(&mut lead);
    wait_until("a run is kept", || (2..30).any(|n| cluster.path(&format!("runs/{n}.json")).exists()));
    lead.end_by(Signal::TERM);
    assert_intact(&cluster, member, &files);
}

#[test]
fn a_list_beside_the_history_stays() {
    let (cluster, mut member) = start_among(&["log.members"], "--history-file log");
    member.wait_lease();
    assert_intact(&cluster, member, &["log.members"]);
}

#[test]
fn a_replica_moves_only_what_is_in_its_way() {
    let files = ["addresses", "seat", "seat.found-1", "format"];
    let (cluster, mut member) = start_among(&files, "--state-dir . --join any:SELF --voters 1");
    printed(&["bootstrap", "--at", &member.http]);
    member.wait_lease();
    cluster.dir.wait_for("format", "2");
    assert_intact(&cluster, member, &["addresses", "seat.found-1", "seat.found-2", "format.found-1"]);
}

//! Cluster keys: needed to join, changed while the cluster runs, and given to a cluster that had none.

use crate::support::*;

const OTHER_KEY: &str = "does not have the same cluster key";

fn new_key() -> String {
    printed(&["keygen"])
}

/// Writes these lines into a key file, and returns its path.
fn write(dir: &TempDir, name: &str, lines: &[&str]) -> String {
    dir.write_with_mode(name, 0o600, lines.join("\n"))
}

/// Has all members read their key file again.
fn reload(members: &[Member]) {
    for member in members {
        member.signal(Signal::HUP);
        member.wait_log("this member ");
    }
}

/// Waits until each member has heard all of them use the key that stands first in its own file.
fn wait_for_one_key(members: &[Member]) {
    for member in members {
        member.wait_answer("GET /v1/keys", |keys| {
            let rows = keys["members"].as_array().unwrap();
            rows.len() == members.len() && rows.iter().all(|row| row["key"] == keys["keys"][0])
        });
    }
}

/// Whether nobody ever left a view of this member.
fn assert_calm(members: &mut [Member], last: &str) {
    for member in members {
        let view = member.wait_gone("joined", last);
        assert_eq!(view["crashed"], Value::Array(Vec::new()), "{view}");
        assert_eq!(view["view"], member.get("/v1/view")["view"]);
    }
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn who_has_another_key_or_none_is_told_and_stays_out() {
    let dir = tempfile::tempdir().unwrap();
    let (right, wrong) = (write(&dir, "right", &[&new_key()]), write(&dir, "wrong", &["# old", &new_key()]));
    let members = cluster_with(3, &["--key", &right]);
    let join = ["run", "--name", "x", "--bind", "127.0.0.1:0", "--http", "off", "--join-timeout", "4s"];
    let seed = &members[0].addr;
    for (flags, own) in
        [(&["--key", &wrong][..], format!(" from {wrong}")), (&[], String::from("this member has no key"))]
    {
        // A list of one seed founds nothing either: it is not this process.
        let (code, events, said) = streams(gms(&join).args(["--join", seed]).args(flags));
        let reason = format!("{seed} {OTHER_KEY} as this member: give all hosts the same --key file");
        assert!(code == 3 && said.contains(&reason) && said.contains(&own), "{said}");
        assert_has(&events, &["waiting for", &own]);
        assert!(!events.contains("joined"), "{events}");
    }
    members[0].wait_log("refused a process that uses");
    let status = members[0].get("/v1/keys");
    assert!(status["dropped"]["other_key"].as_u64() > Some(0), "{status}");
    let open = Member::start("o1", &[]);
    complains(gms(&join).args(["--join", &open.addr, "--key", &right]), 3, &[OTHER_KEY]);
    open.wait_log("and this member has none");
}

/// It can talk to members, and does not understand what they ask it. It was once told to check its firewall.
#[test]
fn a_joiner_with_an_outdated_key_is_told_so() {
    let dir = tempfile::tempdir().unwrap();
    let (old, new) = (new_key(), new_key());
    let (both, outdated) = (write(&dir, "both", &[&new, &old]), write(&dir, "outdated", &[&old]));
    let member = Member::start_at("m1", "127.0.0.1:0", &[], &["--key", &both]);
    let join = ["--bind", "127.0.0.1:0", "--http", "off", "--join", &member.addr, "--key", &outdated];
    let reason = format!("{OTHER_KEY} as this member");
    complains(gms(&["run", "--name", "x", "--join-timeout", "4s"]).args(join), 3, &[&reason]);
    assert_has(&shown(&[&["doctor"], &join[..]].concat()), &[&reason]);
}

#[test]
fn a_cluster_changes_its_key_while_it_runs() {
    let dir = tempfile::tempdir().unwrap();
    let (old, new) = (new_key(), new_key());
    let file = write(&dir, "key", &[&old]);
    let mut members = cluster_with(3, &["--key", &file, "--log", "info"]);
    for lines in [&[&*old, &new][..], &[&new, &old], &[&new]] {
        write(&dir, "key", lines);
        reload(&members);
        wait_for_one_key(&members);
    }
    let table = shown(&["key", "status", "--at", &members[0].http]);
    assert!(table.starts_with("NAME") && table.contains("m1 sends with "), "{table}");
    write(&dir, "key", &["rubbish"]);
    members[0].signal(Signal::HUP);
    members[0].wait_log("line 1 is no key");
    members[0].wait_warning("line 1 is no key");
    write(&dir, "key", &[&new]);
    reload(&members[..1]);
    members[0].wait_answer("GET /v1/view", |view| view["warnings"] == json!([]));
    let _fourth = Member::start_at("m4", "127.0.0.1:0", &[&seeds(&members)], &["--key", &file]);
    assert_calm(&mut members, "m4");
}

#[test]
fn an_open_cluster_gets_a_key_with_one_restart_of_each_member() {
    let dir = tempfile::tempdir().unwrap();
    let key = new_key();
    let file = write(&dir, "key", &["insecure", &key]);
    let mut members = cluster_with(3, &["--log", "info"]);
    let list = seeds(&members);
    for member in &mut members {
        assert_eq!(member.end_by(Signal::TERM), Some(0));
        let (name, addr) = (member.name.clone(), member.addr.clone());
        *member = Member::start_at(&name, &addr, &[&list], &["--key", &file, "--log", "info"]);
        member.wait_view(&["m1", "m2", "m3"]);
        member.wait_lease();
    }
    for lines in [&[&*key, "insecure"][..], &[&key]] {
        write(&dir, "key", lines);
        reload(&members);
        wait_for_one_key(&members);
    }
    let _fourth = Member::start_at("m4", "127.0.0.1:0", &[&list], &["--key", &file]);
    assert_calm(&mut members, "m4");
}

#[test]
fn an_open_member_listens_on_this_host_only() {
    let run = ["run", "--http", "off"];
    for (flags, remedy) in [
        (&["--bind", "0.0.0.0:0"][..], "--key FILE"),
        (&["--join", "10.0.0.1"], "--key FILE"),
        (&["--transport", "quic", "--join", "orders-1"], "--tls-cert"),
    ] {
        ends_with(2, &[&run[..], flags].concat(), &[remedy, "--insecure"]);
    }
}

#[test]
fn keys_are_made_once_and_for_their_owner_only() {
    use std::os::unix::fs::PermissionsExt as _;
    let dir = tempfile::tempdir().unwrap();
    let file = dir.file("new");
    assert!(run(&["keygen", "--out", &file]).status.success());
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    ends_with(2, &["keygen", "--out", &file], &["exists"]);
    let missing = dir.file("missing");
    let why = format!("--key {missing}: can't be read");
    ends_with(2, &["run", "--bind", "127.0.0.1:0", "--http", "off", "--key", &missing], &[&why]);
}

//! Cluster keys: needed to join, changed while the cluster runs, and given to a cluster that had none.

use std::path::{Path, PathBuf};

use crate::support::*;

/// A folder with key files.
struct Keys(tempfile::TempDir);

impl Keys {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    /// Text of a new key.
    fn make() -> String {
        String::from_utf8(run(&["keygen"]).stdout).unwrap()
    }

    fn file(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Writes these lines into a file; returns its name.
    fn write(&self, name: &str, lines: &[&str]) -> String {
        let file = self.file(name);
        std::fs::write(&file, lines.join("\n")).unwrap();
        set_private(&file);
        file.display().to_string()
    }
}

fn set_private(file: &Path) {
    use std::os::unix::fs::PermissionsExt as _;
    std::fs::set_permissions(file, std::fs::Permissions::from_mode(0o600)).unwrap();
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
        loop {
            let keys = member.get("/v1/keys");
            let rows = keys["members"].as_array().unwrap();
            if rows.len() == members.len() && rows.iter().all(|row| row["key"] == keys["keys"][0]) {
                break;
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

/// Whether nobody ever left a view of this member.
fn assert_calm(members: &mut [Member], last: &str) {
    for member in members {
        let view = member
            .wait(|event| event["joined"].as_array().is_some_and(|names| names.iter().any(|n| n == last)));
        assert_eq!(view["crashed"], Value::Array(Vec::new()), "{view}");
        assert_eq!(view["view"], member.get("/v1/view")["view"]);
    }
}

#[test]
fn who_has_another_key_or_none_is_told_and_stays_out() {
    let keys = Keys::new();
    let (right, wrong) =
        (keys.write("right", &[&Keys::make()]), keys.write("wrong", &["# old", &Keys::make()]));
    let members = cluster_with(3, &["--key", &right]);
    let join = ["run", "--name", "x", "--bind", "127.0.0.1:0", "--http", "off", "--join-timeout", "4s"];
    let seed = &members[0].addr;
    for (flags, own) in
        [(&["--key", &wrong][..], format!(" from {wrong}")), (&[], String::from("this member has no key"))]
    {
        // A list of one seed founds nothing either: it is not this process.
        let output = run(&[&join[..], &["--join", seed], flags].concat());
        let events = String::from_utf8(output.stdout).unwrap();
        let (code, said) = (output.status.code().unwrap(), String::from_utf8(output.stderr).unwrap());
        let reason = format!(
            "seed {seed} does not have the same cluster key as this member: give both the same key file"
        );
        assert!(code == 3 && said.contains(&reason) && said.contains(&own), "{said}");
        assert!(
            events.contains("waiting for") && events.contains(&own) && !events.contains("joined"),
            "{events}"
        );
    }
    members[0].wait_log("refused a process that uses");
    let status = members[0].get("/v1/keys");
    assert!(status["dropped"]["other_key"].as_u64() > Some(0), "{status}");
    let open = Member::start("o1", &[]);
    let (code, said) = outcome(&[&join[..], &["--join", &open.addr, "--key", &right]].concat());
    assert!(code == 3 && said.contains("does not have the same cluster key"), "{said}");
    open.wait_log("and this member has none");
}

/// It can talk to members, and does not understand what they ask it. It was once told to check its firewall.
#[test]
fn a_joiner_with_an_outdated_key_is_told_so() {
    let keys = Keys::new();
    let (old, new) = (Keys::make(), Keys::make());
    let (both, outdated) = (keys.write("both", &[&new, &old]), keys.write("outdated", &[&old]));
    let member = Member::start_at("m1", "127.0.0.1:0", &[], &["--key", &both]);
    let join = ["--bind", "127.0.0.1:0", "--http", "off", "--join", &member.addr, "--key", &outdated];
    let (code, said) = outcome(&[&["run", "--name", "x", "--join-timeout", "4s"], &join[..]].concat());
    assert!(code == 3 && said.contains("does not have the same cluster key as this member"), "{said}");
    let said = String::from_utf8(run(&[&["doctor"], &join[..]].concat()).stdout).unwrap();
    assert!(said.contains("does not have the same cluster key as this member"), "{said}");
}

#[test]
fn a_cluster_changes_its_key_while_it_runs() {
    let keys = Keys::new();
    let (old, new) = (Keys::make(), Keys::make());
    let file = keys.write("key", &[&old]);
    let mut members = cluster_with(3, &["--key", &file, "--log", "info"]);
    for lines in [&[&*old, &new][..], &[&new, &old], &[&new]] {
        keys.write("key", lines);
        reload(&members);
        wait_for_one_key(&members);
    }
    let table = String::from_utf8(run(&["key", "status", "--at", &members[0].http]).stdout).unwrap();
    assert!(table.starts_with("NAME") && table.contains("m1 sends with "), "{table}");
    keys.write("key", &["rubbish"]);
    members[0].signal(Signal::HUP);
    members[0].wait_log("line 1 is no key");
    members[0].wait_warning("line 1 is no key");
    keys.write("key", &[&new]);
    reload(&members[..1]);
    members[0].wait_answer("GET /v1/view", |view| view["warnings"] == serde_json::json!([]));
    let fourth = Member::start_at("m4", "127.0.0.1:0", &[&seeds(&members)], &["--key", &file]);
    assert_calm(&mut members, "m4");
    drop(fourth);
}

#[test]
fn an_open_cluster_gets_a_key_with_one_restart_of_each_member() {
    let keys = Keys::new();
    let key = Keys::make();
    let file = keys.write("key", &["insecure", &key]);
    let mut members = cluster_with(3, &["--log", "info"]);
    let list = seeds(&members);
    for member in &mut members {
        member.signal(Signal::TERM);
        assert_eq!(member.ended(), Some(0));
        let (name, addr) = (member.name.clone(), member.addr.clone());
        *member = Member::start_at(&name, &addr, &[&list], &["--key", &file, "--log", "info"]);
        member.wait_view(&["m1", "m2", "m3"]);
        member.wait_lease();
    }
    for lines in [&[&*key, "insecure"][..], &[&key]] {
        keys.write("key", lines);
        reload(&members);
        wait_for_one_key(&members);
    }
    let fourth = Member::start_at("m4", "127.0.0.1:0", &[&list], &["--key", &file]);
    assert_calm(&mut members, "m4");
    drop(fourth);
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
    let keys = Keys::new();
    let file = keys.file("new").display().to_string();
    assert!(run(&["keygen", "--out", &file]).status.success());
    assert_eq!(keys.file("new").metadata().unwrap().permissions().mode() & 0o777, 0o600);
    ends_with(2, &["keygen", "--out", &file], &["exists"]);
    let missing = keys.file("missing").display().to_string();
    let (code, said) = outcome(&["run", "--bind", "127.0.0.1:0", "--http", "off", "--key", &missing]);
    assert!(code == 2 && said.contains(&format!("--key {missing}: can't be read")), "{said}");
}

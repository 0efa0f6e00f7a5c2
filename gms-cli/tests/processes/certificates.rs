//! Certificates of members over QUIC: demanded, looked at, replaced, and at their end.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use gms_quic::certs::{self, Validity};

use crate::advice::follow;
use crate::jobs::expect;
use crate::quic::{QUIC, cluster};
use crate::support::*;

fn flag(dir: &Path, name: &str) -> String {
    dir.join(name).display().to_string()
}

/// Makes a member's certificate in `dir`, anew if there was one.
fn certify(dir: &Path, ca: &Path, cluster: &str) {
    for file in ["m.pem", "m.key"] {
        drop(std::fs::remove_file(dir.join(file)));
    }
    let (ca, dir) = (ca.display().to_string(), dir.display().to_string());
    let made = run(&["certs", "member", "m", "--cluster", cluster, "--ca", &ca, "--out", &dir]);
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
}

#[test]
fn certificates_are_demanded_looked_at_and_read_again_at_hangup() {
    let dir = tempfile::tempdir().unwrap();
    let out = dir.path().display().to_string();
    assert!(run(&["certs", "ca", "--out", &out]).status.success());
    ends_with(2, &["certs", "ca", "--out", &out], &["exists: move it away first"]);
    certify(dir.path(), dir.path(), "default");
    let (cert, key, ca) = (flag(dir.path(), "m.pem"), flag(dir.path(), "m.key"), flag(dir.path(), "ca.pem"));
    let tls = ["--tls-cert", &cert, "--tls-key", &key, "--tls-ca", &ca];
    let mut members = cluster(&[&tls[..], &["--log", "info"]].concat());

    let (seed, seeds) = (members[0].addr.clone(), seeds(&members));
    let join = ["run", "--bind", "127.0.0.1:0", "--http", "off", "--join", &seeds, "--join-timeout", "2s"];
    let (code, said) = outcome(&[&join[..], &QUIC[..]].concat());
    let reason = format!("seed {seed} does not accept this member's certificate");
    assert!(code == 3 && said.contains(&reason) && said.contains("give this member a certificate"), "{said}");

    certify(dir.path(), dir.path(), "billing");
    ends_with(2, &[&join[..], &QUIC[..], &tls[..]].concat(), &["not for this cluster"]);
    members[1].signal(Signal::HUP);
    members[1].wait_log("the certificates in use stay");
    members[1].wait_warning("the certificates in use stay");
    let table = String::from_utf8(run(&["certs", "status", "--at", &members[1].http]).stdout).unwrap();
    assert_has(&table, &["m2 refuses its changed files", "not for this cluster"]);

    certify(dir.path(), dir.path(), "default");
    for member in &members {
        member.signal(Signal::HUP);
        member.wait_log("certificates were read again");
    }
    let flags = [&QUIC[..], &tls[..]].concat();
    let mut fourth = Member::start_at("m4", "127.0.0.1:0", &[&seeds], &flags);
    fourth.wait_view(&["m1", "m2", "m3", "m4"]);
    // Nobody was dropped for it.
    let view = members[1].wait_view(&["m1", "m2", "m3", "m4"]);
    assert_eq!(view["crashed"].as_array().map(Vec::len), Some(0), "{view}");
}

#[test]
fn certificates_without_a_sensible_time_or_cluster_are_not_made() {
    let dir = tempfile::tempdir().unwrap();
    let out = dir.path().display().to_string();
    for time in ["3000000d", "36501d", "59s", "1ms", "0s"] {
        for what in [&["ca"][..], &["member", "m"]] {
            let (code, said) = outcome(&[&["certs"], what, &["--out", &out, "--valid-for", time]].concat());
            assert!(code == 2 && said.contains("--valid-for") && said.contains("1m to 36500d"), "{said}");
        }
    }
    ends_with(0, &["certs", "ca", "--out", &out, "--valid-for", "36500d"], &[]);
    let (code, said) = outcome(&["certs", "member", "m", "--cluster", "", "--ca", &out, "--out", &out]);
    assert!(code == 2 && said.contains("cluster name \"\" must have"), "{said}");
}

/// A folder with a CA's certificate and a member's; the paths of the member's flags.
struct Folder {
    dir: tempfile::TempDir,
    flags: Vec<String>,
}

impl Folder {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let files = [("--tls-cert", "m.pem"), ("--tls-key", "m.key"), ("--tls-ca", "ca.pem")];
        let files = files.into_iter().flat_map(|(name, file)| [name.into(), flag(dir.path(), file)]);
        let flags = QUIC.map(String::from).into_iter().chain(files).collect();
        Self { dir, flags }
    }

    /// Writes certificates of a CA of its own, valid for so long.
    fn fill(&self, ca_valid: Validity, member_valid: Validity) {
        let ca = certs::authority("CA of a test", ca_valid).unwrap();
        let member = certs::member(&ca, "default", "m", member_valid).unwrap();
        for (name, text) in [("ca.pem", &ca.cert), ("m.pem", &member.cert), ("m.key", &member.key)] {
            let file = self.dir.path().join(name);
            std::fs::write(&file, text).unwrap();
            std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o600)).unwrap();
        }
    }

    fn flags(&self) -> Vec<&str> {
        self.flags.iter().map(String::as_str).collect()
    }

    fn start(&self) -> Member {
        Member::start_at("m1", "127.0.0.1:0", &[], &self.flags())
    }
}

fn day() -> Validity {
    Validity::for_next(Duration::from_secs(86_400))
}

#[test]
fn the_flag_that_named_the_wrong_file_is_named() {
    let folder = Folder::new();
    folder.fill(Validity::ended(Duration::from_secs(60), Duration::from_secs(3600)), day());
    let flags = folder.flags();
    let refused = || outcome(&[&["run", "--bind", "127.0.0.1:0", "--http", "off"][..], &flags].concat());
    let (code, said) = refused();
    let ca = format!("gms: --tls-ca {}: its certificate expired at ", flag(folder.dir.path(), "ca.pem"));
    assert!(code == 2 && said.contains(&ca), "{said}");
    folder.fill(day(), day());
    let key = flag(folder.dir.path(), "m.key");
    std::fs::write(&key, "").unwrap();
    let (code, said) = refused();
    assert!(code == 2 && said.contains(&format!("gms: --tls-key {key}: holds no private key")), "{said}");
}

#[test]
fn the_end_of_a_certificate_is_told_ahead_and_when_it_is_there() {
    let folder = Folder::new();
    // Long enough for a process to start; it is told of at once, for certificates begin an hour ago.
    let soon = Validity::for_next(Duration::from_secs(8));
    folder.fill(day(), soon);
    let member = folder.start();
    let ahead = member.wait_log("after that new connections fail");
    assert_has(&ahead, &["WARN", "CN=m", "m.pem expires at"]);
    let over = member.wait_log("m.pem expired at");
    assert!(over.contains("replace the files, and the member reads them again"), "{over}");
    folder.fill(Validity::for_next(Duration::from_secs(60)), day());
    member.signal(Signal::HUP);
    member.wait_log("of another CA than before");
    member.wait_log("after that members that run go on to trust it");
    follow(&member.http, "authority_expiring", "add a new CA", || folder.fill(day(), day()));
}

#[test]
fn expired_certificates_show_until_each_is_renewed() {
    let ca = certs::authority("gms CA", day()).unwrap();
    let (folders, addrs) = ([(); 3].map(|()| Folder::new()), [(); 3].map(|()| free_addr()));
    let issue = |n: usize, valid| {
        let made = certs::member(&ca, "default", "m", valid).unwrap();
        for (file, text) in [("ca.pem", &ca.cert), ("m.pem", &made.cert), ("m.key", &made.key)] {
            std::fs::write(folders[n].dir.path().join(file), text).unwrap();
        }
    };
    let start = |n: usize| {
        issue(n, day());
        // With the default timeout, a busy machine breaks no connection that could not be made again.
        let mut command =
            gms(&["run", "--name", &format!("m{n}"), "--bind", &addrs[n], "--join", &addrs.join(",")]);
        Member::spawn(
            "m",
            command.args(["--http", "127.0.0.1:0", "--json", "--log", "off"]).args(folders[n].flags()),
        )
    };
    let [first, _second, third] = [0, 1, 2].map(start);
    let at = &first.http;
    expect(at, "status", 0, "1 may fail");
    assert!(first.http_text("GET /metrics").contains("\ngms_certificate_expiry_timestamp_seconds 1"));
    // Certificates begin an hour ago, so this is less than a tenth.
    issue(1, Validity::for_next(Duration::from_secs(300)));
    follow(at, "certificate_expiring", "renew its files", || issue(1, day()));

    (0..3).for_each(|n| issue(n, Validity::for_next(Duration::from_secs(15))));
    let issued = std::time::SystemTime::now();
    assert!(expect(at, "status", 1, "the certificate of m2 has expired").contains("none may fail"));
    expect(at, "status --without m2", 2, "valid certificates");
    // A handshake counts whole seconds, so it accepts a certificate for a moment after status has reported its end.
    wait_until("no handshake works", || issued.elapsed().is_ok_and(|age| age.as_secs() > 15));
    drop(third);
    let restarted = start(2);
    follow(&restarted.http, "seed_misfit", "renew what has expired", || {
        follow(at, "certificate_expired", "renew its files", || (0..2).for_each(|n| issue(n, day())));
    });
    expect(at, "status", 0, "1 may fail");
}

#[test]
fn a_foreign_ca_is_warned_of_and_the_way_through_both_is_not() {
    let folder = Folder::new();
    let file = |name: &str| folder.dir.path().join(name);
    folder.fill(day(), day());
    let first = std::fs::read_to_string(file("ca.pem")).unwrap();
    let member =
        Member::start_at("m1", "127.0.0.1:0", &[], &[&folder.flags()[..], &["--log", "info"]].concat());
    let told = || {
        member.signal(Signal::HUP);
        member.wait_log_until("certificates were read again")
    };
    let is_warned =
        |lines: &[String]| lines.iter().any(|line| line.contains("WARN") && line.contains("of another CA"));
    let own = |name: &str| std::fs::read_to_string(file(name)).unwrap();
    let before = (own("m.pem"), own("m.key"));
    folder.fill(day(), day());
    let (second, after) = (own("ca.pem"), (own("m.pem"), own("m.key")));
    let put = |ca: &str, (cert, key): &(String, String)| {
        for (name, text) in [("ca.pem", ca), ("m.pem", cert), ("m.key", key)] {
            std::fs::write(file(name), text).unwrap();
        }
    };
    let both = format!("{first}{second}");
    for (ca, own) in [(&both, &before), (&both, &after), (&second, &after)] {
        put(ca, own);
        let said = told();
        assert!(!is_warned(&said), "{said:?}");
    }
    put(&first, &before);
    let said = told();
    assert!(is_warned(&said), "{said:?}");
}

#[test]
fn a_member_that_is_left_out_of_a_new_ca_loses_its_rights() {
    let [old, new] = [(); 2].map(|()| certs::authority("gms CA", day()).unwrap());
    let (folders, addrs) = ([(); 3].map(|()| Folder::new()), [(); 3].map(|()| free_addr()));
    let put =
        |n: usize, file: &str, text: &str| std::fs::write(folders[n].dir.path().join(file), text).unwrap();
    let issue = |n: usize, ca: &certs::Pem| {
        let made = certs::member(ca, "default", "m", day()).unwrap();
        put(n, "m.pem", &made.cert);
        put(n, "m.key", &made.key);
    };
    let mut members = [0, 1, 2].map(|n| {
        put(n, "ca.pem", &format!("{}{}", old.cert, new.cert));
        issue(n, &old);
        Member::start_at(&format!("m{n}"), &addrs[n], &[&addrs.join(",")], &folders[n].flags())
    });
    members.iter_mut().for_each(Member::wait_lease);

    (0..2).for_each(|n| issue(n, &new));
    members[0].wait_answer("GET /v1/certificates", |answer| {
        let is_signed = |row: &&Value| {
            let ca = &answer["authorities"][usize::from(row["name"] != "m2")];
            row["certificate"]["authority"] == ca["fingerprint"]
        };
        answer["members"].as_array().into_iter().flatten().filter(is_signed).count() == 3
    });
    let table = String::from_utf8(run(&["certs", "status", "--at", &members[0].http]).stdout).unwrap();
    assert_eq!(table.matches("m0 trusts the CA").count(), 2, "{table}");
    let end = table.lines().find(|line| line.starts_with("m0  ")).unwrap().rsplit(' ').next().unwrap();
    let left = humantime::parse_rfc3339(end).unwrap().elapsed().unwrap_err().duration();
    assert_eq!(left.as_secs() / 3600, 23, "{table}");

    (0..2).for_each(|n| put(n, "ca.pem", &new.cert));
    let view = members[0].wait_gone("crashed", "m2");
    // It still runs, so its roles must wait for the end of its lease.
    assert_eq!(view["removals"][0]["evidence"]["verdict"], "silent", "{view}");
    members[2].wait_event("lease_ended");
    members[2].wait_answer("GET /v1/seeds", |answer| {
        answer["seeds"]
            .as_array()
            .into_iter()
            .flatten()
            .filter(|it| it["answer_kind"] == "other_certificate")
            .count()
            == 2
    });
    members[0].wait_answer("GET /v1/view", |view| view["state"] == "member");
}

#[test]
fn a_key_that_others_can_read_is_warned_of() {
    let folder = Folder::new();
    folder.fill(day(), day());
    let key = folder.dir.path().join("m.key");
    std::fs::set_permissions(&key, std::fs::Permissions::from_mode(0o644)).unwrap();
    let said = folder.start().wait_log("open to others than its owner (mode 644)");
    assert!(said.contains("WARN") && said.contains(&format!("chmod 600 {}", key.display())), "{said}");
}

#[test]
fn a_hangup_ends_no_member_without_certificates() {
    for transport in ["udp", "quic"] {
        let flags = ["--log", "info", "--transport", transport];
        let mut member = Member::start_at("m1", "127.0.0.1:0", &[], &flags);
        member.signal(Signal::HUP);
        member.wait_log("there is no key or certificate to read again; the member goes on");
        assert!(member.is_running());
        member.signal(Signal::TERM);
        assert_eq!(member.ended(), Some(0));
    }
}

#[test]
fn the_http_interface_speaks_https() {
    let folder = Folder::new();
    let ca = certs::authority("CA of a test", day()).unwrap();
    let hosts = [String::from("127.0.0.1")];
    let member = certs::member_with_hosts(&ca, "default", "m", &hosts, day()).unwrap();
    let [ca_file, cert, key] =
        [("ca.pem", &ca.cert), ("m.pem", &member.cert), ("m.key", &member.key)].map(|(name, text)| {
            std::fs::write(folder.dir.path().join(name), text).unwrap();
            flag(folder.dir.path(), name)
        });
    let mut member = Member::start_at("m1", "127.0.0.1:0", &[], &["--http-cert", &cert, "--http-key", &key]);
    member.wait_view(&["m1"]);
    let at = format!("https://{}", member.http);
    assert!(run(&["members", "--at", &at, "--http-ca", &ca_file]).status.success());
    ends_with(2, &["members", "--at", &at], &["needs --http-ca FILE"]);
    ends_with(1, &["members", "--at", &member.http], &["begin with https://"]);
    // A CA that has signed nothing here.
    std::fs::write(&ca_file, certs::authority("another CA", day()).unwrap().cert).unwrap();
    ends_with(1, &["members", "--at", &at, "--http-ca", &ca_file], &["can't be trusted"]);
}

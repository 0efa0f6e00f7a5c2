//! Certificates of members over QUIC: demanded, looked at, replaced, and at their end.

use gms_quic::certs::{self, Validity};

use crate::advice::follow;
use crate::jobs::expect;
use crate::quic::{QUIC, cluster};
use crate::support::*;

/// Makes a member's certificate in `dir`, anew if there was one.
fn certify(dir: &TempDir, cluster: &str) {
    for file in ["m.pem", "m.key"] {
        drop(fs::remove_file(dir.file(file)));
    }
    stdout(&mut dir.command(&format!("certs member m --cluster {cluster} --ca . --out .")));
}

#[test]
fn certificates_are_demanded_looked_at_and_read_again_at_hangup() {
    let dir = tempfile::tempdir().unwrap();
    let out = dir.path().display().to_string();
    assert!(run(&["certs", "ca", "--out", &out]).status.success());
    ends_with(2, &["certs", "ca", "--out", &out], &["exists: move it away first"]);
    certify(&dir, "default");
    let [cert, key, ca] = ["m.pem", "m.key", "ca.pem"].map(|name| dir.file(name));
    let tls = ["--tls-cert", &cert, "--tls-key", &key, "--tls-ca", &ca];
    let mut members = cluster(&[&tls[..], &["--log", "info"]].concat());

    let (seed, seeds) = (members[0].addr.clone(), seeds(&members));
    let join = ["run", "--bind", "127.0.0.1:0", "--http", "off", "--join", &seeds, "--join-timeout", "2s"];
    let reason = format!("{seed} does not accept this member's certificate");
    ends_with(3, &[&join[..], &QUIC[..]].concat(), &[&reason, "give both valid certificates of one CA"]);

    certify(&dir, "billing");
    ends_with(2, &[&join[..], &QUIC[..], &tls[..]].concat(), &["not for this cluster"]);
    members[1].signal(Signal::HUP);
    members[1].wait_log("the certificates in use stay");
    members[1].wait_warning("the certificates in use stay");
    let table = shown(&["certs", "status", "--at", &members[1].http]);
    assert_has(&table, &["m2 refuses its changed files", "not for this cluster"]);

    certify(&dir, "default");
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
            let args = [&["certs"], what, &["--out", &out, "--valid-for", time]].concat();
            ends_with(2, &args, &["--valid-for", "1m to 36500d"]);
        }
    }
    ends_with(0, &["certs", "ca", "--out", &out, "--valid-for", "36500d"], &[]);
    let nameless = ["certs", "member", "m", "--cluster", "", "--ca", &out, "--out", &out];
    ends_with(2, &nameless, &["cluster name \"\" must have"]);
}

#[test]
fn a_bare_doctor_uses_the_members_certificate_if_it_can() {
    let folder = Folder::new();
    folder.fill(day(), day());
    let member = folder.start();
    let doctor = || gms(&["doctor", "--http", &member.http]);
    eventually(&mut doctor(), 0, "a member of cluster default runs at");
    fs::remove_file(folder.dir.file("m.key")).unwrap();
    says(&mut doctor(), 0, "m.key, so ports and --join were not checked");
}

/// A folder with a CA's certificate and a member's; the paths of the member's flags.
struct Folder {
    dir: TempDir,
    flags: Vec<String>,
}

impl Folder {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let files = [("--tls-cert", "m.pem"), ("--tls-key", "m.key"), ("--tls-ca", "ca.pem")];
        let files = files.into_iter().flat_map(|(name, file)| [name.into(), dir.file(file)]);
        let flags = QUIC.map(String::from).into_iter().chain(files).collect();
        Self { dir, flags }
    }

    /// Writes certificates of a CA of its own, valid for so long.
    fn fill(&self, ca_valid: Validity, member_valid: Validity) {
        let ca = certs::authority("CA of a test", ca_valid).unwrap();
        self.trust(&ca.cert);
        self.issue(&ca, member_valid);
    }

    fn trust(&self, cas: &str) {
        self.dir.write_with_mode("ca.pem", 0o600, cas);
    }

    /// Writes a new certificate of the member.
    fn issue(&self, ca: &certs::Pem, valid: Validity) {
        self.put(&certs::member(ca, "default", "m", valid).unwrap());
    }

    fn put(&self, own: &certs::Pem) {
        self.dir.write_with_mode("m.pem", 0o600, &own.cert);
        self.dir.write_with_mode("m.key", 0o600, &own.key);
    }

    fn flags(&self) -> Vec<&str> {
        self.flags.iter().map(String::as_str).collect()
    }

    fn start(&self) -> Member {
        Member::start_at("m1", "127.0.0.1:0", &[], &self.flags())
    }
}

fn day() -> Validity {
    Validity::for_next(Duration::from_hours(24))
}

#[test]
fn the_flag_that_named_the_wrong_file_is_named() {
    let folder = Folder::new();
    folder.fill(Validity::ended(Duration::from_mins(1), Duration::from_hours(1)), day());
    let flags = folder.flags();
    let run = [&["run", "--bind", "127.0.0.1:0", "--http", "off"][..], &flags].concat();
    let ca = folder.dir.file("ca.pem");
    ends_with(2, &run, &[&format!("gms: --tls-ca {ca}: its certificate expired at ")]);

    folder.fill(day(), day());
    let key = folder.dir.write("m.key", "");
    ends_with(2, &run, &[&format!("gms: --tls-key {key}: holds no private key")]);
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
    folder.fill(Validity::for_next(Duration::from_mins(1)), day());
    member.signal(Signal::HUP);
    member.wait_log("of another CA than before");
    member.wait_log("after that members that run go on to trust it");
    follow(&member.http, "authority_expiring", "add a new CA", || folder.fill(day(), day()));
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn expired_certificates_show_until_each_is_renewed() {
    let ca = certs::authority("gms CA", day()).unwrap();
    let (folders, cluster) = ([(); 3].map(|()| Folder::new()), Cluster::new(3));
    let issue = |n: usize, valid| folders[n].issue(&ca, valid);
    let start = |n: usize| {
        folders[n].trust(&ca.cert);
        issue(n, day());
        // With the default timeout, a busy machine breaks no connection that could not be made again.
        Member::spawn("m", cluster.member(gms(&["run"]), n, "--log off").args(folders[n].flags()))
    };
    let [first, _second, third] = [0, 1, 2].map(start);
    let at = &first.http;
    expect(at, "status -v", 0, "1 may fail");
    assert!(first.http_text("GET /metrics").contains("\ngms_certificate_expiry_timestamp_seconds 1"));
    // Certificates begin an hour ago, so this is less than a tenth.
    issue(1, Validity::for_next(Duration::from_mins(5)));
    follow(at, "certificate_expiring", "renew its files", || issue(1, day()));

    (0..3).for_each(|n| issue(n, Validity::for_next(Duration::from_secs(15))));
    let issued = std::time::SystemTime::now();
    assert!(expect(at, "status -v", 1, "the certificate of m2 has expired").contains("none may fail"));
    expect(at, "status --without m2", 2, "valid certificates");
    // A handshake counts whole seconds, so it accepts a certificate for a moment after status has reported its end.
    wait_until("no handshake works", || issued.elapsed().is_ok_and(|age| age.as_secs() > 15));
    drop(third);
    let restarted = start(2);
    follow(&restarted.http, "seed_misfit", "renew what has expired", || {
        follow(at, "certificate_expired", "renew its files", || (0..2).for_each(|n| issue(n, day())));
    });
    expect(at, "status -v", 0, "1 may fail");
}

#[test]
fn a_foreign_ca_is_warned_of_and_the_way_through_both_is_not() {
    let folder = Folder::new();
    let own = || certs::Pem { cert: folder.dir.read("m.pem"), key: folder.dir.read("m.key") };
    folder.fill(day(), day());
    let (first, before) = (folder.dir.read("ca.pem"), own());
    let member =
        Member::start_at("m1", "127.0.0.1:0", &[], &[&folder.flags()[..], &["--log", "info"]].concat());
    folder.fill(day(), day());
    let (second, after) = (folder.dir.read("ca.pem"), own());
    let both = format!("{first}{second}");
    for (ca, own, is_foreign) in
        [(&both, &before, false), (&both, &after, false), (&second, &after, false), (&first, &before, true)]
    {
        folder.trust(ca);
        folder.put(own);
        member.signal(Signal::HUP);
        let said = member.wait_log_until("certificates were read again");
        let is_warned = said.iter().any(|line| line.contains("WARN") && line.contains("of another CA"));
        assert_eq!(is_warned, is_foreign, "{said:?}");
    }
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_member_that_is_left_out_of_a_new_ca_loses_its_rights() {
    let [old, new] = [(); 2].map(|()| certs::authority("gms CA", day()).unwrap());
    let (folders, addrs) = ([(); 3].map(|()| Folder::new()), [(); 3].map(|()| free_addr()));
    let mut members = [0, 1, 2].map(|n| {
        folders[n].trust(&format!("{}{}", old.cert, new.cert));
        folders[n].issue(&old, day());
        Member::start_at(&format!("m{n}"), &addrs[n], &[&addrs.join(",")], &folders[n].flags())
    });
    settle(&mut members);

    (0..2).for_each(|n| folders[n].issue(&new, day()));
    members[0].wait_answer("GET /v1/certificates", |answer| {
        let is_signed = |row: &&Value| {
            let ca = &answer["authorities"][usize::from(row["name"] != "m2")];
            row["certificate"]["authority"] == ca["fingerprint"]
        };
        answer["members"].as_array().into_iter().flatten().filter(is_signed).count() == 3
    });
    let table = shown(&["certs", "status", "--at", &members[0].http]);
    assert_eq!(table.matches("m0 trusts the CA").count(), 2, "{table}");
    let end = table.lines().find(|line| line.starts_with("m0  ")).unwrap().rsplit(' ').next().unwrap();
    let left = humantime::parse_rfc3339(end).unwrap().elapsed().unwrap_err().duration();
    assert_eq!(left.as_secs() / 3600, 23, "{table}");

    (0..2).for_each(|n| folders[n].trust(&new.cert));
    let view = members[0].wait_gone("crashed", "m2");
    // It still runs, so its roles must wait for the end of its lease.
    assert_eq!(view["removals"][0]["evidence"]["verdict"], "silent", "{view}");
    members[2].wait_event("lease_ended");
    members[2].wait_answer("GET /v1/seeds", |answer| {
        let seeds = answer["seeds"].as_array().into_iter().flatten();
        seeds.filter(|it| it["answer_kind"] == "other_certificate").count() == 2
    });
    members[0].wait_answer("GET /v1/view", |view| view["state"] == "member");
}

/// Waits until status has exactly these notes on the CAs.
fn await_ca_notes(member: &Member, kinds: &[&str]) {
    member.wait_answer("GET /v1/status", |status| {
        let notes = status["notes"].as_array().into_iter().flatten();
        notes
            .filter_map(|it| it["kind"].as_str())
            .filter(|it| it.ends_with("_differ"))
            .eq(kinds.iter().copied())
    });
}

#[test]
fn status_names_each_missed_step_of_a_ca_change() {
    let [old, new] = [(); 2].map(|()| certs::authority("gms CA", day()).unwrap());
    let (folders, both) = ([(); 2].map(|()| Folder::new()), format!("{}{}", old.cert, new.cert));
    let cluster = Cluster::with_flags(2, "--member-timeout 1s");
    let [first, second] = [0, 1].map(|n| {
        folders[n].trust(&old.cert);
        folders[n].issue(&old, day());
        cluster.run(n, &folders[n].flags.join(" "))
    });
    first.wait_answer("GET /v1/view", |view| view["state"] == "member");
    folders[0].trust(&both);
    folders[0].issue(&new, day());
    first.signal(Signal::HUP);
    follow(&first.http, "renewal_refused", "CA file", || {
        expect(&first.http, "status", 1, "it does not trust the CA");
        // The first note needs the other member's report, which only the old connection can carry.
        await_ca_notes(&first, &["authorities_differ", "issuers_differ"]);
        folders[1].trust(&both);
        second.signal(Signal::HUP);
    });
    await_ca_notes(&first, &["issuers_differ"]);
    expect(&first.http, "status", 0, "before you remove a CA");
    folders[1].issue(&new, day());
    second.signal(Signal::HUP);
    await_ca_notes(&first, &[]);
}

#[test]
fn signing_checks_the_dates_of_the_ca() {
    let (dir, hour) = (tempfile::tempdir().unwrap(), Duration::from_hours(1));
    let out = dir.path().display().to_string();
    let sign = |name: &str, listed: &str, ca: &certs::Pem, time: &str| {
        dir.write("ca.pem", listed);
        dir.write_with_mode("ca.key", 0o600, &ca.key);
        let ended = run(&["certs", "member", name, "--ca", &out, "--out", &out, "--valid-for", time]);
        (ended.status.code(), String::from_utf8(ended.stderr).unwrap())
    };
    let [expired, early, good] = [Validity::ended(hour, hour), Validity::begins_in(hour, hour), day()]
        .map(|valid| certs::authority("gms CA", valid).unwrap());
    let both = format!("{}{}", expired.cert, good.cert);
    for (name, listed, ca, words) in [
        ("a", &expired.cert, &expired, "expired at"),
        ("b", &both, &expired, "expired at"),
        ("c", &early.cert, &early, "is not valid before"),
        ("d", &good.cert, &good, "before the new certificate"),
        ("e", &good.cert, &early, "belongs to ca.key"),
    ] {
        let (ended, said) = sign(name, listed, ca, "2d");
        assert!(ended == Some(0) && said.contains(words), "{name}: {ended:?} {said}");
    }
    assert_eq!(sign("f", &both, &good, "1h"), (Some(0), String::new()));
}

#[test]
fn a_hangup_ends_no_member_without_certificates() {
    for transport in ["udp", "quic"] {
        let flags = ["--log", "info", "--transport", transport];
        let mut member = Member::start_at("m1", "127.0.0.1:0", &[], &flags);
        member.signal(Signal::HUP);
        member.wait_log("there is no key or certificate to read again; the member goes on");
        assert!(member.is_running());
        assert_eq!(member.end_by(Signal::TERM), Some(0));
    }
}

#[test]
fn the_http_interface_speaks_https() {
    let folder = Folder::new();
    let ca = certs::authority("CA of a test", day()).unwrap();
    let hosts = [String::from("127.0.0.1")];
    let member = certs::member_with_hosts(&ca, "default", "m", &hosts, day()).unwrap();
    let files = [("ca.pem", &ca.cert), ("m.pem", &member.cert), ("m.key", &member.key)];
    let [ca_file, cert, key] = files.map(|(name, text)| folder.dir.write_with_mode(name, 0o600, text));
    let mut member = Member::start_at("m1", "127.0.0.1:0", &[], &["--http-cert", &cert, "--http-key", &key]);
    member.wait_view(&["m1"]);
    let at = format!("https://{}", member.http);
    assert!(run(&["members", "--at", &at, "--http-ca", &ca_file]).status.success());
    ends_with(2, &["members", "--at", &at], &["needs --http-ca FILE"]);
    ends_with(1, &["members", "--at", &member.http], &["begin with https://"]);
    // A CA that has signed nothing here.
    fs::write(&ca_file, certs::authority("another CA", day()).unwrap().cert).unwrap();
    ends_with(1, &["members", "--at", &at, "--http-ca", &ca_file], &["can't be trusted"]);
}

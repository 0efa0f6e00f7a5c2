//! Status and the log name the certificate that needs renewing, over HTTPS and QUIC.

use std::ops::Range;
use std::time::SystemTime;

use gms_quic::certs::{self, Pem, Validity};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};

use crate::advice::follow;
use crate::jobs::expect;
use crate::support::*;

const DAY: Duration = Duration::from_hours(24);
const HTTPS: &str = "--http-cert m.pem --http-key m.key --socket s";
const QUIC: &str = "--transport quic --tls-ca ca.pem --tls-cert m{n}.pem --tls-key m{n}.key";

#[test]
fn an_https_certificate_is_announced_at_every_member() {
    let (cluster, ca) = (Cluster::new(2), authority("root", -1..999, None));
    let dir = &cluster.dir;
    dir.write("ca.pem", &ca.cert);
    issue(dir, "m", &ca, Validity::ended(DAY, DAY), "");
    let (secure, plain) = (cluster.run(0, HTTPS), cluster.run(1, ""));
    secure.wait_log("The HTTPS certificate \"CN=m\" of this member expired at");
    let mut view = dir.command(&format!("view --http-ca ca.pem --at https://{}", secure.http));
    complains(&mut view, 1, &["expired at 2", "renew the member's --http-cert"]);
    // It began an hour ago, so less than a tenth is left.
    let soon = Validity::for_next(Duration::from_mins(5));
    follow(&plain.http, "certificate_expired", "renew m.pem", || issue(dir, "m", &ca, soon, ""));
    expect(&plain.http, "status", 1, "HTTPS certificate \"CN=m\" of m0 expires at");
    follow(&plain.http, "certificate_expiring", "renew m.pem", || issue(dir, "m", &ca, year(), ""));
    stdout(&mut view);
}

#[test]
fn timely_https_renewals_raise_no_alarm() {
    let cluster = Cluster::new(1);
    let dir = &cluster.dir;
    let make = |out: &str| {
        stdout(&mut dir.command(&format!("certs member m --host 127.0.0.1 --valid-for 5m --out {out}")))
    };
    stdout(&mut dir.command("certs ca"));
    make(".");
    let member = cluster.run(0, HTTPS);
    let mut status = dir.command(&format!("status --http-ca ca.pem --at https://{}", member.http));
    eventually(&mut status, 0, "healthy");
    make("new");
    // Clients also connect between the two files.
    for file in ["m.key", "m.pem"] {
        fs::rename(dir.file(&format!("new/{file}")), dir.file(file)).unwrap();
        says(&mut status, 0, "healthy");
    }
}

#[test]
fn https_keeps_its_certificate_until_another_works() {
    let (cluster, ca) = (Cluster::new(1), authority("root", -1..999, None));
    let dir = &cluster.dir;
    dir.write("ca.pem", &ca.cert);
    issue(dir, "m", &ca, year(), "");
    let member = cluster.run(0, HTTPS);
    let mut status = dir.command(&format!("status --http-ca ca.pem --at https://{}", member.http));
    issue(dir, "m", &ca, Validity::begins_in(DAY, DAY), "");
    member.wait_log("the HTTPS certificate in use stays");
    eventually(&mut status, 1, "--http-cert m.pem is not valid before");
    issue(dir, "m", &ca, year(), "");
    eventually(&mut status, 0, "healthy");
}

#[test]
fn an_old_cross_certificate_is_only_logged() {
    let cross = authority("root", -99..-9, Some(&authority("former root", -999..-9, None)));
    let (cluster, issuer) = (Cluster::new(1), authority("issuer", -50..900, Some(&cross)));
    issue(&cluster.dir, "m", &issuer, year(), &format!("{}{}", issuer.cert, cross.cert));
    let member = cluster.run(0, HTTPS);
    member.wait_log("The CA \"CN=root\" in the HTTPS chain of this member expired at");
    eventually(&mut cluster.dir.command("status --at unix:s"), 0, "healthy");
}

#[test]
fn an_expiring_intermediate_is_named() {
    let (cluster, root) = (Cluster::with_flags(1, QUIC), authority("root", -999..999, None));
    let (old, new) = (authority("old", -362..3, Some(&root)), authority("new", -1..900, Some(&root)));
    let (dir, at) = (&cluster.dir, format!("unix:{}", cluster.dir.file("s")));
    dir.write("ca.pem", &root.cert);
    issue(dir, "m", &old, year(), &old.cert);
    issue(dir, "m0", &old, year(), &old.cert);
    let _member = cluster.run(0, HTTPS);
    let said = expect(&at, "status", 1, "intermediate certificate \"CN=old\" of m0 expires in 3 days");
    assert_has(&said, &["CA \"CN=old\" in the HTTPS chain of m0 expires at"]);
    follow(&at, "certificate_expiring", "renew the intermediate", || {
        // The old one stays in the files, but is on no path.
        for name in ["m", "m0"] {
            issue(dir, name, &new, year(), &format!("{}{}", old.cert, new.cert));
        }
    });
    let ended = authority("ended", -9..-1, Some(&root));
    issue(dir, "m0", &ended, year(), &ended.cert);
    let line = format!("run --bind 127.0.0.1:0 --http off {}", QUIC.replace("{n}", "0"));
    complains(&mut dir.command(&line), 2, &["intermediate certificate \"CN=ended\""]);
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn only_the_forgotten_certificate_is_named() {
    let (cluster, ca) = (Cluster::with_flags(4, QUIC), authority("root", -1..999, None));
    cluster.dir.write("ca.pem", &ca.cert);
    let renew = |n: usize, valid| issue(&cluster.dir, &format!("m{n}"), &ca, valid, "");
    (0..4).for_each(|n| renew(n, Validity::for_next(Duration::from_secs(15))));
    // With the default timeout, a busy machine breaks no connection that could not be made again.
    let members = [0, 1, 2, 3].map(|n| Member::spawn("m", cluster.member(gms(&["run"]), n, "--log warn")));
    for member in &members {
        member.wait_log(".pem expired at");
    }
    (0..3).for_each(|n| renew(n, year()));
    for member in &members {
        member.wait_answer("GET /v1/status", |status| {
            let problems = status["problems"].as_array().into_iter().flatten();
            let expired: Vec<_> = problems.filter(|it| it["kind"] == "certificate_expired").collect();
            expired.len() == 1 && expired[0]["what"].as_str().unwrap().contains("of m3")
        });
        expect(&member.http, "status --without m3", 0, "");
    }
}

fn year() -> Validity {
    Validity::for_next(365 * DAY)
}

/// Writes `NAME.key`, and `NAME.pem` with `chain` after the new certificate.
fn issue(dir: &TempDir, name: &str, by: &Pem, valid: Validity, chain: &str) {
    let made = certs::member_with_hosts(by, "default", name, &["127.0.0.1".into()], valid).unwrap();
    dir.write_with_mode(&format!("{name}.key"), 0o600, &made.key);
    dir.write(&format!("{name}.pem"), made.cert + chain);
}

/// Makes a root, or an intermediate of `parent`. Its `days` count from now.
fn authority(name: &str, days: Range<i32>, parent: Option<&Pem>) -> Pem {
    let now = SystemTime::now();
    let date =
        |day: i32| if day < 0 { now - DAY * day.unsigned_abs() } else { now + DAY * day.unsigned_abs() };
    let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.not_before = date(days.start).into();
    params.not_after = date(days.end).into();
    let cert = match parent {
        Some(by) => {
            let issuer = Issuer::from_ca_cert_pem(&by.cert, KeyPair::from_pem(&by.key).unwrap()).unwrap();
            params.signed_by(&key, &issuer)
        }
        None => params.self_signed(&key),
    };
    Pem { cert: cert.unwrap().pem(), key: key.serialize_pem() }
}

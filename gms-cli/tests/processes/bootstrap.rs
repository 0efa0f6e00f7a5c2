//! What keeps `gms bootstrap` from starting a second cluster, and from ending the only one.

use crate::support::*;

//= docs/protocol.md#rp-19
#[test]
fn only_the_named_replicas_may_be_silent() {
    let cluster = Cluster::new(3);
    let (member, [one, other]) =
        (cluster.replica(0, &[0, 1, 2], ""), [1, 2].map(|n| cluster.addrs[n].as_str()));
    let logged = member.wait_log("gms bootstrap");
    for said in [logged, eventually(&mut ask(&member, "status"), 2, "gms bootstrap")] {
        assert_has(&said, &["It asked any:", one, other, "firewall", "gms bootstrap --lost ADDRESS"]);
    }
    complains(&mut ask(&member, "bootstrap --lost none"), 1, &[one, other]);
    assert!(!complains(&mut ask(&member, &format!("bootstrap --lost {one}")), 1, &[other]).contains(one));
    let (code, out, err) = streams(&mut ask(&member, &format!("bootstrap --lost {one},{other}")));
    assert!(code == 0 && out.starts_with("Started a new cluster") && err.is_empty(), "{out}{err}");
    says(&mut ask(&member, "bootstrap --lost 127.0.0.1"), 0, "nothing was changed");
    says(&mut ask(&member, "bootstrap --lost none"), 0, "nothing was changed");
    let history = member.get("/v1/history").to_string();
    assert_eq!(history.matches("command: bootstrap lost=").count(), 3, "two were refused: {history}");
    assert!(history.contains("command: bootstrap lost=[]") && !history.contains("continues"), "{history}");
}

//= docs/protocol.md#rp-19
#[test]
fn the_plain_command_warns_and_goes_ahead() {
    let cluster = Cluster::new(2);
    let member = cluster.replica(1, &[0], "");
    let (code, out, err) = streams(&mut ask(&member, "bootstrap --json"));
    assert_has(&err, &[&cluster.addrs[0], "does not lead to this replica", "interrupt this command now"]);
    let result: Value = serde_json::from_str(&out).unwrap();
    assert_eq!(
        (code, result, err.lines().count()),
        (0, json!({ "founded": true, "silent": [cluster.addrs[0]] }), 1)
    );
}

//= docs/protocol.md#rp-19
#[test]
#[ignore = "slow, so .ci/run runs it"]
fn voters_resume_after_an_interrupted_command() {
    let cluster = Cluster::new(3);
    let start = |n| cluster.replica(n, &[0, 1, 2], &format!("--state-dir {n}"));
    let [member, second, third] = [0, 1, 2].map(start);
    stdout(&mut ask(&member, "bootstrap"));
    eventually(&mut ask(&member, "status -v"), 0, "1 may fail");
    let list = |n: usize| cluster.dir.read(&format!("{n}/seeds"));
    wait_until("all have stored the list", || (0..3).all(|n| list(n).matches(".invalid").count() == 3));
    drop((second, third));
    eventually(&mut ask(&member, "status -v"), 2, "reaches 1 of 3 voters");

    let ((reader, writer), before) = (std::io::pipe().unwrap(), list(0));
    let mut command = Guard::start(ask(&member, "bootstrap").stderr(writer));
    let warning = BufReader::new(reader).lines().next().expect("a warning").unwrap();
    command.end_by(Signal::TERM);
    assert_has(&warning, &[&cluster.addrs[1], &cluster.addrs[2]]);
    member.wait_log("about to start, although");
    member.wait_log("reaches 1 of 3 voters");
    assert_eq!(list(0), before);
    member.wait_answer("GET /v1/history", |it| it.to_string().matches("command: bootstrap").count() == 2);
    let _back = [1, 2].map(start);
    eventually(&mut ask(&member, "status -v"), 0, "1 may fail");
}

#[test]
fn bad_lists_of_lost_replicas_are_explained() {
    let cluster = Cluster::new(1);
    let member = cluster.replica(0, &[0], "");
    for (lost, hint) in
        [(" ", "or write none"), ("web-1", "IP or IP:PORT"), ("none,127.0.0.1", "either none or")]
    {
        complains(ask(&member, "bootstrap").args(["--lost", lost]), 2, &[hint]);
    }
    for (body, status) in
        [(r#"{"lost":["none"]}"#, 422), (r#"{"lots":[]}"#, 422), (r#"{"continues":true}"#, 409)]
    {
        assert_eq!(member.http("POST /v1/bootstrap/step", body).0, status, "{body}");
    }
    assert_eq!(member.http("POST /v1/bootstrap", ""), (200, json!({ "founded": true, "silent": [] })));
}

//= docs/protocol.md#rp-20
#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_cluster_notes_that_nobody_could_join() {
    let cluster = Cluster::new(2);
    let start = |n| cluster.replica(n, &[0], "--voters 1");
    let [mut first, mut heir] = [0, 1].map(start);
    stdout(&mut ask(&first, "bootstrap"));
    heir.wait_lease();
    first.end_by(Signal::TERM);
    let note = "--join leads to no member";
    heir.wait_log(note);
    eventually(&mut ask(&heir, "status"), 0, note);
    let _back = start(0);
    heir.wait_answer("GET /v1/status", |status| !status.to_string().contains(note));
}

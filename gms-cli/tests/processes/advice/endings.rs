//! `gms status` reports a job as missing if it has died or was stopped, but not if it has finished.

use gms_core::{Gms, RoleOptions};

use crate::jobs::{expect, seed};
use crate::support::*;

/// Waits until `web` has so many candidates, and returns the losses that status then reports.
#[track_caller]
fn losses_with(member: &Member, candidates: usize) -> Vec<String> {
    member.wait_answer("GET /v1/roles", |all| {
        let web = all["roles"].as_array().into_iter().flatten().find(|it| it["role"] == "web");
        web.map_or(candidates == 0, |web| {
            web["candidates"].as_array().map_or_default(Vec::len) == candidates
                && (web["state"] == "owned") == (candidates > 0)
                && (candidates > 0 || web["job"]["state"] == "orphaned")
        })
    });
    let (_, status) = member.http("GET /v1/status", "");
    let kinds = status["problems"].as_array().unwrap().iter().filter_map(|it| it["kind"].as_str());
    kinds.filter(|kind| ["standby_lost", "job_ownerless"].contains(kind)).map(String::from).collect()
}

#[derive(Clone, Copy, PartialEq, Debug)]
enum Ending {
    Drop,
    Leave,
    StopService,
    Error,
    Panic,
}

#[gms_lab::test(flavor = "multi_thread")]
//= docs/protocol.md#ro-17
#[ignore = "slow, so .ci/run runs it"]
async fn rust_roles_are_missed_unless_they_finish() {
    let both = "standby_lost job_ownerless";
    for (endings, expected) in [
        ([Ending::Drop; 2], ""),
        ([Ending::Leave; 2], ""),
        ([Ending::StopService; 2], both),
        ([Ending::Panic, Ending::Drop], both),
        ([Ending::Error, Ending::Leave], both),
        ([Ending::Drop, Ending::Error], "job_ownerless"),
    ] {
        let (seed, mut hosts, mut losses) = (seed("seed", &[]), Vec::new(), Vec::new());
        for (name, ending) in ["h1", "h2"].into_iter().zip(endings) {
            let transport = gms_udp::UdpTransport::bind("127.0.0.1:0").await.unwrap();
            let (gms, _) =
                Gms::builder("default").name(name).join([&seed.addr]).start(transport).await.unwrap();
            let options =
                if ending == Ending::StopService { RoleOptions::new().service() } else { RoleOptions::new() };
            hosts.push((gms.role_with("web", options).unwrap(), gms, ending));
            losses.extend(losses_with(&seed, hosts.len()));
        }
        for ((mut role, gms, ending), left) in hosts.into_iter().zip([1, 0]) {
            match ending {
                Ending::Drop | Ending::StopService => drop((role.next().await, role)),
                Ending::Leave => drop(gms.leave().await),
                Ending::Error | Ending::Panic => {
                    let work = role.serve(Duration::ZERO, move |_| async move {
                        assert_ne!(ending, Ending::Panic, "the job panics on purpose");
                        Err("no database".into())
                    });
                    assert!(!matches!(tokio::spawn(work).await, Ok(Ok(()))));
                }
            }
            losses.extend(losses_with(&seed, left));
        }
        assert_eq!(losses.join(" "), expected, "{endings:?}");
    }
}

#[test]
//= docs/protocol.md#ro-17
#[ignore = "slow, so .ci/run runs it"]
fn only_exit_code_zero_finishes_a_service() {
    for (is_client, code) in [(true, 0), (false, 0), (true, 1), (false, 1)] {
        let (first, dir) = (seed("m1", &[]), tempfile::tempdir().unwrap());
        let (second, mut losses) = (seed("m2", &["--join", &first.addr]), Vec::new());
        let hosts = [(1, &first), (2, &second)].map(|(n, member)| {
            let way = if is_client {
                format!("--at {}", member.http)
            } else {
                format!("--name h{n} --join {} --bind 127.0.0.1:0 --http off", first.addr)
            };
            let mut command = gms(&words(&format!("lead web --exit --log off {way} -- sh -c")));
            let script = format!("until [ -e {n} ]; do sleep 0.05; done; exit {code}");
            let host = Guard::start(command.arg(script).current_dir(&dir));
            losses.extend(losses_with(&first, n));
            (n, host)
        });
        for (n, mut host) in hosts {
            dir.write(&n.to_string(), "");
            assert_eq!(host.ended().code(), Some(code));
            losses.extend(losses_with(&first, 2 - n));
        }
        assert_eq!(
            losses.join(" "),
            if code == 0 { "" } else { "standby_lost job_ownerless" },
            "client: {is_client}"
        );
    }
}

#[test]
//= docs/protocol.md#ro-17
fn dead_services_are_missed_after_a_power_cut() {
    let (dir, addr) = (tempfile::tempdir().unwrap(), free_addr());
    let start = || Member::start_at("m1", &addr, &[&addr], &["--state-dir", dir.path().to_str().unwrap()]);
    let (first, second) = (start(), Member::start("m2", &[&addr]));
    let lead = |job: &str, member: &Member, nth: usize| {
        let host = Guard::start(&mut gms(&[
            "lead",
            job,
            "--log",
            "off",
            "--at",
            &member.http,
            "--",
            "sleep",
            "300",
        ]));
        first.wait_answer(&format!("GET /v1/roles/{job}"), |it| {
            it["state"] == "owned" && it["candidates"][nth].is_string()
        });
        host
    };
    // Nothing happens to `shop` after its standby has come, and `lonely` is dead before the cut.
    let hosts = [lead("shop", &first, 0), lead("shop", &second, 1)];
    lead("lonely", &first, 0).end_by(Signal::KILL);
    wait_until("the disk has both services", || {
        let files = ["memo.a", "memo.b"].into_iter().filter_map(|it| fs::read(dir.path().join(it)).ok());
        files.map(String::from_utf8_lossy_owned).any(|it| it.contains("shop") && it.contains("lonely"))
    });
    drop((first, second, hosts));
    let first = start();
    assert_has(&expect(&first.http, "status", 1, "shop has no owner"), &["lonely has no owner"]);
}

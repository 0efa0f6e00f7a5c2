//! A takeover must wait unless a closed connection proves that the job's owner has died. A proxy prevents that
//! proof. These tests check what `gms why` and `gms doctor` say about it.

#[path = "../../../crates/gms-conformance/src/proxy.rs"]
mod proxy;

use tokio::runtime::Runtime;

use crate::support::*;

/// A seed, and the owner of a role, which the seed watches.
fn seed_and_owner(owner_flags: &[&str]) -> (Member, Member) {
    let start = |name, command: &[&str], flags: &[&str]| {
        let common = ["--name", name, "--json", "--http", "127.0.0.1:0", "--member-timeout", "2s"];
        Member::spawn(name, gms(command).args(common).args(flags))
    };
    let seed = start("seed", &["run", "--bind", "127.0.0.1:0"], &[]);
    let flags = [owner_flags, &["--", "sleep", "600"]].concat();
    let mut owner = start("owner", &["lead", "job", "--join", &seed.addr], &flags);
    owner.wait_event("role_acquired");
    (seed, owner)
}

fn expect_cause(seed: &mut Member, cause: &str, words: &str) {
    assert_eq!(seed.wait_event("takeover_waits")["cause"], cause);
    seed.wait_answer("GET /v1/explain/owner", |story| story.to_string().contains(words));
    assert_has(&shown(&["why", "owner", "--at", &seed.http]), &["Its jobs waited", words]);
}

#[test]
fn why_names_the_proxy() {
    let (runtime, bind) = (Runtime::new().unwrap(), free_addr());
    let (published, proxy) = runtime.block_on(proxy::start(bind.parse().unwrap()));
    let (mut seed, _owner) = seed_and_owner(&["--bind", &bind, "--advertise", &published.to_string()]);
    drop(proxy);
    expect_cause(&mut seed, "not_direct", "a proxy or NAT");
}

#[test]
fn the_doctor_warns_of_a_proxy() {
    let runtime = Runtime::new().unwrap();
    for transport in ["udp", "quic"] {
        let seed = cluster_with(1, &["--transport", transport]).remove(0);
        let (published, _proxy) = runtime.block_on(proxy::start(seed.addr.parse().unwrap()));
        for (join, expected) in
            [(seed.addr.clone(), "ok       takeover"), (published.to_string(), "is not direct")]
        {
            let line =
                format!("doctor --transport {transport} --http off --bind {} --join {join}", free_addr());
            assert_has(&shown(&words(&line)), &[expected]);
        }
    }
}

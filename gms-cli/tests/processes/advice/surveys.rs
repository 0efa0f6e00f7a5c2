//! Tests the problems that `gms status` finds only by a *survey*, in which its member asks the others.

use gms_core::Gms;

use super::follow;
use crate::jobs::{expect, seed};
use crate::support::*;

/// Three seeds with a key file each. With the default timeout, a stopped one stays in the view for a while.
fn patient_seeds(cluster: &Cluster, key: &str) -> [Member; 3] {
    let seeds = [0, 1, 2].map(|n| {
        let name = format!("m{n}");
        cluster.dir.write_with_mode(&name, 0o600, key);
        Member::spawn(&name, cluster.member(gms(&["run", "--key", &name]), n, ""))
    });
    expect(&seeds[0].http, "status -v", 0, "1 may fail");
    seeds
}

#[test]
fn one_seed_speaks_for_the_others() {
    let (cluster, [old, new]) = (Cluster::new(3), [(); 2].map(|()| printed(&["keygen"])));
    let seeds = patient_seeds(&cluster, &old);
    let at = &seeds[0].http;
    let deploy = |n: usize, text: &str| {
        cluster.dir.write(&seeds[n].name, text);
        seeds[n].signal(Signal::HUP);
    };
    let both = format!("{old}\n{new}");
    (0..2).for_each(|n| deploy(n, &both));
    follow(at, "keys_differ", "the same key file", || deploy(2, &both));

    deploy(2, "rubbish");
    expect(at, "status", 1, "On m2: The last reload was refused");
    deploy(2, &both);

    seeds[2].signal(Signal::STOP);
    expect(at, "status --without m2", 0, "m2 does not answer m0");
    expect(at, "status --without m1", 2, "the cluster would stop");
    seeds[2].signal(Signal::CONT);
}

#[gms_lab::test(flavor = "multi_thread")]
#[ignore = "slow, so .ci/run runs it"]
async fn a_large_cluster_shares_its_surveys() {
    let seed = seed("seed", &[]);
    let member = |name, http| {
        gms(&["run", "--name", name, "--http", http, "--bind", "127.0.0.1:0", "--join", &seed.addr, "--json"])
    };
    let _collector = Guard(member("collector", "off").stdout(Stdio::null()).spawn().unwrap());
    expect(&seed.http, "status -v", 0, "members      2");
    let asked = Member::spawn("asked", member("asked", "127.0.0.1:0"));
    let mut embedded = Vec::new();
    for n in 0..14 {
        let transport = gms_udp::UdpTransport::bind("127.0.0.1:0").await.unwrap();
        let builder = Gms::builder("default").name(format!("e{n}")).join([&seed.addr]);
        embedded.push(builder.start(transport).await.unwrap());
    }
    let _role = embedded[0].0.role("app").unwrap();
    expect(&asked.http, "status -v", 0, "members      17");
    // This host takes questions and never answers, until it takes none any more.
    let unread = embedded[0].0.questions();
    follow(&asked.http, "member_unreachable", "give it more CPU", || {
        expect(&asked.http, "status", 1, "e0 does not answer collector.");
        drop(unread);
    });
    expect(&asked.http, "status", 0, "could not check the links, disks and keys of e0.");
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_seed_that_keeps_failing_is_no_spare() {
    let mut members = cluster(3);
    let (at, seeds) = (members[0].http.clone(), seeds(&members));
    for _ in 0..3 {
        let addr = members.pop().unwrap().addr.clone();
        members[0].wait_gone("crashed", "m3");
        members.push(Member::start_at("m3", &addr, &[&seeds], &[]));
        members[2].wait_event("joined");
    }
    follow(&at, "member_flapping", "gms why m3", || expect(&at, "status --without m2", 2, "would stop"));
}

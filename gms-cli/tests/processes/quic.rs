//! Clusters over QUIC: the same life as over UDP, and what does not fit.

use crate::support::*;

pub(crate) const QUIC: [&str; 2] = ["--transport", "quic"];

/// Three members over QUIC with these flags besides.
pub(crate) fn cluster(more: &[&str]) -> Vec<Member> {
    cluster_with(3, &[&QUIC[..], more].concat())
}

#[test]
fn a_killed_coordinator_and_a_stopped_member_are_found_and_a_leaver_leaves() {
    // Two of them go: of three, that would be too many.
    let mut members = cluster_with(5, &QUIC);
    members[1].signal(Signal::STOP);
    members[0].wait_gone("crashed", "m2");
    members[1].signal(Signal::CONT);
    members[1].wait_event("rejoined");
    members[2].wait_gone("joined", "m2");
    settle(&mut members);
    members[0].signal(Signal::KILL);
    members[2].wait_gone("crashed", "m1");
    assert_eq!(members[1].end_by(Signal::TERM), Some(0));
    members[2].wait_gone("left", "m2");
}

#[test]
fn a_restart_on_the_same_address_replaces_its_predecessor_in_one_view() {
    let mut members = cluster(&[]);
    let mut last = members.pop().unwrap();
    last.end_by(Signal::KILL);
    let seed = format!("{},{}", seeds(&members), last.addr);
    let mut again = Member::start_at("m3", &last.addr, &[&seed], &QUIC);
    again.wait_event("joined");
    members[0].wait_gone("crashed", "m3");
    again.wait_view(&["m1", "m2", "m3"]);
}

#[test]
fn members_of_different_transports_say_so() {
    let udp = Member::start("m1", &[]);
    let quic = Member::start_at("m1", "127.0.0.1:0", &[], &QUIC);
    let join = ["run", "--bind", "127.0.0.1:0", "--http", "off", "--join-timeout", "2s", "--join"];
    for (seed, flags) in [(&udp.addr, &QUIC[..]), (&quic.addr, &[])] {
        let why = "speaks another transport: give both the same --transport";
        complains(gms(&join).arg(seed).args(flags), 3, &[&format!("{seed} {why}")]);
    }
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_cluster_moves_to_the_other_transport_and_back() {
    let cluster = Cluster::with_flags(3, "--log warn --state-dir {n}");
    let start = |n, transport: &str| cluster.run(n, &format!("--transport {transport}"));
    let mut members = [0, 1, 2].map(|n| start(n, "udp"));
    settle(&mut members);
    for transport in ["quic", "udp"] {
        let restart = |member: &mut Member, n| {
            member.end_by(Signal::TERM);
            *member = start(n, transport);
        };
        restart(&mut members[0], 0);
        members[0].wait(|event| event.to_string().contains("speaks another transport"));
        members[2].wait_answer("GET /v1/view", |view| view["state"] == "member");
        restart(&mut members[1], 1);
        let began = members[0].wait_event("lease_started");
        let (_, old) = members[2].http("GET /v1/view", "");
        assert_ne!(old["state"], "member", "two clusters act");
        let ended = members[2].wait_event("lease_ended");
        assert!(ended["at"].as_str() < began["at"].as_str(), "{ended} {began}");
        assert!(ended["token"].as_u64() < began["token"].as_u64(), "{ended} {began}");
        restart(&mut members[2], 2);
        settle(&mut members);
    }
}

#[test]
fn a_joiner_names_the_ip_version_it_lacks() {
    for transport in ["udp", "quic"] {
        let join = ["--bind", "127.0.0.1:0", "--http", "off", "--join", "[::1]:9", "--join-timeout", "2s"];
        let mut run = gms(&["run", "--transport", transport]);
        complains(run.args(join), 3, &["uses an IP version", "--bind [::]:PORT"]);
    }
}

#[test]
#[ignore = "needs root"]
#[cfg(all(target_os = "linux", not(gms_portable)))]
fn a_voter_has_its_priority_before_anybody_joins() {
    gms_lab::require(&["sh", "-c", "[ $(nice -n -20 nice) = -20 ]"]);
    let voter = Member::start_at("m1", "127.0.0.1:0", &[], &QUIC);
    wait_until("the transport's thread is raised", || {
        let threads = fs::read_dir(format!("/proc/{}/task", voter.pid())).unwrap();
        let mut stats = threads.filter_map(|it| fs::read_to_string(it.ok()?.path().join("stat")).ok());
        stats.any(|stat| stat.contains("(gms-quic)") && stat.split(' ').nth(18) == Some("-20"))
    });
}

//! The connections through which others watch a member end with its program, and no sooner.

use std::fs;

use rustix::process::{Pid, Signal, kill_process};

use super::scene::{Files as _, Scene, WORK};
use super::{is_running, wait_until};

#[test]
fn a_watch_outlives_its_member_over_udp() {
    a_watch_outlives_its_member("udp");
}

#[test]
fn a_watch_outlives_its_member_over_quic() {
    a_watch_outlives_its_member("quic");
}

fn a_watch_outlives_its_member(transport: &'static str) {
    let mut scene = Scene::new(&["--member-timeout", "2s", "--transport", transport]);
    scene.add(&[], &["lead", "job"], &["--", "sh", "-c", &format!("trap '' TERM; {WORK}")]);
    scene.add(&[], &["run"], &[]);
    let (program, _) = scene.program(0);
    let [member, outer, inner] = scene.line();
    wait_until("both guardians hold a watch", || holds_a_watch(outer) && holds_a_watch(inner));
    // A frozen watcher opens and closes nothing.
    scene.cut();
    kill_process(member, Signal::KILL).unwrap();
    wait_until("the watch ends", || !is_connected(&scene.seeds[0]));
    assert!(!is_running(program), "the watch has ended before the program");
}

/// Whether a descriptor waits in one of its Unix sockets.
fn holds_a_watch(guardian: Pid) -> bool {
    let descriptors = fs::read_dir(format!("/proc/{guardian}/fdinfo")).unwrap().flatten();
    let mut infos = descriptors.filter_map(|descriptor| fs::read_to_string(descriptor.path()).ok());
    infos.any(|info| info.contains("scm_fds: ") && !info.contains("scm_fds: 0"))
}

/// Whether a TCP connection to this address is established.
fn is_connected(addr: &str) -> bool {
    let port = format!(":{:04X}", addr.parse::<std::net::SocketAddr>().unwrap().port());
    let is_it = |line: &str| {
        let fields: Vec<_> = line.split_whitespace().collect();
        fields[1].ends_with(&port) && fields[3] == "01"
    };
    // The kernel's list can skip a line while other tests close their sockets.
    (0..3).any(|_| fs::read_to_string("/proc/net/tcp").unwrap().lines().any(is_it))
}

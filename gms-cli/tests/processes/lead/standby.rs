//! Tests the processes that `gms lead` starts before it owns the job, to make a takeover fast.
//!
//! Each is the child of the one before, and `line` holds their pids: the member (0), two guardians that will
//! stop the program in time (1, 2), and a process that will `exec` the program (3). That one waits on a socket,
//! the *gate*. Adding a second seed gives the member a majority, and so the job.

use super::*;

/// A candidate without a majority: the member, both guardians and the process at the gate.
fn waiting() -> (Scene, Vec<Pid>) {
    let mut scene = Scene::new(2, &["--member-timeout", "1s"]);
    scene.add(&[], &["lead", "job"], &["--exit", "--", "sh", "-c", WORK]);
    let member = scene.members[0].pid();
    let line = || std::iter::successors(Some(member), |pid| only_child(*pid)).collect::<Vec<_>>();
    // At first, a new child shows its parent's arguments.
    let is_at_the_gate = |pid: &Pid| arguments(*pid).starts_with(b"gms\0guard\0gate\0");
    wait_until("the guardians are ready", || line().get(3).is_some_and(is_at_the_gate));
    (scene, line())
}

#[test]
fn the_waiting_process_becomes_the_program() {
    let (mut scene, line) = waiting();
    assert_eq!(scene.read("starts"), "");
    scene.add(&[], &["run"], &[]);
    assert_eq!(scene.program(0).0, line[3]);
}

#[test]
fn the_waiting_process_holds_only_its_gate() {
    let (_scene, line) = waiting();
    let open = |pid: Pid| {
        let descriptors = fs::read_dir(format!("/proc/{pid}/fd")).unwrap().flatten();
        let others = descriptors.filter(|it| !matches!(it.file_name().to_str(), Some("0" | "1" | "2")));
        let targets = others.filter_map(|it| Some(fs::read_link(it.path()).ok()?.to_str()?.to_owned()));
        targets.filter(|it| it.starts_with("socket:") || it.starts_with("anon_inode:")).collect::<Vec<_>>()
    };
    // With a copy of the guardians' shelf, it would keep the kernel from killing it at their death.
    let mut shared = open(line[3]);
    let of_guardian = open(line[2]);
    shared.retain(|it| of_guardian.contains(it));
    assert_eq!(shared.len(), 1, "{shared:?}");
}

#[test]
fn waiting_guardians_end_with_their_member() {
    for signal in [Signal::TERM, Signal::KILL] {
        let (scene, line) = waiting();
        send_signal(line[0], signal).unwrap();
        line.into_iter().for_each(expect_end);
        assert_eq!(scene.read("starts"), "");
    }
}

#[test]
fn frozen_guardians_are_replaced_before_the_turn() {
    let scenes = [1, 2].map(|victim| {
        let (mut scene, line) = waiting();
        send_signal(line[victim], Signal::STOP).unwrap();
        scene.add(&[], &["run"], &[]);
        (scene, line)
    });
    for (scene, line) in scenes {
        assert_ne!(scene.program(0).0, line[3], "a guardian without a timer would keep it alive");
        line[1..].iter().copied().for_each(expect_end);
    }
}

#[test]
fn killed_guardians_are_replaced_before_the_turn() {
    let scenes = [1, 2, 3].map(|victim| {
        let (mut scene, line) = waiting();
        send_signal(line[victim], Signal::KILL).unwrap();
        line[1..].iter().copied().for_each(expect_end);
        scene.add(&[], &["run"], &[]);
        scene
    });
    for scene in scenes {
        assert!(is_running(scene.program(0).0));
    }
}

#[test]
fn a_guardian_that_freezes_as_it_starts_is_replaced() {
    let host = Host::start();
    // Only a race finds the guardian before it has started the others.
    for _ in 0..200 {
        host.write("ran", "");
        let mut lock = host.spawn("gms lock x sh -c 'echo yes > ran'");
        let mut outer = None;
        while outer.is_none() && lock.0.try_wait().unwrap().is_none() {
            outer = only_child(lock.pid());
        }
        let Some(outer) = outer.filter(|pid| send_signal(*pid, Signal::STOP).is_ok()) else { continue };
        let below = fs::read_to_string(format!("/proc/{outer}/task/{outer}/children"));
        let is_caught = below.is_ok_and(|it| it.is_empty()) && host.read("ran").is_empty();
        assert!(lock.ended().success() && host.read("ran") == "yes\n");
        if is_caught {
            return expect_end(outer);
        }
    }
    panic!("no guardian was caught in time");
}

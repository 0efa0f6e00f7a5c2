//! `gms lead` must end its program when its host is cut off, or when a supervising process fails.
//!
//! The process tree is: member (`gms lead`), outer guardian, inner guardian, program. `scene.line()`
//! returns the first three. Each is a subreaper, so it adopts the orphans below it.
//!
//! A `Scene` has two more seeds, which `cut` freezes and `heal` resumes. The shell loop `WORK` records
//! its pid and fencing token, and `scene.program(n)` returns those of start `n`, from 0.

use super::*;

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_stop_that_has_begun_is_finished() {
    let program = format!("trap 'echo TERM >> signals' TERM; {WORK}");
    let scene = Scene::start("4s", &[], &["--stop-timeout", "1s", "--", "sh", "-c", &program]);
    let (program, token) = scene.program(0);
    scene.cut();
    scene.wait_for("signals", "TERM");
    scene.heal();
    expect_end(program);
    assert!(scene.program(1).1 > token);
}

/// Cuts the owner off until its turn has ended. The next start of the program must be that of the next turn.
fn cut_and_heal(flags: &[&str]) {
    let scene = Scene::start("2s", &[], &[flags, &["--json", "--", "sh", "-c", WORK]].concat());
    let (program, token) = scene.program(0);
    scene.cut();
    expect_end(program);
    scene.wait_for("m0", "lease_ended");
    scene.heal();
    assert!(scene.program(1).1 > token);
    let log = scene.read("m0");
    assert!(!log.contains("started again") && !log.contains("the program fails"));
}

#[test]
fn a_cut_is_not_the_programs_failure() {
    cut_and_heal(&[]);
}

#[test]
fn a_cut_does_not_trigger_exit() {
    cut_and_heal(&["--exit"]);
}

#[test]
#[ignore = "needs user namespaces"]
fn the_kernel_need_not_list_children() {
    let unshare = ["unshare", "--map-root-user", "--mount"];
    let try_to_hide = ["sh", "-c", "mount -t tmpfs none /proc/$$/task"];
    gms_lab::require(&[unshare, try_to_hide].concat());
    // It hides the lists of itself, both guardians and the member. Its worker leaves the process group.
    let hide = "p=$$; for _ in 1 2 3 4; do mount -t tmpfs none /proc/$p/task || exit; read _ _ _ p _ < /proc/$p/stat; done";
    let program = format!("trap '' TERM; {hide}; setsid sh -c '{WORK}' & wait");
    let scene = Scene::start("2s", &unshare, &["--", "sh", "-c", &program]);
    let (worker, _) = scene.program(0);
    scene.cut();
    expect_end(worker);
}

#[test]
fn an_orphan_without_its_environment_is_found() {
    // The member recognizes a job's processes by `GMS_ROLE`. Without it, only the start time is left.
    let program = format!("env -u GMS_ROLE setsid sh -c '{WORK}' & wait");
    let scene = Scene::start("2s", &[], &["--", "sh", "-c", &program]);
    let (worker, _) = scene.program(0);
    let [member, outer, inner] = scene.line();
    // The member and the outer guardian are frozen first. Otherwise they would react to a guardian's
    // death, and kill the worker before it is the member's own child.
    let hits = [(member, Signal::STOP), (outer, Signal::STOP), (inner, Signal::KILL), (outer, Signal::KILL)];
    hits.into_iter().for_each(|(process, signal)| send_signal(process, signal).unwrap());
    wait_until("the member has adopted the worker", || children(member).contains(&worker));
    send_signal(member, Signal::CONT).unwrap();
    expect_end(worker);
}

#[test]
fn the_member_stands_in_for_frozen_guardians() {
    let scene = Scene::start("2s", &[], &["--exit", "--", "sh", "-c", WORK]);
    let (program, token) = scene.program(0);
    scene.line()[1..].iter().for_each(|guardian| send_signal(*guardian, Signal::STOP).unwrap());
    scene.cut();
    expect_end(program);
    scene.heal();
    assert!(scene.program(1).1 > token);
}

//! What becomes of the program when its host is cut off, or those who watch over it fail.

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
    let program = format!("env -u GMS_ROLE setsid sh -c '{WORK}' & wait");
    let scene = Scene::start("2s", &[], &["--", "sh", "-c", &program]);
    let (worker, _) = scene.program(0);
    let [member, outer, inner] = scene.line();
    // Nobody may act before the worker is the member's own child.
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

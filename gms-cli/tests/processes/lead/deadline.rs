//! Tests that the kernel stops a job's program when `gms` and its two guardian processes are frozen or killed.
//! Another host may take over early only if the program is certainly dead.
//!
//! The kernel acts through timers and *tripwires*, sockets whose close sends SIGKILL. A *stray* is a process
//! that has left the program's process group, so it needs its own tripwire.

use super::users::{Cgroup, delegated_cgroup};
use super::watched::shelved;
use super::*;

/// Two workers that ignore SIGTERM. The second leaves the process group, and closes what it has inherited.
const WITH_STRAY: &str = r#"sh -c 'trap "" TERM; sh -c "$WORK" & setsid sh -c "$WORK" <&- >&- 2>&- & wait'"#;

/// Waits until [`WITH_STRAY`] runs for the `nth` time, and its stray has a tripwire. Returns both workers.
fn workers(host: &Host, job: &Guard, nth: usize) -> [Pid; 2] {
    let workers = [0, 1].map(|worker| host.program(2 * nth + worker).0);
    wait_until("the stray has a tripwire", || shelved(guardians(job)[1]) > 2);
    workers
}

fn send(processes: &[Pid], signal: Signal) {
    // An error says that the process has ended.
    processes.iter().for_each(|process| _ = send_signal(*process, signal));
}

/// Freezes these processes with cgroup v2.
fn freeze(processes: &[Pid]) -> Cgroup {
    gms_lab::stalls::expect_pauses();
    let cgroup = delegated_cgroup().expect("a cgroup can be made here");
    processes.iter().for_each(|pid| drop(cgroup.0.write("cgroup.procs", pid.to_string())));
    cgroup.0.write("cgroup.freeze", "1");
    cgroup
}

fn expect_return(host: &Host, job: &Guard) {
    host.wait_for("log", "so the kernel killed the program");
    workers(host, job, 1);
    assert!(!host.read("log").contains("started again"), "a freeze is not the program's failure");
}

#[test]
fn a_stopped_program_never_wakes_up() {
    both_ways(|host, lead| {
        let job = host.spawn(&format!("{} --exit -- {WITH_STRAY}", lead("b")));
        let workers = workers(host, &job, 0);
        let all = [&guardians(&job)[..], &workers].concat();
        send(&all, Signal::STOP);
        // Each has a timer of its own. A guardian that woke before its timer would report an ordinary end.
        all[1..].iter().copied().for_each(expect_end);
        send(&all[..1], Signal::CONT);
        expect_return(host, &job);
    });
}

#[test]
#[ignore = "needs root and cgroup v2"]
fn a_frozen_cgroup_never_wakes_its_program() {
    both_ways(|host, lead| {
        let job = host.spawn(&format!("{} --exit -- {WITH_STRAY}", lead("b")));
        let workers = workers(host, &job, 0);
        let all = [&guardians(&job)[..], &workers].concat();
        let cgroup = freeze(&all);
        all[1..].iter().copied().for_each(expect_end);
        cgroup.0.write("cgroup.freeze", "0");
        expect_return(host, &job);
    });
}

#[test]
fn a_frozen_lock_is_lost() {
    let host = Host::start();
    // `timeout` makes a group of its own.
    let mut job = host.spawn(r#"gms lock x -- timeout 1000 sh -c "$WORK""#);
    let (program, line) = (host.program(0).0, guardians(&job));
    send(&line, Signal::STOP);
    expect_end(program);
    send(&line[..1], Signal::CONT);
    assert!(!job.ended().success());
    host.wait_for("log", "was lost");
}

#[test]
fn the_program_dies_with_all_of_gms() {
    let host = Host::start();
    let orders = [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]];
    for (nth, order) in orders.into_iter().enumerate() {
        let job = host.spawn(&format!("gms lock x{nth} -- {WITH_STRAY}"));
        let (workers, line) = (workers(&host, &job, nth), guardians(&job));
        // This keeps them from acting between the kills, unless the kernel resumes an orphaned group.
        send(&line, Signal::STOP);
        send(&order.map(|place| line[place]), Signal::KILL);
        workers.into_iter().for_each(expect_end);
    }
}

#[test]
#[ignore = "needs user namespaces"]
fn a_pid_namespace_dies_with_the_program() {
    let unshare = "unshare --map-current-user --pid --kill-child";
    gms_lab::require(&["sh", "-c", &format!("{unshare} true")]);
    let host = Host::start();
    let job = host.spawn(&format!(r#"gms lock x -- {unshare} setsid sh -c "$WORK""#));
    host.program(0);
    let line = guardians(&job);
    let init = children(children(line[2])[0])[0];
    send(&line, Signal::STOP);
    expect_end(init);
}

#[test]
fn a_stopped_guardian_ends_no_turn() {
    let host = Host::start();
    let job = host.spawn(r#"gms lead x --at $GMS_AT -- sh -c "$WORK""#);
    let (program, line) = (host.program(0).0, guardians(&job));
    for guardian in &line[1..] {
        let is_stopped = || fs::read_to_string(format!("/proc/{guardian}/stat")).unwrap().contains(") T ");
        send_signal(*guardian, Signal::STOP).unwrap();
        wait_until("the supervisor has resumed it", || !is_stopped());
    }
    assert!(line.into_iter().chain([program]).all(is_running));
}

#[test]
#[ignore = "needs root and cgroup v2"]
fn a_frozen_guardian_ends_no_turn() {
    side_by_side([1, 2], |victim| {
        let host = Host::start();
        let mut job = host.spawn(r#"gms lead x --at $GMS_AT --exit -- sh -c "$WORK; exit 7""#);
        let (_, guardian) = (host.program(0), guardians(&job)[victim]);
        let _cgroup = freeze(&[guardian]);
        expect_end(guardian);
        // The other guardian reports the end, so the program has outlived its victim.
        host.expect("gms lock -n other true; rm go", 0, "");
        assert_eq!(job.ended().code(), Some(7));
        assert_eq!(host.read("starts").lines().count(), 1);
    });
}

#[test]
#[ignore = "needs root and cgroup v2"]
fn the_member_stands_in_without_timers() {
    let scene = Scene::start("2s", &["prlimit", "--sigpending=0"], &["--exit", "--", "sh", "-c", WORK]);
    let (program, _) = scene.program(0);
    let _cgroup = freeze(&scene.line()[1..]);
    scene.cut();
    expect_end(program);
    scene.heal();
    scene.program(1);
    assert_eq!(scene.read("m0").matches("this system sets no deadline").count(), 1);
}

#[test]
fn the_doctor_says_what_the_kernel_enforces() {
    let (host, doctor) = (Host::start(), "gms doctor --http off --bind 127.0.0.1:0");
    host.expect(doctor, 0, "ok       deadline: the kernel kills a job's program");
    host.expect(&format!("prlimit --sigpending=0 {doctor}"), 0, "deadline: no timer can be set");
}

#[test]
#[ignore = "needs the program script"]
fn the_callers_group_is_spared() {
    gms_lab::require(&["script", "-qec", "true", "/dev/null"]);
    let host = Host::start();
    let program = r#"sh -c "sh -c \"\$WORK\" & wait""#;
    let caller = format!("gms lock x -- {program} & echo $! > pid; wait; echo spared");
    host.write("caller", caller);
    let _terminal = host.spawn("script -qec 'sh caller' /dev/null");
    let (worker, _) = host.program(0);
    host.wait_for("pid", "\n");
    let supervisor = pid(host.read("pid").trim());
    let outer = only_child(supervisor).unwrap();
    // The first tripwires and the watches, and a tripwire for each of the two shells.
    wait_until("the worker has a tripwire", || shelved(outer) > 3);
    let line = [supervisor, outer, only_child(outer).unwrap()];
    send(&line, Signal::STOP);
    send(&line, Signal::KILL);
    expect_end(worker);
    host.wait_for("log", "spared");
}

/// Kills the first `killed` processes of an owner at once. Returns what `gms why` says of it and its job.
fn kill_owner(program: &str, killed: usize) -> String {
    let host = Host::start();
    let job = host.spawn(&format!("{} -- {program}", host.lead_as_member("b")));
    let program = if program.contains("setsid") { workers(&host, &job, 0)[1] } else { host.program(0).0 };
    let line = guardians(&job);
    wait_until("the seed watches the owner", || shelved(line[0]) > 0);
    let _next = host.spawn(r#"gms lead x --at $GMS_AT -- sh -c 'echo took over; exec sleep 1000'"#);
    send(&line[..killed], Signal::STOP);
    // The guardians come first, because the kernel resumes them when the member dies.
    line[..killed].iter().rev().for_each(|process| send(&[*process], Signal::KILL));
    host.wait_for("log", "took over");
    expect_end(program);
    host.member.wait_answer("GET /v1/explain/b", |story| story["is_member"] == false);
    host.once("gms why b", 0, "") + &host.once("gms why --role x", 0, "")
}

#[test]
//= docs/protocol.md#fd-35
fn only_certain_deaths_are_proof() {
    let plain = r#"sh -c "$WORK""#;
    let quick = r#"sh -c 'sh -c "$WORK" & setsid sh -c "$WORK" & wait'"#;
    let cases = [(plain, 3, false), (quick, 3, true), (quick, 1, false)];
    side_by_side(cases, |(program, killed, expected)| {
        let said = kill_owner(program, killed);
        let has_proof = said.contains("its connection broke");
        assert_eq!(has_proof, !expected, "{killed} of {program}: {said}");
        // If the final check is slow, the job already waits for its silent owner, and the removal adds no wait.
        let was_waiting = expected && said.contains("b was cut off");
        assert_eq!(
            said.contains("Its jobs waited") || was_waiting,
            expected,
            "{killed} of {program}: {said}"
        );
    });
}

#[test]
//= docs/protocol.md#cl-4
fn a_client_with_strays_gives_no_proof() {
    let host = Host::start();
    let job = host.spawn(&format!("gms lock x -- {WITH_STRAY}"));
    workers(&host, &job, 0);
    let line = guardians(&job);
    send(&line, Signal::STOP);
    let killed = Instant::now();
    send(&[line[2], line[1], line[0]], Signal::KILL);
    host.expect("gms lock x true", 0, "");
    // A stall only makes this longer.
    assert!(killed.elapsed() > T / 4, "the lock has passed on before its time ran out");
}

//! Health checks and priorities choose the host. A check follows its service, and leaves nothing behind.

use super::*;

#[test]
fn what_checks_and_hooks_detach_is_reaped() {
    let host = Host::start();
    let check = "--health-interval 100ms --health-cmd";
    let cases = [("setsid", check), ("timeout 9", check), ("setsid", "--on-event"), ("env", "--on-event")];
    for (n, (wrapper, flag)) in cases.into_iter().enumerate() {
        let script = format!("#!/bin/sh\n({wrapper} sleep 0.01 & echo $! >> detached{n}); sleep 0.1\n");
        host.expect(&format!("echo '{script}' > leak{n}; chmod +x leak{n}"), 0, "");
        let _job =
            host.spawn(&format!("{} {flag} ./leak{n} -- false", host.lead_as_member(&format!("b{n}"))));
        host.wait_for(&format!("detached{n}"), "\n");
        let first = format!("/proc/{}", host.read(&format!("detached{n}")).lines().next().unwrap());
        wait_until(&format!("{wrapper} under {flag} is no zombie"), || !Path::new(&first).exists());
    }
}

#[test]
fn the_role_follows_health_and_priority() {
    both_ways(|host, lead| {
        let start = |name, flags| {
            host.spawn(&format!(r#"{} {flags} -- sh -c "echo {name} >> who; $WORK""#, lead(name)))
        };
        let _best =
            start("b", "--priority 9 --preempt-after 100ms --health-cmd 'ls well' --health-interval 50ms");
        host.wait_for("log", "the health check exited with code 2");
        let _other = start("c", "--priority -1");
        for (nth, change) in ["touch well", "rm well", "touch well"].into_iter().enumerate() {
            let (before, _) = host.program(nth);
            host.expect(change, 0, "");
            host.program(nth + 1);
            assert!(!is_running(before));
        }
        assert_eq!(host.read("who"), "c\nb\nc\nb\n");
    });
}

#[test]
fn a_hanging_check_fails_and_leaves_nothing() {
    let host = Host::start();
    let lead = r#"gms lead x --at $GMS_AT --health-cmd 'GMS_TOKEN=0 setsid sh -c "$WORK" & wait' --health-interval 1h"#;
    let _impatient = host.spawn(&format!("{lead} --health-timeout 2s -- touch ran"));
    let (check, _) = host.program(0);
    host.wait_for("log", "the health check did not finish within 2s");
    wait_until("not even a zombie is left", || !Path::new(&format!("/proc/{check}")).exists());
    let patient = host.spawn(&format!("{lead} --health-timeout 1h -- touch ran"));
    let (check, _) = host.program(1);
    patient.signal(Signal::TERM);
    expect_end(check);
    assert!(!host.dir().join("ran").exists());
}

#[test]
fn a_hanging_check_dies_with_gms() {
    both_ways(|host, lead| {
        // One process stays in the check's group, and one leaves it.
        let check =
            r#"trap : TERM; kill 0; export GMS_TOKEN=0; (sh -c "$WORK" &); setsid sh -c "$WORK" & wait"#;
        let job = host.spawn(&format!("{} --health-cmd '{check}' --health-timeout 1h -- true", lead("b")));
        let processes = [0, 1].map(|nth| host.program(nth).0);
        job.signal(Signal::KILL);
        processes.into_iter().for_each(expect_end);
    });
}

/// Runs a test with the check of a member, and with that of a job. The check comes from a file.
fn with_each_check(check: &str, flags: &str, test: impl Fn(&Host) + Sync) {
    side_by_side([true, false], |is_of_member| {
        let host = Host::start();
        let (key, command) = if is_of_member {
            ("member_health_cmd", format!("gms run {} {flags}", host.member_flags("b")))
        } else {
            ("health_cmd", format!("gms lead x --at $GMS_AT {flags} -- sh -c \"$WORK\""))
        };
        host.write("gms.toml", format!("{key} = '''{check}'''"));
        let _gms = host.spawn(&command);
        test(&host);
    });
}

fn wait_for_checks(host: &Host, count: usize) {
    wait_until("enough checks have run", || host.read("checks").lines().count() >= count);
}

#[test]
fn no_command_line_shows_the_check() {
    let needle = format!("needle-{}", std::process::id());
    let check = format!("cat /proc/[0-9]*/cmdline > seen; echo {needle} >> checks");
    with_each_check(&check, "--health-interval 1h", |host| {
        wait_for_checks(host, 1);
        let seen = String::from_utf8_lossy_owned(fs::read(host.file("seen")).unwrap());
        assert!(seen.contains("gms\0run\0"), "the check sees command lines");
        assert!(!seen.contains(&needle));
    });
}

/// The job has a name and a program, and its guardians wait on a host that is no candidate.
#[test]
fn a_check_sees_no_argument_of_gms() {
    let host = Host::start();
    let needle = format!("argument-{}", std::process::id());
    let check = format!("cat /proc/[0-9]*/cmdline > new; mv new seen; echo {needle} >> checks; false");
    let flags = format!("--health-interval 20ms --health-cmd '{check}'");
    let job = host.spawn(&format!("gms lead {needle} --at $GMS_AT {flags} -- true {needle}"));
    let member = host.spawn(&format!("gms run {} --tag service={needle}", host.member_flags("b")));
    let line = || std::iter::successors(Some(job.pid()), |pid| only_child(*pid)).count();
    wait_until("the guardians wait", || line() == 4);
    wait_until("the check sees none of them", || {
        let seen = fs::read(host.file("seen")).unwrap_or_default();
        !seen.is_empty() && !String::from_utf8_lossy(&seen).contains(&needle) && line() == 4
    });
    assert!(arguments(member.pid()).starts_with(b"gms\0run\0\0"));
}

#[test]
fn a_check_that_finds_the_wrapper_of_gms_is_refused() {
    let host = Host::start();
    let run = format!("timeout 20 gms run {} --health-cmd 'pgrep -f shop.py'", host.member_flags("b"));
    host.expect(&run, 2, "in the command line of timeout");
    let flags = host.member_flags("b");
    let run =
        format!("GMS_HEALTH_CMD='pgrep -f shop.py || exit 1' timeout 20 gms run {flags} --tag a=shop.py");
    host.expect(&run, 2, "in the command line of timeout");
}

#[test]
fn a_check_that_finds_the_shell_of_gms_is_refused() {
    let host = Host::start();
    let run = format!("gms run {}", host.member_flags("b"));
    host.expect(
        &format!("{run} --health-cmd 'pgrep -f python.*shop'; exit $?"),
        2,
        "in the command line of sh",
    );
    let service = r#"--service 'web.health_cmd = "pgrep -f shop.py"'"#;
    host.expect(&format!("{run} {service}; exit $?"), 2, "in the command line of sh");
    host.expect(&format!("{run} --health-cmd 'pgrep -f shop.py' & wait $!"), 2, "in the command line of sh");
    // This shell ends soon. Without --join, gms lead ends too, but only after it has accepted the check.
    host.expect("gms lead x --health-cmd 'pgrep -f shop.py' -- true > said 2>&1 & sleep 0.1", 0, "");
    host.wait_for("said", "name the voters");
}

#[test]
fn a_check_may_find_an_ancestor_that_is_its_service() {
    let host = Host::start();
    // Without --join, gms lead ends, but only after it has accepted the check.
    let lead = "gms lead x --health-cmd 'pgrep -f shop.py' -- true > said 2>&1";
    host.write("shop.py", "until test -s said; do sleep 0.02; done; cat said; rm said");
    host.expect(&format!("{lead} & sh shop.py; exit"), 0, "name the voters");
    host.write("shop.py", format!("{lead}; cat said"));
    host.expect("timeout 20 sh shop.py; exit", 0, "name the voters");
}

#[test]
fn an_orphan_is_adopted_and_reaped_at_once() {
    let host = Host::start();
    // The script waits for the orphan to leave its process group, and runs only once.
    let detach = r#"mkdir once || exit 0; mkfifo once/left
        (GMS_TOKEN=0 setsid sh -c "echo > once/left; $WORK" > /dev/null 2>&1 &); read line < once/left"#;
    host.write_script("detach", &format!("#!/bin/sh\n{detach}"));
    let commands = [
        format!("gms run {} --health-cmd ./detach --health-interval 1h", host.member_flags("b")),
        format!("gms run {} --on-event ./detach", host.member_flags("c")),
        "gms members --watch -- ./detach".into(),
    ];
    for (nth, command) in commands.iter().enumerate() {
        host.expect("rm -rf once; touch go", 0, "");
        let mut gms = host.spawn(command);
        let status = format!("/proc/{}/status", host.program(nth).0);
        let parent = format!("PPid:\t{}\n", gms.pid());
        wait_until("gms adopts it", || fs::read_to_string(&status).unwrap().contains(&parent));
        host.expect("rm go", 0, "");
        wait_until("not even a zombie is left", || !Path::new(&status).exists());
        gms.end_by(Signal::TERM);
    }
}

#[test]
fn reaping_takes_no_exit_code_of_a_check() {
    let check = "echo >> checks; setsid sh -c 'true & true & true &'";
    with_each_check(check, "--health-interval 1ms --health-timeout 1h", |host| {
        wait_for_checks(host, 100);
        let log = host.read("log");
        let verdicts = Vec::from_iter(log.lines().filter(|line| line.contains("the health check ")));
        assert!(matches!(verdicts[..], [only] if only.contains("passes")), "{log}");
    });
}

#[test]
fn the_log_follows_the_reason() {
    let check = "test -e up || { echo refused; exit 7; }; echo missing; exit 22";
    with_each_check(check, "--health-interval 100ms", |host| {
        host.wait_for("log", "exited with code 7");
        host.write("up", "");
        host.wait_for("log", r#"stdout="missing""#);
        let log = host.read("log");
        assert_eq!(log.matches("stdout=").count(), 2, "{log}");
        if log.contains("still no candidate") {
            let status = host.expect("gms status", 1, "exited with code 22");
            assert!(!status.contains("missing"), "{status}");
        } else {
            assert_has(&log, &["code 22: this member is still marked as failing"]);
        }
    });
}

#[test]
fn work_in_the_background_decides_a_check() {
    // `timeout` leaves the process group. The subshell ends at once, so no shell can reap the work.
    let work = "timeout 9 sh -c 'while kill -0 $0; do sleep 0.01; done; test -e up' $$";
    with_each_check(&format!("({work} 2>/dev/null &); true"), "--health-interval 20ms", |host| {
        host.wait_for("log", "a process that the check left in the background has failed");
        assert!(!host.read("log").contains("passes"));
        host.write("up", "");
        host.wait_for("log", "passes");
    });
}

#[test]
fn work_that_hangs_fails_a_check() {
    let check = r#"(GMS_TOKEN=0 timeout 99 sh -c "$WORK" &); true"#;
    with_each_check(check, "--health-interval 1h --health-timeout 2s", |host| {
        host.wait_for("log", "did not finish within 2s");
        host.wait_for("log", "waiting for a process that the check left in the background");
        expect_end(host.program(0).0);
    });
}

#[test]
fn a_failed_check_leaves_no_work() {
    let check = r#"GMS_TOKEN=0 timeout 99 sh -c "trap '' TERM; $WORK" & until test -s starts; do sleep 0.01; done; exit 3"#;
    with_each_check(check, "--health-interval 1h --health-timeout 1h", |host| {
        host.wait_for("log", "exited with code 3");
        expect_end(host.program(0).0);
    });
}

#[test]
fn a_stall_of_gms_is_no_timeout() {
    // The first check ends during the stall. The second can't, as if it were frozen too.
    side_by_side(["stopped", "resumed"], |awaited| {
        let host = Host::start();
        let check = format!("echo >> checks; until test -e {awaited}; do sleep 0.02; done");
        let flags = format!("--health-cmd '{check}' --health-timeout 2s --health-interval 1h");
        let job = host.spawn(&format!("gms lead x --at $GMS_AT {flags} -- sleep 1000"));
        wait_for_checks(&host, 1);
        job.signal(Signal::STOP);
        host.write("stopped", "");
        std::thread::sleep(Duration::from_millis(2200));
        job.signal(Signal::CONT);
        host.write("resumed", "");
        host.wait_for("log", "the health check ");
        assert_has(&host.read("log"), &["the health check passes"]);
    });
}

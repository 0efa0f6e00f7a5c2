//! Health checks and priorities choose the host.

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
        let flags = r#"--health-cmd 'GMS_TOKEN=0 sh -c "$WORK" & wait' --health-timeout 1h"#;
        let job = host.spawn(&format!("{} {flags} -- true", lead("b")));
        let (check, _) = host.program(0);
        job.signal(Signal::KILL);
        expect_end(check);
    });
}

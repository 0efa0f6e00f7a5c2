//! A program behaves under `gms lead` and `gms lock` as under any other supervisor.

use super::*;
use crate::jobs::expect;

#[test]
fn input_and_exit_codes_pass_through() {
    both_ways(|host, lead| {
        let piped = format!("echo x | {} --exit --log off -- cat 2> err", lead("b"));
        assert_eq!(host.expect(&piped, 0, ""), "x\n");
        host.expect(&format!("{} --exit --run-timeout 50ms -- sleep 1000", lead("c")), 124, "--run-timeout");
    });
}

#[test]
fn signals_reach_the_program() {
    both_ways(|host, lead| {
        let traps = r#"for s in HUP QUIT USR1 USR2; do trap "echo got $s" $s; done"#;
        let worker = r#"sh -c "trap \"sleep 0.3; echo worker done; exit\" TERM; $WORK""#;
        let program = format!("sh -c '{traps}; {worker} & until wait; do :; done'");
        let mut job = host.spawn(&format!("{} --exit --forward-hup -- {program}", lead("b")));
        let (worker, _) = host.program(0);
        for (sent, name) in PASSED_ON {
            job.signal(sent);
            host.wait_for("log", &format!("got {name}"));
        }
        send_signal(worker, Signal::STOP).unwrap();
        host.wait_for("log", &format!("kill -CONT {worker}"));
        assert_eq!(job.end_by(Signal::TERM).code(), Some(143));
        assert!(host.read("log").contains("worker done"));
    });
}

/// systemd's default `KillMode` signals all processes at once, and the script may end before `gms` notices.
#[test]
fn a_worker_outlasts_its_signalled_script() {
    let host = Host::start();
    for (n, trap) in ["", r#"trap "exit 0" TERM;"#].into_iter().enumerate() {
        let program = format!(r#"sh -c '{trap} echo $$ > script; sh -c "$WORK" & wait'"#);
        let _job = host.spawn(&format!("gms lead x{n} --at $GMS_AT --exit -- {program}"));
        let (worker, _) = host.program(n);
        let signalled = Instant::now();
        send_signal(pid(host.read("script").trim()), Signal::TERM).unwrap();
        expect_end(worker);
        // A stall only makes this longer.
        assert!(signalled.elapsed() >= Duration::from_millis(200), "no time for the stop to arrive");
    }
}

#[test]
fn a_failing_candidate_is_reported() {
    let host = Host::start();
    let _failing = host.spawn("gms lead x --at $GMS_AT --priority 1 --preempt-after 100ms -- false");
    let _sound = host.spawn("gms lead x --at $GMS_AT -- sleep 1000");
    expect(&host.member.http, "status", 1, "x has just failed repeatedly on");
}

#[test]
fn a_member_keeps_sighup_to_itself() {
    let host = Host::start();
    let mut job =
        host.spawn(&format!(r#"{} --exit -- sh -c "trap 'exit 7' USR1; $WORK""#, host.lead_as_member("b")));
    host.program(0);
    job.signal(Signal::HUP);
    assert_eq!(job.end_by(Signal::USR1).code(), Some(7));
}

#[test]
#[ignore = "needs the program script"]
fn a_member_shares_the_terminal_in_the_foreground() {
    gms_lab::require(&["script", "-qec", "true", "/dev/null"]);
    let host = Host::start();
    let [behind, ahead] = ["b", "c"].map(|name| host.lead_as_member(name) + " --exit -- head -n 1");
    let mut terminal =
        host.spawn(&format!("script -qec 'set -m; {behind} > behind & wait; {ahead} > ahead' /dev/null"));
    terminal.0.stdin.as_mut().unwrap().write_all(b"yes\n").unwrap();
    assert_eq!(terminal.ended().code(), Some(0));
    assert_eq!([host.read("behind"), host.read("ahead")], ["", "yes\n"]);
}

#[test]
fn a_failing_host_pauses_without_the_role() {
    both_ways(|host, lead| {
        let _failing = host
            .spawn(&format!("{} --priority 1 -- sh -c 'echo $$ $GMS_TOKEN >> starts; exit 3'", lead("b")));
        assert!(host.program(0).1 < host.program(1).1);
        let _sound = host.spawn(&format!("{} -- sh -c 'echo took over; exec sleep 1000'", lead("c")));
        host.wait_for("log", "took over");
    });
}

#[test]
fn mistakes_of_programs_are_named() {
    let host = Host::start();
    for (name, line) in [("dos", "/bin/sh\r"), ("env", "/usr/bin/env sh\r"), ("lost", "/no/sh")] {
        host.write_script(name, &format!("#!{line}\n"));
    }
    for (script, why) in [("./dos", "(CRLF)"), ("./env", "(CRLF)"), ("./lost", r#"interpreter "/no/sh""#)] {
        host.expect(&format!("gms lock x {script}"), 126, why);
        host.expect(&format!("gms lead x --at $GMS_AT -- {script}"), 2, why);
        let member = format!("gms lead x --alone --exit --bind 127.0.0.1:0 --http off --on-event {script}");
        host.expect(&format!("{member} --member-timeout 500ms -- true"), 2, why);
    }
    for command in [&(host.lead_as_member("b") + " --exit"), "gms lock y --stop-timeout 1ms"] {
        host.expect(&format!("{command} -- setsid -f sleep 1000"), 0, "keep it in the foreground");
    }
    let _job = host.spawn("gms lead z --at $GMS_AT --health-cmd ./dos -- true");
    host.wait_for("log", "(CRLF)");
}

#[test]
fn settings_work_in_all_three_places() {
    let host = Host::start();
    let stubborn = r#"-- sh -c 'trap "" TERM; sleep 8; touch survived'"#;
    let lead = format!("gms lead x --at $GMS_AT {stubborn}");
    host.expect(&format!("GMS_EXIT=1 GMS_RUN_TIMEOUT=100ms GMS_STOP_TIMEOUT=1ms {lead}"), 124, "");
    let file = "exit = true\nrun_timeout = '100ms'\nstop_timeout = '1ms'\npriority = -5\n\
                at = 'unix:a.sock'\nnonblock = true\nconflict_exit_code = 7";
    host.write("gms.toml", file);
    host.expect(&lead, 124, "");
    assert!(!host.dir().join("survived").exists());
    host.expect("gms lead x -- true", 2, "name the voters");
    host.expect("unset GMS_AT; gms lock y gms lock y true", 7, "");
    host.expect("GMS_CONFLICT_EXIT_CODE=8 gms lock y gms lock y true", 8, "");
    host.expect("gms lead x --at $GMS_AT --no-retry -- true", 2, "--no-retry needs --schedule");
    host.expect("gms lead x --at $GMS_AT --health-fall 3 -- true", 2, "needs --health-cmd");
}

#[test]
fn a_nested_job_has_its_own_settings() {
    let host = Host::start();
    let outer = "GMS_SCHEDULE='@every 1s' GMS_HEALTH_CMD=true GMS_EXIT=1 gms lead x --at $GMS_AT";
    let program = r#"sh -c 'echo "$GMS_ROLE $GMS_AT [$GMS_SCHEDULE$GMS_HEALTH_CMD$GMS_EXIT]"'"#;
    host.expect(&format!("{outer} -- gms lead y --at $GMS_AT --exit -- {program}"), 0, "y unix:a.sock []");
}

#[test]
fn a_second_signal_leaves_no_floating_address() {
    let host = Host::start();
    let ip = "test $2 = delete || exit 0; kill -TERM $PPID $$; echo dropped";
    for (name, script) in [("ip", ip), ("arping", "test $1 = -h || kill -TERM $MAIN")] {
        host.expect(&format!("echo '#!/bin/sh\n{script}' > {name} && chmod +x {name}"), 0, "");
    }
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/floating-ip.sh");
    let start = format!(r#"sh -c 'MAIN=$$ exec env "$0" address device' '{script}'"#);
    host.expect(&format!("FLOATING_IP_WAIT=0 PATH=.:$PATH {start} || :"), 0, "dropped");
}

/// Starts the recipe. Its `ip` logs its calls, and shows the file `shown` as the device's address.
fn floating_ip(host: &Host, arping: &str) -> String {
    host.write_script("ip", "#!/bin/sh\necho $* >> calls; test \"$1 $2\" != 'address show' || cat shown");
    host.write_script("arping", &format!("#!/bin/sh\n{arping}"));
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/floating-ip.sh");
    format!("env FLOATING_IP_WAIT=0 PATH=\".:$PATH\" '{script}' 192.0.2.7/24 eth0")
}

#[test]
fn the_floating_address_is_never_the_hosts_own() {
    let host = Host::start();
    let script = floating_ip(&host, "echo no such device >&2; exit 1");
    for lifetime in ["forever", "86400sec", "1200sec"] {
        host.write("shown", format!("inet 192.0.2.7/24\n valid_lft {lifetime} preferred_lft {lifetime}"));
        host.expect(&script, 2, "as its own address");
        assert!(!host.read("calls").contains("delete"));
    }
    // This is what a killed script leaves.
    host.write("shown", "inet 192.0.2.7/24\n valid_lft 1sec preferred_lft 1sec");
    host.expect(&script, 1, "no such device");
}

#[test]
fn the_floating_address_works_with_the_other_arping() {
    let host = Host::start();
    host.write("shown", "");
    let arping = "test $1 != -h || exec echo ARPing 2.23, by Thomas Habets; echo $* >> announced; exit 1";
    let _script = host.spawn(&floating_ip(&host, arping));
    wait_until("it announces twice", || host.read("announced").matches("-S 192.0.2.7").count() >= 2);
}

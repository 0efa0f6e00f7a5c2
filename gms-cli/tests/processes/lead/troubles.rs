//! Tests that `gms status` reports faults that only a job's host can see, such as a missing program or a failed
//! mail. Planned waits and stops must raise no alarm.

use super::names::with_own_mounts;
use super::runs::PROGRAM;
use super::*;
use crate::advice::follow;

fn as_member(host: &Host, name: &str) -> Guard {
    host.spawn(&format!("gms cron {name}/tab {}", host.member_flags(name)))
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn turns_that_keep_lapsing_are_a_problem() {
    gms_lab::stalls::expect_pauses();
    both_ways(|host, lead| {
        let job = host.spawn(&format!(r#"{} -- sh -c "$WORK""#, lead("b")));
        for nth in 0..3 {
            let (program, _) = host.program(nth);
            job.signal(Signal::STOP);
            expect_end(program);
            job.signal(Signal::CONT);
        }
        host.wait_text("status", "(its turn lapsed: gms got no CPU time)");
        assert!(!host.wait_text("why x", "its turn lapsed").contains("gave it up"));
        follow(&host.member.http, "turns_lapsing", "CPU limit", || drop(job));
    });
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_host_without_the_program_is_no_standby() {
    let host = Host::start();
    host.expect("mkdir b c; ln -s /bin/true b/private", 0, "");
    // Another PATH stands in for another host's files. The jobs are too many for each to have a detail.
    let idle: String = (0..70).map(|n| format!("@yearly echo {n}\n")).collect();
    let start = |name| {
        let lines = format!("{idle}PATH={}\n# gms: name=x\n@yearly private", host.file(name));
        host.crontab(&format!("{name}/tab"), &lines);
        as_member(&host, name)
    };
    let _lacking = start("c");
    assert!(!host.wait_text("status", "x can't run on c (its program can't be started)").contains("private"));
    let _owner = start("b");
    host.wait_text("why x", "x moved from c to b, because c lacks its program");
    follow(&host.member.http, "program_missing", "gms jobs show x", || {
        host.wait_text("status --without b", "would stop   x\n");
        host.expect("ln -s /bin/true c/private", 0, "");
    });
    host.expect("gms status --without b", 0, "nothing would stop");
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_hundred_jobs_leave_a_host_without_programs() {
    let host = Host::start();
    host.expect("mkdir b c; ln -s /bin/true b/private", 0, "");
    let jobs: String = (0..100).map(|n| format!("# gms: name=x{n}\n@yearly private\n")).collect();
    let start = |name: &str, priority: i32| {
        host.crontab(&format!("{name}/tab"), &format!("PATH={}\n{jobs}", host.file(name)));
        host.spawn(&format!("gms cron {name}/tab --priority {priority} {}", host.member_flags(name)))
    };
    let _hosts = [start("c", 1), start("b", 0)];
    wait_until("b has all jobs, though c is preferred", || {
        let has_moved =
            |role: &&Value| role["owner"] == "b" && role["job"]["problems"][0]["kind"] == "program_missing";
        // An unoptimised member can be too busy to answer meanwhile.
        let answer = host.member.get("/v1/roles");
        answer["roles"].as_array().is_some_and(|roles| roles.iter().filter(has_moved).count() == 100)
    });
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_service_misses_its_program_and_runs_on() {
    let host = Host::start();
    host.expect(r#"printf '#!/bin/sh\neval "$WORK"' > work; chmod +x work"#, 0, "");
    let _job = host.spawn(r#"gms lead x --at $GMS_AT -- sh -c "$PWD/work""#);
    let (program, _) = host.program(0);
    host.expect("chmod -x work", 0, "");
    follow(&host.member.http, "program_missing", "executable", || host.expect("chmod +x work", 0, ""));
    assert!(is_running(program));
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_failing_alarm_is_a_problem() {
    let host = Host::start();
    let at = &host.member.http;
    let lines =
        |hook| host.crontab("b", &format!("# gms: name=x on-failure='{hook}'\n@yearly echo why; false"));
    lines("no-such-notifier");
    host.expect("gms cron b --check", 0, "on-failure will fail, because no-such-notifier is no program");
    let _cron = host.spawn("gms cron b --at $GMS_AT");
    host.wait_text("status", "(there is no program for on-failure)");
    follow(at, "alarm_failing", "repair that command", || lines("test -e mended"));
    host.wait_text("jobs run x --wait", "exited with 1");
    host.wait_text("status", "(its on-failure exited with code 1)");
    follow(at, "alarm_failing", "repair that command", || host.expect("touch mended", 0, ""));
}

#[test]
fn failed_mails_and_event_hooks_are_problems() {
    let host = Host::start();
    host.crontab("b", "MAILTO=ops\n# gms: name=x\n@yearly echo news");
    let cron = host.spawn("gms cron b --sendmail /bin/false --at $GMS_AT");
    host.wait_text("jobs run x --wait", "succeeded");
    host.wait_text("status", "(its sendmail exited with code 1)");
    follow(&host.member.http, "alarm_failing", "reload gms-cron", || cron.signal(Signal::HUP));

    host.expect(r"printf '#!/bin/sh\ntest -e mended || no-such-pager' > hook; chmod +x hook", 0, "");
    let member = host.join("c", &["--on-event", "./hook"]);
    follow(&member.http, "alarm_failing", "the next event", || {
        host.expect("touch mended; gms tag set a=b", 0, "")
    });
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn planned_waiting_is_no_alarm() {
    let host = Host::start();
    let _member = host.join("b", &[]);
    let _jobs = [
        format!("gms lead x --at unix:b.sock --schedule @yearly {PROGRAM}"),
        r#"gms lock y --at unix:b.sock -- sh -c "$WORK""#.into(),
    ]
    .map(|command| host.spawn(&command));
    host.wait_text("jobs", "scheduled");
    host.expect("gms jobs run x", 0, "");
    host.program(1);
    let (mut drain, asked) = (host.spawn("gms drain --wait --at unix:b.sock"), Instant::now());
    host.wait_for("log", "b waits for the run of x and the holder of the lock y");
    wait_until("other work would count as stuck", || asked.elapsed() > T * 4);
    let status = host.wait_text("status", "Note: b waits for the run of x to end");
    assert!(status.contains("holder of the lock y") && !status.contains("stuck"), "{status}");
    ["jobs", "roles", "jobs show x"].iter().for_each(|table| drop(host.wait_text(table, "s so far")));
    host.expect("rm go", 0, "");
    assert!(drain.ended().success());
}

#[test]
fn work_that_ends_as_planned_leaves_health() {
    let host = Host::start();
    let mut service = host.spawn(r#"gms lead web --at $GMS_AT -- sh -c "$WORK""#);
    host.program(0);
    host.expect(&format!("gms lock y true && {} --exit -- true", host.lead_as_member("b")), 0, "");
    host.expect("gms lead once --at $GMS_AT --exit -- true", 0, "");
    service.end_by(Signal::TERM);
    host.wait_text("jobs", "there are no jobs");
    host.wait_text("status", "healthy");
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn runs_and_locks_push_out_no_events() {
    // A turn that lapsed would rightly push the move out.
    let host = Host::with_timeout(2 * T);
    let _events = host.spawn("sh -c 'exec gms events > events'");
    // Only a first line proves that the follower listens.
    let make_news = || host.expect("gms lead w --at $GMS_AT --exit -- true", 0, "");
    until("the follower prints an event", make_news, |_| !host.read("events").is_empty());
    let _job = host.spawn("gms lead x --at $GMS_AT --schedule '@every 1s' -- sh -c 'echo >> runs'");
    wait_until("it has run often", || host.read("runs").len() >= 3);
    host.expect("gms lock y true", 0, "");
    host.once("gms events --last 9 --json", 0, "run_succeeded");
    let last_two = || {
        // On a busy machine, a time is missed or the member pauses. That is news, and takes a line.
        let all = host.once("gms events --last 1000", 0, "x went to a");
        let since = all.lines().skip_while(|line| !line.contains("x went to a"));
        let delays = since.filter(|line| line.contains("missed") || line.contains("stood still")).count();
        host.once(&format!("gms events --last {}", 2 + delays), 0, "")
    };
    let past = until("the move is among the last events", last_two, |it| it.contains("x went to a"));
    let _member = host.join("b", &[]);
    host.wait_for("events", "joined: b");
    for text in [past, host.read("events"), host.expect("gms history --all", 0, "x began")] {
        assert!(!text.contains("(coordinator a)\n") && !text.contains("changed"), "{text}");
    }
}

#[test]
fn status_names_a_wrong_line_and_its_check() {
    let host = Host::start();
    host.expect("mkdir d", 0, "");
    host.crontab("d/app", "# gms: name=x\n@yearly true");
    let _cron = host.spawn("gms cron d --at $GMS_AT");
    host.wait_text("jobs", "scheduled");
    host.crontab("d/app", "# gms: name=x\n61 * * * * true");
    let status = host.wait_text("status", "x does not run: line 4 of d/app is wrong on all hosts.");
    let advice = status.split_once("→ run ").unwrap().1.split_once(" there").unwrap().0;
    host.expect(&format!("cd /; {advice}"), 2, "d/app, line 4");
}

#[test]
#[ignore = "needs user namespaces"]
fn a_zone_under_another_name_is_refused() {
    let host = Host::start();
    host.crontab("b", "0 3 * * * true");
    host.crontab("c", "*/5 * * * * true");
    let script = r#"cp /etc/passwd .; mount -t tmpfs none /etc; cp passwd /etc; mkdir /etc/zoneinfo
        cp "$TZDIR/Europe/Berlin" /etc/zoneinfo/UTC; unset TZ; ln -s /etc/zoneinfo/UTC /etc/localtime
        gms cron c --check && gms cron b --time-zone UTC --check && ! gms cron b --check 2>&1"#;
    with_own_mounts(&host, script, "has the rules of another zone than UTC");
}

#[test]
#[ignore = "needs user namespaces"]
fn a_hosts_zone_in_a_debian_container_is_refused() {
    let host = Host::start();
    host.crontab("b", "0 3 * * * true");
    // The engine's mount follows the link, and so replaces a file of tzdata.
    let script = r#"cp /etc/passwd .; mount -t tmpfs none /etc; cp passwd /etc; mkdir -p /etc/zoneinfo/Etc
        cp "$TZDIR/Europe/Berlin" /etc/zoneinfo/Etc/UTC; ln -s /etc/zoneinfo/Etc/UTC /etc/localtime
        export TZDIR=/etc/zoneinfo TZ=Etc/UTC; gms cron b --check && exit 1
        unset TZ; ! gms cron b --check 2>&1"#;
    with_own_mounts(&host, script, "has the rules of another zone than Etc/UTC");
}

#[test]
#[ignore = "needs user namespaces"]
fn a_corrected_time_zone_takes_effect() {
    let host = Host::start();
    host.crontab("b", "@yearly echo a\n@yearly echo b");
    let _owner = host.spawn("gms cron b --time-zone UTC --at $GMS_AT");
    host.wait_output("jobs", |jobs| jobs.matches("scheduled").count() == 2);
    let script = r#"cp /etc/passwd .; mount -t tmpfs none /etc; cp passwd /etc
        unset TZ; ln -s "$TZDIR/Europe/Berlin" /etc/localtime
        gms cron b --at $GMS_AT & trap 'kill $!' EXIT
        until gms status | grep -q 'time zone is'; do sleep 0.1; done
        test "$(gms status | grep -c "time zone is Europe/Berlin; the others use UTC")" = 1
        ln -sfn "$TZDIR/UTC" /etc/localtime
        until gms status; do sleep 0.1; done"#;
    with_own_mounts(&host, script, "healthy");
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn seeds_that_stop_together_let_a_run_finish() {
    let mut scene = Scene::new(3, &["--member-timeout", "2s"]);
    ["a.sock", "b.sock", "c.sock"].iter().for_each(|socket| scene.add(&[], &["run"], &["--socket", socket]));
    let work = "echo $$ 0 >> starts; until test -e end; do sleep 0.05; done; echo finished > result";
    let mut lead = gms(&["lead", "x", "--at", "unix:a.sock", "--schedule", "@every 1s", "--log", "off"]);
    let _job = Guard(lead.args(["--", "sh", "-c", work]).current_dir(&scene.dir).spawn().unwrap());
    let (program, _) = scene.program(0);
    // The run needs only two seeds, so the third may still be joining.
    for seed in ["a", "b", "c"] {
        stdout(&mut scene.command(&format!("wait --ready --members 3 --at unix:{seed}.sock")));
    }
    scene.members.iter().for_each(|seed| seed.signal(Signal::TERM));
    let asked = Instant::now();
    wait_until("a lease without renewals would have ended", || asked.elapsed() > T * 3 / 2);
    assert!(is_running(program));
    scene.write("end", "");
    scene.wait_for("result", "finished");
    assert!(scene.members.iter_mut().all(|seed| seed.ended().success()));
}

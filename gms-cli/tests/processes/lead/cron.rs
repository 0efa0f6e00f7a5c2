//! Tests that `gms cron` starts each due job as cron would, but on only one host, even across edits and
//! crashes.

use std::collections::BTreeSet;

use super::*;

fn as_client(host: &Host, file: &str) -> Guard {
    host.spawn(&format!("gms cron {file} --crontab-name all --at $GMS_AT"))
}

fn as_member(host: &Host, file: &str) -> Guard {
    host.spawn(&format!("gms cron {file} --crontab-name all {}", host.member_flags(file)))
}

#[test]
fn each_time_runs_on_one_host() {
    // On a busy machine, an unoptimised member with 40 jobs can stand still for longer than the usual timeout.
    let host = Host::with_timeout(T * 5);
    let job = |name| format!("# gms: name={name}\n@every 1s echo $GMS_SCHEDULED_AT $GMS_ROLE >> runs\n");
    let names = (0..40).map(|n| format!("j{n}"));
    // More jobs than may wait for news at the member.
    let idle: String = names.skip(3).map(|name| format!("@yearly echo {name}\n")).collect();
    ["b", "c", "d"].iter().for_each(|file| host.crontab(file, &(["x", "y", "z"].map(job).concat() + &idle)));
    let mut hosts = [as_member(&host, "b"), as_client(&host, "c"), as_client(&host, "d")];
    let count = |name| host.read("runs").lines().filter(|line| line.ends_with(name)).count();
    wait_until("each job has run three times", || ["x", "y", "z"].into_iter().all(|name| count(name) >= 3));
    let runs = host.read("runs");
    assert_eq!(runs.lines().collect::<BTreeSet<_>>().len(), runs.lines().count(), "{runs}");
    host.wait_text("status", "healthy");
    hosts.iter().for_each(|cron| cron.signal(Signal::TERM));
    assert!(hosts.iter_mut().all(|cron| cron.ended().success()));
}

#[test]
fn an_edit_lets_runs_finish_and_a_bad_one_changes_nothing() {
    // One run must last through three edits. With the usual timeout, a busy machine lets its lease lapse.
    let host = Host::with_timeout(T * 5 / 2);
    let kept = |word| format!("# gms: name=kept\n@every 1s echo {word} >> words");
    let first = format!("{}\n@every 1s {WORK}; echo finished >> ends", kept("one"));
    ["b", "c"].iter().for_each(|file| host.crontab(file, &first));
    let _hosts = [as_member(&host, "b"), as_client(&host, "c")];
    let (program, _) = host.program(0);
    host.wait_for("words", "one");
    wait_until("both have read it", || host.read("log").matches("of the crontab is in force").count() >= 2);

    // With the same times, the new line would count as an edit of the old one, and wait for its run.
    let second = format!("{}\n@every 2s touch new", kept("two"));
    host.crontab("b", &second);
    host.wait_output("status", |it| {
        it.contains("all differs: b changed it ") && it.contains("the older one")
    });
    host.crontab("c", &format!("{second}\n61 * * * * true"));
    host.wait_for("log", "c, line 6: the minute field");
    host.wait_text("status", "(line 6 is wrong)");
    host.wait_for("log", "stays in force");
    host.crontab("c", &second);
    host.wait_for("words", "two");
    host.wait_for("log", "it has lost its results");
    wait_until("the new job has run", || host.dir().join("new").exists());
    host.wait_output("status", |status| !status.contains("The crontab") && !status.contains("differs"));

    assert!(is_running(program) && !host.read("log").contains("kept: the job is no longer in the crontab"));
    fs::remove_file(host.dir().join("go")).unwrap();
    host.wait_for("ends", "finished");
    until("the old job is forgotten", || host.once("gms roles", 0, "kept"), |it| !it.contains("echo-"));
    assert_eq!(host.read("starts").lines().count(), 1);
}

//= docs/protocol.md#sc-19
#[test]
#[ignore = "slow, so .ci/run runs it"]
fn an_edit_of_an_unnamed_line_runs_no_time_twice() {
    side_by_side(["1s", "2s"], edit_host_by_host);
}

/// Gives a line another command, and the period `every`.
fn edit_host_by_host(every: &str) {
    let host = Host::start();
    let line = |every, word| format!("@every {every} echo $GMS_SCHEDULED_AT {word} >> runs");
    ["b", "c", "d"].iter().for_each(|file| host.crontab(file, &line("1s", "old")));
    let _hosts = [as_member(&host, "b"), as_client(&host, "c"), as_client(&host, "d")];
    let reloads = || host.read("log").matches("of the crontab is in force").count();
    let wait_for_runs = |count| {
        let before = host.read("runs").lines().count();
        wait_until("the job runs on", || host.read("runs").lines().count() >= before + count);
    };
    wait_until("all have read it", || reloads() == 3);
    wait_for_runs(2);
    // A new job skips its first 1.25 T.
    for (edits, file, runs) in [(1, "c", 8), (2, "b", 2)] {
        host.crontab(file, &line(every, "new"));
        wait_until("it has read the edit", || reloads() == 3 + edits);
        wait_for_runs(runs);
    }
    host.wait_for("runs", "new");
    let runs = host.read("runs");
    let times: BTreeSet<_> = runs.lines().filter_map(|line| line.split(' ').next()).collect();
    assert_eq!(times.len(), runs.lines().count(), "{runs}");
}

//= docs/protocol.md#sc-19
#[test]
fn a_repair_of_an_unnamed_line_keeps_its_pause() {
    side_by_side([as_member, as_client], |start| {
        let host = Host::start();
        let lines = |word, file| format!("@every 1s echo {word} >> runs\n@every 2s : > {file}");
        let name_of = |stem: &str| {
            let names = host.expect("gms cron --check b", 0, stem);
            names.split_whitespace().find(|word| word.starts_with(stem)).unwrap().to_owned()
        };
        host.crontab("b", &lines("old", 1));
        let _cron = start(&host, "b");
        host.wait_for("runs", "old");
        wait_until("the other line has run", || host.dir().join("1").exists());
        for stem in ["echo-", "job-"] {
            host.expect(&format!("gms jobs pause {}", name_of(stem)), 0, "");
        }
        host.crontab("b", &lines("new", 2));
        // Nothing says that two lines without a known program are one.
        wait_until("the other line runs again", || host.dir().join("2").exists());
        let name = name_of("echo-");
        host.wait_text(&format!("jobs show {name}"), "paused");
        assert!(!host.read("runs").contains("new"));
        host.expect(&format!("gms jobs resume {name}"), 0, "");
        host.wait_for("runs", "new");
    });
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_killed_gms_cron_leaves_no_overlap() {
    side_by_side([as_member, as_client], |start| {
        let host = Host::start();
        // The old run outlives SIGTERM, and the new one notes whether it is still there.
        let job =
            |n| format!("@every 1s exec 9> lock{n}; flock -n 9 || touch overlap; trap '' TERM; {WORK}\n");
        ["b", "c"].iter().for_each(|file| host.crontab(file, &[1, 2].map(job).concat()));
        let first = start(&host, "b");
        let old = [0, 1].map(|nth| host.program(nth).0);
        let _second = start(&host, "c");
        first.signal(Signal::KILL);
        host.program(3);
        assert!(!old.into_iter().any(is_running) && !host.dir().join("overlap").exists());
    });
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn the_death_of_one_runs_guardians_spares_the_other_runs() {
    let host = Host::start();
    let job = |name| {
        format!("# gms: name={name}\n@every 1s echo $$ $PPID > {name}.new; mv -n {name}.new {name}; {WORK}\n")
    };
    host.crontab("b", &["x", "y"].map(job).concat());
    let _cron = as_client(&host, "b");
    host.program(1);
    let [x, y] = ["x", "y"].map(|name| host.read(name).split_whitespace().map(pid).collect::<Vec<_>>());
    let outer = host.expect(&format!("sed -n 's/^PPid://p' /proc/{}/status", x[1]), 0, "");
    [pid(outer.trim()), x[1]].into_iter().for_each(|guardian| drop(send_signal(guardian, Signal::KILL)));
    expect_end(x[0]);
    host.program(2);
    assert!(is_running(y[0]));
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn idle_jobs_have_no_processes() {
    let host = Host::start();
    host.crontab("b", "@yearly a\n@every 1s touch ran");
    let cron = as_client(&host, "b");
    wait_until("a job has run", || host.dir().join("ran").exists());
    host.write("b", "");
    host.wait_for("log", "b is empty");
    host.crontab("b", "@yearly a");
    host.wait_for("log", "no longer in the crontab");
    // An edit lets the last run of the removed job finish.
    wait_until("no guardian is left", || only_child(cron.pid()).is_none());
}

#[test]
fn a_job_starts_as_under_cron() {
    starts_as_under_cron(stdout(Command::new("id").arg("-un")).trim());
}

#[test]
#[ignore = "needs root"]
fn another_users_job_starts_as_under_cron() {
    gms_lab::require(&["setpriv", "--reuid=65534", "true"]);
    starts_as_under_cron("nobody");
}

#[test]
fn bash_runs_a_line_and_its_hook() {
    let host = Host::start();
    let lines = r#"# gms: on-failure='code=$GMS_EXIT_CODE; if ((code)); then echo $code > code; fi'
@every 1s sh -c 'exit 7' &>/dev/null
@every 1s echo "$0" 'a\tb' '&>' > echoed
@every 1s [ "$(echo up)" == up ] && echo equal > compared
@every 1s sh ids session"#;
    host.write("ids", "cut -d ' ' -f 1,6 /proc/$$/stat > $1");
    host.crontab("b", lines);
    let _cron = host.spawn("gms cron b --at $GMS_AT");
    host.wait_for("code", "7");
    host.wait_for("compared", "equal");
    host.wait_for("echoed", &host.expect(r#"/bin/sh -c 'echo "$0" "$1" "&>"' /bin/sh 'a\tb'"#, 0, ""));
    // The line's last command must lead its session only if it does so in the system's `sh`.
    let leads = |ids: &str| words(ids)[0] == words(ids)[1];
    host.expect("setsid -w /bin/sh -c 'sh ids by-hand'", 0, "");
    let ids = until("the line has run", || host.read("session"), |ids| ids.ends_with('\n'));
    assert_eq!(leads(&ids), leads(&host.read("by-hand")));
}

#[test]
fn bash_runs_the_command_of_a_unit() {
    let host = Host::start();
    host.expect("gms lead x --at $GMS_AT --exit -- /bin/sh -c 'rc=7; if ((rc)); then exit 7; fi'", 7, "");
    host.expect("gms lock y -c '(exit 7) &>/dev/null'", 7, "");
    let _follower = host.spawn("gms members --watch -- /bin/sh -c 'cat &> list'");
    host.wait_for("list", "127.0.0.1");
}

fn starts_as_under_cron(user: &str) {
    let host = Host::start();
    let command =
        r#"(id -un; id -G; pwd; echo "$LOGNAME $PATH $0 [$A] [$WORK]"; cat) > new; mv new seen%100\%%end"#;
    host.crontab("b", &format!("SHELL=/bin/bash\nA = ' a $B'\n@every 1s {user} {command}"));
    host.expect("chmod 644 b; chmod 777 .", 0, "");
    let _cron = host.spawn("gms cron b --system --at $GMS_AT");
    host.wait_for("seen", "end");
    let (groups, home) = (host.expect(&format!("id -G {user}"), 0, ""), host.dir().display());
    let expected = format!("{user}\n{groups}{home}\n{user} /usr/bin:/bin /bin/bash [ a $B] []\n100%\nend\n");
    assert_eq!(host.read("seen"), expected);
    host.expect("chmod 666 b; gms cron b --system --at $GMS_AT", 2, "may write it");
}

#[test]
fn check_shows_names_and_times() {
    let dir = tempfile::tempdir().unwrap();
    let mut check = dir.command("cron crontab --check --after 2027-03-27T12:00Z --time-zone Europe/Berlin");
    dir.write("crontab", b"# caf\xe9\r\n# gms: name=backup\r\n30 2 * * * ./backup");
    let rows =
        "3     backup  Sun 2027-03-28 03:00:00 CEST  ./backup\n              Mon 2027-03-29 02:30:00 CEST\n";
    says(&mut check, 0, rows);
    dir.write("crontab", "@reboot a\n@daily b\n* * * c");
    assert_has(&says(&mut check, 2, ""), &["line 1: ", "line 3: "]);
}

#[test]
fn output_goes_to_mailto() {
    let host = Host::start();
    let sendmail = r#"cd "${0%/*}"; (echo "$*"; cat) > $$; mv $$ "$BOX""#;
    host.write_script("sendmail", &format!("#!/bin/sh\n{sendmail}"));
    host.crontab(
        "b",
        "BOX=unwanted\n@every 1s echo to nobody\nMAILTO=ops@example.org\nMAILFROM=cron@example.org\n\
         @every 1s true\n@every 1s -n echo fine\nBOX=mail\n@every 2s -n echo out; echo err >&2; exit 3",
    );
    let mut cron = host.spawn("gms cron b --at $GMS_AT --sendmail ./sendmail");
    host.wait_for("mail", "; exit 3\n\nout\nerr\n");
    let mail = host.read("mail");
    assert!(mail.starts_with("-i -t -f cron@example.org\n"), "{mail}");
    assert_has(&mail, &["\nTo: ops@example.org\n", "\nSubject: Cron <"]);
    fs::remove_file(host.dir().join("mail")).unwrap();
    host.wait_for("mail", "err");
    assert!(cron.end_by(Signal::TERM).success());
    assert_eq!(host.read("unwanted"), "");
}

#[test]
fn a_comment_asks_for_retries_and_a_notice() {
    let host = Host::start();
    let notice = r#"on-failure='echo "$GMS_JOB $GMS_ATTEMPT $A $(cat)" >> notices'"#;
    let options = format!("# gms: name=x retries=1 retry-delay=1ms {notice}");
    host.crontab("b", &format!("A=set\n{options}\n@every 3s echo said; false"));
    let _cron = as_client(&host, "b");
    host.wait_for("notices", "x 2 set said");
}

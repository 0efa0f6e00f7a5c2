//! `gms cron` with folders, several files and wrong lines.

use super::*;

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn each_file_of_a_folder_stands_alone() {
    let host = Host::start();
    let line = "@every 1s echo \"[$APP]\" $GMS_ROLE >> runs";
    host.crontab("d/one", &format!("APP=1\n{line}"));
    host.crontab("d/two", &format!("0 25 * * * true\n{line}"));
    for file in ["d/x.cron", "d/x.dpkg-old", "d/sub/x", "d/writable"] {
        host.crontab(file, "@every 1s echo ran > wrong");
    }
    host.expect("chmod 666 d/writable; mkfifo d/y; gms cron d --check", 2, "d/two, line 3");
    let _cron = host.spawn("gms cron d --at $GMS_AT");
    host.wait_for("runs", "[1] one.echo-");
    host.wait_for("runs", "[] two.echo-");
    host.wait_for("log", "d/x.cron is ignored");
    host.wait_text("status", "4 files, such as d/two: line 3");

    host.expect("rm d/writable d/y d/x.cron", 0, "");
    host.crontab("d/two", line);
    host.crontab("d/new", line);
    host.wait_for("runs", "[] new.echo-");
    host.wait_text("status", "healthy");
    assert!(host.read("wrong").is_empty() && !host.read("log").contains("dpkg-old"));
}

#[test]
fn status_names_an_ignored_file_with_jobs() {
    let host = Host::start();
    for file in ["d/app", "d/app.dpkg-old", "d/app.bak.2", "d/app.20261231", "d/db.origin"] {
        host.crontab(file, "@daily true");
    }
    host.crontab("d/README.md", "These run on one host.");
    host.expect("gms cron d --check", 0, "d/db.origin is ignored");
    let _cron = host.spawn("gms cron d --at $GMS_AT");
    host.wait_text("status", "(d/db.origin: its jobs are ignored");
    host.expect("mv d/db.origin d/db", 0, "");
    host.wait_text("status", "healthy");
}

#[test]
fn an_unused_path_gets_no_warning() {
    let host = Host::start();
    ["b", "d/app"].iter().for_each(|file| host.crontab(file, "@daily true"));
    host.expect("mkdir e; TZ=UTC gms cron b e --keep-going --check", 0, "are correct");
    host.expect("TZ=UTC gms cron c d --keep-going --check", 0, "is correct");
    host.expect("gms cron c e --keep-going --check", 0, "failed mount");
    let _cron = host.spawn("gms cron b d --keep-going --at $GMS_AT");
    host.wait_for("log", "in force");
    host.expect("rm d/app", 0, "");
    host.wait_for("log", "d has lost its content");
}

/// Returns a prefix for commands, whose directory of users then always answers with `name` and this user's numbers.
fn directory(host: &Host, name: &str) -> String {
    let answer = format!(r"printf '{name}:x:'$(id -u):$(id -g)':Ren\351:/:/bin/sh\n'");
    host.crontab(&format!("{name}/getent"), &answer);
    host.expect(&format!("sed -i '1i #!/bin/sh' {name}/getent; chmod +x {name}/getent"), 0, "");
    format!(r#"env "PATH=$PWD/{name}:$PATH""#)
}

#[test]
fn a_directory_may_spell_a_name_differently() {
    let host = Host::start();
    let env = directory(&host, "app@corp.example");
    host.crontab("b", "@daily app true");
    host.expect(&format!("{env} gms cron b --system --check --json"), 0, r#""user":"app@corp.example""#);
    host.write("c.toml", "operators = 'admins'");
    host.expect(&format!("{env} gms config check c.toml"), 0, "is correct");
}

#[test]
fn one_line_of_two_users_shows_in_status() {
    let host = Host::start();
    let start = |user: &str| {
        let env = directory(&host, user);
        host.crontab(&format!("{user}/crontab"), "@daily ./backup");
        host.spawn(&format!("{env} gms cron {user}/crontab --at $GMS_AT"))
    };
    // The first has no name for its user, which may be either of the others.
    let _all = ["1000", "ann", "bob"].map(start);
    crate::advice::follow(&host.member.http, "job_clash", "its own name", || {
        host.wait_output("status", |it| it.contains("ann on ") && it.contains("bob on "));
        host.crontab("bob/crontab", "# gms: name=bobs\n@daily ./backup");
    });
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_passing_mistake_is_tried_again() {
    let host = Host::start();
    let shell = host.file("late");
    host.crontab("b", &format!("@every 1s echo one >> runs\nSHELL={shell}\n@every 1s echo two >> runs"));
    host.expect("gms cron b --at $GMS_AT", 2, "b, line 5");
    host.expect("gms cron b --check --keep-going", 2, "b, line 5");
    host.expect("gms cron b d --at $GMS_AT", 2, "d can't be used");
    let _cron = host.spawn("gms cron b d --keep-going --at $GMS_AT");
    host.wait_for("runs", "one");
    host.wait_text("status", "b: line 5 is wrong");
    host.expect("ln -s /bin/sh late", 0, "");
    host.wait_for("runs", "two");
    host.wait_text("status", "healthy");
    host.crontab("d/new", "@every 1s echo three >> runs");
    host.wait_for("runs", "three");
}

#[test]
fn files_share_their_names_and_their_limit() {
    let host = Host::start();
    ["b", "c"].iter().for_each(|file| host.crontab(file, "@daily true"));
    host.expect("gms cron b c --check", 2, "c, line 3: b, line 3 has the name");
    ["d/a", "d/b"].iter().for_each(|file| host.crontab(file, &"@every 1h true\n".repeat(501)));
    host.expect("gms cron d --check", 2, "d/b, line 502: all files together");
}

#[test]
fn check_warns_of_what_was_not_meant() {
    let host = Host::start();
    let check = |lines: &str, text| {
        host.crontab("b", lines);
        host.expect("TZ=UTC gms cron b --check", 0, text);
    };
    for (lines, warning) in [
        ("@daily sleep $((RANDOM % 30))", "first %"),
        ("@daily git log --format=%h", "first %"),
        ("@daily echo 'a", "not closed"),
        ("@daily some-user ./work", "add --system"),
        ("@daily /no/such/program", "can't be run"),
        ("@daily cd / && run-parts /etc/cron.daily", "every host needs"),
        ("* 3 * * * true", "every minute"),
        ("0 3 1-7 * mon true", "also on every"),
        ("HOME=/no/such/folder\n@daily true", "starts in /"),
        ("TZ=Europe/Berlim", "no time zone"),
        ("MAIL_TO=ops", "own variables"),
    ] {
        check(lines, warning);
    }
    check(
        "@daily echo 'a&b' \\& >&2 && ./a 2>&1 # R&D's\n@daily ./a & ./b & wait\n@daily sh -c 'A=b rake'",
        "is correct",
    );
    check("@daily ./work >log 2>&1 &", "is correct");
    host.expect("TZ=Europe/Berlim gms cron b --check", 0, "knows no zone TZ=Europe/Berlim");
}

#[test]
#[ignore = "needs root"]
fn root_distrusts_the_files_of_other_users() {
    gms_lab::require(&["setpriv", "--reuid=65534", "true"]);
    let host = Host::start();
    ["b", "d/c"].iter().for_each(|file| host.crontab(file, "@daily true"));
    host.expect("chown 65534 b d/c", 0, "");
    host.crontab("e/f", "@daily true");
    host.expect("chown 65534 e", 0, "");
    let _cron = host.spawn("gms cron b d e --at $GMS_AT");
    for path in ["b", "d/c", "e"] {
        host.wait_for("log", &format!("{path} can't be used as a crontab: it belongs to"));
    }
}

#[test]
#[ignore = "needs root"]
fn the_log_has_the_complaints_of_hooks() {
    gms_lab::require(&["setpriv", "--reuid=65534", "true"]);
    let host = Host::start();
    let hook = "echo $GMS_EVENT $A $(id -un) >&2; false";
    host.expect(&format!("printf '#!/bin/sh\\n{hook}' > sendmail; chmod 755 . sendmail"), 0, "");
    let job = "@every 1s nobody echo a; false";
    host.crontab("b", &format!("MAILTO=ops\nA=as\n# gms: on-failure='{hook}'\n{job}"));
    let _cron = host.spawn("gms cron b --system --sendmail ./sendmail --at $GMS_AT");
    host.wait_for("log", "sendmail said: mail as nobody");
    host.wait_for("log", "on-failure said: run_failed as nobody");
}

use std::time::Duration;

use super::*;

fn read(text: &str, has_users: bool) -> Crontab {
    Crontab::parse(
        text,
        &Format { has_users, zone: Ok(TimeZone::UTC), options: JobOptions::default(), name_in_folder: None },
    )
}

#[track_caller]
fn jobs(text: &str) -> Vec<Entry> {
    let crontab = read(text, false);
    assert_eq!(crontab.mistakes, [], "{text}");
    crontab.entries
}

fn names(text: &str) -> Vec<String> {
    jobs(text).into_iter().map(|entry| entry.name).collect()
}

#[test]
fn a_name_shows_no_part_of_a_value() {
    for (command, stem) in [
        ("PGPASSWORD='7&horse' psql", "psql"),
        (r"PGPASSWORD=7\&horse psql", "psql"),
        (r#"cd /srv && A="7 horse" psql"#, "psql"),
        ("env 'PGPASSWORD=7 horse' psql", "job"),
        (r#"export "PGPASSWORD=7;horse"; psql"#, "psql"),
        (r#"sh -c "A='7 horse' psql""#, "job"),
        ("A=$(echo horse) psql", "psql"),
        (r#"GIT_SSH_COMMAND="ssh -i keys/horse" git pull"#, "git"),
        (r"DAY=$(date -d horse +\%F); report $DAY", "report"),
    ] {
        let name = names(&format!("@daily {command}")).remove(0);
        assert_eq!(name.rsplit_once('-').unwrap().0, stem, "{command}");
    }
}

#[test]
fn other_values_keep_their_derived_names() {
    for command in [
        "PGPASSWORD=horse backup",
        "PGPASSWORD='7&8' backup",
        "sh -c 'DIR=/srv/backup backup'",
        "bash -lc 'A=b; cd /srv && backup'",
        "bash -c -l 'ENV=production backup x'",
        "sh -ce 'A=1 backup'",
        "DIR=/srv/backup '/opt/backup'",
        "backup --password='7&horse'",
        "$PHP backup.php https://example.org/horse",
        "$PHP -f /srv/backup.php",
        "$PYTHON -m backup",
        "flock -n $LOCK -c 'backup'",
    ] {
        assert!(names(&format!("@daily {command}"))[0].starts_with("backup-"), "{command}");
    }
}

#[test]
fn a_name_that_shows_an_argument_draws_a_warning() {
    let variables = "GET=/usr/bin/curl -s\nRUN=/usr/bin/php8.2 -q\nLOCK=/run/a.lock\nLIMIT=5m\nBIN=/opt";
    for (command, warns) in [
        ("$GET https://example.org/horse", true),
        ("cd /srv && nice \"${GET}\" https://example.org/horse", true),
        (". ./env; $REDIS -a horse save", true),
        ("$RUN backup.php horse", false),
        ("$PYTHON -m jobs.backup horse", false),
        ("flock -n $LOCK timeout $LIMIT $BIN/backup $GET", false),
        ("backup && $GET https://example.org/horse", false),
        ("$BACKUP", false),
    ] {
        let doubts = |options| read(&format!("{variables}\n{options}\n@daily {command}"), false).doubts;
        assert_eq!(doubts("").iter().any(|it| it.text.contains("if it is a secret")), warns, "{command}");
        assert_eq!(doubts("# gms: name=x"), [], "{command}");
    }
}

#[test]
fn times_have_the_forms_of_real_crontabs() {
    for (line, expected) in [
        ("  05\t03 * *  *\tx", "05 03 * * * UTC"),
        ("-0 3 * * * x", "0 3 * * * UTC"),
        ("0 3 * January Monday-Friday x", "0 3 * 1 1-5 UTC"),
        ("@DAILY x", "0 0 * * * UTC"),
        ("@every 1h 30m x", "@every 1h 30m"),
        ("7~7 3~3 * * * x", "7 3 * * * UTC"),
        ("CRON_TZ=Asia/Tokyo\n0 3 * * * x", "0 3 * * * Asia/Tokyo"),
        ("CRON_TZ=Asia/Tokyo\nCRON_TZ=\n0 3 * * * x", "0 3 * * * UTC"),
    ] {
        let entry = jobs(line).remove(0);
        assert_eq!((entry.schedule.text().as_str(), entry.command.as_str()), (expected, "x"), "{line}");
    }
    let minute = |n| jobs(&format!("10~12 * * * * job {n}"))[0].schedule.text()[..2].to_owned();
    assert!((0..40).map(minute).collect::<BTreeSet<_>>().iter().eq(["10", "11", "12"]));
}

#[test]
fn a_percent_sign_begins_the_input() {
    for (text, command, input) in [
        (r"date +\%F # today ", "date +%F # today", ""),
        (r"mail joe%Joe,%%100\% \n\\%", "mail joe", "Joe,\n\n100% \\n\\%\n"),
        (r"echo a\\b\c%d", r"echo a\b\c", "d\n"),
        ("A=b cat%", "A=b cat", ""),
    ] {
        let entry = jobs(&format!("* * * * * {text}")).remove(0);
        assert_eq!((entry.command.as_str(), entry.input.as_str()), (command, input));
    }
}

#[test]
fn variables_hold_for_the_lines_below() {
    let entries = jobs("A = one two \n@daily x\nA=' b '\n\"C\"=\"\"\nD=$A=1\n@daily y");
    let all = |entry: &Entry| {
        entry.variables.iter().map(|(name, value)| format!("{name}={value};")).collect::<String>()
    };
    assert_eq!([all(&entries[0]), all(&entries[1])], ["A=one two;", "A= b ;C=;D=$A=1;"]);
}

#[test]
fn a_system_crontab_names_users() {
    let entry = read("17 * * * * root\t-n cd / && x", true).entries.remove(0);
    assert_eq!((entry.user.as_deref(), entry.command.as_str()), (Some("root"), "cd / && x"));
    assert!(entry.mails_only_failures);
    assert!(read("@daily /bin/x y", true).mistakes[0].text.contains("is no user"));
    assert!(read("@daily backup", true).mistakes[0].text.contains("command is missing"));
}

#[test]
fn a_variable_that_is_switched_off_is_no_option() {
    assert_eq!(names("#GMS_HOME=/opt\n# gms=on\n# gms name=a\n@daily x"), ["a"]);
}

#[test]
fn a_comment_belongs_to_the_next_job_only() {
    let entries = jobs(
        "# gms: name=a, run_timeout='1h 5m'\n# why\n#GMS no-retry=yes\n@daily x\n@daily y\n\
         # gms: name=off\n#0 3 * * * z\n@daily w",
    );
    assert_eq!(entries.iter().map(|entry| entry.is_named).collect::<Vec<_>>(), [true, false, false]);
    let options = &entries[0].options;
    assert_eq!((options.run_timeout, options.no_retry), (Some(Duration::from_mins(65)), Some(true)));
    assert_eq!(entries[1].options, JobOptions::default());
}

/// Other hosts may run another release, so these names must stay as they are.
#[test]
fn derived_names_are_stable() {
    for (command, name) in [
        ("/usr/local/bin/backup.sh --all >/dev/null 2>&1", "backup-95d7d9"),
        ("cd /srv/app && nice -n 19 /usr/bin/php8.2 artisan schedule:run", "artisan-24f675"),
        ("test -x /usr/sbin/anacron || { cd / && run-parts /etc/cron.daily; }", "run-parts-c930c9"),
        ("A=1 flock -n /tmp/x.lock bash -lc 'sync_all now'", "sync_all-3870bd"),
        ("python3 -m src.jobs.pulse", "pulse-94a596"),
        ("/opt/备份", "job-168929"),
    ] {
        assert_eq!(names(&format!("@daily {command}")), [name]);
    }
}

#[test]
fn names_survive_a_new_order_and_new_times() {
    let [one, other] =
        ["0 1 * * * a\n0 2 * * * a\n0 3 * * * b", "@hourly b \n0 2 * * * a\n0 1 * * * a"].map(names);
    assert!(one.iter().eq(other.iter().rev()) && one[1] == format!("{}-2", one[0]), "{one:?} {other:?}");
    assert_ne!(names("@daily a"), names("@daily a -v"));
}

#[test]
fn the_version_changes_with_the_jobs() {
    let version = |text| read(text, false).version();
    assert_eq!(version("@daily a\n@hourly b"), version("# note\n0  * * * * b\n@daily a\n"));
    let named =
        ["@daily a", "@hourly a", "@daily b", "A=1\n@daily a", "@daily a%b", "# gms: no-retry\n@daily a"];
    let versions = named.map(|text| read(&format!("# gms: name=x\n{text}"), false).version());
    assert_eq!(BTreeSet::from(versions).len(), named.len());
}

#[test]
fn a_mistake_has_its_line_and_a_remedy() {
    for (text, line, remedy) in [
        ("\n@reboot x", 2, "use gms lead"),
        ("61 * * * * x", 1, "the minute field"),
        ("0 3 * * /bin/x", 1, "the day of week field"),
        ("0 3 * * *", 1, "command is missing"),
        ("0 0 3 * * * x", 1, "more than 5 times"),
        ("0 0 3 * * MON-FRI x", 1, "more than 5 times"),
        ("0 3 * * * root x", 1, "add --system"),
        ("0\u{a0}3 * * * x y", 1, "non-ASCII"),
        ("9~3 * * * * x", 1, "the minute field"),
        ("@every 5M x", 1, "months"),
        ("export A=b", 1, "remove \"export\""),
        ("A=\"b\" # c", 1, "end with its quote"),
        ("CRON_TZ=Europe/Berlim", 1, "unknown time zone"),
        ("CRON_TZ=UTC 0 3 * * * x", 1, "a line of its own"),
        ("\x1b[32m# note", 1, "colour code"),
        ("run this", 1, "no job and no variable"),
        ("# caf\u{fffd}\n@daily caf\u{fffd}", 2, "UTF-8"),
        ("# gms: name=caf\u{fffd}\n@daily x", 1, "UTF-8"),
        ("# gms: nmae=a\n@daily x", 1, "no option \"nmae\""),
        ("# gms: run-timeout=30M\n@daily x", 1, "months"),
        ("# gms: name=\n@daily x", 1, "name=NAME"),
        ("# gms: name='a\n@daily x", 1, "not closed"),
        ("# gms: name=a\n\n@daily x", 1, "directly above"),
        ("# gms: name=a\n# gms: name=b\n@daily x", 2, "name twice"),
        ("# gms: name=a\n@daily x\n# gms: name=a\n@daily y", 4, "line 2 has the name"),
        (&"@daily x\n".repeat(JOBS_MAX + 1), JOBS_MAX + 1, "at most 1000"),
        (&"0 0 31 2 * x\n".repeat(5 * JOBS_MAX), JOBS_MAX + 1, "at most 1000"),
    ] {
        let mistakes = read(text, false).mistakes;
        assert!(
            matches!(&mistakes[..], [it] if it.line == line && it.text.contains(remedy)),
            "{text}: {mistakes:?}"
        );
    }
}

#[test]
fn what_cron_reads_in_a_surprising_way_gets_a_warning() {
    for (text, doubt) in [
        ("*/90 * * * * x", "@every 90m"),
        ("0 0 31 2 * x", "never comes"),
        ("@daily x > $(date +%F)", r"write \%"),
        ("PATH=$PATH:/opt", "expands neither"),
        ("A=b # c", "follows the #"),
        ("TZ=Asia/Tokyo\n@daily x\n@daily y", "set CRON_TZ"),
        ("@daily cat%a ", "part of the input"),
        ("\x1b[32mA=b", "colour code"),
        ("RANDOM_DELAY=5", "0~30"),
        ("@daily x # gms: name=a", "line above"),
    ] {
        let Crontab { mistakes, doubts, .. } = read(text, false);
        assert!(
            mistakes.is_empty() && matches!(&doubts[..], [it] if it.text.contains(doubt)),
            "{text}: {doubts:?}"
        );
    }
    assert_eq!(read("TZ=UTC\nMAILTO=$USER@a\n*/60 */24 * * * mail \"it's\" a%b", false).doubts, []);
}

#[test]
fn any_percent_that_cuts_arguments_is_doubted() {
    let is_doubted = |command| {
        read(&format!("@daily {command}"), false).doubts.iter().any(|it| it.text.contains("first %"))
    };
    for cut in [
        "prune --keep 80% --dry-run",
        "prune --keep 80%",
        "find /srv -printf %p",
        "rsync a%b dest",
        "cat /tmp/a%b",
        "df | grep 9.% | mail root",
        "mail -s disk%full root",
        "mysql db -e select%x",
    ] {
        assert!(is_doubted(cut), "{cut}");
    }
    for meant in [r"prune 80\%", "prune # keeps 80% free", "cd / && mail -s 'a b' joe%Joe,%%hello", "cat%"] {
        assert!(!is_doubted(meant), "{meant}");
    }
}

#[test]
fn a_job_that_may_have_lost_its_name_is_doubted() {
    let doubted = |text| read(text, false).doubts.iter().map(|doubt| doubt.line).collect::<Vec<_>>();
    assert_eq!(doubted("# gms: name=a\n#0 3 * * * old\n0 3 * * * new\n@daily other"), [3]);
    assert_eq!(doubted("@daily x\n@hourly x").len(), 1);
    for text in [
        "# gms: name=a\n#0 3 * * * old\n\n0 3 * * * new",
        "# gms: name=a\n#0 3 * * * old\n# gms: name=b\n0 3 * * * new",
        "@daily x\n# gms: name=a\n@hourly x",
    ] {
        assert!(doubted(text).is_empty(), "{text}");
    }
}

#[test]
fn a_mistake_stops_only_its_own_jobs() {
    for (text, left) in [
        ("@daily a\n0 25 * * * x\nnonsense\n@daily b", "ab"),
        ("# gms: retries=many\n@daily x\n@daily b", "b"),
        ("# gms: name=x\n@daily caf\u{fffd}\n@daily b", "b"),
        ("# gms: name=a\n@daily a\n# gms: name=a\n@daily x", "a"),
        ("@daily a\nCRON_TZ=Berlim\n@daily x\nCRON_TZ=UTC\n@daily b", "ab"),
        ("# gms: name=a\n\n@daily x\n@daily b", "b"),
        ("# gms: name=a\nnonsense\n@daily x\n@daily b", "b"),
        ("# gms: name=x\n\n# gms: name=a\n@daily a\n@daily b", "ab"),
        ("DIR: /tmp\nset TO=/tmp\n@daily x $DIR\n@daily x ${TO}\n@daily b $HOME", "b"),
        ("CRON_TZ Asia/Tokyo\n@daily x", ""),
        ("export DIR=/tmp\n@daily x", ""),
        ("DIR=caf\u{fffd}\n@daily x", ""),
        ("MAILTO='ops\nCRON_TZ=UTC 0 3 * * * x\n0 25 * * * A=1 x\n@daily b", "b"),
    ] {
        let Crontab { entries, mistakes, .. } = read(text, false);
        assert_eq!(entries.iter().map(|entry| &entry.name[..1]).collect::<String>(), left, "{text}");
        assert!(!mistakes.is_empty(), "{text}");
    }
}

/// These must stay as they are, too.
#[test]
fn names_in_a_folder_show_no_value() {
    let name = |file: &str, command: &str| {
        let (options, name_in_folder) = (JobOptions::default(), Some(file.into()));
        let format = Format { has_users: false, zone: Ok(TimeZone::UTC), options, name_in_folder };
        Crontab::parse(&format!("@daily {command}"), &format).entries.remove(0).name
    };
    assert_eq!(name("db", "PGPASSWORD='x9&MadeUpOne' pg_dump"), "db.pg_dump-759588");
    for (command, start) in [
        (r#"export A="é\";secret"; B=$(cat /run/secret) C=a\ secret ./sync.sh"#, "db.sync-"),
        ("cd /srv 2>&1 && sudo -u app nice -n 19 python3 -m jobs.pulse", "db.pulse-"),
        ("$TOOL secret", "db.job-"),
        ("sh -c 'A=\"a secret\" x'", "db.job-"),
    ] {
        assert!(name("db", command).starts_with(start), "{command}: {}", name("db", command));
    }
    let [one, other] = [70, 71].map(|length| name(&"f".repeat(length), &"x".repeat(70)));
    assert!(one != other && gms_core::member::is_name(&format!("{one}-{JOBS_MAX}")), "{one}");
}

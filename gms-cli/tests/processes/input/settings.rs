//! What `gms config check` finds.

use super::*;

#[test]
fn a_member_refuses_what_check_refuses() {
    let folder = Folder::new();
    let replica = format!("join = 'any:{}'\ntrust_dns = 0", free_addr());
    let quic = "transport = 'quic'\ninsecure = true";
    for (text, cure) in [
        ("name = ['a', 'b']", "line 1: name is a list: write one text"),
        ("cluster = true", "cluster is a boolean"),
        ("member_timeout = '2s'\nmember-timeout = '3s'", "are the same setting: remove one"),
        ("http_cert = 'a.pem'", "set both http_cert and http_key"),
        (&format!("{quic}\ntls_cert = 'a.pem'"), "set all of tls_cert"),
        (&format!("{quic}\ntls_key = 'a.key'\ntls_ca = 'ca.pem'"), "set all of tls_cert"),
        ("member_health_fall = 3", "set member_health_cmd"),
        (&replica, "write off, or 0s"),
        ("history_file = 'off'", "write ./off"),
        ("state_dir = false", "write ./false"),
        ("trace = 0", "write ./0"),
        ("socket = 'none'", "write ./none"),
    ] {
        folder.write("gms.toml", text);
        folder.says("config check", 2, cure);
        folder.says(RUN, 2, cure);
    }
}

#[test]
fn a_key_wins_over_insecure() {
    let folder = Folder::new();
    folder.write("gms.toml", "key = 'gms.key'\ninsecure = true");
    folder.says("config check", 2, "insecure has no effect");
    folder.member("").wait_log("insecure has no effect");
}

#[test]
fn a_schedule_that_would_run_at_other_times_is_refused() {
    let folder = Folder::new();
    // Without --join, a job with good settings ends before it opens a port.
    let accepted = "name the voters";
    for (schedule, variable, zone, said) in [
        ("*/90 * * * *", "A", "", "write \"@every 90m\""),
        ("@daily", "TZ", "", "set --time-zone"),
        ("0 * * * mon", "CRON_TZ", "", "set --time-zone"),
        ("@daily", "TZ", "UTC", accepted),
        ("*/5 * * * *", "TZ", "", accepted),
        ("@hourly", "TZ", "", accepted),
        ("@every 1d", "TZ", "", accepted),
        ("CRON_TZ=Europe/Berlin @daily", "TZ", "UTC", accepted),
    ] {
        let check = |command: &mut Command| match said == accepted {
            true => says(command, 0, "is correct"),
            false => says(command, 2, said),
        };
        let zone_line = if zone.is_empty() { String::new() } else { format!("time_zone = '{zone}'") };
        folder.write("gms.toml", format!("schedule = '{schedule}'\n{zone_line}"));
        let output = says(folder.command("lead x -- true").env(variable, "Asia/Tokyo"), 2, said);
        assert!(!output.contains("warning"), "{output}");
        check(folder.command("config check").env(variable, "Asia/Tokyo"));
        let job =
            format!("COMMAND=true\nGMS_SCHEDULE='{schedule}'\n{variable}=Asia/Tokyo\nGMS_TIME_ZONE={zone}");
        folder.write("job.conf", job);
        check(&mut folder.command("config check job.conf"));
    }
    folder.says("lead x --time-zone UTC -- true", 2, "--time-zone has no effect");
    folder.write("gms.toml", "schedule = 'CRON_TZ=Etc/GMT @daily'");
    folder.says("lead x --time-zone UTC -- true", 2, accepted);
    // India's hours begin at half past.
    folder.write("gms.toml", "");
    says(folder.command("lead x --schedule @hourly -- true").env("TZ", "Asia/Kolkata"), 2, "set --time-zone");
}

#[test]
fn a_zone_that_moves_no_time_is_accepted() {
    let folder = Folder::new();
    for (schedule, zone) in [
        ("@daily", "GMT0"),
        ("@daily", "utc"),
        ("@daily", ":/usr/share/zoneinfo/Etc/UTC"),
        ("0 */1 * * *", "Europe/Berlin"),
        ("0 0-23 */1 * *", "Europe/Berlin"),
        ("*/10 * * * *", "Asia/Kolkata"),
        ("0,15,30,45 * * * *", "No/Where"),
    ] {
        folder.write("job.conf", format!("COMMAND=true\nGMS_SCHEDULE='{schedule}'\nTZ={zone}"));
        folder.says("config check job.conf", 0, "is correct");
    }
    // In winter, London has the times of UTC.
    folder.write("job.conf", "COMMAND=true\nGMS_SCHEDULE=@daily\nTZ=Europe/London");
    folder.says("config check job.conf", 2, "set --time-zone");
}

#[test]
fn a_comment_that_systemd_would_keep_is_refused() {
    let folder = Folder::new();
    folder.write("job.conf", "COMMAND='backup --all' # nightly\n");
    folder.says(
        "config check job.conf",
        2,
        "line 1: systemd makes the # and what follows a part of the value",
    );
}

#[test]
fn a_check_that_systemd_would_lose_is_refused() {
    let folder = Folder::new();
    folder.write("job.conf", "COMMAND=work \\\nGMS_HEALTH_CMD=false");
    folder.says("config check job.conf", 2, "line 2: systemd takes this for a part");
}

#[test]
fn check_warns_of_remote_seeds_without_a_key() {
    let folder = Folder::new();
    folder.write("gms.toml", "join = ['192.0.2.1']");
    folder.says("config check", 0, "without a key or a certificate");
}

#[test]
fn check_and_doctor_advise_three_voters() {
    let folder = Folder::new();
    folder.write("gms.toml", "key = 'gms.key'");
    for command in ["config check", "doctor --config gms.toml --bind 0.0.0.0:0 --http off"] {
        let output = folder.command(command).output().unwrap();
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(words(&said).join(" ").contains("list the three voters in --join"), "{said}");
    }
}

#[test]
fn check_opens_every_named_file() {
    let folder = Folder::new();
    let udp = "key=gms.key http_secret=token http_cert=a.pem http_key=a.key http_ca=ca.pem on_event=sh token_file=token history_file=new trace=new";
    for (files, transport) in [(udp, "udp"), ("tls_cert=a.pem tls_key=a.key tls_ca=ca.pem", "quic")] {
        let lines: Vec<String> = files.split(' ').map(|line| line.replace('=', " = '") + "'\n").collect();
        let correct = format!("transport = '{transport}'\nvoters = 1\n{}", lines.concat());
        folder.write("gms.toml", &correct);
        assert_eq!(folder.says("config check", 0, ""), "gms.toml is correct\n");
        for line in &lines {
            folder.write("gms.toml", correct.replace(line, &line.replace("= '", "= 'absent/")));
            folder.says("config check", 2, "absent/");
            folder.says("config check --skip-files", 0, "");
        }
    }
    assert!(!folder.dir().join("new").exists());
    folder.write("gms.toml", "state_dir = 'token'");
    folder.says("config check", 2, "not a directory");
    folder.write("gms.toml", "state_dir = '.'");
    folder.write("seeds", "edited");
    folder.says("config check", 2, "damaged");
}

#[test]
fn check_covers_the_settings_of_jobs() {
    let folder = Folder::new();
    folder.write("gms.toml", "stop_timeout = '1s'\nschedule = '@daily'\npriority = -1\nno_retry = true");
    folder.says("config check", 0, "");
    folder.says("config show", 0, "@daily");
    folder.member("").wait_event("joined");
    for (text, mistake) in [
        ("schedule = 'often'", "invalid value 'often'"),
        ("publish = ''", "an address has 1 to"),
        ("health_cmd = ['test', '-e']", "is a list"),
    ] {
        folder.write("gms.toml", text);
        folder.says("config check", 2, mistake);
    }
}

#[test]
fn an_empty_variable_leaves_its_setting_usable() {
    let folder = Folder::new();
    folder.write("gms.toml", "member_timeout = '1ms'");
    for (command, code) in [(RUN, 2), ("config show", 0)] {
        says(folder.command(command).env("GMS_MEMBER_TIMEOUT", ""), code, " 1ms");
    }
}

#[test]
fn a_misspelt_variable_is_refused() {
    let folder = Folder::new();
    for line in ["lead x --at unix:absent -- true", "config check"] {
        says(folder.command(line).env("GMS_SCHEDUEL", "1"), 2, "did you mean GMS_SCHEDULE?");
        says(folder.command(line).env("GMS_TIMEZONE", "UTC"), 2, "did you mean GMS_TIME_ZONE?");
    }
    // This command has no schedule.
    says(folder.command("keygen").env("GMS_SCHEDUEL", "1"), 0, "");
    let warnings =
        |names: &[&str]| streams(folder.command("config init").envs(names.iter().map(|name| (name, "1")))).2;
    let given_to_programs =
        words("GMS_ROLE GMS_TOKEN GMS_MEMBER_TIMEOUT_MS GMS_ATTEMPT GMS_SCHEDULED_AT GMS_EVENT GMS_CHECK");
    assert_eq!(warnings(&given_to_programs) + &warnings(&["GMS_PORT", "GMS_HTTP_PORT", "GMS_VERIFIERS"]), "");
    says(folder.command("config init").env("GMS_BIN", "/usr/bin/gms"), 0, "");
}

#[test]
fn a_script_keeps_its_own_service_variable() {
    let folder = Folder::new();
    let member = Member::spawn("a", folder.command(RUN).env("GMS_SERVICE", "web"));
    member.wait_log("GMS_SERVICE defines no service");
    let lead =
        "lead x --alone --bind 127.0.0.1:0 --http off --member-timeout 1s --exit -- printenv GMS_SERVICE";
    says(folder.command(lead).env("GMS_SERVICE", "my-shop"), 0, "my-shop\n");
}

#[test]
fn a_retired_password_variable_stops_each_command() {
    let folder = Folder::new();
    let client = format!("--at unix:{}", folder.dir().join("none.sock").display());
    for line in [RUN.into(), format!("tag set zone=a {client}"), "config show".into()] {
        says(folder.command(&line).env("GMS_HTTP_TOKEN", "token"), 2, "rename it to GMS_HTTP_SECRET");
    }
    says(folder.command(RUN).args(["--http-token", "token"]), 2, "unexpected argument '--http-token'");
    folder.write("web.env", "COMMAND=true\nGMS_HTTP_TOKEN=token\n");
    folder.says("config check web.env", 2, "line 2: GMS_HTTP_TOKEN is retired");
}

#[test]
fn both_password_variables_may_be_set() {
    let folder = Folder::new();
    let variables = [("GMS_HTTP_TOKEN", "missing"), ("GMS_HTTP_SECRET", "token")];
    let mut member = Member::spawn("a", folder.command(RUN).envs(variables));
    member.wait_event("joined");
    assert_eq!(member.http("POST /v1/leave", "").0, 401);
}

#[test]
fn a_member_refuses_to_leave_at_quorum_loss() {
    let folder = Folder::new();
    says(folder.command(RUN).env("GMS_QUORUM_LOSS", "leave"), 2, "run the work with `gms lead`");
    says(folder.command(RUN).args(["--quorum-loss", "leave"]), 2, "unexpected argument '--quorum-loss'");
    Member::spawn("a", folder.command(RUN).env("GMS_QUORUM_LOSS", "wait")).wait_event("joined");
}

#[test]
fn variables_of_kubernetes_services_are_no_mistakes() {
    let folder = Folder::new();
    let mut command = folder.command("config init");
    for service in ["GMS", "GMS_HTTP", "GMS_TLS"] {
        command.env(format!("{service}_PORT"), "tcp://127.0.0.1:80");
        for suffix in words("SERVICE_HOST SERVICE_PORT SERVICE_PORT_HTTP PORT_80_TCP PORT_80_TCP_ADDR") {
            command.env(format!("{service}_{suffix}"), "80");
        }
    }
    assert_eq!(streams(&mut command).2, "");
}

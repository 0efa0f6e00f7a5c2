//! Tests that `gms cron` takes harmless lines, and that each does what it does under `/bin/sh`.

use super::*;

/// One command in each line, as a crontab has it.
const LINES: &str = include_str!("cron_lines.txt");

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn harmless_lines_give_what_they_give_by_hand() {
    // On a busy machine, an unoptimised member with this many jobs can stand still for seconds.
    let host = Host::with_timeout(T * 2);
    host.write("data", "one\ntwo\ntwo\n");
    host.write("state", "up\n");
    host.write("profile", "FROM_PROFILE=yes\n");
    host.write_script("script", "#!/bin/sh\necho \"$# $2\"");
    host.expect("mkdir dir; touch dir/a.log", 0, "");
    let lines: String = LINES.lines().map(|line| format!("@yearly {line}\n")).collect();
    host.crontab("b", &format!("PRINT=echo\n{lines}"));

    let checked: Value = stdout(&mut host.command("cron b --check --json")).parse().unwrap();
    let jobs = checked["jobs"].as_array().unwrap();
    assert!(jobs.len() == LINES.lines().count() && jobs.len() >= 60);
    let _cron = host.spawn("gms cron b --at $GMS_AT");
    host.wait_output("jobs", |table| table.matches("scheduled").count() == jobs.len());
    let all: Vec<_> = LINES.lines().zip(jobs).collect();
    // A few at a time, because each run starts several processes.
    for batch in all.chunks(6) {
        for (_, job) in batch {
            let (status, answer) = host.member.http(&format!("POST {}/run", route(job)), "");
            assert_eq!(status, 202, "{answer}");
        }
        for (line, job) in batch {
            let name = job["name"].as_str().unwrap();
            assert!(!["horse", "deploy", "secret"].iter().any(|it| name.contains(it)), "{name}");
            let expected = by_hand(&host, line, job["user"].as_str().unwrap());
            assert_eq!(result(&host, job), expected, "{line}");
        }
    }
}

fn route(job: &Value) -> String {
    format!("/v1/roles/{}", job["name"].as_str().unwrap())
}

/// Waits for the job's run, and returns its exit code and output.
fn result(host: &Host, job: &Value) -> (i32, String) {
    let first_run = || host.member.get(&format!("{}/runs", route(job)))["runs"][0].clone();
    let run = until(&format!("{} has run", job["name"]), first_run, |run| run["exit_code"].is_i64());
    let request = json!({ "member": run["member"], "id": run["id"] }).to_string();
    let (_, answer) = host.member.http(&format!("POST {}/output", route(job)), &request);
    (run["exit_code"].as_i64().unwrap().try_into().unwrap(), answer["output"].as_str().unwrap().into())
}

/// Runs a line with cron's variables and its rule for `%`. Returns the exit code, and all output.
fn by_hand(host: &Host, line: &str, user: &str) -> (i32, String) {
    let mut parts = line.replace(r"\%", "\0").split('%').map(|it| it.replace('\0', "%")).collect::<Vec<_>>();
    let command = parts.remove(0);
    parts.pop_if(|last| last.is_empty());
    host.write("input", parts.iter().map(|line| format!("{line}\n")).collect::<String>());
    let home = format!("HOME={}", host.dir().display());
    let variables =
        ["-i", &home, &format!("LOGNAME={user}"), "PATH=/usr/bin:/bin", "SHELL=/bin/sh", "PRINT=echo"];
    let mut shell = build("env", &variables);
    shell.args(["/bin/sh", "-c", r#"exec /bin/sh -c "$0" <input 2>&1"#, &command]);
    let (code, output, _) = streams(shell.current_dir(host.dir()));
    (code, output)
}

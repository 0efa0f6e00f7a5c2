//! Every kind of file: saved in other ways, too large, endless or damaged.

use super::*;

const QUIC: &str = "--transport quic --tls-ca ca.pem --tls-cert a.pem --tls-key a.key";
const HTTPS: &str = "--http-cert web.pem --http-key web.key --http-secret secret";

#[test]
fn files_are_read_as_editors_save_them() {
    let editors: [fn(&str) -> Vec<u8>; 3] = [
        |text| format!("\u{feff}{}", text.replace('\n', "\r\n")).into(),
        |text| format!("\n  {}", text.replace('\n', " \n\t")).into(),
        |text| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
    ];
    for save in editors {
        let folder = Folder::new();
        folder.says("certs member web --host 127.0.0.1", 0, "");
        folder.write("secret", "swordfish\n");
        folder.write("gms.toml", "name = \"é\"\n");
        let token: u64 = folder.read("token").trim().parse().unwrap();
        let printed = || {
            ["diagram a.jsonl", "simulate --scenario scenario.toml --print-scenario"]
                .map(|line| folder.says(line, 0, ""))
        };
        let before = printed();
        let names =
            "gms.key token secret gms.toml ca.pem ca.key a.pem a.key web.pem web.key a.jsonl scenario.toml";
        for name in words(names) {
            folder.write(name, save(&folder.read(name)));
        }
        assert_eq!(printed(), before);
        folder.says("certs member new", 0, "");
        let mut member = folder.member(&format!("--key gms.key --token-file token {HTTPS}"));
        assert!(member.wait_event("joined")["token"].as_u64().unwrap() > token);
        let write = format!("tag set a=1 --at https://{} --http-ca ca.pem --http-secret secret", member.http);
        folder.says(&write, 0, "tags of é");
        folder.member(QUIC).wait_event("joined");
    }
}

/// Runs the shell's `script` with 512 MiB of memory and 20 s of CPU time. `$0` is the program.
fn capped(folder: &Folder, script: &str) -> Command {
    let mut command = build("sh", &["-c", &format!("ulimit -d 524288 && ulimit -t 20 && {script}")]);
    command.arg(gms(&[]).get_program()).current_dir(&folder.0);
    command
}

#[test]
fn huge_and_endless_files_are_refused() {
    let folder = Folder::new();
    let quic = |file| format!("{RUN} {}", QUIC.replace(file, "FILE"));
    let readers = [
        (format!("{RUN} --key FILE"), 2, "64 KiB"),
        (format!("{RUN} --token-file FILE"), 2, "64 KiB"),
        (format!("{RUN} --config FILE"), 2, "16 MiB"),
        (format!("{RUN} --http-secret FILE"), 2, "16 MiB"),
        (format!("{RUN} --http-cert FILE --http-key a.key"), 2, "16 MiB"),
        (format!("{RUN} --http-cert a.pem --http-key FILE"), 2, "16 MiB"),
        (format!("{RUN} --history-file FILE"), 1, "16 MiB"),
        (quic("ca.pem"), 2, "1 MiB"),
        (quic("a.key"), 2, "1 MiB"),
        ("view --at https://127.0.0.1:1 --http-ca FILE".into(), 2, "16 MiB"),
        ("simulate --scenario FILE".into(), 2, "16 MiB"),
        ("diagram FILE".into(), 2, "is no trace"),
    ];
    fs::File::create(folder.file("huge")).unwrap().set_len(3 << 30).unwrap();
    says(&mut capped(&folder, "mkfifo fifo && mkdir dir"), 0, "");
    // Side by side, because several wait for the pipe's writer.
    side_by_side(readers, |(line, code, limit)| {
        for file in ["huge", "/dev/zero", "fifo", "dir"] {
            let script = format!("exec \"$0\" {}", line.replace("FILE", file));
            let said = says(&mut capped(&folder, &script), code, file);
            let causes = [limit, "plain file", "nobody writes", "is a directory", "is a folder"];
            assert!(causes.iter().any(|cause| said.contains(cause)), "{line}: {said}");
        }
    });
}

#[test]
fn costly_content_gets_a_short_refusal() {
    let folder = Folder::new();
    let (config, scenario) = ("config check", "simulate --scenario");
    let fault = "[[fault]]\nat = '1s'\ndo = 'crash'\nhosts = '0-65535'\n";
    for (command, content, cause) in [
        (config, format!("{} = 1", "k".repeat(8 << 20)), "line 1: the settings are larger than 1 MiB"),
        (config, format!("tag = ['''\n#''',{}]", "[],".repeat(5 << 20)), "line 2: the settings are larger"),
        (config, format!("{} = 1", "k".repeat(1 << 19)), "there is no setting"),
        (config, format!("profile = '{}'", "k".repeat(1 << 19)), "possible values"),
        (config, format!("name = '{}'", "k".repeat(1 << 19)), "1 to 64 bytes"),
        (config, format!("member_health_cmd = '{}'", "k".repeat(200_000)), "128 KiB"),
        (config, format!("COMMAND={}", "k".repeat(200_000)), "128 KiB"),
        (scenario, format!("{} = 1", "k".repeat(1 << 19)), "unknown key"),
        (scenario, fault.repeat(1000), "more than 1000000 hosts"),
    ] {
        folder.write("big", content);
        let said = says(&mut capped(&folder, &format!("exec \"$0\" {command} big")), 2, cause);
        assert!(said.len() < 1500, "{said:.2000}");
    }
}

#[test]
fn an_unread_pipe_is_refused() {
    let folder = Folder::new();
    says(&mut capped(&folder, "mkfifo a.svg"), 0, "");
    let writers = [
        (format!("{RUN} --trace a.svg"), 1),
        ("simulate --trace a.svg".into(), 2),
        ("diagram a.jsonl --out a.svg".into(), 1),
    ];
    side_by_side(writers, |(line, code)| drop(folder.says(&line, code, "a pipe that nobody reads")));
}

#[test]
fn an_endless_time_zone_is_ignored() {
    let folder = Folder::new();
    folder.write("tab", "0 3 * * * true\n");
    says(&mut capped(&folder, "TZ=/dev/zero exec \"$0\" cron tab --check"), 0, "knows no zone TZ=/dev/zero");
}

#[test]
fn files_may_lie_in_a_new_state_directory() {
    let folder = Folder::new();
    folder.write("new.toml", "state_dir = 'new/s'\nhistory_file = 'new/s/history'");
    folder.says("config check new.toml", 0, "is correct");
    folder.member("--state-dir new/s --history-file new/s/history").wait_event("joined");
}

#[test]
fn pipes_and_long_comments_still_work() {
    let folder = Folder::new();
    folder.write("long", format!("# {}\nname = 'last'", "x".repeat(2 << 20)));
    says(&mut capped(&folder, "cat long | \"$0\" config show /dev/stdin"), 0, " last ");
    let piped = says(&mut capped(&folder, "cat a.jsonl | \"$0\" diagram /dev/stdin"), 0, "");
    assert_eq!(piped, folder.says("diagram a.jsonl", 0, ""));
    folder.member("--history-file /dev/null").wait_event("joined");
}

#[test]
fn a_line_appended_to_utf16_does_not_vanish() {
    let folder = Folder::new();
    for order in [u16::to_le_bytes, u16::to_be_bytes] {
        let saved: Vec<u8> = "\u{feff}@daily true\r\n# the end".encode_utf16().flat_map(order).collect();
        folder.write("crontab", &saved);
        folder.says("cron --check crontab", 0, "true-");
        for appended in ["@daily date\n", "\n@daily date\n"] {
            folder.write("crontab", [&saved, appended.as_bytes()].concat());
            folder.says("cron --check crontab", 2, "save it as UTF-8");
        }
    }
}

#[test]
fn damage_changes_no_name() {
    let folder = Folder::new();
    // Half a surrogate pair stands for each `§`.
    let damaged = |text: &str| -> Vec<u8> {
        let units = "\u{feff}".encode_utf16().chain(text.encode_utf16());
        units.map(|unit| if unit == 0xa7 { 0xd83e } else { unit }).flat_map(u16::to_le_bytes).collect()
    };
    folder.write("bad.toml", damaged("\nname = 'caf§'\n"));
    folder.says("config show bad.toml", 2, "(line 2 is not UTF-16LE text): save it as UTF-8");

    let trace = folder.read("a.jsonl").replacen("\"me\":\"", "\"me\":\"§", 1);
    let latin1 = trace.chars().map(|c| u8::try_from(c).unwrap_or(b'?')).collect();
    for bytes in [damaged(&trace), latin1] {
        folder.write("bad.jsonl", bytes);
        folder.says("diagram bad.jsonl", 0, "skipped line 1, which is unreadable");
    }
}

#[test]
fn a_trace_keeps_a_name_with_a_replacement_character() {
    let folder = Folder::new();
    folder.write("odd.jsonl", folder.read("a.jsonl").replace("\"me\":\"", "\"me\":\"\u{fffd}"));
    folder.says("diagram odd.jsonl", 0, "\u{fffd}");
}

#[test]
fn damaged_lines_are_reported_and_the_rest_kept() {
    let folder = Folder::new();
    let whole = folder.says("diagram a.jsonl", 0, "");
    for name in ["a.jsonl", "history.jsonl"] {
        let damage = format!("\n\n{{\"at\n{}\n", "\0".repeat(17 << 20));
        folder.write(name, format!("\u{feff}{}", folder.read(name).replacen('\n', &damage, 1)));
    }
    let report = "skipped 2 unreadable lines, starting with line 3";
    let drawn = folder.says("diagram a.jsonl", 0, report);
    assert_eq!(drawn.replace(&format!("a.jsonl: {report}.\n"), ""), whole);

    let member = folder.member("--history-file history.jsonl");
    member.wait_log(report);
    let stored: Value = serde_json::from_str(&folder.read("answers.json")).unwrap();
    let history = member.get("/v1/history");
    for (at, view) in stored["/v1/history"]["views"].as_array().unwrap().iter().enumerate() {
        assert_eq!(history["views"][at]["at"], view["at"]);
    }
}

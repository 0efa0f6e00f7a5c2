//! Which ends of an `--on-event` program are problems, and which are only notes. And which signals reach hooks.

use super::*;
use crate::advice::follow;

/// Starts a member whose hook pages for no event, as long as the program `filter` works.
fn with_hook(host: &Host) -> Member {
    host.expect(r"printf '#!/bin/sh\ngrep -q no_such_event' > filter; chmod +x filter", 0, "");
    host.expect(r"printf '#!/bin/sh\n./filter && echo page' > hook; chmod +x hook", 0, "");
    host.join("c", &["--on-event", "./hook"])
}

fn wait_for_note(member: &Member, is_wanted: bool) {
    member.wait_answer("GET /v1/status", |status| {
        let has_note = status["notes"].to_string().contains("--on-event exited with code 1.");
        status["health"] == "healthy" && has_note == is_wanted
    });
}

#[test]
fn a_filtering_hook_is_only_a_note() {
    let host = Host::start();
    let member = with_hook(&host);
    wait_for_note(&member, true);
    wait_for_note(&host.member, false);
    host.expect("ln -sf /bin/true filter; gms tag set a=b", 0, "");
    wait_for_note(&member, false);
}

#[test]
fn a_hook_that_cannot_start_is_a_problem() {
    let host = Host::start();
    let member = with_hook(&host);
    for (damage, repair) in [
        ("mv hook away", "mv away hook"),
        ("mv filter away", "mv away filter"),
        ("chmod -x filter", "chmod +x filter"),
    ] {
        wait_for_note(&member, true);
        host.expect(&format!("{damage}; gms tag set hook=broken"), 0, "");
        follow(&host.member.http, "alarm_failing", "the next event", || {
            host.expect(&format!("{repair}; gms tag set hook=mended"), 0, "")
        });
    }
}

#[test]
fn a_hook_that_kills_its_group_spares_gms() {
    let host = Host::start();
    host.crontab("tab", "MAILTO=ops\n@every 1s echo output");
    let commands = [
        format!("gms run {} --on-event ./hook", host.member_flags("b")),
        "gms members --watch --resync 100ms -- ./hook".into(),
        "gms cron tab --at $GMS_AT --sendmail ./hook".into(),
    ];
    // A signal would have reached `gms` before the line is written.
    host.write_script("hook", &format!("#!/bin/sh\ntrap '' TERM; kill 0; echo >> {}", host.file("runs")));
    for command in commands {
        host.write("runs", "");
        host.write("log", "");
        let mut gms = host.spawn(&command);
        wait_until("the hook has run three times", || host.read("runs").lines().count() >= 3);
        assert!(gms.0.try_wait().unwrap().is_none(), "{command}");
        assert!(!host.read("log").contains("leaving; another signal"), "{command}");
        gms.end_by(Signal::TERM);
    }
}

#[test]
#[ignore = "needs the program script"]
fn a_hook_has_the_terminal() {
    gms_lab::require(&["script", "-qec", "true", "/dev/null"]);
    side_by_side([true, false], |is_member| {
        let host = Host::start();
        // `gms` kills a hook as it ends. It can't find this orphan, so only the terminal can tell it.
        host.write("listen", format!("trap 'echo INT >> got; exit' INT; trap '' HUP; GMS_TOKEN=0; {WORK}"));
        let ask = "read line < /dev/tty; echo $line >> got; (env --default-signal sh listen &)";
        host.write_script("ask", &format!("#!/bin/sh\n{ask}; echo > orphaned; sleep 1000"));
        let command = if is_member {
            format!("gms run {} --on-event ./ask", host.member_flags("b"))
        } else {
            "gms members --watch -- ./ask".into()
        };
        let mut terminal = host.spawn(&format!("script -qec 'exec {command}' /dev/null"));
        let mut keys = terminal.0.stdin.take().unwrap();
        keys.write_all(b"yes\n").unwrap();
        host.program(0);
        host.wait_for("orphaned", "\n");
        keys.write_all(b"\x03").unwrap();
        host.wait_for("got", "yes\nINT\n");
        assert_eq!(terminal.ended().code(), Some(0));
    });
}

#[test]
fn the_end_of_a_run_spares_a_hook() {
    assert_spared("");
}

#[test]
fn the_end_of_a_run_spares_a_hooks_orphan() {
    assert_spared("&");
}

/// Kills a run's outer guardian beside a hook whose command ends with `suffix`.
fn assert_spared(suffix: &str) {
    let host = Host::start();
    // Neither its age nor its environment tells this hook from the program.
    let work = "echo $$ > pid; while test -e go; do sleep 1; done";
    host.write_script(
        "hook",
        &format!(
            "#!/bin/sh\ntest -e starts && mkdir once || exit 0; exec env -i /bin/sh -c '{work}' {suffix}"
        ),
    );
    let lead = host.spawn(&format!(r#"{} --on-event ./hook -- sh -c "$WORK""#, host.lead_as_member("b")));
    host.program(0);
    host.expect("gms tag set a=b", 0, "");
    host.wait_for("pid", "\n");
    let hook = pid(host.read("pid").trim());
    let [_, outer, _] = guardians(&lead);
    send_signal(outer, Signal::KILL).unwrap();
    host.program(1);
    assert!(is_running(hook));
}

//! A program gets from `gms` what it would get from a shell, and `gms` can stop it whatever it does with that.

use super::*;

#[test]
fn the_program_may_start_a_session() {
    both_ways(|host, lead| {
        host.expect(&format!("{} --exit -- setsid sh -c 'exit 3'", lead("b")), 3, "");
        host.expect("gms lock a -- setsid sh -c 'exit 3'", 3, "");
    });
}

#[test]
#[ignore = "needs root"]
fn real_time_priority_keeps_the_nice_value() {
    gms_lab::require(&["chrt", "--rr", "10", "true"]);
    both_ways(|host, lead| {
        let flags = "--realtime --exit --health-cmd 'nice > check'";
        host.expect(&format!("nice -n 40 {} {flags} -- sh -c 'echo is $(nice)'", lead("b")), 0, "is 19");
        assert_eq!(host.read("check"), "19\n");
    });
}

/// Copies `gms` to where a user without processes can run it. Returns the start of a command as that user.
fn as_user(host: &Host, user: u32) -> String {
    let setpriv = format!("setpriv --reuid={user} --regid={user} --clear-groups");
    gms_lab::require(&["sh", "-c", &format!("{setpriv} true")]);
    host.chmod(".", 0o777);
    host.expect(r#"cp "$(command -v gms)" . && chmod 777 a.sock"#, 0, "");
    setpriv
}

#[test]
#[ignore = "needs root"]
fn file_capabilities_hide_no_variable() {
    let host = Host::start();
    let user = as_user(&host, 65532);
    gms_lab::require(&["setcap", "cap_sys_nice+ep", &host.file("gms")]);
    let program = "sh -c 'echo $TMPDIR $LD_LIBRARY_PATH $(grep CapEff /proc/self/status)'";
    let command = format!("TMPDIR=/a LD_LIBRARY_PATH=/b {user} ./gms lock x -- {program}");
    host.expect(&command, 0, "/a /b CapEff: 0000000000000000");
}

#[test]
#[ignore = "needs root"]
fn stopping_needs_no_new_task() {
    let host = Host::start();
    let user = as_user(&host, 65531);
    // From here on, `gms` can start no thread either.
    let program = r#"sh -c 'read _ _ _ outer _ < /proc/$PPID/stat; read _ _ _ gms _ < /proc/$outer/stat
                            prlimit --pid $gms --nproc=1; exec sleep 1000'"#;
    let lead = format!("{user} ./gms lead x --at $GMS_AT --exit --run-timeout 1s -- {program}");
    let said = host.expect(&lead, 124, "");
    assert!(!said.contains("panicked"), "{said}");
}

#[test]
#[ignore = "needs root"]
fn a_lookup_without_a_new_task_is_no_panic() {
    let host = Host::start();
    let user = as_user(&host, 65530);
    let members = format!("{user} prlimit --nproc=1 ./gms members --at localhost:1");
    host.expect(&members, 1, "no thread can be started");
}

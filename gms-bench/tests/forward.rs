//! Checks how `gms-bench` finds `gms-trials`. The tests of that package run the commands of both.

use std::process::Command;

const PROGRAM: &str = env!("CARGO_BIN_EXE_gms-bench");

#[test]
fn moved_commands_are_forwarded_or_built() {
    // Unlike a symbolic link, a copy moves the folder in which the program looks.
    let dir = tempfile::tempdir().unwrap();
    let bench = dir.path().join("gms-bench");
    std::fs::copy(PROGRAM, &bench).unwrap();
    let check = |line: &str, cargo: Option<&str>, code: i32, text: &str| {
        let mut command = Command::new(&bench);
        command.args(line.split(' ')).env_clear().env("PATH", dir.path());
        let run = command.envs(cargo.map(|it| ("CARGO", it))).output().unwrap();
        let said = String::from_utf8([run.stdout, run.stderr].concat()).unwrap();
        assert!(run.status.code() == Some(code) && said.contains(text), "{line}: {}: {said}", run.status);
    };
    check("nemesis", None, 1, "put it on the PATH, or use a gms-trials in the folder");
    check("nemesys", None, 2, "'nemesis'");
    check("scale --help", None, 0, "--members");

    std::os::unix::fs::symlink("/bin/echo", dir.path().join("gms-trials")).unwrap();
    for line in ["nemesis --for 2m -- x", "help compare", "lend-network --help"] {
        check(line, None, 0, line);
    }
    check("nemesis", Some("/bin/false"), 1, "gms-trials could not be built");
}

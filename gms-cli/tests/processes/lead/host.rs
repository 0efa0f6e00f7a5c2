//! A member with a socket, and shell commands that are its clients.

use std::fs;
use std::path::Path;

use super::scene::{Files, WORK};
use crate::support::*;

/// Long enough that no turn lapses on a loaded machine.
pub(super) const T: Duration = Duration::from_secs(2);

pub(super) struct Host {
    pub(super) member: Member,
    pub(super) dir: tempfile::TempDir,
    timeout: Duration,
}

impl Host {
    /// The member is the only seed, and listens on `a.sock`.
    pub(super) fn start() -> Self {
        Self::with_timeout(T)
    }

    /// The same with another member timeout.
    pub(super) fn with_timeout(timeout: Duration) -> Self {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("go"), "").unwrap();
        let host = Self { member: member(dir.path(), "a", timeout, &[]), dir, timeout };
        // This waits out the start of the cluster.
        host.expect("gms lock -n first true", 0, "");
        host
    }

    /// Starts another member, on `NAME.sock`.
    pub(super) fn join(&self, name: &str, flags: &[&str]) -> Member {
        member(self.dir.path(), name, self.timeout, &[&["--join", &self.member.addr], flags].concat())
    }

    /// The start of a command that joins this cluster and wants the role `x`.
    pub(super) fn lead_as_member(&self, name: &str) -> String {
        format!("gms lead x --name {name} --bind 127.0.0.1:0 --http off --join {}", self.member.addr)
    }

    fn shell(&self, script: &str) -> Command {
        let folder = Path::new(gms(&[]).get_program()).parent().unwrap().to_owned();
        // `setsid` takes away the terminal of whoever runs the tests, and `env` the signals that they ignore.
        let mut command = build("setsid", &["env", "--default-signal", "sh", "-c", script]);
        command.env("PATH", format!("{}:{}", folder.display(), std::env::var("PATH").unwrap()));
        command
            .envs([("GMS_AT", "unix:a.sock"), ("WORK", WORK), ("SHELL", "/bin/sh")])
            .current_dir(&self.dir);
        command
    }

    pub(super) fn spawn(&self, command: &str) -> Guard {
        let mut command = self.shell(&format!("exec {command} >> log 2>&1"));
        Guard(command.stdin(Stdio::piped()).spawn().unwrap())
    }

    /// Runs a script, and checks its exit code and that it prints `text`. Returns all that it printed.
    #[track_caller]
    pub(super) fn expect(&self, script: &str, code: i32, text: &str) -> String {
        let output = finish(&mut self.shell(script));
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(
            output.status.code() == Some(code) && said.contains(text),
            "{script}: {}: {said}",
            output.status
        );
        said
    }
}

impl Files for Host {
    fn dir(&self) -> &Path {
        self.dir.path()
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.show_log("log");
        }
    }
}

/// Runs a test with `gms lead` as a member, and as a client. It gets the start of the command for each name.
pub(super) fn both_ways(test: impl Fn(&Host, &dyn Fn(&str) -> String) + Sync) {
    std::thread::scope(|scope| {
        scope.spawn(|| test(&Host::start(), &|_| "gms lead x --at $GMS_AT".into()));
        let host = Host::start();
        test(&host, &|name| host.lead_as_member(name));
    });
}

fn member(dir: &Path, name: &str, timeout: Duration, flags: &[&str]) -> Member {
    let mut command =
        gms(&["run", "--name", name, "--bind", &free_addr(), "--http", "127.0.0.1:0", "--json"]);
    command.args(format!("--log warn --member-timeout {timeout:?} --socket {name}.sock").split(' '));
    let mut member = Member::spawn(name, command.args(flags).current_dir(dir));
    member.wait_lease();
    member
}

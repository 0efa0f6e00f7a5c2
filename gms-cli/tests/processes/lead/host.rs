//! `Host`, the fixture for tests that are written as shell commands.
//!
//! It runs one member in a temporary folder. Scripts run in that folder, with `gms` on their `PATH` and the
//! member's Unix socket in `GMS_AT`. Background commands write to the file `log`.

use super::*;

/// The member timeout. It is long enough that no job loses its owner on a loaded machine.
pub(super) const T: Duration = Duration::from_secs(2);

pub(super) struct Host {
    pub(super) member: Member,
    pub(super) dir: TempDir,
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
        format!("gms lead x {}", self.member_flags(name))
    }

    /// The flags of a member that joins this cluster.
    pub(super) fn member_flags(&self, name: &str) -> String {
        format!("--name {name} --bind 127.0.0.1:0 --http off --join {}", self.member.addr)
    }

    /// Writes a crontab whose jobs start in the host's folder. Its own lines begin with the third.
    pub(super) fn crontab(&self, file: &str, lines: &str) {
        fs::create_dir_all(self.dir().join(file).parent().unwrap()).unwrap();
        self.write_with_mode(file, 0o644, format!("HOME={}\nMAILTO=\"\"\n{lines}\n", self.dir().display()));
    }

    fn shell(&self, script: &str) -> Command {
        let folder = Path::new(gms(&[]).get_program()).parent().unwrap().to_owned();
        // With a PATH of its own, `Command` would fork this large process. So `env` sets it.
        let path = format!("PATH={}:{}", folder.display(), std::env::var("PATH").unwrap());
        // `setsid` detaches from the test runner's terminal, and `env` resets the signals that it ignores.
        let mut command = build("setsid", &["env", "--default-signal", &path, "sh", "-c", script]);
        command.envs([("GMS_AT", "unix:a.sock"), ("WORK", WORK), ("SHELL", "/bin/sh")]);
        command.current_dir(&self.dir);
        command
    }

    pub(super) fn spawn(&self, command: &str) -> Guard {
        Guard::start(self.shell(&format!("exec {command} >> log 2>&1")).stdin(Stdio::piped()))
    }

    /// Runs a script, and checks its exit code and that it prints `text`. Returns all that it printed.
    ///
    /// The cluster learns of a change a little after it has happened. So a command that only reads
    /// the cluster's state is repeated until it has this result. Any other script runs once.
    #[track_caller]
    pub(super) fn expect(&self, script: &str, code: i32, text: &str) -> String {
        if only_reads(script) {
            eventually(&mut self.shell(script), code, text)
        } else {
            self.once(script, code, text)
        }
    }

    /// The same for a read whose first answer must be right.
    #[track_caller]
    pub(super) fn once(&self, script: &str, code: i32, text: &str) -> String {
        says(&mut self.shell(script), code, text)
    }

    /// Repeats a command of `gms` until `is` holds for what it prints, whatever its exit code.
    #[track_caller]
    pub(super) fn wait_output(&self, command: &str, is: impl Fn(&str) -> bool) -> String {
        until(command, || self.expect(&format!("gms {command}; true"), 0, ""), |said| is(said))
    }

    /// The same, until it prints `text`.
    #[track_caller]
    pub(super) fn wait_text(&self, command: &str, text: &str) -> String {
        let ask = || self.expect(&format!("gms {command}; true"), 0, "");
        until(&format!("gms {command} prints {text:?}"), ask, |said| said.contains(text))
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
    side_by_side([true, false], |is_member| {
        let host = Host::start();
        test(&host, &|name| {
            if is_member { host.lead_as_member(name) } else { "gms lead x --at $GMS_AT".into() }
        });
    });
}

/// Whether the script is a single command that shows the cluster's state, and changes nothing.
fn only_reads(script: &str) -> bool {
    let is_read = matches!(
        words(script)[..],
        ["gms", "status" | "why" | "history" | "events" | "members" | "view", ..]
            | ["gms", "jobs" | "roles", "show" | "logs", ..]
            | ["gms", "jobs" | "roles" | "seeds" | "versions"]
            | ["gms", "jobs" | "roles" | "seeds" | "versions", "--json"]
    );
    is_read && !script.contains([';', '&', '|', '>', '(', '`', '\n'])
}

#[test]
fn only_plain_reads_are_repeated() {
    for read in ["gms status --without b", "gms jobs", "gms roles --json", "gms jobs logs x"] {
        assert!(only_reads(read), "{read}");
    }
    for other in ["gms jobs run x", "gms jobs --json run x", "gms why x; rm go", "gms lock -n x true"] {
        assert!(!only_reads(other), "{other}");
    }
}

fn member(dir: &Path, name: &str, timeout: Duration, flags: &[&str]) -> Member {
    let mut command =
        gms(&["run", "--name", name, "--bind", &free_addr(), "--http", "127.0.0.1:0", "--json"]);
    command.args(format!("--log warn --member-timeout {timeout:?} --socket {name}.sock").split(' '));
    let mut member = Member::spawn(name, command.args(flags).current_dir(dir));
    member.wait_lease();
    member
}

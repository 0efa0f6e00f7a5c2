//! `Scene`, the fixture for tests that kill, freeze or isolate the owner of a job.
//!
//! It runs up to three seeds as processes. Usually the first is `gms lead`, and the others only vote. Freezing
//! those two takes away its majority, as a partition would. Its process tree is member → outer guardian → inner
//! guardian → program. The guardians stop the program if the member can't.

use super::*;

/// The end of a shell program: it notes its start, and runs for as long as the file `go` is there.
pub(super) const WORK: &str =
    r#"echo $$ $GMS_TOKEN >> starts; while test -e go; do sleep 0.2 & wait $!; done"#;

pub(super) struct Scene {
    pub(super) members: Vec<Guard>,
    /// The working directory of all members and programs.
    pub(super) dir: TempDir,
    /// The address of each member, by its index in `members`.
    pub(super) seeds: Vec<String>,
    flags: Vec<&'static str>,
}

impl Scene {
    /// Prepares a cluster of this many `seeds`, which all get `flags`. It starts no process.
    pub(super) fn new(seeds: usize, flags: &[&'static str]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        // Some programs run as another user.
        dir.chmod(".", 0o777);
        dir.write("go", "");
        let seeds = (0..seeds).map(|_| free_addr()).collect();
        Self { members: Vec::new(), dir, seeds, flags: flags.to_vec() }
    }

    /// Starts `gms lead` with these arguments through the command `wrapper`, and two seeds that want no role.
    pub(super) fn start(timeout: &'static str, wrapper: &[&str], args: &[&str]) -> Self {
        let mut scene = Self::new(3, &["--member-timeout", timeout]);
        // A wrapper may change the first member's user.
        scene.flags.extend((!wrapper.is_empty()).then_some("--insecure"));
        scene.add(wrapper, &["lead", "job"], args);
        scene.add(&[], &["run"], &[]);
        scene.add(&[], &["run"], &[]);
        scene
    }

    /// Starts the next seed. The first one writes its events and its log to the file `m0`, and so on.
    pub(super) fn add(&mut self, wrapper: &[&str], verb: &[&str], args: &[&str]) {
        let (name, bind) = (format!("m{}", self.members.len()), &self.seeds[self.members.len()]);
        let log = fs::File::create(self.file(&name)).unwrap();
        let mut command = Command::new("env");
        command.args(["-i", &format!("PATH={}", std::env::var("PATH").unwrap())]);
        command.args(wrapper).arg(gms(&[]).get_program()).args(verb).args(&self.flags);
        command.args(["--name", &name, "--bind", bind, "--join", &self.seeds.join(","), "--http", "off"]);
        command.args(args).current_dir(&self.dir);
        command.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log);
        self.members.push(Guard(command.spawn().unwrap()));
    }

    /// The pids of the first member, its outer guardian and its inner guardian.
    pub(super) fn line(&self) -> [Pid; 3] {
        guardians(&self.members[0])
    }

    /// Isolates the first member by freezing the others, until `heal`.
    pub(super) fn cut(&self) {
        self.signal_others(Signal::STOP);
    }

    pub(super) fn heal(&self) {
        self.signal_others(Signal::CONT);
    }

    fn signal_others(&self, signal: Signal) {
        self.members[1..].iter().for_each(|other| other.signal(signal));
    }
}

impl Files for Scene {
    fn dir(&self) -> &Path {
        self.dir.path()
    }
}

impl Drop for Scene {
    fn drop(&mut self) {
        if std::thread::panicking() {
            (0..self.members.len()).for_each(|n| self.show_log(&format!("m{n}")));
        }
    }
}

pub(super) fn expect_end(program: Pid) {
    wait_until("the program has ended", || !is_running(program));
}

/// Whether this command works here. If not, it says which part of a test is skipped.
pub(super) fn works(words: &[&str], needed_for: &str) -> bool {
    let works = Command::new("env").args(words).output().is_ok_and(|output| output.status.success());
    if !works {
        say(&format!("skipped {needed_for}, because `{}` fails here", words.join(" ")));
    }
    works
}

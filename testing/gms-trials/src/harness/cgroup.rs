//! Creates temporary cgroups that freeze their processes or limit their CPU time.
//!
//! Benchmarks use them to imitate a paused container or an overloaded host. The kernel's manuals:
//! <https://docs.kernel.org/admin-guide/cgroup-v2.html> and
//! <https://docs.kernel.org/admin-guide/cgroup-v1/freezer-subsystem.html>.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::{BENCH, Failure, Process, tell};

/// How many times to try removing a cgroup. Removal fails until its killed processes have exited.
const REMOVALS: u32 = 500;
const REMOVAL_PAUSE: Duration = Duration::from_millis(10);

/// A version of cgroups.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Version {
    One,
    Two,
}

/// A new child of this process's cgroup. Dropping it kills its processes and removes it.
#[derive(Debug)]
pub(crate) struct Cgroup {
    pub(crate) version: Version,
    pub(crate) root: PathBuf,
}

impl Cgroup {
    fn new(version: Version, controller: &str) -> io::Result<Self> {
        let parent = own_cgroup(version, controller)?;
        Ok(Self { version, root: tempfile::Builder::new().prefix("gms-bench-").tempdir_in(parent)?.keep() })
    }

    pub(crate) fn freezer(version: Version) -> io::Result<Self> {
        let freezer = Self::new(version, "freezer")?;
        // Try the freezer now, because cgroup v2 has none before Linux 5.2.
        freezer.switch(&freezer.root, false).map(|()| freezer)
    }

    /// A cgroup whose processes share a tenth of a processor.
    pub(crate) fn with_cpu_limit() -> io::Result<Self> {
        let limit = |version, file| {
            let cgroup = Self::new(version, "cpu")?;
            // Both versions count microseconds in each 100 ms.
            fs::write(cgroup.root.join(file), "10000").map(|()| cgroup)
        };
        limit(Version::One, "cpu.cfs_quota_us").or_else(|_| limit(Version::Two, "cpu.max"))
    }

    /// A command line that runs busy loops in this cgroup. Start it in a cluster's folder.
    pub(crate) fn busy_loops(&self, count: u8) -> [String; 3] {
        // The sleep lets all loops start first. They end with the benchmark, when its link dangles.
        let busy =
            format!("for _ in $(seq {count}); do (sleep 1; while [ -e {BENCH} ]; do :; done) & done; wait");
        ["sh".into(), "-ec".into(), format!("echo $$ >{}/cgroup.procs; {busy}", self.root.display())]
    }

    /// Moves its processes to its parent, so that they outlive it.
    pub(crate) fn release(self) {
        // Later passes get the children that were born meanwhile.
        for _ in 0..3 {
            for pid in fs::read_to_string(self.root.join("cgroup.procs")).unwrap_or_default().lines() {
                // This fails if the process has ended.
                drop(fs::write(self.root.with_file_name("cgroup.procs"), pid));
            }
        }
    }

    /// Freezes or thaws a cgroup below the root.
    pub(crate) fn set(&self, cgroup: &str, is_frozen: bool) -> Result<(), Failure> {
        let path = self.root.join(cgroup);
        self.switch(&path, is_frozen)
            .map_err(|error| Failure::fault(format!("{} can't be frozen or thawed: {error}", path.display())))
    }

    fn switch(&self, cgroup: &Path, is_frozen: bool) -> io::Result<()> {
        let (file, states) = match self.version {
            Version::One => ("freezer.state", ["THAWED", "FROZEN"]),
            Version::Two => ("cgroup.freeze", ["0", "1"]),
        };
        fs::write(cgroup.join(file), states[usize::from(is_frozen)])
    }

    fn remove(&self, cgroup: &Path) -> io::Result<()> {
        let pids = fs::read_to_string(cgroup.join("cgroup.procs"))?;
        pids.lines().filter_map(|pid| Process::open(pid.parse().ok()?)).for_each(Process::kill_tree);
        // In version 1, a frozen process dies only once it is thawed. Ignore errors, because this
        // cgroup may have no freezer.
        let _ = self.switch(cgroup, false);
        for entry in fs::read_dir(cgroup)?.flatten().filter(|entry| entry.path().is_dir()) {
            // If a child remains, `remove_dir` below reports the error.
            let _ = self.remove(&entry.path());
        }
        fs::remove_dir(cgroup)
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        for _ in 0..REMOVALS {
            if self.remove(&self.root).is_ok() {
                return;
            }
            std::thread::sleep(REMOVAL_PAUSE);
        }
        tell(&format!("{} can't be removed", self.root.display()));
    }
}

fn own_cgroup(version: Version, controller: &str) -> io::Result<PathBuf> {
    let (names, mounts) = (fs::read_to_string("/proc/self/cgroup")?, fs::read("/proc/self/mountinfo")?);
    let (controller, kind) = match version {
        Version::One => (controller, " - cgroup "),
        Version::Two => ("", " - cgroup2 "),
    };
    // One hierarchy may have several controllers, such as `cpu,cpuacct`.
    let has_controller = |list: &str| list.split(',').any(|it| it == controller);
    let mut hierarchies = names.lines().filter_map(|line| line.split_once(':')?.1.split_once(':'));
    let name = hierarchies.find(|(list, _)| has_controller(list)).map(|(_, name)| name);
    let mounts = String::from_utf8_lossy(&mounts);
    let is_it = |mount: &&str| mount.contains(kind) && (version == Version::Two || has_controller(mount));
    let folder = mounts.lines().filter(is_it).find_map(|mount| {
        let mut fields = mount.split(' ').skip(3);
        let (root, mount_point) = (fields.next()?, fields.next()?);
        Some(Path::new(mount_point).join(Path::new(name?).strip_prefix(root).ok()?))
    });
    folder.ok_or_else(|| io::Error::other("it is not mounted"))
}

//! Kills a job's processes through a cgroup if they have changed their user, so that signals are refused.
//!
//! The owner of a delegated cgroup may move every process in it to a cgroup below, and `cgroup.kill` asks for
//! no further permission: <https://docs.kernel.org/admin-guide/cgroup-v2.html>. A move can take 20 ms, which
//! would almost double a takeover. So the program does not start in a cgroup of its own, and is moved only
//! after a signal was refused.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use rustix::process::{Pid, getpid};

/// A cgroup below that of this process. Dropping it removes it, if it is empty.
#[derive(Debug)]
pub(super) struct Cgroup(PathBuf);

impl Cgroup {
    /// `gms` and its helper processes share it, so that one cleans up for another that was killed.
    pub(super) fn for_killing() -> io::Result<Self> {
        Ok(Self(own_folder()?.join("gms-kill")))
    }

    /// Kills these processes without waiting. One that can't be moved does not spare the others.
    pub(super) fn kill(&self, pids: &[Pid]) -> io::Result<()> {
        let mut switch = self.create()?;
        let mut members = open(&self.0, "cgroup.procs")?;
        let moved: Vec<_> = pids.iter().map(|pid| members.write_all(pid.to_string().as_bytes())).collect();
        switch.write_all(b"1")?;
        moved.into_iter().collect()
    }

    /// Says what would keep [`Self::kill`] from killing this process.
    pub(super) fn could_kill(pid: Pid) -> io::Result<()> {
        let own = own_folder()?;
        open(&own, "cgroup.procs")?;
        Self(own.join(format!("gms-probe-{}", getpid()))).create()?;
        match (name_of(pid), name_of(getpid())?) {
            (Ok(its), ours) if !its.starts_with(&ours) => {
                Err(io::Error::other("it has left the cgroup of gms"))
            }
            _ => Ok(()),
        }
    }

    /// Makes sure that it is there. Returns the file that kills all in it.
    fn create(&self) -> io::Result<File> {
        match fs::create_dir(&self.0) {
            Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(at(&self.0, &error)),
            _ => open(&self.0, "cgroup.kill"),
        }
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        let _ = fs::remove_dir(&self.0);
    }
}

fn open(folder: &Path, file: &str) -> io::Result<File> {
    let path = folder.join(file);
    File::options().write(true).open(&path).map_err(|error| at(&path, &error))
}

fn at(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

/// The cgroup of a process, as a path from the root of the hierarchy.
fn name_of(pid: Pid) -> io::Result<PathBuf> {
    let lines = fs::read_to_string(format!("/proc/{pid}/cgroup"))?;
    let name = lines.lines().find_map(|line| line.strip_prefix("0::"));
    name.map(PathBuf::from).ok_or_else(|| io::Error::other("this system has no cgroup v2"))
}

fn own_folder() -> io::Result<PathBuf> {
    let (name, mounts) = (name_of(getpid())?, fs::read("/proc/self/mountinfo")?);
    let mounts = String::from_utf8_lossy(&mounts);
    let folder = mounts.lines().filter(|mount| mount.contains(" - cgroup2 ")).find_map(|mount| {
        let mut fields = mount.split(' ').skip(3);
        let (root, mount_point) = (fields.next()?, fields.next()?);
        Some(Path::new(mount_point).join(name.strip_prefix(root).ok()?))
    });
    folder.ok_or_else(|| io::Error::other("cgroup v2 is not mounted"))
}

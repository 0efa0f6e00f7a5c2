//! A disk for a test host, which can fill up or lose power.
//!
//! It is ext4 on a loop device. The image file has only what ext4 has sent to the device, and lacks
//! what is still in the page cache. So a copy of the image is the disk after a power cut.
//!
//! Each disk is mounted in its own namespace, so a killed run leaves no mount behind.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::harness::Running;

const BYTES: u64 = 16 << 20;

#[derive(Debug)]
pub(super) struct Disk {
    image: PathBuf,
    /// Where it is mounted.
    pub(super) point: PathBuf,
    /// A process that keeps the mount namespace alive until its standard input closes.
    holder: Running,
}

impl Disk {
    /// Creates an empty disk and mounts it at `point`.
    pub(super) fn format(point: &Path) -> io::Result<Self> {
        std::fs::create_dir_all(point)?;
        let image = point.with_extension("img");
        new_file(&image)?.set_len(BYTES)?;
        let made = Command::new("mkfs.ext4").args(["-qF", "-m0", "-b4096"]).arg(&image).output()?;
        if !made.status.success() {
            return Err(io::Error::other(String::from_utf8_lossy(&made.stderr).trim().to_owned()));
        }
        Self::mount(image, point)
    }

    fn mount(image: PathBuf, point: &Path) -> io::Result<Self> {
        // Without these options, ext4 would flush much unsynced data by itself, and hide a missing
        // fsync.
        let script =
            r#"mount -o loop,commit=600,noauto_da_alloc "$0" "$1" 2>&1 && echo mounted && read -r _"#;
        let mut unshare = Command::new("unshare");
        unshare.args(["--mount", "setsid", "sh", "-c", script]).args([&image, point]);
        let mut holder = Running(unshare.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?);
        let mut said = String::new();
        holder.0.stdout.take().map(|out| BufReader::new(out).read_line(&mut said)).transpose()?;
        if said.trim() != "mounted" {
            return Err(io::Error::other(format!("{} can't be mounted: {}", image.display(), said.trim())));
        }
        Ok(Self { image, point: point.into(), holder })
    }

    /// Returns a command prefix that runs a program in `folder`, with this disk mounted.
    pub(super) fn enter(&self, folder: &Path) -> [String; 3] {
        let namespace = format!("--mount=/proc/{}/ns/mnt", self.holder.0.id());
        ["nsenter".into(), namespace, format!("--wd={}", folder.display())]
    }

    /// Returns the disk as it would be after a power cut now. All processes that use it must have
    /// ended.
    pub(super) fn after_power_cut(&self) -> io::Result<Self> {
        // Two equal copies show that the kernel wrote nothing in between.
        let mut copy = std::fs::read(&self.image)?;
        loop {
            let again = std::fs::read(&self.image)?;
            if std::mem::replace(&mut copy, again) == copy {
                break;
            }
        }
        new_file(&self.image)?.write_all(&copy)?;
        Self::mount(self.image.clone(), &self.point)
    }

    /// Takes all free space.
    pub(super) fn fill(&self) -> io::Result<()> {
        let mut filler = File::options().append(true).create(true).open(self.file("filler"))?;
        // ext4 releases reserved blocks once the data is written, so a second pass finds more room.
        for _ in 0..2 {
            let refusal = std::iter::repeat_with(|| filler.write_all(&[1; 4096])).find_map(Result::err);
            refusal.filter(|error| error.kind() != io::ErrorKind::StorageFull).map_or(Ok(()), Err)?;
            filler.sync_all()?;
        }
        Ok(())
    }

    /// Frees the space that `fill` took.
    pub(super) fn free(&self) -> io::Result<()> {
        let filler = self.file("filler");
        if filler.exists() {
            std::fs::remove_file(filler)?;
        }
        Ok(())
    }

    /// Returns a path to a file on the disk that works from outside its namespace.
    pub(super) fn file(&self, name: &str) -> PathBuf {
        format!("/proc/{}/root{}/{name}", self.holder.0.id(), self.point.display()).into()
    }
}

/// Creates a new inode at `path`. The old image may still be mounted, and gets its unsynced writes
/// when it is unmounted.
fn new_file(path: &Path) -> io::Result<File> {
    if path.exists() {
        std::fs::remove_file(path)?;
    }
    File::create_new(path)
}

/// Returns why such disks don't work here, if so. Tests that a power cut drops exactly the unsynced
/// data.
pub(super) fn obstacle() -> Option<String> {
    let survivor = || {
        let folder = tempfile::tempdir()?;
        let disk = Disk::format(&folder.path().join("disk"))?;
        let mut file = File::create(disk.file("probe"))?;
        file.write_all(b"synced")?;
        file.sync_all()?;
        File::open(disk.file(""))?.sync_all()?;
        std::os::unix::fs::FileExt::write_all_at(&file, b"not so", 0)?;
        std::fs::read_to_string(disk.after_power_cut()?.file("probe"))
    };
    match survivor() {
        Ok(text) if text == "synced" => None,
        Ok(text) => Some(format!("a power cut of a loop device left {text:?}, and not what was synced")),
        Err(error) => Some(format!("it needs e2fsprogs, mount and loop devices: {error}")),
    }
}

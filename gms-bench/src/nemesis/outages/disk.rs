//! A host's disk: ext4 on a loop device, mounted in a namespace of its own, so that a killed run leaves no mount behind.
//!
//! The image has only what ext4 has sent to the device. A copy of it is thus the disk after a power cut.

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
    /// Keeps the namespace until its input ends.
    holder: Running,
}

impl Disk {
    /// An empty disk.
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
        // Without these options, ext4 would by itself write much of what nobody has synced.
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

    /// The words before a command that is to see the disk, and to run in `folder`.
    pub(super) fn enter(&self, folder: &Path) -> [String; 3] {
        let namespace = format!("--mount=/proc/{}/ns/mnt", self.holder.0.id());
        ["nsenter".into(), namespace, format!("--wd={}", folder.display())]
    }

    /// The disk as it comes back after a power cut at this moment. Nothing may run on it any more.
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
        // ext4 gives back what it had set aside once the data is written, so the second pass finds more room.
        for _ in 0..2 {
            let refusal = std::iter::repeat_with(|| filler.write_all(&[1; 4096])).find_map(Result::err);
            refusal.filter(|error| error.kind() != io::ErrorKind::StorageFull).map_or(Ok(()), Err)?;
            filler.sync_all()?;
        }
        Ok(())
    }

    /// Gives that space back.
    pub(super) fn free(&self) -> io::Result<()> {
        let filler = self.file("filler");
        if filler.exists() {
            std::fs::remove_file(filler)?;
        }
        Ok(())
    }

    /// A file on the disk, as this process reaches it.
    fn file(&self, name: &str) -> PathBuf {
        format!("/proc/{}/root{}/{name}", self.holder.0.id(), self.point.display()).into()
    }
}

/// The old file may still be mounted, and gets its unsynced writes when that ends.
fn new_file(path: &Path) -> io::Result<File> {
    if path.exists() {
        std::fs::remove_file(path)?;
    }
    File::create_new(path)
}

/// Why there can be no such disks here. This tries out that a power cut drops just what was not synced.
pub(in crate::nemesis) fn obstacle() -> Option<String> {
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

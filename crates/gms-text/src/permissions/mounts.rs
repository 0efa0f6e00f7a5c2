//! Tells a container's read-only mounts from those of a service's sandbox.
//!
//! systemd's `ProtectSystem=` makes `/etc` read-only for one service, while the host's users still have
//! the same files. Process 1 then has them on a writable mount. In a container it shares our mounts,
//! or lacks those files. A sandbox can also hide the host's process 1, and then nothing is excused.

use std::path::{Path, PathBuf};

use rustix::fs::{StatVfsMountFlags, statvfs};

/// systemd mounts this in the sandbox of each system service.
const SANDBOX_MOUNT: &str = " /run/systemd/incoming ";

/// Whether the file is on a mount that is read-only, and not merely for this process.
pub(super) fn is_read_only(path: &Path) -> bool {
    let Ok(real) = path.canonicalize() else { return false };
    if !statvfs(&real).is_ok_and(|it| it.f_flag.contains(StatVfsMountFlags::RDONLY)) {
        return false;
    }
    let table_of =
        |process| std::fs::read(format!("/proc/{process}/mountinfo")).map(String::from_utf8_lossy_owned);
    // `ProtectProc=` hides process 1.
    let (Ok(own), Ok(first)) = (table_of("self"), table_of("1")) else { return false };
    // With `PrivatePIDs=`, process 1 is the service itself.
    if first.contains(SANDBOX_MOUNT) {
        return false;
    }
    let (Some(own), Some(first)) = (locate(&own, &real), locate(&first, &real)) else { return true };
    let is_same_file = own.device == first.device && own.path == first.path;
    !(is_same_file && first.is_writable)
}

/// Where a path leads for one process.
#[derive(PartialEq, Eq, Debug)]
struct Place {
    device: String,
    /// The path within that device's file system.
    path: PathBuf,
    is_writable: bool,
}

/// Looks a path up in a table of `proc_pid_mountinfo(5)`.
fn locate(table: &str, path: &Path) -> Option<Place> {
    let places = table.lines().filter_map(|line| {
        let fields: Vec<_> = line.split(' ').map(|field| field.replace(r"\040", " ")).collect();
        let [_, _, device, root, point, options, ..] = &fields[..] else { return None };
        let path = Path::new(root).join(path.strip_prefix(point).ok()?);
        Some((point.len(), Place { device: device.clone(), path, is_writable: options.starts_with("rw") }))
    });
    // The deepest mount counts. Of equal ones this takes the last, which covers the others.
    places.max_by_key(|(depth, _)| *depth).map(|(_, place)| place)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_deepest_and_latest_mount_has_the_file() {
        let table = "1 0 8:1 / / rw,relatime - ext4 /dev/a rw\n\
                     2 1 0:7 / /etc/my\\040gms rw - tmpfs tmpfs rw\n\
                     3 2 8:2 /srv/keys /etc/my\\040gms ro - ext4 /dev/b rw\n\
                     4 1 0:8 / /etc/my rw - tmpfs tmpfs rw";
        let place = Place { device: "8:2".into(), path: "/srv/keys/key".into(), is_writable: false };
        assert_eq!(locate(table, "/etc/my gms/key".as_ref()), Some(place));
        assert!(locate(table, "/etc/key".as_ref()).unwrap().is_writable);
    }
}

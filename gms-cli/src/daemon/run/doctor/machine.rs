//! `gms doctor`: checks this host's socket buffers, file limit and kernel features.

use gms_core::config::MEMBERS_MAX;
use gms_core::platform::IS_LINUX;

use super::{Finding, Grade};
use crate::args::RunArgs;
use crate::daemon::run::open_files::{self, PER_MEMBER, WANTED};
use crate::daemon::{guard, realtime};

/// What a member asks for, so that it loses nothing while it is paused.
const BUFFER_BYTES: u64 = 4 << 20;
/// Linux doubles `wmem_max`, silent hosts share a third of that, and a QUIC handshake's packet takes 2300 bytes.
const BYTES_PER_ABSENT_HOST: u64 = 3500;
/// With fewer descriptors, even a small cluster can run out.
const DESCRIPTORS_MIN: u64 = 1024;

/// Runs all checks of this host.
pub(super) fn look(args: &RunArgs, has_jobs: bool) -> Vec<Finding> {
    let descriptors = descriptors(open_files::raise());
    let mut findings = Vec::new();
    findings.extend(socket_limit("rmem_max").map(buffer));
    findings.extend(socket_limit("wmem_max").and_then(send_buffer));
    findings.push(descriptors);
    if args.wants_realtime() {
        findings.extend(try_realtime());
    }
    findings.extend(deadline(has_jobs));
    findings
}

/// Tests whether the kernel can kill a job's program on time while `gms` itself is frozen.
fn deadline(has_jobs: bool) -> Vec<Finding> {
    const ABOUT: &str = "deadline";
    const FENCING_ADVICE: &str = "have your storage check the fencing token";
    if !IS_LINUX {
        let what = "outside Linux, gms supervises no jobs, and roles wait for a timeout after a crash";
        return vec![Finding::new(Grade::Note, "system", what, "use Linux in production")];
    }
    if let Err(why) = guard::try_backstop() {
        let what =
            format!("{why}, so a job that freezes together with gms can still write after it has moved");
        let next =
            format!("allow timer_create and F_SETSIG in the sandbox, raise `ulimit -i`, or {FENCING_ADVICE}");
        return vec![Finding::new(Grade::Note, ABOUT, what, next)];
    }
    let reach = if guard::is_global_root() { "" } else { ", unless it changes its user" };
    let what = format!("the kernel kills a job's program before the job can move{reach}");
    let cgroups = std::fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    // Each line is `ID:CONTROLLERS:PATH`, and only cgroup v1 names controllers.
    let has_v1_freezer = cgroups.lines().any(|line| line.split(':').nth(1) == Some("freezer"));
    let freezer_note = (has_jobs && has_v1_freezer).then(|| {
        let what = "this host has the freezer of cgroup v1, so a program can write after `docker unpause`";
        Finding::new(Grade::Note, ABOUT, what, format!("boot with cgroup v2 alone, or {FENCING_ADVICE}"))
    });
    [Finding::ok(ABOUT, what)].into_iter().chain(freezer_note).collect()
}

/// Limits, capabilities and cgroups all have a say, so only an attempt tells.
fn try_realtime() -> [Finding; 2] {
    let attempts = [
        ("priority", realtime::raise_this_thread(realtime::Priority::Guardian)),
        ("locked memory", realtime::lock_used_memory()),
    ];
    attempts.map(|(about, attempt)| match attempt {
        Ok(()) => Finding::ok(about, "allowed for --realtime".to_owned()),
        Err(denied) => Finding::new(Grade::Warning, about, denied.to_string(), denied.remedy()),
    })
}

fn socket_limit(name: &str) -> Option<u64> {
    std::fs::read_to_string(format!("/proc/sys/net/core/{name}")).ok()?.trim().parse().ok()
}

fn send_buffer(wmem_max: u64) -> Option<Finding> {
    (wmem_max < BUFFER_BYTES).then(|| {
        let (size, hosts) = (wmem_max / 1024, wmem_max / BYTES_PER_ABSENT_HOST);
        let what = format!("{size} KiB, which is enough for about {hosts} absent hosts on the local network");
        let next = format!("if more may be absent at once, run: sysctl -w net.core.wmem_max={BUFFER_BYTES}");
        Finding::new(Grade::Note, "send buffer", what, next)
    })
}

fn buffer(rmem_max: u64) -> Finding {
    if rmem_max >= BUFFER_BYTES {
        return Finding::ok("receive buffer", format!("{} KiB", BUFFER_BYTES / 1024));
    }
    let what = format!("{} KiB, which is enough for about 50 members", rmem_max / 1024);
    let next = format!("in larger clusters, run: sysctl -w net.core.rmem_max={BUFFER_BYTES}");
    Finding::new(Grade::Note, "receive buffer", what, next)
}

fn descriptors(limit: u64) -> Finding {
    let members = limit / PER_MEMBER;
    if members >= MEMBERS_MAX as u64 {
        return Finding::ok("open files", format!("at most {limit}"));
    }
    let next = format!("run `ulimit -n {WANTED}` as root first, or set LimitNOFILE= in the systemd unit");
    let grade = if limit >= DESCRIPTORS_MIN { Grade::Note } else { Grade::Warning };
    Finding::new(
        grade,
        "open files",
        format!("at most {limit}, which is enough for about {members} members"),
        next,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_limits_are_told_with_a_remedy() {
        assert_eq!(buffer(8 << 20).grade, Grade::Ok);
        assert_eq!(buffer(212_992).grade, Grade::Note);
        assert!(send_buffer(4 << 20).is_none());
        assert_eq!(send_buffer(212_992).unwrap().grade, Grade::Note);
        assert_eq!(descriptors(4096).grade, Grade::Ok);
        assert_eq!(descriptors(1024).grade, Grade::Note);
        assert_eq!(descriptors(256).grade, Grade::Warning);
    }
}

//! Finds the pidfd of a local client that wants the member to watch for its death (a *proof*).
//!
//! The process that connected may be a proxy, whose death says nothing about the client. So the
//! client sends its pidfd or names itself, and either must match that process.

use std::fs;
use std::os::fd::{AsRawFd as _, OwnedFd};

use gms_api::ProofRequest;
use gms_core::platform::IS_LINUX;

use crate::peer::Peer;

/// Returns the client's pidfd, or why there is none.
//= docs/protocol.md#cl-4
pub(super) fn pidfd(peer: &Peer, body: &[u8]) -> Result<OwnedFd, String> {
    if !IS_LINUX {
        return Err("a proof needs a member on Linux".into());
    }
    if let Some(sent) = peer.take_descriptor() {
        let wrong = "the attached descriptor is not a pidfd of the process that connected";
        return is_pidfd_of(&sent, peer).then_some(sent).ok_or_else(|| wrong.into());
    }
    let needs = "a proof needs the client's pidfd, or a body with its pid and pid_namespace";
    let request = serde_json::from_slice(body).map_err(|error| format!("{needs} ({error})"))?;
    let ProofRequest { pid: Some(pid), pid_namespace: Some(namespace), boot_id, .. } = request else {
        return Err(needs.into());
    };
    // Pids and the numbers of namespaces repeat on other hosts.
    if let Some(boot_id) = boot_id
        && boot_id.trim() != read("/proc/sys/kernel/random/boot_id")?.trim()
    {
        return Err("the client's boot_id is not that of the member's host".into());
    }
    let pidfd = crate::platform::peer_pidfd(&peer.socket).map_err(|error| {
        format!("the kernel gives no pidfd for the connection, which needs Linux 6.5 ({error})")
    })?;
    let (found_pid, found_namespace) = identify(&pidfd)?;
    if (found_pid, &found_namespace) == (pid, &namespace) {
        return Ok(pidfd);
    }
    Err(format!(
        "another process than the client connected, such as a proxy: {found_pid} in {found_namespace}"
    ))
}

fn is_pidfd_of(sent: &OwnedFd, peer: &Peer) -> bool {
    let info = read(&fdinfo(sent)).unwrap_or_default();
    let pid = info.lines().find_map(|line| line.strip_prefix("Pid:")?.trim().parse().ok());
    // Both read 0 for a client in another container.
    peer.socket.peer_cred().is_ok_and(|credentials| pid == Some(credentials.pid().unwrap_or(0)))
}

/// What this process gets from `getpid` and from the link `/proc/self/ns/pid`.
fn identify(pidfd: &OwnedFd) -> Result<(u32, String), String> {
    let pids = nested_pids(&fdinfo(pidfd))?;
    let (Some(&outer @ 1..), Some(&inner)) = (pids.first(), pids.last()) else {
        return Err("the client has ended, or is outside the member's PID namespace".into());
    };
    // With one pid each, both are in the namespace of `/proc`. The member may always read its own link.
    let shares_namespace = pids.len() == 1 && nested_pids("/proc/self/status")?.len() == 1;
    let link = if shares_namespace { "/proc/self/ns/pid".into() } else { format!("/proc/{outer}/ns/pid") };
    // The ioctl PIDFD_GET_PID_NAMESPACE is no way out: it needs the same rights (Linux, fs/pidfs.c).
    let namespace = fs::read_link(&link).map_err(|error| {
        format!("the client is in another PID namespace, and the member can't read {link} ({error})")
    })?;
    // A new process may have got the pid meanwhile.
    if nested_pids(&fdinfo(pidfd))? != pids {
        return Err("the client has ended".into());
    }
    Ok((inner, namespace.to_string_lossy().into()))
}

/// A process's pids, from the namespace of `/proc` down to its own. It is 0 outside, and none after its end.
fn nested_pids(path: &str) -> Result<Vec<u32>, String> {
    let text = read(path)?;
    let pids = text.lines().find_map(|line| line.strip_prefix("NSpid:"));
    let pids = pids.ok_or_else(|| format!("the kernel shows no NSpid in {path}"))?;
    Ok(pids.split_whitespace().map_while(|pid| pid.parse().ok()).collect())
}

fn fdinfo(descriptor: &OwnedFd) -> String {
    format!("/proc/self/fdinfo/{}", descriptor.as_raw_fd())
}

fn read(path: &str) -> Result<String, String> {
    fs::read_to_string(path).map_err(|error| format!("the member can't read {path} ({error})"))
}

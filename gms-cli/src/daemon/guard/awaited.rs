//! Lists the children whose exit codes some task waits for, so that no reaper takes them first.
//!
//! A child is started and listed under one lock, and a reaper holds that lock while it reaps. So even a
//! child that ends at once is safe. *Guardians*, the helper processes above a job's program, are not
//! listed: a takeover must not wait for the lock.

use std::io;
use std::process::{Output, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard, TryLockError};

use rustix::process::Pid;
use tokio::process::{Child, Command};

use crate::service_variables::withhold;

static LIST: RwLock<List> = RwLock::new(List { children: Vec::new(), is_complete: true });

/// The listed children once more. Unlike the list, this can be read while another thread starts a child.
static STARTED: Mutex<Vec<Pid>> = Mutex::new(Vec::new());

pub(super) struct List {
    pub(super) children: Vec<Pid>,
    /// False in a process that starts guardians.
    pub(super) is_complete: bool,
}

pub(super) fn list() -> RwLockReadGuard<'static, List> {
    LIST.read().unwrap_or_else(PoisonError::into_inner)
}

pub(super) fn list_mut() -> RwLockWriteGuard<'static, List> {
    LIST.write().unwrap_or_else(PoisonError::into_inner)
}

/// Returns `None` while another thread changes the list. Starting a child may take long.
pub(super) fn try_list() -> Option<RwLockReadGuard<'static, List>> {
    match LIST.try_read() {
        Ok(list) => Some(list),
        Err(TryLockError::Poisoned(list)) => Some(list.into_inner()),
        Err(TryLockError::WouldBlock) => None,
    }
}

pub(super) fn started() -> MutexGuard<'static, Vec<Pid>> {
    STARTED.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Keeps a child in the list, until this is dropped.
pub(crate) struct Awaited(pub(crate) Pid);

impl Awaited {
    pub(crate) fn spawn(command: &mut Command) -> io::Result<(Child, Self)> {
        withhold(command.as_std_mut());
        let mut list = list_mut();
        let child = command.spawn()?;
        let pid =
            child.id().and_then(|id| Pid::from_raw(id.cast_signed())).expect("nobody has waited for it");
        list.children.push(pid);
        started().push(pid);
        Ok((child, Self(pid)))
    }

    /// Runs a tool to its end, and returns its stdout. Use it wherever a hook may have run before.
    pub(crate) fn output(command: &mut std::process::Command) -> io::Result<Output> {
        withhold(command);
        let mut list = list_mut();
        let child = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
        let awaited = Self(Pid::from_child(&child));
        list.children.push(awaited.0);
        started().push(awaited.0);
        drop(list);
        child.wait_with_output()
    }
}

impl Drop for Awaited {
    fn drop(&mut self) {
        let mut list = list_mut();
        list.children.retain(|pid| *pid != self.0);
        started().retain(|pid| *pid != self.0);
    }
}

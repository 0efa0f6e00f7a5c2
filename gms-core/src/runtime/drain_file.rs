//! Keeps an operator's drains through a crash of the member.
//!
//! A member that crashes during a deploy must not come back serving. So a file in the state directory names what is
//! drained, until the drain ends or the member is told to stop. A members-only cluster has this file too, although it
//! stores nothing else there.
//!
//! ```text
//! member h1
//! host
//! service web
//! ```

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use gms_text::durable;
use tokio::sync::oneshot;

use crate::engine::Setup;
use crate::member::services::{NamedService, named_services, with_services};

const FILE: &str = "drains.gms";
const HOST: &str = "host";
const SERVICE: &str = "service ";
/// How often the writer looks whether the file is still there, while something drains.
const LOOK_AGAIN: Duration = Duration::from_secs(2);

/// The file's new text, and a sender that the writer drops when it is done. An empty text removes the file.
type DrainWrite = (String, Option<oneshot::Sender<()>>);

/// Where the file is.
#[derive(Clone, Debug)]
struct DrainPlace {
    path: PathBuf,
    /// Makes the directory as a start does, if it has been deleted.
    create_dir: fn(&Path) -> io::Result<()>,
}

#[derive(Debug, Default)]
pub(super) struct DrainFile {
    /// `None` without a state directory.
    place: Option<DrainPlace>,
    /// The first line, by which a member tells its own file from one that was copied.
    head: String,
    /// Whether an operator has drained the member. A shutdown drains it too, and must not outlast a kill.
    pub(super) is_host_drained: bool,
    /// The drained services of the last process that this one has not declared yet.
    undeclared: BTreeSet<String>,
    /// Whether the member was told to stop.
    pub(super) is_stopping: bool,
    text: String,
    /// Most members are never drained, so the thread starts with the first write.
    writer: Option<mpsc::Sender<DrainWrite>>,
}

/// Returns the text of the file in `dir`, or an empty one.
pub(super) fn read(dir: &Path) -> String {
    gms_text::read_plain(&dir.join(FILE), gms_text::limits::STATE).unwrap_or_default()
}

impl DrainFile {
    /// Gives `setup` the drains in `text`, which was [read] from `dir`.
    //= docs/protocol.md#fd-46
    pub(super) fn restore(
        dir: &Path,
        text: String,
        create_dir: fn(&Path) -> io::Result<()>,
        setup: &mut Setup,
    ) -> Self {
        let Ok(dir) = std::path::absolute(dir) else { return Self::default() };
        let head = format!("member {}", setup.name.as_deref().unwrap_or_default());
        let place = Some(DrainPlace { path: dir.join(FILE), create_dir });
        let mut file = Self { place, head, ..Self::default() };
        file.adopt(text);
        setup.drains |= file.is_host_drained;
        let mut services = named_services(&setup.tags);
        file.drain_declared(&mut services);
        if let Ok(tags) = with_services(&setup.tags, &services) {
            setup.tags = tags;
        }
        file
    }

    /// Adds the drains in the `text` that the file has now, if it is this member's.
    pub(super) fn adopt(&mut self, text: String) {
        if text.lines().next() != Some(&self.head) {
            return;
        }
        tracing::info!(target: "gms::drain", "this member crashed during a drain, which goes on until gms undrain");
        self.is_host_drained |= text.lines().any(|line| line == HOST);
        self.undeclared.extend(text.lines().filter_map(|line| line.strip_prefix(SERVICE)).map(String::from));
        self.text = text;
    }

    /// Drains those of the `services` whose drain the last process has left.
    pub(super) fn drain_declared(&mut self, services: &mut [NamedService]) {
        for service in services {
            service.drains |= self.undeclared.remove(&service.name);
        }
    }

    /// Stores the drains of `setup` if they have changed. Drops `done` after this write and all earlier ones.
    pub(super) fn store(&mut self, setup: &Setup, done: Option<oneshot::Sender<()>>) {
        let Some(place) = &self.place else { return };
        self.is_host_drained &= setup.drains;
        let drained = named_services(&setup.tags).into_iter().filter(|it| it.drains).map(|it| it.name);
        let names = drained.chain(self.undeclared.iter().cloned());
        let mut lines = Vec::from_iter(names.map(|name| format!("{SERVICE}{name}")));
        lines.extend(self.is_host_drained.then(|| HOST.to_owned()));
        let is_empty = lines.is_empty() || self.is_stopping;
        let text = if is_empty { String::new() } else { format!("{}\n{}\n", self.head, lines.join("\n")) };
        let awaits_writer = done.is_some() && self.writer.is_some();
        if text == self.text && !awaits_writer {
            return;
        }
        self.text.clone_from(&text);
        if self.writer.is_none() {
            self.writer = start_writer(place.clone()).inspect_err(|error| warn(&place.path, error)).ok();
        }
        if let Some(writer) = &self.writer {
            drop(writer.send((text, done)));
        }
    }
}

/// Starts the thread that writes, so that a disk that hangs delays no heartbeat.
fn start_writer(place: DrainPlace) -> io::Result<mpsc::Sender<DrainWrite>> {
    let (writer, writes) = mpsc::channel();
    std::thread::Builder::new().name("gms-drains".into()).spawn(move || run_writer(&place, &writes))?;
    Ok(writer)
}

fn run_writer(place: &DrainPlace, writes: &mpsc::Receiver<DrainWrite>) {
    let mut wanted = String::new();
    loop {
        match writes.recv_timeout(if wanted.is_empty() { Duration::MAX } else { LOOK_AGAIN }) {
            Ok((text, _done)) => {
                write(place, &text).unwrap_or_else(|error| warn(&place.path, &error));
                wanted = text;
            }
            // The disk was full, or another directory has taken the place of ours.
            Err(RecvTimeoutError::Timeout) if !place.path.exists() => drop(write(place, &wanted)),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}

fn write(DrainPlace { path, create_dir }: &DrainPlace, text: &str) -> io::Result<()> {
    if !text.is_empty() {
        path.parent().map_or(Ok(()), create_dir)?;
        return durable::replace(path, text);
    }
    match std::fs::remove_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed.and_then(|()| durable::sync_folder_of(path)),
    }
}

fn warn(path: &Path, error: &io::Error) {
    let file = path.display();
    tracing::warn!(target: "gms::drain", "{file} can't be written ({error}), so a restart may undo this change of the drains");
}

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

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::mpsc;

use tokio::sync::oneshot;

use crate::engine::Setup;
use crate::member::services::{named_services, with_services};
use crate::runtime::durable;

const FILE: &str = "drains.gms";
const HOST: &str = "host";

/// The file's new text, and a sender that the writer drops when it is done. An empty text removes the file.
type Write = (String, Option<oneshot::Sender<()>>);

#[derive(Debug, Default)]
pub(super) struct DrainFile {
    /// `None` without a state directory.
    path: Option<PathBuf>,
    /// The first line, by which a member tells its own file from one that was copied.
    head: String,
    /// Whether an operator has drained the member. A shutdown drains it too, and must not outlast a kill.
    pub(super) is_host_drained: bool,
    /// Whether the member was told to stop.
    pub(super) is_stopping: bool,
    text: String,
    /// Most members are never drained, so the thread starts with the first write.
    writer: Option<mpsc::Sender<Write>>,
}

impl DrainFile {
    /// Reads the file in `dir`, and gives `setup` its drains.
    //= docs/protocol.md#fd-46
    pub(super) fn restore(dir: Option<&Path>, setup: &mut Setup) -> Self {
        let Some(path) = dir.and_then(|dir| std::path::absolute(dir.join(FILE)).ok()) else {
            return Self::default();
        };
        let head = format!("member {}", setup.name.as_deref().unwrap_or_default());
        let mut text = gms_text::read_plain(&path, gms_text::limits::STATE).unwrap_or_default();
        if text.lines().next() != Some(&head) {
            text.clear();
        }
        let has_line = |wanted: &str| text.lines().any(|line| line == wanted);
        let is_host_drained = has_line(HOST);
        setup.drains |= is_host_drained;
        let mut services = named_services(&setup.tags);
        for service in &mut services {
            service.drains = has_line(&service_line(&service.name));
        }
        if let Ok(tags) = with_services(&setup.tags, &services) {
            setup.tags = tags;
        }
        if is_host_drained || services.iter().any(|it| it.drains) {
            tracing::info!(target: "gms::drain", "this member crashed during a drain, which goes on until gms undrain");
        }
        Self { path: Some(path), head, is_host_drained, text, ..Self::default() }
    }

    /// Stores the drains of `setup` if they have changed. Drops `done` after this write and all earlier ones.
    pub(super) fn store(&mut self, setup: &Setup, done: Option<oneshot::Sender<()>>) {
        let Some(path) = &self.path else { return };
        self.is_host_drained &= setup.drains;
        let drained = named_services(&setup.tags).into_iter().filter(|it| it.drains);
        let mut lines = Vec::from_iter(drained.map(|it| service_line(&it.name)));
        lines.extend(self.is_host_drained.then(|| HOST.to_owned()));
        let is_empty = lines.is_empty() || self.is_stopping;
        let text = if is_empty { String::new() } else { format!("{}\n{}\n", self.head, lines.join("\n")) };
        let awaits_writer = done.is_some() && self.writer.is_some();
        if text == self.text && !awaits_writer {
            return;
        }
        self.text.clone_from(&text);
        if self.writer.is_none() {
            self.writer = start_writer(path.clone()).inspect_err(|error| warn(path, error)).ok();
        }
        if let Some(writer) = &self.writer {
            drop(writer.send((text, done)));
        }
    }
}

fn service_line(name: &str) -> String {
    format!("service {name}")
}

/// Starts the thread that writes, so that a disk that hangs delays no heartbeat.
fn start_writer(path: PathBuf) -> io::Result<mpsc::Sender<Write>> {
    let (writer, writes) = mpsc::channel::<Write>();
    std::thread::Builder::new().name("gms-drains".into()).spawn(move || {
        for (text, _done) in writes {
            write(&path, &text).unwrap_or_else(|error| warn(&path, &error));
        }
    })?;
    Ok(writer)
}

fn write(path: &Path, text: &str) -> io::Result<()> {
    if !text.is_empty() {
        path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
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

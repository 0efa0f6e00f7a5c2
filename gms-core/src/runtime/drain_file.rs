//! Keeps an operator's drains through a restart of the member.
//!
//! A member that restarts during a deploy must not come back serving. So a file in the state directory names what is
//! drained. It exists from the start, so that a full disk has room for a drain. A members-only cluster has it too.
//!
//! ```text
//! member h1
//! service web
//! host
//! ```
//!
//! Two such texts in a row name the drains of both. The package relies on that to keep a host's drain.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use gms_text::durable;
use tokio::sync::oneshot;

use crate::engine::Setup;
use crate::member::services::{named_services, with_services};
use crate::runtime::drains::Drains;

const FILE: &str = "drains.gms";
const MEMBER: &str = "member ";
const HOST: &str = "host";
const SERVICE: &str = "service ";
/// The text without drains. An empty file would keep no room on the disk.
const NONE: &str = "\n";
/// How often the writer repeats a failed write, and looks whether the file still has the drains.
const LOOK_AGAIN: Duration = Duration::from_secs(2);

/// Gets the result of a write. It is dropped if there is nothing to write, or no state directory.
pub(super) type Written = oneshot::Sender<Result<(), String>>;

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
    pub(super) orders: Drains,
    /// Whether the member's own program has drained it, as a shutdown does. That must not outlast a kill.
    pub(super) is_self_drained: bool,
    /// Whether the member was told to stop.
    pub(super) is_stopping: bool,
    /// The last text for the writer, if there was one.
    text: Option<String>,
    /// Most members are never drained, so the thread starts with the first write.
    writer: Option<mpsc::Sender<(String, Option<Written>)>>,
}

/// Returns the text of the file in `dir`. If there is none, it reserves the room for one.
pub(super) fn open(dir: &Path) -> String {
    let path = dir.join(FILE);
    let text = read(&path);
    if text.is_empty() {
        // Appending destroys nothing that the writer has just stored. If it fails, the answer to a drain says so.
        let opened = File::options().append(true).create(true).open(&path);
        let _ = opened.and_then(|mut file| file.write_all(NONE.as_bytes()));
    }
    text
}

/// For a file that exists and can't be read, returns a text that counts as damaged.
fn read(path: &Path) -> String {
    let unreadable = |_| if path.exists() { "?".into() } else { String::new() };
    gms_text::read_plain(path, gms_text::limits::STATE).unwrap_or_else(unreadable)
}

/// A power cut can leave zeros in a file that was only reserved.
fn is_blank(text: &str) -> bool {
    text.trim_matches([' ', '\n', '\0']).is_empty()
}

/// Returns the drains that `text` has for the member with this `head`, or `None` if it is damaged.
fn parse(text: &str, head: &str) -> Option<Drains> {
    let mut drains = Drains::default();
    if is_blank(text) {
        return Some(drains);
    }
    // A write on a full disk fills its sector with blanks.
    let whole_lines = text.trim_end_matches(' ').strip_suffix('\n')?;
    let mut is_own = None;
    for line in whole_lines.lines().map(str::trim_start).filter(|line| !line.is_empty()) {
        if line.starts_with(MEMBER) {
            is_own = Some(line == head);
        } else if line == HOST {
            drains.host |= is_own?;
        } else {
            let name = line.strip_prefix(SERVICE)?;
            drains.services.extend(is_own?.then(|| name.to_owned()));
        }
    }
    Some(drains)
}

impl DrainFile {
    /// Gives `setup` the drains in `text`, which comes from [opening](open) the file in `dir`.
    //= docs/protocol.md#fd-46
    pub(super) fn restore(
        dir: &Path,
        text: &str,
        create_dir: fn(&Path) -> io::Result<()>,
        setup: &mut Setup,
    ) -> Self {
        let Ok(dir) = std::path::absolute(dir) else { return Self::default() };
        let head = format!("{MEMBER}{}", setup.name.as_deref().unwrap_or_default());
        let place = Some(DrainPlace { path: dir.join(FILE), create_dir });
        let mut file = Self { place, head, ..Self::default() };
        file.adopt(text);
        setup.drains |= file.drains_member(&setup.tags);
        let mut services = named_services(&setup.tags);
        file.orders.mark(&mut services);
        if let Ok(tags) = with_services(&setup.tags, &services) {
            setup.tags = tags;
        }
        file.store();
        file
    }

    /// Adds the drains in the `text` that the file has now.
    pub(super) fn adopt(&mut self, text: &str) {
        let Some(stored) = parse(text, &self.head) else {
            tracing::warn!(target: "gms::drain", "{FILE} in the state directory is damaged, so the whole member drains: drain the services that must stay out, and run gms undrain");
            self.orders.host = true;
            return;
        };
        if stored.host {
            tracing::info!(target: "gms::drain", "this member's drain goes on until gms undrain");
        }
        for name in &stored.services {
            tracing::info!(target: "gms::drain", "the drain of {name} goes on until gms undrain {name}");
        }
        self.orders.add(stored);
    }

    /// Whether the record of a member with these tags has to say that it drains.
    pub(super) fn drains_member(&self, tags: &[(String, String)]) -> bool {
        self.orders.host || self.is_self_drained || self.orders.has_short_form(tags)
    }

    /// Stores the drains if they have changed.
    pub(super) fn store(&mut self) {
        if self.text_now() != self.text.as_deref().unwrap_or(NONE) {
            self.write(None);
        }
    }

    /// Tells `done` once the file has all changes. If there were none, it does not touch the disk.
    pub(super) fn flush(&mut self, done: Written) {
        if self.writer.is_some() {
            self.write(Some(done));
        }
    }

    /// Stores the drains, even if they are unchanged.
    pub(super) fn write(&mut self, done: Option<Written>) {
        let Some(place) = &self.place else { return };
        let text = self.text_now();
        let writer = match self.writer.take().map_or_else(|| start_writer(place.clone()), Ok) {
            Ok(writer) => writer,
            Err(error) => return report(&place.path, Err(error), done),
        };
        drop(writer.send((text.clone(), done)));
        self.text = Some(text);
        self.writer = Some(writer);
    }

    fn text_now(&self) -> String {
        let mut lines =
            String::from_iter(self.orders.services.iter().map(|name| format!("{SERVICE}{name}\n")));
        if self.orders.host && !self.is_stopping {
            lines.extend([HOST, "\n"]);
        }
        if lines.is_empty() { NONE.into() } else { format!("{}\n{lines}", self.head) }
    }
}

/// Starts the thread that writes, so that a disk that hangs delays no heartbeat.
fn start_writer(place: DrainPlace) -> io::Result<mpsc::Sender<(String, Option<Written>)>> {
    let (writer, writes) = mpsc::channel();
    std::thread::Builder::new().name("gms-drains".into()).spawn(move || run_writer(&place, &writes))?;
    Ok(writer)
}

fn run_writer(place: &DrainPlace, writes: &mpsc::Receiver<(String, Option<Written>)>) {
    let mut wanted = NONE.to_owned();
    let mut has_failed = false;
    loop {
        let is_idle = wanted == NONE && !has_failed;
        match writes.recv_timeout(if is_idle { Duration::MAX } else { LOOK_AGAIN }) {
            Ok((text, done)) => {
                let written = place.write(&text);
                has_failed = written.is_err();
                report(&place.path, written, done);
                wanted = text;
            }
            // Another directory may have taken the place of ours. If it has drains, the member is about to adopt them.
            Err(RecvTimeoutError::Timeout) if has_failed || is_blank(&read(&place.path)) => {
                has_failed = place.write(&wanted).is_err();
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}

impl DrainPlace {
    fn write(&self, text: &str) -> io::Result<()> {
        self.path.parent().map_or(Ok(()), self.create_dir)?;
        match durable::replace(&self.path, text) {
            Err(full) if durable::is_full(&full) => durable::overwrite_sector(&self.path, text).or(Err(full)),
            written => written,
        }
    }
}

fn report(path: &Path, written: io::Result<()>, done: Option<Written>) {
    let written = written.map_err(|error| format!("{} can't be written ({error})", path.display()));
    if let Err(why) = &written {
        tracing::warn!(target: "gms::drain", "{why}, so a restart may undo this change of the drains");
    }
    if let Some(done) = done {
        drop(done.send(written));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn drained(text: &str) -> Option<String> {
        let Drains { host, mut services, .. } = parse(text, "member h1")?;
        services.extend(host.then(|| HOST.into()));
        Some(services.join(","))
    }

    #[test]
    fn a_file_names_the_drains_of_its_member() {
        for (text, expected) in [
            ("", ""),
            ("\n   ", ""),
            ("\0", ""),
            ("member h1\nservice web\nhost\n   ", "web,host"),
            ("member h2\nservice web\nhost\n", ""),
            ("member h1\nservice api\n   member h1\nhost\n", "api,host"),
        ] {
            assert_eq!(drained(text).as_deref(), Some(expected), "{text:?}");
        }
    }

    #[test]
    fn damage_is_noticed() {
        for text in ["?", "member h", "member h1\nservice we", "service web\n", "member h1\nservce web\n"] {
            assert_eq!(drained(text), None, "{text:?}");
        }
    }
}

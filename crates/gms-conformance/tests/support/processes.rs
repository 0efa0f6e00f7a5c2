//! Runs a crate's examples as processes. The tests of `gms-udp` and `gms-quic` include this file too.

#![allow(clippy::disallowed_methods, reason = "the tests wait by the real clock")]

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};

/// How long anything may take on a loaded machine.
pub(crate) const LONG: Duration = Duration::from_mins(1);

/// Processes of one example, and what they print.
pub(crate) struct Example {
    name: &'static str,
    pub(crate) processes: Vec<Child>,
    lines: Receiver<(usize, String)>,
    sender: Sender<(usize, String)>,
}

impl Example {
    pub(crate) fn of(name: &'static str) -> Self {
        let (sender, lines) = channel();
        Self { name, processes: Vec::new(), lines, sender }
    }

    pub(crate) fn start(&mut self, args: &[&str]) {
        // Cargo puts examples into the profile's folder, and does not promise how deep below it a test lies.
        let test = std::env::current_exe().unwrap();
        let mut places = test.ancestors().map(|folder| folder.join("examples").join(self.name));
        let program = places.find(|path| path.is_file()).expect("cargo build --examples");
        let mut child = Command::new(program).args(args).stdout(Stdio::piped()).spawn().unwrap();
        let (place, sender) = (self.processes.len(), self.sender.clone());
        let stdout = BufReader::new(child.stdout.take().unwrap());
        std::thread::spawn(move || {
            stdout.lines().map_while(Result::ok).try_for_each(|line| sender.send((place, line)))
        });
        self.processes.push(child);
    }

    /// The next line that begins so, and who printed it.
    pub(crate) fn wait(&self, start: &str) -> (usize, String) {
        let deadline = Instant::now() + LONG;
        let lines = std::iter::from_fn(|| {
            self.lines.recv_timeout(deadline.saturating_duration_since(Instant::now())).ok()
        });
        let found = lines.into_iter().find(|(_, line)| line.starts_with(start));
        found.unwrap_or_else(|| panic!("nobody printed a line with {start:?}"))
    }
}

impl Drop for Example {
    fn drop(&mut self) {
        for process in &mut self.processes {
            drop(process.kill());
            drop(process.wait());
        }
    }
}

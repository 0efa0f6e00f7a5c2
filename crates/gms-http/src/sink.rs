//! Writes lines on a separate thread, so that a full pipe or a slow disk never blocks the caller.

use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;

/// Lines are written together once they fill this much, or when no more wait.
const BUFFER_BYTES: usize = 64 << 10;

/// Takes whole lines.
pub trait Lines {
    /// Takes one, with or without its end.
    fn push(&self, line: Vec<u8>);
}

/// The near end of a bounded queue of lines. What does not fit is counted, and the count is written in its place.
#[derive(Clone, Debug)]
pub struct LineSink {
    queue: SyncSender<Vec<u8>>,
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    /// Lines taken into the queue.
    queued: AtomicU64,
    /// Lines that did not fit since the last report.
    lost: AtomicU64,
    /// Lines written, or kept for the next attempt.
    written: Mutex<u64>,
    progress: Condvar,
    /// Whether anyone has ever waited for `progress`. Each signal costs a system call.
    is_awaited: AtomicBool,
}

impl LineSink {
    /// Starts the thread that writes to `target`, with room for `capacity` lines; `lost_line` makes the line that
    /// tells how many are missing.
    ///
    /// # Errors
    ///
    /// No thread can be started.
    pub fn spawn(
        name: &str,
        capacity: usize,
        target: impl Write + Send + 'static,
        lost_line: fn(u64) -> String,
    ) -> io::Result<Self> {
        let (sink, mut writer) = Self::with_writer(capacity, target, lost_line);
        std::thread::Builder::new().name(name.to_owned()).spawn(move || {
            while let Ok(first) = writer.lines.recv() {
                writer.write_from(first);
            }
            writer.target.write_out();
        })?;
        Ok(sink)
    }

    /// Like [`spawn`](Self::spawn), for a caller that has its own thread for writing.
    pub fn with_writer(
        capacity: usize,
        target: impl Write + Send + 'static,
        lost_line: fn(u64) -> String,
    ) -> (Self, LineWriter) {
        let ((queue, lines), shared) = (mpsc::sync_channel(capacity), Arc::<Shared>::default());
        let target = Target { inner: Box::new(target), buffer: Vec::new(), lost_line };
        (Self { queue, shared: Arc::clone(&shared) }, LineWriter { lines, target, shared })
    }

    /// Waits until everything queued so far is written, at most for `timeout`.
    pub fn flush(&self, timeout: Duration) {
        self.shared.is_awaited.store(true, Ordering::Release);
        let goal = self.shared.queued.load(Ordering::Acquire);
        let written = self.shared.written.lock().unwrap_or_else(PoisonError::into_inner);
        drop(self.shared.progress.wait_timeout_while(written, timeout, |written| *written < goal));
    }
}

impl Lines for LineSink {
    /// Queues a line, or counts it as lost. Never waits.
    fn push(&self, mut line: Vec<u8>) {
        if line.last() != Some(&b'\n') {
            line.push(b'\n');
        }
        // Counted before it is queued: a waiting `flush` must never see more written than queued.
        self.shared.queued.fetch_add(1, Ordering::AcqRel);
        if self.queue.try_send(line).is_err() {
            self.shared.queued.fetch_sub(1, Ordering::AcqRel);
            self.shared.lost.fetch_add(1, Ordering::AcqRel);
        }
    }
}

impl Write for LineSink {
    /// Takes one whole line a call.
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        self.push(buffer.to_vec());
        Ok(buffer.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The far end of a [`LineSink`].
pub struct LineWriter {
    lines: Receiver<Vec<u8>>,
    target: Target,
    shared: Arc<Shared>,
}

impl LineWriter {
    /// Writes the lines that wait. It blocks for as long as the target does.
    pub fn write_queued(&mut self) {
        if let Ok(first) = self.lines.try_recv() {
            self.write_from(first);
        }
    }

    fn write_from(&mut self, first: Vec<u8>) {
        let mut taken = 0;
        for line in std::iter::once(first).chain(self.lines.try_iter()) {
            taken += 1;
            self.target.take(&line, &self.shared.lost);
        }
        self.target.write_out();
        *self.shared.written.lock().unwrap_or_else(PoisonError::into_inner) += taken;
        if self.shared.is_awaited.load(Ordering::Acquire) {
            self.shared.progress.notify_all();
        }
    }
}

impl std::fmt::Debug for LineWriter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LineWriter").field("shared", &self.shared).finish_non_exhaustive()
    }
}

/// Where lines go. What the target does not take stays here, so that a full disk tears no line, and writing goes on as
/// soon as there is space again.
struct Target {
    inner: Box<dyn Write + Send>,
    buffer: Vec<u8>,
    lost_line: fn(u64) -> String,
}

impl Target {
    /// Takes a line, or counts it as lost if the buffer can't be emptied.
    fn take(&mut self, line: &[u8], lost: &AtomicU64) {
        if self.buffer.len() >= BUFFER_BYTES {
            self.write_out();
        }
        if self.buffer.len() >= BUFFER_BYTES {
            lost.fetch_add(1, Ordering::AcqRel);
            return;
        }
        self.buffer.extend_from_slice(line);
        let lost = lost.swap(0, Ordering::AcqRel);
        if lost > 0 {
            self.buffer.extend_from_slice((self.lost_line)(lost).as_bytes());
        }
    }

    fn write_out(&mut self) {
        let mut written = 0;
        while written < self.buffer.len() {
            match self.inner.write(&self.buffer[written..]) {
                Ok(0) => break,
                Ok(count) => written += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(_) => break,
            }
        }
        self.buffer.drain(..written);
        drop(self.inner.flush());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A target that takes nothing until it is told to.
    #[derive(Clone, Default)]
    struct Gate {
        /// Whether somebody waits, and whether it is open.
        state: Arc<(Mutex<(bool, bool)>, Condvar)>,
        got: Arc<Mutex<Vec<u8>>>,
    }

    impl Gate {
        fn wait_for_writer(&self) {
            let state = self.state.0.lock().unwrap();
            drop(self.state.1.wait_while(state, |(waits, _)| !*waits).unwrap());
        }

        fn open(&self) {
            self.state.0.lock().unwrap().1 = true;
            self.state.1.notify_all();
        }
    }

    impl Write for Gate {
        fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
            let mut state = self.state.0.lock().unwrap();
            state.0 = true;
            self.state.1.notify_all();
            drop(self.state.1.wait_while(state, |(_, open)| !*open).unwrap());
            self.got.lock().unwrap().extend_from_slice(buffer);
            Ok(buffer.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_blocked_target_holds_nobody() {
        let gate = Gate::default();
        let sink = LineSink::spawn("test", 2, gate.clone(), |n| format!("lost {n}\n")).unwrap();
        sink.push(b"line 0".to_vec());
        gate.wait_for_writer();
        for n in 1..100 {
            sink.push(format!("line {n}").into_bytes());
        }
        gate.open();
        sink.flush(Duration::from_secs(30));
        let text = String::from_utf8(gate.got.lock().unwrap().clone()).unwrap();
        assert_eq!(text, "line 0\nline 1\nlost 97\nline 2\n");
    }

    /// A disk with room for so many bytes.
    #[derive(Clone)]
    struct Disk {
        room: Arc<Mutex<usize>>,
        got: Arc<Mutex<Vec<u8>>>,
    }

    impl Write for Disk {
        fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
            let mut room = self.room.lock().unwrap();
            let count = buffer.len().min(*room);
            if count == 0 {
                return Err(io::ErrorKind::StorageFull.into());
            }
            *room -= count;
            self.got.lock().unwrap().extend_from_slice(&buffer[..count]);
            Ok(count)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn writing_goes_on_after_a_full_disk() {
        let disk = Disk { room: Arc::new(Mutex::new(7)), got: Arc::default() };
        let sink = LineSink::spawn("test", 8, disk.clone(), |n| format!("lost {n}\n")).unwrap();
        let push = |line: &str| {
            sink.push(line.into());
            sink.flush(Duration::from_secs(30));
        };
        push("one");
        push("two");
        push(&"x".repeat(BUFFER_BYTES));
        push("no room for this");
        assert_eq!(*disk.got.lock().unwrap(), b"one\ntwo");
        *disk.room.lock().unwrap() = usize::MAX;
        push("three");
        let text = String::from_utf8(disk.got.lock().unwrap().clone()).unwrap();
        assert_eq!(text, format!("one\ntwo\n{}\nthree\nlost 1\n", "x".repeat(BUFFER_BYTES)));
    }
}

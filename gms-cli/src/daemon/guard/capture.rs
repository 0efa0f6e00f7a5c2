//! Copies a scheduled job's output to the stdout and stderr of `gms`, and keeps its tail for `gms jobs logs`.
//!
//! A thread of its own does the writing, which may block. The program then waits, as it would without `gms`.

use std::collections::VecDeque;
use std::io::{self, PipeReader, PipeWriter};
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use gms_api::RunOutput;
use gms_core::clock;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::fs::{Mode, fchmod, fstat};
use rustix::io::{Errno, ioctl_fionbio, ioctl_fionread};
use tokio::sync::oneshot;

use crate::daemon::logging::{Labels, Quota};
use crate::log_priority::is_journal;

const CHUNK_BYTES: usize = 64 << 10;
/// `--realtime` locks the whole stack.
const STACK_BYTES: usize = 128 << 10;
/// How long the last lines may take to be written.
const FLUSH: Duration = Duration::from_millis(500);
/// Each run that has ended may leave a thread behind if nobody reads the output of `gms`.
const STUCK_MAX: usize = 16;

/// How many such threads there are.
static STUCK: AtomicUsize = AtomicUsize::new(0);

/// The ends at which `gms` reads stdout and stderr. If both go to the same place, one pipe keeps their order.
#[derive(Debug)]
pub(super) struct Pipes(Vec<PipeReader>);

impl Pipes {
    /// Also returns the program's ends.
    pub(super) fn new() -> io::Result<(Self, Vec<PipeWriter>)> {
        let place = |stream: BorrowedFd<'_>| fstat(stream).map(|it| (it.st_dev, it.st_ino));
        let count = if place(io::stdout().as_fd()) == place(io::stderr().as_fd()) { 1 } else { 2 };
        let pipe = |_| {
            let (reader, writer) = io::pipe()?;
            ioctl_fionbio(&reader, true)?;
            // A program that has changed its user must still be able to open `/dev/stderr`.
            let _ = fchmod(&writer, Mode::from_raw_mode(0o622));
            Ok((reader, writer))
        };
        let (readers, writers) = (0..count).map(pipe).collect::<io::Result<(Vec<_>, Vec<_>)>>()?;
        Ok((Self(readers), writers))
    }

    /// The helper processes that stop the program hold these too. Otherwise SIGPIPE would kill a program that
    /// cleans up after `gms` has died.
    pub(super) fn ends(&self) -> impl Iterator<Item = BorrowedFd<'_>> {
        self.0.iter().map(AsFd::as_fd)
    }
}

/// The output of one run.
pub(crate) struct Capture {
    shared: Arc<Shared>,
    /// Closes when all is passed on.
    is_done: oneshot::Receiver<()>,
}

/// Reads the output of a run while it goes on.
#[derive(Default)]
pub(crate) struct Tail(OnceLock<Arc<Shared>>);

impl Tail {
    pub(super) fn attach(&self, capture: &Capture) {
        let _ = self.0.set(Arc::clone(&capture.shared));
    }

    /// Like [`Capture::end`], without the first `known` bytes of the run. `None` until the program starts.
    pub(crate) fn after(&self, known: u64) -> Option<(Vec<u8>, u64)> {
        let read = self.0.get()?.lock();
        let new = usize::try_from(read.bytes - known).unwrap_or(usize::MAX);
        Some((read.end.range(read.end.len().saturating_sub(new)..).copied().collect(), read.bytes))
    }
}

struct Shared {
    pipes: Pipes,
    /// Never held during a call that blocks.
    read: Mutex<Read>,
}

/// What has been read from the pipes. A pipe's index, its `place`, is 0 for stdout and 1 for stderr.
#[derive(Default)]
struct Read {
    /// The last bytes of the output.
    end: VecDeque<u8>,
    /// The length of all output so far.
    bytes: u64,
    /// What is not passed on yet, each with the index of its pipe.
    unsent: Vec<(usize, Vec<u8>)>,
    /// Whether the thread is passing output on, and so may be blocked.
    is_writing: bool,
    /// Whether it counts in [`STUCK`].
    is_stuck: bool,
}

impl Capture {
    pub(super) fn start(pipes: Pipes, labels: Option<Labels>, outlet: Outlet) -> io::Result<Self> {
        let (shared, (done, is_done)) =
            (Arc::new(Shared { pipes, read: Mutex::default() }), oneshot::channel());
        let (theirs, passes_on) = (Arc::clone(&shared), STUCK.load(SeqCst) < STUCK_MAX);
        if !passes_on {
            tracing::warn!("nobody reads the output of gms, so this run's is only kept for gms jobs logs");
        }
        std::thread::Builder::new().name("gms-output".into()).stack_size(STACK_BYTES).spawn(move || {
            theirs.relay(passes_on, vec![labels; theirs.pipes.0.len()], &outlet);
            drop(done);
        })?;
        Ok(Self { shared, is_done })
    }

    /// Returns the end of the output, and the length of all of it. Call it when the program has ended.
    pub(crate) fn end(&self) -> (Vec<u8>, u64) {
        let mut read = self.shared.lock();
        // The thread may be blocked, so read what is left in the pipes here.
        for (place, pipe) in self.shared.pipes.0.iter().enumerate() {
            let waiting = ioctl_fionread(pipe).ok().and_then(|bytes| bytes.try_into().ok());
            waiting.filter(|bytes| *bytes > 0).map(|bytes| read.take(place, pipe, bytes));
        }
        (read.end.iter().copied().collect(), read.bytes)
    }

    /// Waits until the last lines are passed on, unless that takes long.
    pub(crate) async fn flush(self) {
        let _ = tokio::time::timeout(FLUSH, self.is_done).await;
        let mut read = self.shared.lock();
        read.is_stuck = read.is_writing;
        STUCK.fetch_add(read.is_stuck.into(), SeqCst);
    }
}

impl Shared {
    /// Reads the pipes until all writers have closed them. If `passes_on`, it copies the output to `outlet`.
    fn relay(&self, passes_on: bool, mut labels: Vec<Option<Labels>>, outlet: &Outlet) {
        let mut open: Vec<_> = self.pipes.0.iter().enumerate().collect();
        while !open.is_empty() {
            // `Capture::end` may have emptied a pipe that some daemon keeps open.
            if self.lock().unsent.is_empty() {
                let mut watched: Vec<_> =
                    open.iter().map(|(_, pipe)| PollFd::new(pipe, PollFlags::IN)).collect();
                let _ = poll(&mut watched, None);
            }
            let mut read = self.lock();
            open.retain(|(place, pipe)| read.take(*place, pipe, CHUNK_BYTES));
            let unsent = std::mem::take(&mut read.unsent);
            read.is_writing = true;
            drop(read);
            if passes_on {
                for (place, bytes) in &unsent {
                    match &mut labels[*place] {
                        Some(labels) => labels.push(bytes, |lines| outlet.pass_on(*place, lines)),
                        None => outlet.pass_on(*place, bytes),
                    }
                }
            }
            if open.is_empty() {
                for (place, labels) in labels.iter_mut().flatten().enumerate() {
                    labels.finish(|line| outlet.pass_on(place, line));
                }
            }
            let mut read = self.lock();
            read.is_writing = false;
            STUCK.fetch_sub(std::mem::take(&mut read.is_stuck).into(), SeqCst);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Read> {
        self.read.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Read {
    /// Reads at most `bytes_max` bytes. Returns whether more may come.
    fn take(&mut self, place: usize, pipe: &PipeReader, bytes_max: usize) -> bool {
        let mut chunk = Vec::with_capacity(bytes_max);
        match rustix::io::read(pipe, rustix::buffer::spare_capacity(&mut chunk)) {
            Ok(1..) => {
                self.bytes += chunk.len() as u64;
                self.end.extend(&chunk);
                self.end.drain(..self.end.len().saturating_sub(RunOutput::BYTES_MAX));
                self.unsent.push((place, chunk));
                true
            }
            other => matches!(other, Err(Errno::AGAIN | Errno::INTR)),
        }
    }
}

/// The stdout and stderr of `gms`, as one run may use them.
pub(super) struct Outlet {
    role: String,
    /// Whether each of the two leads to the journal. Files and pipes get all output.
    is_journal: [bool; 2],
    quota: Arc<Mutex<Quota>>,
}

impl Outlet {
    pub(super) fn new(role: &str, quota: &Arc<Mutex<Quota>>) -> Self {
        quota.lock().unwrap_or_else(PoisonError::into_inner).begin_run();
        let is_journal = [is_journal(io::stdout()), is_journal(io::stderr())];
        Self { role: role.into(), is_journal, quota: Arc::clone(quota) }
    }

    fn pass_on(&self, place: usize, bytes: &[u8]) {
        let send = |bytes: &[u8]| {
            if place == 0 { write(io::stdout(), bytes) } else { write(io::stderr(), bytes) }
        };
        if !self.is_journal[place] {
            return send(bytes);
        }
        // The lock ends before the write, which may block.
        let admitted = self.quota.lock().unwrap_or_else(PoisonError::into_inner).admit(bytes, clock::now());
        send(&admitted.bytes);
        if admitted.begins_gap {
            tracing::warn!(
                role = self.role,
                "further output is left out of the journal, because the job has used its share for this hour: \
                 gms jobs logs has the end of each run"
            );
        }
    }
}

/// Takes none of the locks of `std`, which the log needs. What can't be written is lost.
fn write(stream: impl AsFd, mut bytes: &[u8]) {
    while !bytes.is_empty() {
        match rustix::io::write(&stream, bytes) {
            Ok(count @ 1..) => bytes = &bytes[count..],
            Err(Errno::AGAIN | Errno::INTR) => _ = poll(&mut [PollFd::new(&stream, PollFlags::OUT)], None),
            Ok(_) | Err(_) => return,
        }
    }
}

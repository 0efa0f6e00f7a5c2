//! Handles an event and writes its line on one thread, so that the event wakes no other.
//!
//! A write can block for ever, and HTTP readers and hooks must still get their events. So an event
//! that arrives during a write wakes the *stand-in*, the caller of [`Printer::run`]. That one handles
//! it, and only queues the line.

use std::io;
use std::mem::DropGuard;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};

use gms_http::daemon::LineWriter;
use tokio::sync::Notify;

/// How many events a thread handles in a row, so that a flood delays neither lines nor signals.
const BATCH: usize = 64;

/// A source of events, with their handler.
pub(super) trait Feed: Send + 'static {
    /// Handles the next event, without blocking. Returns whether more may follow.
    fn poll_event(&mut self, context: &mut Context<'_>) -> Poll<bool>;
}

/// What the printing thread shares with its stand-in.
pub(super) struct Printer<F> {
    feed: Mutex<Option<F>>,
    has_ended: AtomicBool,
    is_writing: AtomicBool,
    thread: OnceLock<Thread>,
    stand_in: Notify,
}

impl<F: Feed> Printer<F> {
    /// Starts the thread, which first writes what is queued already. It lasts as long as the process.
    pub(super) fn start(mut writer: LineWriter) -> io::Result<Arc<Self>> {
        let printer = Arc::new(Self {
            feed: Mutex::new(None),
            has_ended: AtomicBool::new(false),
            is_writing: AtomicBool::new(false),
            thread: OnceLock::new(),
            stand_in: Notify::new(),
        });
        // If the thread panics, the stand-in wakes. A poisoned lock then ends the process.
        let guard = DropGuard::new(Arc::clone(&printer), |printer| printer.stand_in.notify_one());
        let runtime = tokio::runtime::Handle::current();
        let thread = thread::Builder::new().name("gms-stdout".into()).spawn(move || {
            let (printer, _entered) = (&*guard, runtime.enter());
            loop {
                printer.handle_events();
                printer.is_writing.store(true, SeqCst);
                // An event may have chosen this thread just before the flag was set.
                printer.handle_events();
                writer.write_queued();
                printer.is_writing.store(false, SeqCst);
                thread::park();
            }
        })?;
        printer.thread.get_or_init(|| thread.thread().clone());
        Ok(printer)
    }

    /// Has the events of `feed` handled, until it ends.
    pub(super) fn run(self: &Arc<Self>, feed: F) -> impl Future<Output = ()> {
        *self.feed() = Some(feed);
        async move {
            loop {
                self.handle_events();
                self.thread.wait().unpark();
                if self.has_ended.load(SeqCst) {
                    return;
                }
                self.stand_in.notified().await;
                tokio::task::yield_now().await;
            }
        }
    }

    /// Takes the feed back. Its queued lines are still written.
    pub(super) fn stop(&self) -> F {
        self.feed().take().expect("it is called once, after `run`")
    }

    fn handle_events(self: &Arc<Self>) {
        let (mut feed, waker) = (self.feed(), Waker::from(Arc::clone(self)));
        let Some(feed) = feed.as_mut() else { return };
        if self.has_ended.load(SeqCst) {
            return;
        }
        for _ in 0..BATCH {
            let Poll::Ready(has_more) = feed.poll_event(&mut Context::from_waker(&waker)) else { return };
            if !has_more {
                self.has_ended.store(true, SeqCst);
                return self.stand_in.notify_one();
            }
        }
        waker.wake();
    }

    fn feed(&self) -> MutexGuard<'_, Option<F>> {
        self.feed.lock().expect("no event's handler has panicked")
    }
}

impl<F> Wake for Printer<F> {
    fn wake(self: Arc<Self>) {
        match self.thread.get() {
            Some(thread) if !self.is_writing.load(SeqCst) => thread.unpark(),
            _ => self.stand_in.notify_one(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{PipeReader, Read as _};
    use std::pin::pin;
    use std::time::Duration;

    use gms_http::daemon::{LineSink, Lines as _};
    use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

    use super::*;

    const LONG: Duration = Duration::from_secs(30);

    struct Echo(UnboundedReceiver<String>, LineSink);

    impl Feed for Echo {
        fn poll_event(&mut self, context: &mut Context<'_>) -> Poll<bool> {
            self.0.poll_recv(context).map(|line| line.map(|line| self.1.push(line.into())).is_some())
        }
    }

    fn start() -> (Arc<Printer<Echo>>, Echo, UnboundedSender<String>, PipeReader) {
        let ((output, pipe), (events, received)) = (io::pipe().unwrap(), unbounded_channel());
        let (sink, writer) = LineSink::with_writer(1024, pipe, |_| String::new());
        (Printer::start(writer).unwrap(), Echo(received, sink), events, output)
    }

    #[tokio::test]
    async fn an_event_wakes_only_the_thread_that_prints() {
        let (printer, feed, events, mut output) = start();
        drop(printer.run(feed));
        printer.handle_events();
        // On a busy machine, an event may arrive during the previous write.
        let needs_no_stand_in = |_| {
            thread::sleep(Duration::from_millis(10));
            events.send("x".into()).unwrap();
            !pin!(printer.stand_in.notified()).enable() || {
                printer.handle_events();
                false
            }
        };
        assert!((0..100).any(needs_no_stand_in));
        output.read_exact(&mut [0; 2]).unwrap();
    }

    #[tokio::test]
    async fn a_blocked_write_delays_no_event_and_loses_no_line() {
        let (printer, feed, events, mut output) = start();
        let mut lines = vec!["x".repeat(2 << 20)];
        lines.extend((0..500).map(|n| n.to_string()));
        let send = async {
            events.send(lines[0].clone()).unwrap();
            // The first byte shows that the write has begun.
            printer.handle_events();
            printer.thread.wait().unpark();
            tokio::task::yield_now().await;
            output.read_exact(&mut [0]).unwrap();
            lines[1..].iter().for_each(|line| events.send(line.clone()).unwrap());
            drop(events);
        };
        tokio::join!(tokio::time::timeout(LONG, printer.run(feed)), send).0.unwrap();
        let (rest, mut text) = (lines.join("\n").split_off(1), String::new());
        output.take(rest.len() as u64).read_to_string(&mut text).unwrap();
        assert!(text == rest);
    }
}

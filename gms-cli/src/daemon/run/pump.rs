//! Passes events to stdout, and to the backlog that HTTP readers and `--on-event` follow. It waits for neither.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use gms_api::{Event, EventKind, JobChangeKind};
use gms_core::{EventStream, StampedEvent};
use gms_http::daemon::{LineSink, Lines as _, Recorder, Remarks};
use tokio::sync::watch;
use tracing::Level;

use super::access::OwnKey;
use super::on_event::OnEvent;
use super::printer::{Feed, Printer};
use super::replica_log::ReplicaLog;
use super::service;
use crate::args::OutsideArgs;
use crate::daemon::logging::{self, lost_lines};
use crate::exit::Failure;
use crate::log_priority::prioritized;
use crate::output;
use crate::render::{Paint, Tone, drop_own_join, event_tone, json, keep_news};

/// Lines that wait for stdout.
const QUEUE_LINES: usize = 1024;

/// Where events go.
pub(super) struct Pump {
    json: bool,
    /// Whether JSON lines leave out the evidence of why a member was removed.
    no_evidence: bool,
    /// Whether to print the early warnings `member_quiet` and `member_heard`.
    with_quiet: bool,
    /// Whether a job's program has stdout. The sink `stdout` then writes to stderr.
    has_program: bool,
    stdout: LineSink,
    /// Keeps the backlog.
    recorder: Recorder,
    on_event: Option<OnEvent>,
    own_key: OwnKey,
    replica_log: ReplicaLog,
}

/// A member's events, and where they go.
pub(super) type Pumped = (EventStream, Pump);

impl Feed for Pumped {
    fn poll_event(&mut self, context: &mut Context<'_>) -> Poll<bool> {
        let (events, pump) = self;
        // The stream keeps the waker when this future is dropped.
        let event = ready!(pin!(events.next_stamped()).poll(context)).inspect(|event| pump.tell(event));
        Poll::Ready(event.is_some_and(|it| !matches!(it.event, gms_core::Event::Stopped { .. })))
    }
}

impl Pump {
    /// Starts the printing thread and the `--on-event` hook, and gives both the event `started`.
    /// Where a program of the user's has stdout, events go to stderr.
    pub(super) fn start(
        args: &OutsideArgs,
        recorder: Recorder,
        started: &Event,
        own_key: OwnKey,
        gms: &gms_core::Gms,
        has_program: bool,
        remarks: watch::Sender<Remarks>,
    ) -> Result<(Self, Arc<Printer<Pumped>>), Failure> {
        // The sink takes a plain function, which can't capture the stream.
        let lost: fn(u64) -> String = match (has_program, args.json) {
            (true, true) => |missed| prioritized(io::stderr(), Level::WARN, &lagged(missed)),
            (false, true) => |missed| prioritized(io::stdout(), Level::WARN, &lagged(missed)),
            (true, false) => |missed| prioritized(io::stderr(), Level::WARN, &lost_lines(missed, "events")),
            (false, false) => |missed| prioritized(io::stdout(), Level::WARN, &lost_lines(missed, "events")),
        };
        let out: Box<dyn io::Write + Send> =
            if has_program { Box::new(io::stderr()) } else { Box::new(io::stdout()) };
        let (stdout, writer) = LineSink::with_writer(QUEUE_LINES, out, lost);
        let reader = if args.with_quiet { recorder.reader().with_quiet() } else { recorder.reader() };
        let start_hook = |program| OnEvent::start(program, json(started), reader, !args.no_evidence, remarks);
        let on_event = args.on_event.clone().map(start_hook);
        let pump = Self {
            json: args.json,
            no_evidence: args.no_evidence,
            with_quiet: args.with_quiet,
            has_program,
            stdout,
            recorder,
            on_event,
            own_key,
            replica_log: ReplicaLog::new(gms.clone()),
        };
        pump.print(started, &json(started));
        Ok((pump, Printer::start(writer).map_err(crate::exit::no_thread)?))
    }

    /// Pairs the pump with the member's events, early warnings included.
    pub(super) fn with_source(self, events: EventStream) -> (EventStream, Self) {
        // A hook may route requests by the warnings. The history and the log only record them.
        let is_follower = self.with_quiet && self.on_event.is_some();
        (if is_follower { events.with_quiet() } else { events.peek_quiet() }, self)
    }

    /// Passes one event on.
    fn tell(&mut self, stamped: &StampedEvent) {
        let mut event = self.recorder.describe(stamped);
        self.own_key.advise(&stamped.event, &mut event.kind);
        // First, so that a script which reacts to the printed line finds the event over HTTP.
        let json = self.recorder.record(&event);
        let is_early_warning =
            matches!(event.kind, EventKind::MemberQuiet { .. } | EventKind::MemberHeard { .. });
        if self.with_quiet || !is_early_warning {
            if self.json || !self.replica_log.is_logged_already(&stamped.event) {
                self.print(&event, &json);
            }
            service::tell(&event);
        }
        self.replica_log.follow(&stamped.event);
    }

    fn print(&self, event: &Event, json: &str) {
        let tone = event_tone(event);
        // A lease or a role also ends at a planned stop.
        let is_trouble = matches!(tone, Tone::Warn | Tone::Bad)
            && !matches!(event.kind, EventKind::LeaseEnded { .. } | EventKind::RoleLost(_));
        let level = if is_trouble { Level::WARN } else { Level::INFO };
        let line = if self.json {
            let json = if self.no_evidence { json.into() } else { self.recorder.with_evidence(json) };
            gms_text::escape(&json).into_owned()
        } else {
            let Some(sentence) = sentence(event, self.has_program) else { return };
            let at = event.at.parse().unwrap_or_else(|_| jiff::Timestamp::now());
            let paint = Paint(if self.has_program { output::colour_of_log() } else { output::colour() });
            logging::line(at, level.as_str(), &sentence, tone, paint)
        };
        let line = if self.has_program {
            prioritized(io::stderr(), level, &line)
        } else {
            prioritized(io::stdout(), level, &line)
        };
        self.stdout.push(line.into_bytes());
    }

    /// Ends readers, and waits for what is queued, at most for `timeout`.
    pub(super) async fn close(self, timeout: Duration) {
        self.recorder.close(timeout);
        if let Some(on_event) = self.on_event {
            on_event.close(timeout).await;
        }
        self.stdout.flush(timeout);
    }
}

fn lagged(missed: u64) -> String {
    format!("{{\"event\":\"lagged\",\"missed\":{missed}}}\n")
}

/// What people need to know of an event. A process with jobs logs its own runs itself.
fn sentence(event: &Event, has_program: bool) -> Option<String> {
    let mut kind = event.kind.clone();
    drop_own_join(&mut kind, &event.me);
    match &mut kind {
        EventKind::ViewInstalled { changes, .. } => {
            // The library logs drains, under the target `gms::drain`.
            changes.drop_drains();
            if has_program {
                changes.jobs.retain(|job| {
                    !matches!(job.change, JobChangeKind::RunFailed | JobChangeKind::RunRetries)
                });
            }
        }
        // The views say where each job went, and why.
        EventKind::RoleAcquired(_) | EventKind::RoleLost(_) | EventKind::HandoverAsked(_) => return None,
        _ => {}
    }
    keep_news(&mut kind).then(|| kind.sentence())
}

#[cfg(test)]
mod tests {
    use gms_api::testing::sample;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_rejoin_is_told_once() {
        let first_view = |gone: &[&str]| {
            let view = json!({ "event": "view_installed", "me": "b", "view": 9, "coordinator": "a",
                               "members": ["a", "b"], "joined": ["a", "b"], "gone": gone });
            sentence(&sample(view), false)
        };
        assert_eq!(first_view(&["b"]), None);
        assert_eq!(first_view(&["b", "c"]).unwrap(), "view 9: a, b (coordinator a); no longer listed: c");
        assert_eq!(first_view(&["a", "b"]).unwrap(), "view 9: a, b (coordinator a); joined again: a");
    }
}

//! Logs on stderr through a bounded queue: a slow reader never blocks a thread that logs.
//!
//! Scripts read every step of a schedule, and people need two lines for a run. So text leaves out the lines that
//! have the field `routine`, and JSON those that have the field `prose`.

mod journald;
mod labels;
mod text;

use std::io;

use gms_http::daemon::LineSink;
use gms_text::escape;
use tracing_subscriber::Layer as _;
use tracing_subscriber::filter::{FilterExt as _, LevelFilter, Targets, filter_fn};
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

use crate::args::LogFormat;
use crate::exit::{Failure, no_thread};
use crate::log_priority::{is_journal, prioritized, priority};
use crate::output;
use crate::render::Paint;
pub(crate) use journald::Quota;
pub(super) use labels::Labels;
pub(super) use text::{line, lost_lines};

/// Log lines that wait for stderr.
const QUEUE_LINES: usize = 1024;

pub(super) fn start(filter: &Targets, format: LogFormat) -> Result<LineSink, Failure> {
    let lost: fn(u64) -> String = match format {
        LogFormat::Text => |count| warning(&lost_lines(count, "log lines")),
        LogFormat::Json => |count| warning(&format!("{{\"level\":\"WARN\",\"lost_log_lines\":{count}}}\n")),
    };
    let sink = LineSink::spawn("gms-log", QUEUE_LINES, io::stderr(), lost).map_err(no_thread)?;
    let writer = Stderr {
        sink: sink.clone(),
        is_json: format == LogFormat::Json,
        is_journal: is_journal(io::stderr()),
    };
    let layer = tracing_subscriber::fmt::layer();
    let mut levels = filter.iter().map(|(_, level)| level).chain(filter.default_level());
    let is_verbose = levels.any(|level| level >= LevelFilter::DEBUG);
    let for_scripts = filter_fn(|line| line.fields().field("prose").is_none());
    let wants_routine = filter.would_enable("gms::schedule", &tracing::Level::DEBUG);
    let for_people = filter_fn(move |line| wants_routine || line.fields().field("routine").is_none());
    // The program prints the events themselves, so the library's lines about them would repeat those.
    let filter = filter.clone().with_target("gms::event", LevelFilter::OFF);
    let layer = match format {
        LogFormat::Text => layer
            .event_format(text::Format { paint: Paint(output::colour_of_log()), is_verbose })
            .with_writer(writer)
            .with_filter(filter.and(for_people))
            .boxed(),
        LogFormat::Json => layer.json().with_writer(writer).with_filter(filter.and(for_scripts)).boxed(),
    };
    // Fails only where a subscriber is set already, as in tests that run commands in one process.
    drop(tracing_subscriber::registry().with(layer).try_init());
    Ok(sink)
}

fn warning(line: &str) -> String {
    prioritized(io::stderr(), tracing::Level::WARN, line)
}

/// Where the log goes, and in which form.
struct Stderr {
    sink: LineSink,
    is_json: bool,
    is_journal: bool,
}

impl MakeWriter<'_> for Stderr {
    type Writer = Entry;

    fn make_writer(&self) -> Entry {
        Entry { sink: self.sink.clone(), is_json: self.is_json, priority: "" }
    }

    fn make_writer_for(&self, about: &tracing::Metadata<'_>) -> Entry {
        let priority = if self.is_journal { priority(*about.level()) } else { "" };
        Entry { priority, ..self.make_writer() }
    }
}

/// Writes one entry of the log. It gets the whole line in one call.
struct Entry {
    sink: LineSink,
    is_json: bool,
    priority: &'static str,
}

impl io::Write for Entry {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut entry = self.priority.as_bytes().to_vec();
        if self.is_json {
            // JSON lets some control characters through.
            entry.extend(escape(String::from_utf8_lossy(line).trim_end()).as_bytes());
        } else {
            entry.extend(line);
        }
        self.sink.write_all(&entry)?;
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

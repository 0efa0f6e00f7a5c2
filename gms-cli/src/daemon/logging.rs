//! Logs on stderr through a bounded queue: a blocked reader never holds who logs.

use std::{fmt, io};

use gms_http::daemon::LineSink;
use gms_text::escape;
use tracing_subscriber::Layer as _;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::filter::{FilterExt as _, Targets, filter_fn};
use tracing_subscriber::fmt::format::{DefaultFields, FormatFields, Writer};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

use crate::args::LogFormat;
use crate::exit::Failure;
use crate::output;

/// Log lines that wait for stderr.
const QUEUE_LINES: usize = 1024;

/// Starts logging.
pub(super) fn start(filter: &Targets, format: LogFormat) -> Result<LineSink, Failure> {
    let lost: fn(u64) -> String = match format {
        LogFormat::Text => {
            |count| format!("{count} log lines are missing here: stderr was not read in time\n")
        }
        LogFormat::Json => |count| format!("{{\"level\":\"WARN\",\"lost_log_lines\":{count}}}\n"),
    };
    let sink = LineSink::spawn("gms-log", QUEUE_LINES, io::stderr(), lost).map_err(|error| {
        Failure::fault(format!("no thread can be started ({error}): raise this process's limits"))
    })?;
    let writer = sink.clone();
    let layer = tracing_subscriber::fmt::layer();
    let filter = filter.clone();
    // Scripts read every step of a schedule. People need one line for each run.
    let wants_routine = filter.would_enable("gms::schedule", &tracing::Level::DEBUG);
    let for_people = filter_fn(move |line| wants_routine || line.fields().field("routine").is_none());
    let layer = match format {
        LogFormat::Text => layer
            .with_ansi(output::colour_of_log())
            .fmt_fields(EscapedFields)
            .with_writer(move || writer.clone())
            .with_filter(filter.and(for_people))
            .boxed(),
        LogFormat::Json => {
            layer.json().with_writer(move || EscapedJson(writer.clone())).with_filter(filter).boxed()
        }
    };
    // Fails only where a subscriber is set already, as in tests that run commands in one process.
    drop(tracing_subscriber::registry().with(layer).try_init());
    Ok(sink)
}

/// Keeps each entry on one line. `tracing` lets newlines through, and escape codes in most fields.
struct EscapedFields;

impl<'a> FormatFields<'a> for EscapedFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'a>, fields: R) -> fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        writer.write_str(&escape(&text))
    }
}

/// Escapes the control characters that JSON allows. It gets one whole line in each call.
struct EscapedJson(LineSink);

impl io::Write for EscapedJson {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.0.write_all(escape(String::from_utf8_lossy(line).trim_end()).as_bytes())?;
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

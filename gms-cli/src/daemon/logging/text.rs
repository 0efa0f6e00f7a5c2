//! The one format for people: `TIME LEVEL JOB: TEXT`. Log entries, events and the output of jobs all have it.

use std::fmt::{self, Write as _};

use gms_text::escape;
use jiff::Timestamp;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::fmt::FmtContext;
use tracing_subscriber::fmt::format::{FormatEvent, FormatFields, Writer};
use tracing_subscriber::registry::LookupSpan;

use crate::render::{Paint, Tone};

/// Formats a log line, without the final newline. Escapes `text`, because `tracing` lets newlines and
/// terminal codes through.
pub(crate) fn line(at: Timestamp, level: &str, text: &str, tone: Tone, paint: Paint) -> String {
    let rest = format!("{level:5} {}", escape(text));
    format!("{} {}", paint.dim(&format!("{at:.3}")), paint.tone(tone, &rest))
}

/// What stands in for lines that did not fit their queue.
pub(crate) fn lost_lines(count: u64, what: &str) -> String {
    let text = format!("{count} {what} are missing here: they were not read in time");
    line(Timestamp::now(), "WARN", &text, Tone::Plain, Paint(false)) + "\n"
}

pub(super) struct Format {
    pub(super) paint: Paint,
    /// Whether lines show their target, which `--log` selects by.
    pub(super) is_verbose: bool,
}

impl<S: Subscriber + for<'a> LookupSpan<'a>, N: for<'a> FormatFields<'a> + 'static> FormatEvent<S, N>
    for Format
{
    fn format_event(
        &self,
        _: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let mut parts = Parts { is_verbose: self.is_verbose, ..Parts::default() };
        event.record(&mut parts);
        let (target, level) = (event.metadata().target(), *event.metadata().level());
        let Parts { job, message, fields, .. } = parts;
        let text = match message.as_str() {
            // Some entries of the libraries have only their target to say what happened.
            "" => format!("{job}{target}{fields}"),
            _ if self.is_verbose => format!("{job}{message}{fields} target={target}"),
            _ => format!("{job}{message}{fields}"),
        };
        let tone = match level {
            Level::ERROR => Tone::Bad,
            Level::WARN => Tone::Warn,
            _ => Tone::Plain,
        };
        writeln!(writer, "{}", line(Timestamp::now(), level.as_str(), &text, tone, self.paint))
    }
}

#[derive(Default)]
struct Parts {
    is_verbose: bool,
    job: String,
    message: String,
    fields: String,
}

impl Visit for Parts {
    fn record_str(&mut self, field: &Field, value: &str) {
        match field.name() {
            "role" => self.job = format!("{value}: "),
            // The message says the same.
            "run" if !self.is_verbose => {}
            // `Debug` would also escape the marks of Thai and other scripts. `line` escapes control characters.
            _ => {
                let quoted = value.replace('\\', r"\\").replace('"', r#"\""#);
                self.record_debug(field, &format_args!("\"{quoted}\""));
            }
        }
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let _ = match field.name() {
            "message" => write!(self.message, "{value:?}"),
            "role" => write!(self.job, "{value:?}: "),
            name => write!(self.fields, " {name}={value:?}"),
        };
    }
}

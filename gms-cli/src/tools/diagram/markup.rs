//! The diagram in the languages of Mermaid and PlantUML.

use super::model::{Arrow, RowKind, Sequence};
use super::text::time;

pub(super) fn mermaid(sequence: &Sequence) -> String {
    let lane = |n, name| format!("    participant L{n} as {name}\n");
    let arrow = |arrow: &Arrow, text| {
        format!("    L{}{}L{}: {text}\n", arrow.from, if arrow.arrived { "->>" } else { "--x" }, arrow.to)
    };
    let note = |n, text| format!("    Note over L{n}: {text}\n");
    format!("sequenceDiagram\n{}", lines(sequence, escape_mermaid, lane, arrow, note))
}

pub(super) fn plantuml(sequence: &Sequence) -> String {
    let lane = |n, name| format!("participant \"{name}\" as L{n}\n");
    let arrow = |arrow: &Arrow, text| {
        format!("L{} {} L{} : {text}\n", arrow.from, if arrow.arrived { "->" } else { "-->x" }, arrow.to)
    };
    let note = |n, text| format!("note over L{n} : {text}\n");
    format!("@startuml\nhide footbox\n{}@enduml\n", lines(sequence, escape_plantuml, lane, arrow, note))
}

/// One line for each lane, arrow and note.
fn lines(
    sequence: &Sequence,
    escape: fn(&str) -> String,
    lane: impl Fn(usize, String) -> String,
    arrow: impl Fn(&Arrow, String) -> String,
    note: impl Fn(usize, String) -> String,
) -> String {
    let mut out: String = sequence.lanes.iter().enumerate().map(|(n, name)| lane(n, escape(name))).collect();
    for row in &sequence.rows {
        let timed = |text: &str| format!("{} ms {}", time(row.at_ns), escape(text));
        match &row.kind {
            RowKind::Arrows { arrows, label } => out.extend(arrows.iter().map(|it| arrow(it, timed(label)))),
            RowKind::Note { lanes, text, .. } => out.extend(lanes.iter().map(|n| note(*n, timed(text)))),
        }
    }
    out
}

/// Writes each sign as its entity code, unless it is known to mean nothing to Mermaid.
fn escape_mermaid(text: &str) -> String {
    let mut out = String::new();
    for c in text.chars() {
        // `wrap:` and `nowrap:` before a text are options.
        let is_harmless = " (),+-./".contains(c) || (c == ':' && !out.is_empty() && !out.ends_with("wrap"));
        match c {
            c if c.is_control() => out.push(' '),
            c if is_harmless || c.is_ascii_alphanumeric() || !c.is_ascii() => out.push(c),
            c => out.push_str(&format!("#{};", u32::from(c))),
        }
    }
    out
}

/// Characters with a meaning to PlantUML as their code points. It reads most signs as markup if they are doubled.
fn escape_plantuml(text: &str) -> String {
    let mut out = String::new();
    let mut previous = None;
    for c in text.chars() {
        let is_harmless = c.is_alphanumeric() || " (),:+".contains(c);
        let is_single = "-_.".contains(c) && previous != Some(c);
        match c {
            c if c.is_control() => out.push(' '),
            c if is_harmless || is_single || !c.is_ascii() => out.push(c),
            c => out.push_str(&format!("<U+{:04X}>", u32::from(c))),
        }
        previous = Some(c);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mermaid_obeys_no_name() {
        assert_eq!(escape_mermaid("%%{init:{}}%%"), "#37;#37;#123;init:#123;#125;#125;#37;#37;");
        assert_eq!(escape_mermaid("$$x^2$$"), "#36;#36;x#94;2#36;#36;");
        assert_eq!(escape_mermaid("wrap:a"), "wrap#58;a");
        assert_eq!(escape_mermaid("web-1 (10.0.0.1:7790) रिपोर्ट"), "web-1 (10.0.0.1:7790) रिपोर्ट");
    }
}

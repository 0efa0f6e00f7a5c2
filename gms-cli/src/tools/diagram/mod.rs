//! Sequence diagrams of traces: who said what to whom, merged over the members and ordered by cause.

mod command;
mod incidents;
mod markup;
mod matching;
mod model;
mod svg;
mod text;
mod traces;

use std::io::Write as _;
use std::path::Path;

use crate::exit::Failure;

pub(crate) use command::command;
pub(crate) use model::{Mark, Sequence, Window, lanes};

/// How a diagram is written.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Format {
    /// A picture.
    Svg,
    /// Mermaid's sequence diagram.
    Mermaid,
    /// PlantUML's sequence diagram.
    PlantUml,
}

impl Format {
    /// The format that the extension of `flag`'s file names.
    ///
    /// # Errors
    ///
    /// Another extension.
    pub(crate) fn of(flag: &str, file: &Path) -> Result<Self, Failure> {
        match file.extension().and_then(|e| e.to_str()) {
            Some("svg") => Ok(Self::Svg),
            Some("mmd") => Ok(Self::Mermaid),
            Some("puml") => Ok(Self::PlantUml),
            _ => Err(Failure::usage(format!(
                "{flag} {}: the extension names no format, use .svg, .mmd (Mermaid) or .puml (PlantUML)",
                file.display()
            ))),
        }
    }

    /// Writes the diagram to `flag`'s file.
    ///
    /// # Errors
    ///
    /// The file can't be written.
    pub(crate) fn write(self, flag: &str, file: &Path, sequence: &Sequence) -> Result<(), Failure> {
        gms_text::create(file).and_then(|mut it| it.write_all(self.render(sequence).as_bytes())).map_err(
            |error| {
                Failure::fault(format!(
                    "{flag} {} can't be written ({error}): name another file",
                    file.display()
                ))
            },
        )
    }

    /// The diagram in this format.
    fn render(self, sequence: &Sequence) -> String {
        match self {
            Self::Svg => svg::render(sequence),
            Self::Mermaid => markup::mermaid(sequence),
            Self::PlantUml => markup::plantuml(sequence),
        }
    }
}

/// The diagram for a terminal.
pub(crate) fn text(sequence: &Sequence) -> String {
    text::render(sequence)
}

#[cfg(test)]
mod tests;

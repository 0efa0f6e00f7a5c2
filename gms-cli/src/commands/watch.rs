//! `--watch`: shows the status again whenever it changes.

use std::io::IsTerminal as _;

use gms_api::client::Blocking;
use gms_api::internal::ChangeSignal;

use crate::exit::{Code, Failure};
use crate::output;

/// Calls `ask` repeatedly, until interrupted. A terminal is redrawn with its text each time. Elsewhere, the
/// text is printed only when the `Facts` have changed.
pub(super) fn watch<Facts: PartialEq>(
    member: &Blocking,
    json: bool,
    ask: impl Fn() -> Result<(Facts, String), Failure>,
) -> Result<Code, Failure> {
    let in_place = !json && std::io::stdout().is_terminal();
    let mut shown = None;
    let mut first = true;
    let mut changes = ChangeSignal::default();
    loop {
        match ask() {
            Ok((_, text)) if in_place => {
                output::stdout(b"\x1b[H\x1b[2J")?;
                output::line(&text)?;
            }
            Ok((facts, text)) => {
                if shown.as_ref() != Some(&facts) {
                    output::line(&text)?;
                    shown = Some(facts);
                }
            }
            Err(failure) if first => return Err(failure),
            Err(failure) => {
                if shown.is_some() || in_place {
                    output::complain(&failure.sentence);
                }
                shown = None;
            }
        }
        first = false;
        member.ask(async |client| changes.wait(client).await);
    }
}

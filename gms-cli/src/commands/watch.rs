//! `--watch`: shows the status again whenever it changes.

use std::io::IsTerminal as _;
use std::time::Duration;

use crate::exit::{Code, Failure};
use crate::output;

/// How often the member is asked.
const PERIOD: Duration = Duration::from_millis(500);

/// Shows what `ask` gives until interrupted: on a terminal in place and at every turn, elsewhere when the first value, which
/// says what counts as a change, is another one.
pub(super) fn watch<Facts: PartialEq>(
    json: bool,
    ask: impl Fn() -> Result<(Facts, String), Failure>,
) -> Result<Code, Failure> {
    let in_place = !json && std::io::stdout().is_terminal();
    let mut shown = None;
    let mut first = true;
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
        std::thread::sleep(PERIOD);
    }
}

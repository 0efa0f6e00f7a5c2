//! `gms history`: who came and went, and where jobs moved.

use super::status::VIEWS;
use crate::args::HistoryArgs;
use crate::exit::{Code, Failure};
use crate::render::{history_text, show};
use crate::{output, remote};

pub(crate) fn command(args: &HistoryArgs) -> Result<Code, Failure> {
    let mut views = remote::reader(&args.at)?.ask(async |client| client.history(VIEWS, 0).await)?.views;
    views.retain(|view| args.all || args.json || !view.changes.is_routine());
    output::line(&show(&views[views.len().saturating_sub(args.last)..], args.json, history_text))?;
    Ok(Code::Success)
}

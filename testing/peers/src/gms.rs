//! Runs one GMS member in a minimal program, as the other libraries in the comparison are run.
//!
//! It prints a line for each new view, and for each early warning. Each transport has its own
//! binary, so that neither includes the other's code.
//!
//! Three settings come before the common arguments: the member timeout and the heartbeat interval
//! in milliseconds, and the number of heartbeat recipients. `-` selects a default.

use std::time::Duration;

use gms_core::config::{HeartbeatRecipients, TimingOverrides};
use gms_core::transport::Transport;
use gms_core::{Event, Gms};

use crate::{Arguments, Line, now};

/// The name of the cluster.
pub const CLUSTER: &str = "bench";

/// Runs a member over the transport that `bind` opens at its address.
///
/// # Errors
///
/// An argument is wrong, or the member stops.
pub async fn run<T: Transport>(bind: impl AsyncFn(&str) -> anyhow::Result<T>) -> anyhow::Result<()> {
    let mut words = std::env::args().skip(1);
    let mut setting = || words.next().filter(|word| word != "-").map(|word| word.parse::<u64>()).transpose();
    let timing = TimingOverrides {
        member_timeout: setting()?.map(Duration::from_millis),
        heartbeat_interval: setting()?.map(Duration::from_millis),
        heartbeat_recipients: setting()?
            .map(u16::try_from)
            .transpose()?
            .map(HeartbeatRecipients::Predecessors),
        ..TimingOverrides::default()
    };
    let Arguments { me, seeds, .. } = Arguments::of(words)?;
    let builder = Gms::builder(CLUSTER).name(me.to_string()).timing(timing);
    let builder = builder.join(seeds.iter().map(ToString::to_string));
    let (_gms, events) = builder.start(bind(&me.to_string()).await?).await?;
    // Following the member list instead would make this member poll its peers.
    let mut events = events.peek_quiet();
    while let Some(event) = events.next().await {
        let view = match event {
            Event::ViewInstalled(change) => Some(change.view.clone()),
            Event::Joined { view } | Event::Rejoined { view } => Some(view),
            Event::Excluded { .. } => None,
            Event::Quiet { member } => {
                Line::print_warning(member.endpoint.addr)?;
                continue;
            }
            Event::Stopped { reason } => anyhow::bail!("{reason}"),
            _ => continue,
        };
        let line = Line {
            at: now(),
            members: view.iter().flat_map(|view| view.members()).map(|it| it.member.endpoint.addr).collect(),
            view: view.as_ref().map(|view| view.number()),
            coordinator: view.map(|view| view.coordinator().endpoint.addr),
        };
        line.print()?;
    }
    Ok(())
}

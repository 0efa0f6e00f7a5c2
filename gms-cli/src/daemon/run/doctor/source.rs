//! `gms doctor`: tests whether the network blocks the IP address from which the member sends.
//!
//! On a host with several addresses, that source may differ from the one that the kernel's route to the
//! *seeds*, the addresses in `--join`, would use. A firewall may admit only the route's.
//!
//! A blocked source makes healthy seeds look silent, and the later checks would blame them. So the
//! doctor first asks the seeds from both addresses, and goes on from the one that works.

use std::net::SocketAddr;

use gms_core::address::TwoSources;

use super::ask::{Question, ask};
use super::here::Here;
use super::seeds::Seed;
use super::{Finding, Grade};
use crate::args::Advertised;
use crate::exit::Failure;

const ABOUT: &str = "source";

/// Runs the test. If the member's source is blocked, it changes `here` as the member would.
pub(super) async fn look(
    here: &mut Here<'_>,
    question: &Question,
    seeds: &[Seed],
) -> Result<Option<Finding>, Failure> {
    let addresses: Vec<_> = seeds.iter().filter_map(Seed::address).collect();
    let Some(sources) = TwoSources::find(here.bind, here.advertised, &addresses) else { return Ok(None) };
    // Without a source, the kernel takes the address of the route.
    let routed = Here { source: None, ..*here };
    let from_own = count_answers(*here, question, &addresses).await?;
    // The member's own source is fine unless the route's gets more answers.
    if from_own == addresses.len() || count_answers(routed, question, &addresses).await? <= from_own {
        let next = format!("if the network blocks the first, {}", sources.advice());
        return Ok(Some(Finding::new(Grade::Note, ABOUT, sources.to_string(), next)));
    }
    *here = routed;
    // An address that --advertise or --join spells out stays advertised.
    let is_fixed = matches!(here.args.advertise, Some(Advertised::At(_)))
        || here.args.advertise.as_ref().and_then(Advertised::host_name).is_some()
        || seeds.iter().any(|seed| seed.name.parse() == Ok(here.advertised));
    if !is_fixed {
        here.advertised.set_ip(sources.routed());
    }
    // The member tests over TCP, which a firewall for QUIC may not pass.
    let (grade, effect) = if sources.is_own_blocked().await {
        (Grade::Warning, ", so the member falls back to it at each start")
    } else {
        (Grade::Problem, "")
    };
    let what = format!("{sources}: the cluster admits only the second{effect}");
    Ok(Some(Finding::new(grade, ABOUT, what, sources.advice())))
}

async fn count_answers(here: Here<'_>, question: &Question, seeds: &[SocketAddr]) -> Result<usize, Failure> {
    let transport = here.open(0).await?;
    let heard = ask(&*transport, question, seeds).await;
    transport.close().await;
    Ok(heard.iter().filter(|heard| heard.info.is_some()).count())
}

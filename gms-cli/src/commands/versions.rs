//! `gms versions`: lists the members' releases, or caps the protocol (*wire*) version before a downgrade.

use gms_api::WireVersions;
use gms_api::internal::peek_view;
use serde::Serialize;

use crate::args::{VersionsArgs, VersionsCommand};
use crate::exit::{Code, Failure};
use crate::render::{json, show, versions_table};
use crate::{output, remote};

/// What a cluster loses below each wire version.
const LOSSES: [(u8, &str); 2] = [
    (
        3,
        "schedules are not durable, and gaps, requested runs and undelivered notices are dropped; jobs can't be \
         run by hand, paused or retried",
    ),
    (2, "the results of jobs are dropped, schedules don't run, and clients get no turns"),
];

pub(crate) fn command(args: &VersionsArgs) -> Result<Code, Failure> {
    if let Some(VersionsCommand::Limit { version, at, secret }) = &args.command {
        let member = remote::writer(at, secret)?;
        let before = member.ask(peek_view)?.wire_version;
        let me = member.ask(async |client| client.limit_wire_version(version.0.map(u8::from)).await)?.member;
        output::one_line(&match version.0 {
            Some(version) => format!("{me} keeps the cluster at wire version {version}: restart {me} last"),
            None => format!("{me} no longer limits the wire version"),
        })?;
        let is_lowered_from = |since_version: u8| {
            version.0.is_some_and(|limit| limit.get() < since_version) && before >= Some(since_version)
        };
        for (since_version, loss) in
            LOSSES.into_iter().filter(|(since_version, _)| is_lowered_from(*since_version))
        {
            output::warn(&format!("below wire version {since_version}, {loss}"));
        }
        return Ok(Code::Success);
    }
    let view = remote::reader(&args.at)?.ask(peek_view)?;
    let members = view.members.iter().map(|it| Build {
        name: &it.name,
        build: &it.build,
        wire_versions: &it.wire_versions,
    });
    let versions = Versions { wire_version: view.wire_version, members: members.collect() };
    output::line(&if args.json { json(&versions) } else { show(&view, false, versions_table) })?;
    Ok(Code::Success)
}

/// What `--json` prints.
#[derive(Serialize)]
struct Versions<'a> {
    wire_version: Option<u8>,
    members: Vec<Build<'a>>,
}

#[derive(Serialize)]
struct Build<'a> {
    name: &'a str,
    build: &'a str,
    wire_versions: &'a WireVersions,
}

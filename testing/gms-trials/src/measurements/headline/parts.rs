//! The parts of `gms-bench headline`: what each runs, and what its page keeps.
//!
//! The published parts together must fit into 35 minutes on two cores, so that all pages can come
//! from one commit. They run in the order of their worth, so a run that is cut short loses the
//! least. The other parts run only if `--only` names them.

use gms_bench::measurements::summary::THROUGHPUT_CHART;
use gms_lab::Lab;

/// One measurement, which gets a section of a page.
pub(super) struct Part {
    /// Its name for `--only`, for its section, and for the files of its raw results and its chart.
    pub(super) name: &'static str,
    pub(super) page: &'static str,
    pub(super) command: &'static str,
    /// The extra flags for a full measurement.
    pub(super) full: &'static str,
    /// The extra flags with `--quick`.
    pub(super) quick: &'static str,
    /// How the name of the chart that its page shows begins.
    pub(super) chart: Option<&'static str>,
    /// The starts of the paragraphs, rows and columns that its section leaves out.
    pub(super) omitted: &'static [&'static str],
}

/// What every section leaves out, unless its part has failed.
pub(super) const OMITTED: &[&str] = &[
    // The pages explain these once.
    "Each member is a process in its own",
    "Each cluster has ",
    "Note: chitchat rests",
    "Note: before a kill",
    "Note: up to",
    "Note: a cluster serves",
    "- A run fails",
    "- A time lasts",
    "- A false warning counts",
    "- An isolated member",
    "- Idle cost is",
    "- \"GMS\" is the library",
    "- `gms run` has",
    // These follow from the tables.
    "## Where others do better",
    "- crash, ",
    "- crash-coordinator, ",
    "- host-loss, ",
    "| members | system | a kill /",
    "serf / GMS",
];

/// A cluster starts only once, so those times are single samples. "Failed runs" covers the rest.
const OMITTED_OF_SCALE: &[&str] = &["| members | system | starting", "missed"];

pub(super) const CARGO_BENCH: &str = "cargo bench -p gms-bench --bench transports";
const QUICK_COMPARE: &str =
    "--peers none --members 3 --repeats 1 --member-timeout 2s --settle 0s --idle-for 1s";
const QUICK_SCALE: &str = "--members 10 --kills 1 --member-timeout 2s --idle-for 1s";

const fn network(name: &'static str, command: &'static str) -> Part {
    let (full, quick) = ("--members 30", "--members 10");
    let omitted = &[
        // The page gives the usual advice once, at its top. Advice to take QUIC would still appear.
        "**Take UDP",
        // The parts `cost` and `scale` publish idle costs.
        "| an idle ",
        // The report warns if the router falls behind, or time runs out.
        "| measured round trip",
        "| kills, lost hosts",
    ];
    Part { name, page: "transports", command, full, quick, chart: Some("transports"), omitted }
}

/// The parts that the manual shows.
pub(super) const PUBLISHED: &[Part] = &[
    network("regions", "transports --rtt 80ms"),
    network("lan", "transports --rtt 1ms"),
    network("lossy", "transports --rtt 80ms --loss 5%"),
    Part {
        name: "criterion",
        page: "transports",
        command: CARGO_BENCH,
        full: "",
        quick: "",
        chart: Some(THROUGHPUT_CHART),
        // The part `detection` publishes the times among ten. The shares follow from the table.
        omitted: &["| kill to removal   | 10 ", "| freeze to ", "The bare loop only"],
    },
    Part {
        name: "detection",
        page: "speed",
        command: "compare --strict --scenarios crash,crash-coordinator,host-loss",
        full: "--repeats 5 --lost-hosts 20",
        quick: QUICK_COMPARE,
        chart: Some("time-to-notice"),
        omitted: &[],
    },
    Part {
        name: "cost",
        page: "cost",
        command: "compare --strict --scenarios idle",
        full: "--repeats 5 --settle 3s --idle-for 6s",
        quick: QUICK_COMPARE,
        chart: Some("idle-cost"),
        // This note is about detection times.
        omitted: &["Note: chitchat has not settled"],
    },
    Part {
        name: "recovery",
        page: "speed",
        command: "recovery --outages --mass-losses",
        full: "--repeats 5",
        quick: "--repeats 1",
        chart: None,
        omitted: &["The partition lasts"],
    },
    Part {
        name: "scale",
        page: "scale",
        command: "scale --peers none --systems program --faults kill,freeze",
        full: "--members 100,1000 --kills 5 --patience 1m",
        quick: QUICK_SCALE,
        chart: Some("scale"),
        omitted: OMITTED_OF_SCALE,
    },
    Part {
        name: "quic",
        page: "scale",
        command: "scale --peers none --systems program --faults kill,freeze --transport quic",
        full: "--members 300 --kills 5 --patience 1m",
        quick: QUICK_SCALE,
        chart: None,
        omitted: OMITTED_OF_SCALE,
    },
    Part {
        name: "takeover",
        page: "jobs",
        command: "takeover --peers",
        full: "--cases kill,host-loss --case-time 5s",
        quick: "--cases handover --settings default --repeats 1",
        chart: Some("takeover"),
        omitted: &["## All rounds", "| case | system |"],
    },
    Part {
        name: "accuracy",
        page: "accuracy",
        command: "accuracy",
        // Only these conditions provoke mistakes in so short a run.
        full: "--systems lan,local,quic,chitchat,foca,memberlist,serf --conditions loss20,one-way \
            --clusters 4 --other-clusters 4 --for 40s",
        quick: "--systems local --conditions pauses --clusters 1 --for 2s",
        chart: Some("accuracy"),
        // The page shows only the rows that cover both conditions.
        omitted: &["| 20 % loss |", "| one-way faults |", "condition"],
    },
];

/// The parts that run only by name. The largest cluster comes last, because the kernel stays busy
/// for a while after it.
const UNPUBLISHED: &[Part] = &[
    Part {
        name: "heartbeats",
        page: "cost",
        command: "limits",
        full: "--peers 1000 --repeats 10 --time 300ms",
        quick: "--peers 4 --repeats 1 --time 50ms",
        chart: None,
        omitted: &[],
    },
    Part {
        name: "hundred",
        page: "speed",
        // Beside the other clusters, 100 members over QUIC saturate two cores.
        command: "compare --strict --scenarios host-loss --transports udp",
        full: "--members 100 --repeats 5",
        quick: QUICK_COMPARE,
        chart: None,
        omitted: &[],
    },
    Part {
        name: "warning",
        page: "speed",
        command: "accuracy --systems lan,quic --conditions loss0",
        full: "--clusters 8 --for 5s",
        quick: "--clusters 1 --for 1s",
        chart: None,
        omitted: &["condition", "removed after", "member-hours", "false", "healthy"],
    },
    Part {
        name: "reaction",
        page: "speed",
        command: "reaction",
        full: "--repeats 5",
        quick: "--repeats 1",
        chart: None,
        omitted: &[],
    },
    Part {
        name: "reaction-100",
        page: "speed",
        command: "reaction",
        full: "--members 100 --repeats 5",
        quick: "--repeats 1",
        chart: None,
        omitted: &[],
    },
    Part {
        name: "cron",
        page: "jobs",
        command: "cron --only idle",
        full: "--idle-for 5s",
        quick: "--idle 3 --idle-for 200ms --member-timeout 2s",
        chart: None,
        omitted: &[],
    },
    Part {
        name: "leave",
        page: "scale",
        command: "scale --peers none --transport quic --systems program --faults leave",
        full: "--members 50 --idle-for 3s",
        quick: QUICK_SCALE,
        chart: None,
        omitted: &["| members | system | starting", "| members | system | idle", "missed"],
    },
    Part {
        name: "replicas",
        page: "speed",
        command: "replicas",
        full: "--pairs 6",
        quick: "--members 10 --pairs 1",
        chart: None,
        omitted: &["noticed:"],
    },
    Part {
        name: "thousand",
        page: "scale",
        command: "scale --peers none --faults kill,freeze,lose-host,kill-coordinator,kill-tenth --idle-baseline",
        full: "--systems bare,program --members 1000 --patience 1m",
        quick: QUICK_SCALE,
        chart: None,
        omitted: &[],
    },
];

/// All parts, in the order in which they run.
pub(super) fn all() -> impl Iterator<Item = &'static Part> {
    PUBLISHED.iter().chain(UNPUBLISHED)
}

impl Part {
    pub(super) fn runs(&self, subcommand: &str) -> bool {
        self.command.starts_with(subcommand)
    }

    /// Whether the part accepts `--gms`. The others measure the library.
    pub(super) fn takes_gms(&self) -> bool {
        let runs_library = self.runs("limits") || self.runs("compare") || self.runs(CARGO_BENCH);
        !runs_library || self.needs_gms_named()
    }

    /// Whether its command leaves the program out unless `--gms` names one.
    pub(super) fn needs_gms_named(&self) -> bool {
        self.name == "cost"
    }

    pub(super) fn takes_baseline(&self) -> bool {
        matches!(self.name, "leave" | "scale" | "replicas" | "thousand")
    }

    /// Whether it has so many members that their logs should not go to a disk.
    pub(super) fn logs_to_memory(&self) -> bool {
        matches!(self.name, "scale" | "thousand")
    }

    /// Returns why it is skipped, if it is.
    pub(super) fn obstacle(&self, is_quick: bool) -> Option<String> {
        match self.name {
            "takeover" | "hundred" | "warning" | "reaction" | "reaction-100" | "recovery" | "accuracy" => {
                Lab::obstacle()
            }
            "criterion" if is_quick => Some("it needs an optimised build, and has no tiny sizes".into()),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[test]
    fn the_manual_shows_every_published_part() {
        for Part { name, page, chart, .. } in PUBLISHED {
            let path = format!("{}/../../docs/benchmarks/{page}.md", env!("CARGO_MANIFEST_DIR"));
            let text = std::fs::read_to_string(&path).expect(&path);
            assert!(text.contains(&format!("<!--{name}-->")), "{name}");
            assert!(text.contains(&format!("<!--/{name}-->")), "{name}");
            assert_eq!(text.contains(&format!("]({name}.svg)")), chart.is_some(), "the chart of {name}");
        }
    }

    #[test]
    fn every_part_is_a_valid_command() {
        for part in all().filter(|part| !part.runs(CARGO_BENCH)) {
            for size in [part.full, part.quick] {
                let gms = if part.takes_gms() { "--gms /bin/sh" } else { "" };
                let baseline = if part.takes_baseline() { "--baseline /bin/sh" } else { "" };
                let line = format!("gms-bench {} {size} {gms} {baseline}", part.command);
                crate::Cli::try_parse_from(line.split_whitespace()).expect(&line);
            }
        }
    }
}

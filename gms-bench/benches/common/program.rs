//! The `main` of a benchmark that compares transports. It ends with a table and the report's path.
//!
//! Members and peers are separate processes, but only this program knows all transports. So it
//! starts copies of itself, with a command in place of criterion's arguments.

use std::process::ExitCode;

use clap::Parser;
use gms_bench::harness::member::{self, MemberArgs};
use gms_bench::harness::{Failure, Interrupt, myself, print, raise_descriptors, tell, write_file};
use gms_bench::measurements::summary::{Summary, THROUGHPUT_CHART};
use gms_bench::measurements::throughput::{self, PeersArgs};

use super::cases::Cases;
use super::{transports, written_at};

/// What a copy of this program does.
#[derive(Parser)]
enum Child {
    Member(MemberArgs),
    Peers(PeersArgs),
}

pub(crate) fn main(benchmarks: fn(&mut Cases)) -> ExitCode {
    // The first argument alone proves nothing, because it may be a filter for criterion.
    if std::env::args_os().nth(2).is_none_or(|word| word != "--transport") {
        return gms_bench::exit_code(measure(benchmarks));
    }
    gms_bench::exit_code(match Child::parse() {
        Child::Member(args) => member::run_with(&args, &transports::known()),
        Child::Peers(args) => throughput::run_peers(&args, &transports::known()),
    })
}

fn measure(benchmarks: fn(&mut Cases)) -> Result<(), Failure> {
    raise_descriptors()?;
    let report = super::output_directory().join("report/index.html");
    let before = written_at(&report);
    let mut cases = Cases {
        criterion: super::brief().configure_from_args(),
        transports: transports::chosen()?,
        program: myself()?,
        summary: Summary::default(),
        interrupt: Interrupt::on_signals()?,
    };
    benchmarks(&mut cases);
    cases.criterion.final_summary();
    print(&cases.summary.text())?;
    // With `--noplot`, `--list` or `--test`, any report is that of an earlier run.
    if written_at(&report) != before {
        // This goes to standard error, so that a saved table names no local path.
        tell(&format!("\nCharts: {}", report.display()));
        if let Some(chart) = cases.summary.chart() {
            let folder = super::output_directory();
            write_file(&folder, THROUGHPUT_CHART, &chart)?;
            tell(&format!("Throughput: {}", folder.join(THROUGHPUT_CHART).display()));
        }
    }
    Ok(())
}

//! The cases that run over each transport, one transport at a time.
//!
//! Criterion expects to call a routine as often as it likes. But these cases need a cluster, and
//! their faults must cover the heartbeat interval evenly. So each case takes its ten samples in one
//! go, and then replays them to criterion.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use criterion::{BenchmarkId, Criterion, SamplingMode, Throughput};
use gms_bench::harness::{Factory, Failure, Interrupt, tell};
use gms_bench::measurements::detection::{Recipe, time_freezes, time_kills, time_warnings};
use gms_bench::measurements::summary::{Figure, SAMPLES, Summary};
use gms_bench::measurements::throughput;

use super::{lines, written_at};

/// The default member timeout.
const T: Duration = Duration::from_secs(5);
/// How long a replayed sample takes. The warm-up ends by the wall clock, so one is enough for it.
const REPLAY: Duration = Duration::from_millis(1);
/// Criterion warns if the measurement time has room for only one iteration in each sample.
const ROOM: Duration = Duration::from_millis(100);
/// How often a case may fail, as when the machine stalls, before the program gives up.
const TRIES: usize = 3;

/// Criterion, the transports to measure, and the results so far.
pub(crate) struct Cases {
    pub(crate) criterion: Criterion,
    pub(crate) transports: Vec<Factory>,
    /// This program, which also runs the members.
    pub(crate) program: PathBuf,
    pub(crate) summary: Summary,
    pub(crate) interrupt: Interrupt,
}

impl Cases {
    /// Measures each size over each transport, as one group with one chart.
    ///
    /// `measure` returns [`SAMPLES`] times. With a `figure`, they also go into the table. The `name`
    /// must be valid for a folder.
    pub(crate) fn each(
        &mut self,
        name: &str,
        figure: Option<Figure>,
        sizes: &[usize],
        mut measure: impl FnMut(Recipe<'_>, Factory, usize) -> Result<Vec<Duration>, Failure>,
    ) {
        let chart = super::output_directory().join(name).join("report/lines.svg");
        let (before, mut results) = (written_at(&chart), Vec::new());
        let mut group = self.criterion.benchmark_group(name);
        group.sample_size(SAMPLES).sampling_mode(SamplingMode::Flat);
        group.warm_up_time(REPLAY).measurement_time(ROOM);
        for &size in sizes {
            if figure == Some(Figure::Throughput) {
                group.throughput(Throughput::Elements(size as u64));
            }
            for &factory in &self.transports {
                let bench = env!("CARGO_BIN_EXE_gms-bench").as_ref();
                let (program, interrupt) = (&self.program, &self.interrupt);
                let recipe = Recipe { bench, program, transport: factory.name, timeout: T, interrupt };
                let (mut samples, mut calls) = (Vec::new(), 0);
                group.bench_function(BenchmarkId::new(factory.name, size), |bencher| {
                    // Only a case that passes the filter gets here.
                    if samples.is_empty() {
                        samples = retry(interrupt, || measure(recipe, factory, size));
                    }
                    exit_on(interrupt);
                    calls += 1;
                    bencher.iter_custom(|iterations| {
                        std::thread::sleep(REPLAY);
                        // Any ten calls in a row cover all samples, whatever the warm-up took.
                        samples[calls % samples.len()].mul_f64(iterations as f64)
                    });
                });
                if samples.is_empty() {
                    continue;
                }
                if let Some(figure) = figure {
                    self.summary.add(figure, size, factory.heading, &samples);
                }
                let mean = samples.iter().sum::<Duration>().as_secs_f64() / samples.len() as f64;
                results.push((factory.heading, size as f64, mean));
            }
        }
        group.finish();
        // Criterion's own chart stays if this run has only one size, because it adds earlier runs.
        if written_at(&chart) != before && results.iter().any(|(_, size, _)| *size != results[0].1) {
            let drawn = self.redraw(&chart, name, figure == Some(Figure::Throughput), &results);
            drawn.unwrap_or_else(|error| tell(&format!("{} can't be drawn: {error}", chart.display())));
        }
    }

    /// Replaces a group's line charts. A result is a transport's heading, a size and mean seconds.
    fn redraw(
        &self,
        chart: &Path,
        name: &str,
        is_throughput: bool,
        results: &[(&str, f64, f64)],
    ) -> Result<(), Box<dyn std::error::Error>> {
        let lines = |value: fn(f64, f64) -> f64| {
            let line = |factory: &Factory| {
                let own = results.iter().filter(|(heading, ..)| *heading == factory.heading);
                (factory.heading, own.map(|&(_, size, seconds)| (size, value(size, seconds))).collect())
            };
            Vec::from_iter(self.transports.iter().map(line))
        };
        if !is_throughput {
            return lines::draw(chart, name, ["members", "milliseconds"], &lines(|_, seconds| seconds * 1e3));
        }
        let (costs, rates) = (lines(|peers, time| time / peers * 1e6), lines(|peers, time| peers / time));
        lines::draw(chart, name, ["peers", "microseconds of CPU time for each heartbeat"], &costs)?;
        let chart = chart.with_file_name("lines_throughput.svg");
        lines::draw(&chart, name, ["peers", "heartbeats in a second of CPU time"], &rates)
    }

    pub(crate) fn kills(&mut self, name: &str, sizes: &[usize]) {
        self.each(name, Some(Figure::Kill), sizes, |recipe, _, size| time_kills(recipe, size));
    }

    /// Times the warning and the removal. Each freeze has its own cluster, so the sizes must be small.
    pub(crate) fn freezes(&mut self, sizes: &[usize]) {
        // Each freeze gives both times, so the second group reuses the freezes of the first.
        let mut known: BTreeMap<&str, Vec<Vec<[Duration; 2]>>> = BTreeMap::new();
        for (stage, figure) in [Figure::Warning, Figure::Freeze].into_iter().enumerate() {
            self.each(&figure.to_string(), Some(figure), sizes, |recipe, factory, size| {
                let freezes = known.entry(factory.name).or_default();
                if freezes.is_empty() {
                    *freezes = time_freezes(recipe, sizes)?;
                }
                let index = sizes.iter().position(|it| *it == size).expect("it is one of these sizes");
                Ok(freezes[index].iter().map(|times| times[stage]).collect())
            });
        }
    }

    /// Times only the warning, in one cluster of each size.
    pub(crate) fn warnings(&mut self, name: &str, sizes: &[usize]) {
        self.each(name, Some(Figure::Warning), sizes, |recipe, _, size| time_warnings(recipe, size));
    }

    pub(crate) fn throughput(&mut self, sizes: &[usize]) {
        // The bare loop runs right after the transports at each size, but in no other group.
        self.transports.push(throughput::BARE_LOOP);
        self.each("heartbeat throughput", Some(Figure::Throughput), sizes, |recipe, factory, peers| {
            let rates = throughput::measure(recipe, factory, peers)?;
            // Criterion draws the number of elements on the x-axis, so an iteration has one for each peer.
            Ok(rates.iter().map(|rate| Duration::from_secs_f64(rate.cpu_ns() * peers as f64 / 1e9)).collect())
        });
        self.transports.pop();
    }
}

/// Criterion can't be told to stop. Call this only between measurements, when no cluster has a folder.
fn exit_on(interrupt: &Interrupt) {
    if let Err(failure) = interrupt.check() {
        tell(&format!("\ngms-bench: {failure}"));
        std::process::exit(130);
    }
}

fn retry<T>(interrupt: &Interrupt, mut measure: impl FnMut() -> Result<T, Failure>) -> T {
    // Ctrl-C also ends the members, so it can show as any failure.
    let mut measure = || measure().inspect_err(|_| exit_on(interrupt));
    for _ in 1..TRIES {
        match measure() {
            Ok(samples) => return samples,
            Err(failure) => tell(&format!("\nThis case starts again: {failure}")),
        }
    }
    measure().unwrap_or_else(|failure| panic!("this case failed {TRIES} times: {failure}"))
}

//! The results of `gms-bench limits`, and their Markdown tables.
//!
//! Rates are measured in back-to-back *pairs*: GMS, and a *bare* socket loop without
//! protocol logic. The tables give GMS's rate as a share of the loop's. Shares are computed within
//! each pair, because a machine's speed drifts.

use serde::Serialize;

use crate::harness::{DASH, Spread, figure, median, median_interval, table};

/// The result of one measurement.
#[derive(Clone, Copy, PartialEq, Debug, Default, Serialize)]
pub struct Rate {
    /// The number of datagrams handled.
    pub datagrams: u64,
    /// Seconds that passed.
    pub seconds: f64,
    /// The CPU time of the measured threads, in seconds.
    pub cpu_seconds: f64,
}

impl Rate {
    pub(crate) fn of_nanos(datagrams: u64, time: u64, cpu: u64) -> Self {
        Self { datagrams, seconds: time as f64 / 1e9, cpu_seconds: cpu as f64 / 1e9 }
    }

    /// Datagrams per second.
    pub fn per_second(&self) -> f64 {
        self.datagrams as f64 / self.seconds
    }

    /// Nanoseconds of CPU time for each datagram.
    pub fn cpu_ns(&self) -> f64 {
        self.cpu_seconds * 1e9 / self.datagrams as f64
    }
}

/// The rates of a bare loop that batches its system calls: one for each pair of the same name.
#[derive(Clone, PartialEq, Debug, Default, Serialize)]
pub(super) struct Batched {
    pub(super) received: Vec<Rate>,
    pub(super) sent: Vec<Rate>,
    pub(super) received_with_key: Vec<Rate>,
    pub(super) sent_with_key: Vec<Rate>,
}

/// All results. Each pair has the bare loop's rate first, and GMS's second.
#[derive(Clone, PartialEq, Debug, Default, Serialize)]
pub(super) struct LimitsReport {
    /// The number of peers over UDP.
    pub(super) peers: usize,
    /// The number of peers over QUIC. It may be lower, because each needs more file descriptors.
    pub(super) quic_peers: usize,
    /// The most heartbeats in flight while receiving.
    pub(super) window: u64,
    /// The pairs for receiving without encryption.
    pub(super) received: Vec<(Rate, Rate)>,
    /// The pairs for sending without encryption.
    pub(super) sent: Vec<(Rate, Rate)>,
    /// The pairs for receiving with encryption. The bare loop uses the same cipher.
    pub(super) received_with_key: Vec<(Rate, Rate)>,
    /// The pairs for sending with encryption. The bare loop uses the same cipher.
    pub(super) sent_with_key: Vec<(Rate, Rate)>,
    /// From one endpoint to its peers over QUIC: through quinn alone, then through gms-quic.
    pub(super) quic: Vec<(Rate, Rate)>,
    /// The batched loop's rates, which show the machine's limit.
    pub(super) batched: Batched,
    /// Nanoseconds to encode a heartbeat and decode it.
    pub(super) codec_ns: Vec<f64>,
    /// Bytes of a typical heartbeat.
    pub(super) heartbeat_bytes: usize,
}

impl LimitsReport {
    /// How many pairs were measured.
    pub(super) fn pairs(&self) -> usize {
        let kinds = [&self.received, &self.sent, &self.received_with_key, &self.sent_with_key, &self.quic];
        kinds.map(Vec::len).iter().sum()
    }

    /// Renders the tables. At most one pair can have failed, because a failure ends the
    /// measurement.
    pub(super) fn markdown(&self, has_failed: bool) -> String {
        let (failed, batched) = (usize::from(has_failed), &self.batched);
        let udp = [
            row("received, decoded and recorded", &self.received, &batched.received),
            row("encoded and sent", &self.sent, &batched.sent),
            row("received with a key", &self.received_with_key, &batched.received_with_key),
            row("sent with a key", &self.sent_with_key, &batched.sent_with_key),
        ];
        let quic = [row("in lockstep rounds that wake all peers", &self.quic, &[])];
        let mut text =
            format!("Medians of paired runs. Failed pairs: {failed} of {}.\n", self.pairs() + failed);
        text += "\nEach row compares one step with its baseline. For the throughput of a member over each transport, run\n\
                 `cargo bench -p gms-bench --bench transports`.\n";
        text += &section(&format!("UDP, {} peers", self.peers), "the bare loop", &udp);
        text += &section(&format!("QUIC, {} peers", self.quic_peers), "plain quinn", &quic);
        if let Some(Spread { min, median, max, .. }) = Spread::of(self.codec_ns.iter().copied()) {
            text += &format!(
                "\nA typical heartbeat has {} bytes before encryption. Encoding and decoding it takes \
                 {median:.0} ns ({min:.0} to {max:.0}).\n",
                self.heartbeat_bytes
            );
        }
        text
    }
}

fn section(title: &str, bare: &str, rows: &[Option<[String; 7]>]) -> String {
    if rows.iter().all(Option::is_none) {
        return String::new();
    }
    let (share, cpu) = (format!("share of {bare} (range)"), format!("CPU each, GMS / {bare}"));
    let head = [
        "datagrams a second, one way",
        "GMS",
        bare,
        "the batched loop",
        &share,
        "share of the batched loop (range)",
        &cpu,
    ];
    format!("\n## {title}\n\n{}", table(&head, rows.iter().flatten()))
}

fn row(what: &str, pairs: &[(Rate, Rate)], batched: &[Rate]) -> Option<[String; 7]> {
    let (bare, own): (Vec<Rate>, Vec<Rate>) = pairs.iter().copied().unzip();
    let speed = |rates: &[Rate]| figure(median(rates.iter().map(Rate::per_second)), 0);
    let cpu = |rates: &[Rate]| median(rates.iter().map(Rate::cpu_ns));
    let cpu = format!("{:.0} / {:.0} ns", cpu(&own)?, cpu(&bare)?);
    let (of_bare, of_batched) = (share(&own, &bare), share(&own, batched));
    Some([what.into(), speed(&own), speed(&bare), speed(batched), of_bare, of_batched, cpu])
}

/// Compares each rate with the one that was measured beside it.
fn share(own: &[Rate], other: &[Rate]) -> String {
    let shares = own.iter().zip(other).map(|(own, other)| own.per_second() / other.per_second() * 100.0);
    let Some(Spread { min, median, max, .. }) = Spread::of(shares.clone()) else { return DASH.into() };
    let interval =
        median_interval(shares).map(|(low, high)| format!("; 95 % interval {low:.0} to {high:.0}"));
    format!("{median:.0} % ({min:.0} to {max:.0}{})", interval.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_are_taken_within_pairs() {
        let rate = |datagrams| Rate { datagrams, seconds: 2.0, cpu_seconds: 1.0 };
        let report = LimitsReport {
            peers: 3,
            quic_peers: 2,
            received: vec![(rate(1000), rate(500)), (rate(2000), rate(1400)), (rate(400), rate(200))],
            sent: vec![(rate(100), rate(90))],
            quic: vec![(rate(200), rate(180))],
            batched: Batched { received: vec![rate(2000), rate(2800), rate(500)], ..Batched::default() },
            codec_ns: vec![120.4, 160.0, 100.0],
            heartbeat_bytes: 49,
            ..LimitsReport::default()
        };
        let lines = [
            "Failed pairs: 1 of 6.\n",
            "transports`.\n\n## UDP, 3 peers\n",
            "| received, decoded and recorded | 250 | 500 | 1000 | 50 % (50 to 70) | 40 % (25 to 50) | 2000000 / 1000000 ns |",
            "| encoded and sent | 45 | 50 | – | 90 % (90 to 90) | – | 11111111 / 10000000 ns |\n\n## QUIC, 2 peers\n",
            "| datagrams a second, one way | GMS | plain quinn | share of plain quinn (range) | CPU each, GMS / plain quinn |",
            "| in lockstep rounds that wake all peers | 90 | 100 | 90 % (90 to 90) | 5555556 / 5000000 ns |",
            "has 49 bytes before encryption. Encoding and decoding it takes 120 ns (100 to 160).",
        ];
        let text = report.markdown(true);
        lines.iter().for_each(|line| assert!(text.contains(line), "{line}\n{text}"));
    }
}

//! Runs `cargo bench` for `gms-bench headline`, and turns criterion's JSON results into Markdown.
//!
//! The tables show UDP beside QUIC, so they include only benchmarks that run over a transport.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::harness::{Carrier, table, time};

/// Identifies a row: whether it is a rate rather than a time, its criterion group, and its size.
type Key = (bool, String, u64);

/// `cargo bench -p gms-bench`, from any working directory.
pub(super) fn cargo_bench() -> Command {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    let manifest = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");
    // This is the same profile with a folder of its own, so Cargo leaves the running program alone.
    cargo.args(["bench", "--profile=measure", "--locked", "--no-fail-fast", "--manifest-path", manifest]);
    cargo
}

/// Reads the results that criterion has written to `home`, in folders named `GROUP/TRANSPORT/SIZE`.
pub(super) fn tables(home: &Path) -> String {
    let mut results: BTreeMap<Key, [Option<String>; 2]> = BTreeMap::new();
    for (column, carrier) in Carrier::ALL.into_iter().enumerate() {
        let folders = children(home).into_iter().flat_map(|group| children(&group.join(carrier.name())));
        for (key, cell) in folders.filter_map(|folder| read(&folder.join("new"))) {
            results.entry(key).or_default()[column] = Some(cell);
        }
    }
    let (mut times, mut rates) = (Vec::new(), Vec::new());
    let failed = results.values().flatten().filter(|cell| cell.is_none()).count();
    let count = 2 * results.len();
    for ((is_rate, group, size), cells) in results {
        let [udp, quic] = cells.map(|cell| cell.unwrap_or_else(|| "failed".into()));
        if is_rate { &mut rates } else { &mut times }.push([group, size.to_string(), udp, quic]);
    }
    format!(
        "Medians of ten samples on loopback, with criterion's 95 % confidence intervals. One failed sample \
         fails its benchmark. Of the {count} that were reached, {failed} failed.\n\n## Detection\n\n{}\n## Heartbeats\n\n{}",
        table(&["time", "members", "UDP", "QUIC"], times),
        table(&["heartbeats a second", "peers", "UDP", "QUIC"], rates),
    )
}

fn children(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

fn read(folder: &Path) -> Option<(Key, String)> {
    let json = |file| fs::read_to_string(folder.join(file)).ok()?.parse::<Value>().ok();
    let (benchmark, median) = (json("benchmark.json")?, &json("estimates.json")?["median"]);
    let seconds = |nanos: &Value| Some(nanos.as_f64()? / 1e9);
    let bound = |name: &str| seconds(&median["confidence_interval"][name]);
    let (median, low, high) =
        (seconds(&median["point_estimate"])?, bound("lower_bound")?, bound("upper_bound")?);
    let elements = benchmark["throughput"]["Elements"].as_f64();
    let cell = match elements {
        Some(count) => format!("{:.0} ({:.0} to {:.0})", count / median, count / high, count / low),
        None => format!("{} ({} to {})", time(median), time(low), time(high)),
    };
    let size = benchmark["value_str"].as_str()?.parse().ok()?;
    Some(((elements.is_some(), benchmark["group_id"].as_str()?.into(), size), cell))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transports_stand_side_by_side() {
        let home = tempfile::tempdir().unwrap();
        let estimates = r#"{"median":{"point_estimate":2e6,"confidence_interval":{"lower_bound":1e6,"upper_bound":4e6}}}"#;
        let ten = r#"{"Elements":10}"#;
        for (group, carrier, throughput) in
            [("kill", "udp", "null"), ("kill", "quic", "null"), ("sent", "udp", ten)]
        {
            let folder = home.path().join(format!("{group}/{carrier}/10/new"));
            let benchmark = format!(r#"{{"group_id":"{group}","value_str":"10","throughput":{throughput}}}"#);
            fs::create_dir_all(&folder).unwrap();
            fs::write(folder.join("benchmark.json"), benchmark).unwrap();
            fs::write(folder.join("estimates.json"), estimates).unwrap();
        }
        let text = tables(home.path());
        let kill = "| kill | 10 | 2.00 ms (1.00 ms to 4.00 ms) | 2.00 ms (1.00 ms to 4.00 ms) |";
        assert!(text.contains("Of the 4 that were reached, 1 failed.") && text.contains(kill), "{text}");
        assert!(text.ends_with("| sent | 10 | 5000 (2500 to 10000) | failed |\n"), "{text}");
    }
}

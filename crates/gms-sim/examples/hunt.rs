//! Runs a range of random days, and prints each violation. `gms simulate` stops at the first.
//!
//! Run it with `cargo run --release -p gms-sim --example hunt -- 0 1000 replicas`.

#![allow(clippy::print_stdout, reason = "a program that reports")]

use gms_sim::{mixed, run};

fn main() {
    let mut numbers = std::env::args().filter_map(|n| n.parse::<u64>().ok());
    let kind = mixed::KINDS.iter().find(|(name, _)| std::env::args().any(|arg| arg == *name));
    let (_, draw) = kind.unwrap_or(&mixed::KINDS[0]);
    for seed in numbers.next().unwrap_or(0)..numbers.next().unwrap_or(100) {
        match run::run(draw(seed)).map(|outcome| outcome.violation) {
            Ok(None) => {}
            Ok(Some(violation)) => println!("seed {seed}: {violation}"),
            Err(error) => println!("seed {seed}: {error}"),
        }
    }
}

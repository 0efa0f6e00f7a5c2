//! Prints a hash of all steps of the generated scenario for each random seed in a range.
//!
//! Run `cargo run --release -p gms-sim --example digest -- FROM TO` before and after a refactoring.
//! Equal output shows that these runs behave exactly as before. The default range is 0 to 60,
//! without its end.
#![allow(clippy::print_stdout, reason = "a program that reports")]
use gms_sim::journal::Journal;
use gms_sim::{mixed, run};

fn main() {
    let mut args = std::env::args().skip(1).filter_map(|n| n.parse::<u64>().ok());
    let (from, to) = (args.next().unwrap_or(0), args.next().unwrap_or(60));
    for seed in from..to {
        let journal = Journal::with_digest(0);
        let _ = run::run_watched(mixed::scenario(seed), &mut journal.clone()).expect("a valid scenario");
        println!("{seed} {}", journal.digest());
    }
}

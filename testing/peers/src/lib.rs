//! The arguments and the output that all drivers share.
//!
//! A *driver* is a small program that runs one member of a membership library for `gms-bench`. It
//! uses the defaults that the library documents for a local network, and prints a [`Line`] whenever
//! its set of live members changes.
//!
//! Usage: `DRIVER ADDRESS SIZE BALLAST [SEED…]`. `BALLAST` is a number of bytes to allocate, for
//! measuring the crash of a large process.

pub mod gms;
#[path = "../../../gms-bench/src/harness/line.rs"]
mod line;
#[path = "../../../gms-bench/src/measurements/scale/tally.rs"]
mod tally;

use std::net::SocketAddr;

pub use line::{Line, now};
pub use tally::{TALLIES, Tally};

/// A driver's command line.
#[derive(Clone, Debug)]
pub struct Arguments {
    /// Where its member listens.
    pub me: SocketAddr,
    /// How many members the cluster will have, for crates whose configuration asks for it.
    pub size: u32,
    /// The addresses to join. Empty for a member that starts the cluster alone.
    pub seeds: Vec<SocketAddr>,
}

impl Arguments {
    /// Parses this process's arguments. Also allocates `BALLAST` bytes, which are never freed.
    ///
    /// # Errors
    ///
    /// An argument is missing or malformed.
    pub fn of_process() -> anyhow::Result<Self> {
        Self::of(std::env::args().skip(1))
    }

    fn of(mut words: impl Iterator<Item = String>) -> anyhow::Result<Self> {
        let (Some(me), Some(size), Some(ballast)) = (words.next(), words.next(), words.next()) else {
            anyhow::bail!("usage: DRIVER IP:PORT SIZE BALLAST [SEED…]");
        };
        std::hint::black_box(vec![1_u8; ballast.parse()?].leak());
        let seeds = words.map(|seed| Ok(seed.parse()?)).collect::<anyhow::Result<_>>()?;
        Ok(Self { me: me.parse()?, size: size.parse()?, seeds })
    }
}

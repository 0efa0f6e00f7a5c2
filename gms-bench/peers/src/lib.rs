//! What the drivers share: their arguments and the lines that they print.
//!
//! Each driver runs one member with the defaults that its crate documents for a local network, and prints a [`Line`]
//! whenever the set of members that it holds for alive changes: `DRIVER ADDRESS SIZE BALLAST [SEED…]`.

pub mod gms;
#[path = "../../src/harness/line.rs"]
mod line;
#[path = "../../src/measurements/scale/tally.rs"]
mod tally;

use std::net::SocketAddr;

pub use line::{Line, now};
pub use tally::{TALLIES, Tally};

/// What a driver is told.
#[derive(Clone, Debug)]
pub struct Arguments {
    /// Where its member listens.
    pub me: SocketAddr,
    /// How many members the cluster will have, for crates whose configuration asks for it.
    pub size: u32,
    /// Whom to join; empty for the first.
    pub seeds: Vec<SocketAddr>,
}

impl Arguments {
    /// Those of this process. From here on it also holds as many bytes of memory as `BALLAST` says.
    ///
    /// # Errors
    ///
    /// One is missing or malformed.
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

//! `gms-bench lend-network`: builds a network of the lab for a test that is not written in Rust.
//!
//! It prints one line of JSON. For each host, that has the command that enters it, and its member's
//! flags. Each line of input then disturbs the network, and gets a line back. The network is
//! removed when the input ends, so it can't outlive the test.

use std::io::stdin;
use std::iter::once;
use std::path::Path;

use gms_lab::{Lab, Network};
use serde_json::{Value, json};

use super::{Failure, print};

/// The port that `gms` uses by default.
const PORT: u16 = 7790;

/// Arguments of `lend-network`.
#[derive(Debug, clap::Args)]
pub(crate) struct LendArgs {
    /// Kind of network, such as plain or silent-mtu
    #[arg(value_parser = |name: &str| name.parse::<Network>().map_err(|_| "the lab has no such network"))]
    network: Network,
    /// Number of hosts
    #[arg(value_parser = clap::value_parser!(u8).range(1..=100))]
    hosts: u8,
    /// Number of seeds among them
    seeds: usize,
}

pub(crate) fn run(args: &LendArgs) -> Result<(), Failure> {
    let mut lab = Lab::new(args.hosts.into())?;
    lab.set_network(args.network, PORT)?;
    let describe = |host| {
        let enter = lab.command_on(host, Path::new("env"));
        let words = once(enter.get_program()).chain(enter.get_args());
        let words: Vec<_> = words.map(|word| word.to_string_lossy().into_owned()).collect();
        json!({ "enter": words, "flags": lab.address_flags(host, args.seeds) })
    };
    print(&format!("{}\n", lab.hosts().map(describe).collect::<Value>()))?;
    for _ in stdin().lines().map_while(Result::ok) {
        lab.disturb()?;
        print("disturbed\n")?;
    }
    Ok(())
}

//! The inputs from which the fuzzer starts: one for each way in which replicas start or change a cluster.

use super::Operation::{self, *};
use super::site::{FAILS, HANGS, HAS_DISK, TRUSTS_DNS, WORKS};

fn step(operation: Operation, hosts: u8, value: u8) -> Vec<u8> {
    vec![operation as u8, hosts, value]
}

fn run(timeouts: u8) -> Vec<u8> {
    step(Run, 0, timeouts * 8)
}

/// Each story with the name of its file.
pub fn all() -> Vec<(String, Vec<u8>)> {
    let three = || [step(Dns, 0b111, 0), step(Start, 0b111, HAS_DISK), run(1)].concat();
    let cluster = || [three(), step(Bootstrap, 1, 0), run(6)].concat();
    let forge = |recipe: [u8; 4]| [step(Forge, 0b111, 8), recipe.into(), run(1)].concat();
    let stories = [
        (
            "replaces",
            vec![
                cluster(),
                step(Start, 0b11000, 0),
                run(1),
                step(Kill, 1, 0),
                run(3),
                step(Leave, 0b110, 0),
                run(3),
            ],
        ),
        ("resumes", vec![cluster(), step(Start, 0b111, HAS_DISK), run(3)]),
        (
            "splits",
            vec![cluster(), step(Cut, 1, 0), run(3), step(Bootstrap, 1, 0), run(9), step(Cut, 0, 0), run(3)],
        ),
        ("converts", vec![cluster(), step(Convert, 1, 0b111), run(6), step(Convert, 1, 0), run(6)]),
        (
            "disks",
            vec![
                three(),
                step(Disk, 2, HANGS),
                step(Disk, 4, FAILS),
                step(Bootstrap, 1, 0),
                run(3),
                step(Disk, 6, WORKS),
                run(4),
            ],
        ),
        (
            "dns",
            vec![
                step(Start, 1, TRUSTS_DNS),
                run(1),
                step(Dns, 2, 0),
                run(2),
                step(Dns, 1, 0),
                run(2),
                step(Dns, 3, 0),
                run(2),
                step(Misfit, 1, 1),
                run(1),
                step(Start, 2, TRUSTS_DNS),
                step(Dns, 3, 12),
                run(12),
            ],
        ),
        (
            "forged",
            vec![
                three(),
                (0..9).flat_map(|field| forge([0, field, 7, 1])).collect(),
                run(5),
                step(Bootstrap, 1, 0),
                run(1),
                forge([1, 70, 0, 1]),
                run(4),
            ],
        ),
    ];
    stories.into_iter().map(|(name, steps)| (format!("seed-story-{name}"), steps.concat())).collect()
}

//! Model checks: every order of events, within bounds, with the real machines. docs/testing.md says
//! what is modelled, what is left out, and what the runs found.
//!
//! The models run the production state machines, deliver messages in any order, and state what must
//! always hold. Tests also inject bugs that the checker must find: "flaws" into a model, and
//! "planted" faults into the production code.

mod agreement;
mod clusters;
mod joins;
mod removal_votes;
mod report;
mod seed_lists;
mod voters;
mod watched;

use std::hash::{Hash, Hasher};

#[cfg(feature = "planted")]
use crate::planted::plant;
use crate::testing::*;

/// Without the feature `planted`, machines have no faults.
#[cfg(not(feature = "planted"))]
struct NoFaults;

/// The same as [`crate::planted::plant`], for builds without that feature.
#[cfg(not(feature = "planted"))]
fn plant(faults: &[crate::planted::Planted]) -> NoFaults {
    assert!(faults.is_empty(), "only the feature `planted` has {faults:?}");
    NoFaults
}

/// The place of a test member in its first view.
fn number_of(member: &MemberId) -> usize {
    usize::from(member.as_bytes()[0])
}

/// The number of the test member at this place of the first view.
fn numbered(who: usize) -> u8 {
    u8::try_from(who).expect("few members")
}

/// Timing without waits: everything may happen at once, or any number of steps later.
fn untimed() -> Timing {
    Timing { heartbeat_interval: Duration::ZERO, ..timing() }
}

/// A number that is the same for the same value in every run.
fn digest_of(value: &impl Hash) -> u64 {
    let mut mixer = Mixer(0);
    value.hash(&mut mixer);
    mixer.finish()
}

/// A hasher that is fast without optimisation, too. Models spend most of their time in it.
struct Mixer(u64);

impl Hasher for Mixer {
    fn write(&mut self, bytes: &[u8]) {
        for chunk in bytes.chunks(8) {
            self.write_u64(chunk.iter().fold(0, |word, byte| word << 8 | u64::from(*byte)));
        }
    }

    fn write_u64(&mut self, word: u64) {
        // Multiply and fold, as wyhash does. The constant keeps leading zeros apart.
        let word = self.0.rotate_left(25).wrapping_add(0x9e37_79b9_7f4a_7c15) ^ word;
        let product = u128::from(word) * 0xe703_7ed1_a0b4_28db;
        let [high, low] = [product >> 64, product & u128::from(u64::MAX)];
        self.0 = u64::try_from(high ^ low).expect("64 bits");
    }

    fn write_usize(&mut self, word: usize) {
        self.write_u64(word as u64);
    }

    fn write_u8(&mut self, word: u8) {
        self.write_u64(u64::from(word));
    }

    fn write_u32(&mut self, word: u32) {
        self.write_u64(u64::from(word));
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

/// Whether the long runs are asked for.
fn is_full() -> bool {
    std::env::var("GMS_MODEL").is_ok_and(|value| value == "full")
}

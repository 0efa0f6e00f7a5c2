//! The published scenarios about mass starts and faulty networks.
//!
//! Each function builds one experiment, with the checks that it must pass. Labels such as R1 start
//! the scenario's name, and R stands for the Rapid paper, which `mod.rs` cites. A *view* is one
//! numbered version of the member list. T is the member timeout.

use std::time::Duration;

use crate::network::{Host, Link};
use crate::scenario::{Fault, Scenario, Start};

use super::checks::{COMPLETE, HEALTHY_STAY, NO_VIEW, TOGETHER, faulty};
use super::processes::{at, long_trouble, scenario, spread};
use super::{Check, Published};

/// R1: `members` processes start at once.
pub fn bootstrap(members: usize, seed: u64) -> Published {
    let few_sizes = Check::new("members ever saw at most 5 view sizes", |outcome| {
        let sizes = outcome.metrics.sizes.len();
        if sizes <= 5 { Ok(()) } else { Err(format!("they saw {sizes}: {:?}", outcome.metrics.sizes)) }
    });
    Published {
        name: format!("r1-bootstrap-{members}"),
        question: "How many view sizes does anybody see while all start at once, and when is the last one in?",
        scenario: Scenario { start: Start::Together, ..scenario(members, seed, 20, Vec::new()) },
        checks: vec![COMPLETE, few_sizes],
    }
}

/// R3: one member in a hundred hears nothing for 20 s, everything for 20 s, and so on for five
/// minutes.
pub fn flip_flop(members: usize, seed: u64) -> Published {
    let (period, span) = (Duration::from_secs(20), Duration::from_mins(5));
    let fault = |host| at(10, Fault::FlipFlop { host, period, span, outward: false });
    // A member must serve between its eight outages. Only in a large view does it stay out, for at least
    // 6 T, 12 T and 24 T after its first return, which leaves time for at most three more removals.
    let few_views = Check::new(
        "each faulty member is excluded at most once an outage, or four times above 128 members",
        |outcome| {
            let (count, faulty) = (outcome.metrics.exclusions as usize, faulty(outcome).len());
            let most = if outcome.world.scenario().members > 128 { 4 } else { 8 };
            if count <= most * faulty { Ok(()) } else { Err(format!("{count} exclusions of {faulty}")) }
        },
    );
    Published {
        name: format!("r3-flip-flop-{members}"),
        question: "Do views flap with members whose inward links come and go?",
        scenario: long_trouble(members, seed, spread(members, members.div_ceil(100)).map(fault).collect()),
        checks: vec![HEALTHY_STAY, TOGETHER, few_views],
    }
}

/// R4: 80 % of all packets to, or from, one member in a hundred are lost for five minutes.
pub fn lossy(members: usize, outward: bool, seed: u64) -> Published {
    let (inward, outward_loss, name) = if outward { (0.0, 0.8, "from") } else { (0.8, 0.0, "to") };
    let fault = |host| at(10, Fault::HostLoss { host, inward, outward: outward_loss });
    Published {
        name: format!("r4-lossy-{name}-{members}"),
        question: "Who goes and who stays where most packets of a few members are lost in one direction?",
        scenario: long_trouble(members, seed, spread(members, members.div_ceil(100)).map(fault).collect()),
        checks: vec![HEALTHY_STAY, TOGETHER],
    }
}

/// R5: two members cannot reach each other; everybody else reaches both.
pub fn cut_link(members: usize, [one, other]: [Host; 2], seed: u64) -> Published {
    let cut = |from, to| at(10, Fault::Cut { from, to });
    Published {
        name: format!("r5-cut-link-{members}"),
        question: "Does one link that is down remove anybody?",
        scenario: scenario(members, seed, 130, vec![cut(one, other), cut(other, one)]),
        checks: vec![COMPLETE, NO_VIEW],
    }
}

/// S1: 17 processes start at once while a tenth of all packets is lost.
pub fn joins_under_loss(seed: u64) -> Published {
    let network = Link { loss: 0.1, ..Link::default() };
    Published {
        name: String::from("s1-joins-under-loss-17"),
        question: "Do all get in, and is nobody removed meanwhile?",
        scenario: Scenario { start: Start::Together, network, ..scenario(17, seed, 120, Vec::new()) },
        checks: vec![COMPLETE, HEALTHY_STAY],
    }
}

/// M1: the cluster is split for a minute, and heals. The first `larger` hosts form one side.
pub fn split(members: usize, larger: usize, seed: u64) -> Published {
    let groups = vec![(0..larger).collect(), (larger..members).collect()];
    let faults = vec![at(10, Fault::Partition { groups }), at(70, Fault::Heal)];
    Published {
        name: format!("m1-split-{larger}-{}", members - larger),
        question: "Does one side go on, and do all come together when the network heals?",
        scenario: scenario(members, seed, 150, faults),
        checks: vec![COMPLETE],
    }
}

/// Z1: half of all packets are lost for five minutes.
pub fn half_lost(members: usize, seed: u64) -> Published {
    Published {
        name: format!("z1-half-lost-{members}"),
        question: "Is anybody removed where half of everything is lost?",
        scenario: long_trouble(members, seed, vec![at(10, Fault::Loss { share: 0.5 })]),
        checks: vec![HEALTHY_STAY, COMPLETE],
    }
}

//! Flags a run that measured the machine's limits, and not the network that was asked for.
//!
//! The members and the router share a few processors. The bounds here are loose enough that an idle
//! machine passes them, because every machine delays a packet now and then.

use std::time::Duration;

use super::run::Run;
use crate::harness::time;

const LATE_PERCENT_MAX: u64 = 2;
/// One stall of a twentieth of the member timeout can already cause a false warning.
const STALLS_PER_TIMEOUT: u32 = 20;
const BUSY_PERCENT_MAX: u64 = 80;
const STOLEN_PERCENT_MAX: u64 = 5;
const STARVED_PERCENT_MAX: u64 = 5;

/// Returns each reason to distrust a run. `tolerance` is how late a packet may be.
pub(super) fn of(run: &Run, tolerance: Duration, member_timeout: Duration) -> Vec<String> {
    let (router, mut doubts) = (run.router, Vec::new());
    if router.late * 100 > router.delivered * LATE_PERCENT_MAX {
        let (percent, tolerance) = (100 * router.late / router.delivered, tolerance.as_millis());
        doubts.push(format!("the router delivered {percent} % of the packets over {tolerance} ms late"));
    }
    if router.latest_s > (member_timeout / STALLS_PER_TIMEOUT).max(tolerance).as_secs_f64() {
        doubts.push(format!("the router stalled for {}", time(router.latest_s)));
    }
    if router.overflowed > 0 {
        let lost = router.overflowed;
        doubts.push(format!("the router's queues lost {lost} packets (a larger net.core.rmem_max may help)"));
    }
    if run.cpu_busy_percent > BUSY_PERCENT_MAX {
        doubts.push(format!("the CPU was {} % busy", run.cpu_busy_percent));
    }
    if run.cpu_stolen_percent > STOLEN_PERCENT_MAX {
        doubts.push(format!("the hypervisor took {} % of the CPU", run.cpu_stolen_percent));
    }
    // The machine's totals miss a limit that only this process has, such as a container's.
    if run.probes.starved_percent > STARVED_PERCENT_MAX {
        doubts.push(format!("{} % of the probes had to wait for a CPU", run.probes.starved_percent));
    }
    doubts
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::harness::routed::{Probed, Routing};

    fn doubts(run: &Run) -> Vec<String> {
        of(run, Duration::from_millis(8), Duration::from_secs(5))
    }

    #[test]
    fn a_few_late_packets_raise_no_doubt() {
        let router = Routing { delivered: 1000, late: 10, latest_s: 0.04, overflowed: 0 };
        let run = Run { router, cpu_busy_percent: 30, cpu_stolen_percent: 1, ..Run::default() };
        assert!(doubts(&run).is_empty() && doubts(&Run::default()).is_empty());
    }

    #[test]
    fn each_sign_of_overload_is_named() {
        let run = Run {
            router: Routing { delivered: 1000, late: 100, latest_s: 0.3, overflowed: 7 },
            probes: Probed { starved_percent: 12, ..Probed::default() },
            cpu_busy_percent: 97,
            cpu_stolen_percent: 9,
            ..Run::default()
        };
        let expected = [
            "the router delivered 10 % of the packets over 8 ms late",
            "the router stalled for 300 ms",
            "the router's queues lost 7 packets (a larger net.core.rmem_max may help)",
            "the CPU was 97 % busy",
            "the hypervisor took 9 % of the CPU",
            "12 % of the probes had to wait for a CPU",
        ];
        assert_eq!(doubts(&run), expected);
    }
}

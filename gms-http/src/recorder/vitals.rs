//! How the machine does at the moment of an event: the reason for most pauses and false suspicions.

use gms_api::Vitals;
use gms_core::Gms;

/// Measures the load on this process and its machine.
#[derive(Debug, Default)]
pub(super) struct Gauge {
    overflows: u64,
}

impl Gauge {
    pub(super) fn read(&mut self, gms: &Gms) -> Vitals {
        let overflows = gms.stats().transport.receive_overflows;
        let mut vitals = Vitals::default();
        vitals.cpu_pressure = cpu_pressure();
        vitals.datagrams_lost = overflows.saturating_sub(std::mem::replace(&mut self.overflows, overflows));
        vitals
    }
}

/// The share of the last ten seconds in which somebody waited for a CPU, where the system tells.
fn cpu_pressure() -> Option<f64> {
    share(&std::fs::read_to_string("/proc/pressure/cpu").ok()?)
}

fn share(pressure: &str) -> Option<f64> {
    let some = pressure.lines().find_map(|line| line.strip_prefix("some "))?;
    let percent: f64 = some.split(' ').find_map(|field| field.strip_prefix("avg10="))?.parse().ok()?;
    Some((percent * 100.0).round() / 1e4)
}

#[cfg(test)]
mod tests {
    use super::share;

    #[test]
    fn the_pressure_is_a_share() {
        let text = "some avg10=12.34 avg60=1.00 avg300=0.10 total=9\nfull avg10=0.00 avg60=0.00 avg300=0.00 total=0\n";
        assert_eq!(share(text), Some(0.1234));
        assert_eq!(share(""), None);
    }
}

//! The clocks that members and transports read.
//!
//! Timeouts use a monotonic clock that keeps running while the machine is suspended. Otherwise a
//! resumed member would trust a lease that expired long ago.

use crate::time::Timestamp;

/// The current time. It does not jump when the wall clock is set. All members of one machine share
/// its origin.
///
/// Read from `CLOCK_BOOTTIME` on Linux, and from `CLOCK_MONOTONIC_RAW` on macOS.
pub fn now() -> Timestamp {
    Timestamp::from_nanos(u64::try_from(crate::platform::uptime().as_nanos()).unwrap_or(u64::MAX))
}

/// The wall clock, for stamps of events and traces. No timeout depends on it.
#[expect(clippy::disallowed_methods, reason = "the one place that reads the wall clock")]
pub fn wall() -> std::time::SystemTime {
    std::time::SystemTime::now()
}

/// Returns the wall clock in microseconds since 1970. A new cluster's fencing tokens start there.
pub fn unix_us() -> u64 {
    let since = wall().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_micros()).unwrap_or(u64::MAX)
}

//! The clocks that members and transports read.
//!
//! Timeouts use a monotonic clock that keeps running while the machine is suspended. Otherwise a
//! resumed member would trust a lease that expired long ago.

use crate::time::Timestamp;

/// The current time. It does not jump when the wall clock is set. All members of one machine share
/// its origin.
///
/// Read from `CLOCK_BOOTTIME` on Linux, and from the system's monotonic clock elsewhere.
pub fn now() -> Timestamp {
    #[cfg(any(target_os = "linux", target_os = "android"))]
    let clock = rustix::time::ClockId::Boottime;
    #[cfg(not(any(target_os = "linux", target_os = "android")))]
    let clock = rustix::time::ClockId::Monotonic;
    let time = rustix::time::clock_gettime(clock);
    let seconds = u64::try_from(time.tv_sec).unwrap_or(0);
    let nanos = u64::try_from(time.tv_nsec).unwrap_or(0);
    Timestamp::from_nanos(seconds.saturating_mul(1_000_000_000).saturating_add(nanos))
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

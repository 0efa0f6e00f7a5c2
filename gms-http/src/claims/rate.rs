//! A limit on requests in each second.

use std::sync::{Mutex, PoisonError};

use axum::http::StatusCode;
use gms_core::Timestamp;

use crate::problem::Problem;

/// A second of the clock, and the number of requests in it.
#[derive(Default)]
pub(super) struct Rate(Mutex<(u64, u32)>);

impl Rate {
    pub(super) fn count(&self, now: Timestamp, max: u32, what: &str) -> Result<(), Problem> {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let second = now.since(Timestamp::ZERO).as_secs();
        let earlier = if last.0 == second { last.1 } else { 0 };
        if earlier >= max {
            let detail = format!("a member takes at most {max} {what} a second: pause, then try again");
            return Err(Problem::new(StatusCode::TOO_MANY_REQUESTS, detail).with_code("too_many_requests"));
        }
        *last = (second, earlier + 1);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_is_refused_for_one_second() {
        let rate = Rate::default();
        let codes =
            [1000, 1001, 1999, 2000].map(|ms| rate.count(Timestamp::from_millis(ms), 2, "").err()?.code);
        assert_eq!(codes, [None, None, Some("too_many_requests"), None]);
    }
}

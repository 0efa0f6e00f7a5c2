//! The anti-replay window for one sender's datagrams.
//!
//! A sender uses one counter for all its peers, so a receiver sees gaps of any size. The usual
//! bitmap would cover too few datagrams. This window stores the highest counters that it has
//! accepted, and rejects those and anything below them all.

/// The window's size, which limits how many datagrams may overtake another. Networks rarely reorder
/// more.
const WIDTH: usize = 64;

/// The highest accepted counters, in ascending order. Counters start at 1.
#[derive(Clone, Debug)]
pub(crate) struct Window([u32; WIDTH]);

impl Default for Window {
    fn default() -> Self {
        Self([0; WIDTH])
    }
}

impl Window {
    /// Returns a window that accepts only counters above `highest`.
    pub(crate) fn above(highest: u32) -> Self {
        Self([highest; WIDTH])
    }

    /// Returns the highest counter that it has accepted.
    pub(crate) fn highest(&self) -> u32 {
        self.0[WIDTH - 1]
    }

    /// Accepts a counter. Returns `false` if it is a duplicate, or too old to be sure.
    pub(crate) fn take(&mut self, number: u32) -> bool {
        // Nearly all come in order.
        let found = if number > self.0[WIDTH - 1] { Err(WIDTH) } else { self.0.binary_search(&number) };
        match found {
            Ok(_) | Err(0) => false,
            Err(index) => {
                // The smallest one falls out, and those up to the new one move down.
                self.0.copy_within(1..index, 0);
                self.0[index - 1] = number;
                true
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_number_is_taken_once_in_any_order() {
        let mut window = Window::default();
        let taken: Vec<bool> = [5, 7, 5, 6, 1, 7, 900, 2, 1].map(|n| window.take(n)).to_vec();
        assert_eq!(taken, [true, true, false, true, true, false, true, true, false]);
    }

    #[test]
    fn a_number_below_the_window_is_refused() {
        let mut window = Window::default();
        assert!((1..=WIDTH as u32).all(|n| window.take(n * 10)));
        assert!(!window.take(9), "it may have been taken");
        assert!(window.take(11));
        assert!(!window.take(10));
    }
}

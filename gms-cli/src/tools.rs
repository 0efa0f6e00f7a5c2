//! Commands that show how GMS works, and need no cluster of the user's.

pub(crate) mod demo;
pub(crate) mod diagram;
pub(crate) mod simulate;

//! The suite over the two transports that have no crate of their own.

mod memory;
mod tcp;

//! Jobs and locks: the application's handles, and the file that keeps their tokens growing.

pub(super) mod client;
pub(super) mod lock;
pub(super) mod role;
pub(super) mod token_file;
pub(super) mod turn;

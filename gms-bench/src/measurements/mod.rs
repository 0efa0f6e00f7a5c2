//! The detector's measurements. Two are commands:
//!
//! - [`scale`]: clusters of up to a thousand processes.
//! - [`limits`]: heartbeat throughput, compared with a plain socket loop and with quinn alone.
//!
//! The others serve `cargo bench -p gms-bench`. [`detection`] kills and freezes processes, [`stage`]
//! has one real node among fake peers, [`together`] has a whole cluster in one process, and
//! [`summary`] prints the final table.

pub mod detection;
pub mod limits;
pub mod scale;
pub mod stage;
pub mod summary;
pub mod together;

//! The detector's measurements. Two are commands:
//!
//! - [`scale`]: clusters of up to a thousand processes.
//! - [`limits`]: heartbeat throughput, compared with a plain socket loop and with quinn alone.
//!
//! The others serve `cargo bench -p gms-bench`:
//!
//! - [`detection`]: times how long survivors take to notice a killed or frozen process.
//! - [`stage`]: a fixture of one real node among fake peers, to measure one member of a large cluster.
//! - [`together`]: a fixture of a whole cluster in one process, to time joins and leaves.
//! - [`summary`]: prints the final table.

pub mod detection;
pub mod limits;
pub mod scale;
pub mod stage;
pub mod summary;
pub mod together;

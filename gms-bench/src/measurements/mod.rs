//! The detector's measurements. Three are commands:
//!
//! - [`transports`]: UDP beside QUIC, on a network with delay and loss.
//! - [`scale`]: clusters of up to a thousand processes.
//! - [`limits`]: the cost of single steps of a heartbeat, beside a plain socket loop and quinn alone.
//!
//! The others serve `cargo bench -p gms-bench`:
//!
//! - [`detection`]: times how long survivors take to notice a killed or frozen process.
//! - [`throughput`]: counts the heartbeats that one member can receive and answer.
//! - [`stage`]: a fixture of one real node among fake peers, to measure one member of a large cluster.
//! - [`together`]: a fixture of a whole cluster in one process, to time joins and leaves.
//! - [`summary`]: prints the final table.

pub mod detection;
pub mod limits;
pub mod scale;
pub mod stage;
pub mod summary;
pub mod throughput;
pub mod together;
pub mod transports;

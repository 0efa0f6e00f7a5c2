//! Real processes of `gms` on loopback: clusters, faults, HTTP, client commands, the demo, the simulation.

#![allow(clippy::disallowed_methods, reason = "tests wait with deadlines of the real clock")]
#![allow(clippy::unwrap_used, reason = "helpers of tests fail the test")]

// Its `#[test]` repeats a test that failed while the machine stalled.
#[macro_use]
extern crate gms_lab;

mod access;
mod addressee;
mod advice;
mod bad_input;
mod bootstrap;
mod browser;
mod certificates;
mod clients;
mod cluster;
mod days;
mod default_dir;
mod demo;
mod deployments;
mod doctor;
mod drains;
mod durable;
mod embedded;
mod expiry;
mod filters;
mod followers;
mod full_disk;
mod health;
mod health_url;
mod input;
mod jobs;
mod journal;
mod keys;
mod lead;
mod missing_services;
mod named_services;
mod operate;
mod outages;
mod outside;
mod permissions;
mod ports;
mod power_cut;
mod proof;
#[cfg(target_os = "linux")]
mod quic;
mod quiet;
mod released;
mod reload;
mod replicas;
mod roles;
mod seeds;
#[cfg(target_os = "linux")]
mod sentinel;
mod service;
mod service_outages;
mod services_shown;
mod set_seeds;
mod shared_folder;
mod shared_hosts;
mod simulate;
mod state_dir;
mod status;
mod support;
mod task_limit;
mod version;
mod wrong_answers;

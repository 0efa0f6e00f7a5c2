//! Any bytes as a list of operations on a few replicas.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| gms_fuzz::replicas(bytes));

//! A connection under a cluster key, and somebody in between who does not have it.

#![no_main]

libfuzzer_sys::fuzz_target!(|steps: &[u8]| gms_udp::fuzzing::connection(steps));

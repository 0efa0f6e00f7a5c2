//! Datagrams under a cluster key, and somebody on the network who does not have it.

#![no_main]

libfuzzer_sys::fuzz_target!(|steps: &[u8]| gms_udp::fuzzing::sealed(steps));

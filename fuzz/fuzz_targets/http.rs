//! Any requests to the HTTP interface of a member.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| gms_http::fuzzing::http(input));

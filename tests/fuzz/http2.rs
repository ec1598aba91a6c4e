//! Fuzzes the HTTP/2 client with arbitrary bytes from the server.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| kperf_engine::fuzz_http2(bytes));

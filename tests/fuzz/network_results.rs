//! Fuzzes parsing, evaluating and rendering the results file of a network benchmark.
#![no_main]

use kperf_host::network::{Limits, conclude, facts};
use kperf_network::ResultsFile;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let Ok(file) = ResultsFile::parse(bytes) else {
        return;
    };
    let limits = Limits::new(&[], Vec::new()).expect("an empty list of thresholds should be valid");
    let facts = facts("run".to_owned(), None, "a file", Vec::new());
    let _ = (conclude(&facts, &file.run(), &limits), file.is_foreign());
});

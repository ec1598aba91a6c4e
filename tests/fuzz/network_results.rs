//! Fuzzes parsing, evaluating and rendering the results file of a network benchmark.
#![no_main]

use std::time::SystemTime;

use kperf_network::ResultsFile;
use kperf_network_benchmark::{PassCriteria, conclude, run_facts};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let Ok(file) = ResultsFile::parse(bytes) else {
        return;
    };
    let criteria = PassCriteria::new(&[], Vec::new(), true)
        .expect("an empty list of thresholds should be valid");
    let facts = run_facts("run".to_owned(), SystemTime::UNIX_EPOCH, None, "a file");
    let _ = (
        conclude(
            &facts,
            &file.to_run(),
            &criteria,
            false,
            &Default::default(),
        ),
        file.is_foreign(),
    );
});

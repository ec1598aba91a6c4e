//! The load engine: schedules requests, sends them and measures the responses.
//!
//! [`request`] defines the requests, `rate_limiter` schedules them, and `net` sends them over the connection pool.
//! [`measure`] records the responses, and `shard` is the thread that runs these steps. [`Engine`] merges the
//! measurements of all shards into one [`phase_result`]; [`weighted_mix`] combines several sources into one. README.md traces one
//! request through the files.
//!
//! This crate has no knowledge of plugins, Kubernetes clients or the command line.

// Only the benchmarks use criterion, but a dev-dependency cannot be optional.
#[cfg(feature = "criterion")]
use criterion as _;
// Makes the build fail early if the WebAssembly target cannot be installed.
use kperf_toolchain as _;

pub mod config;
mod engine;
#[cfg(test)]
mod fake_request_source;
pub mod histogram;
pub mod measure;
pub mod names;
mod net;
pub mod non_api_response;
pub mod phase_result;
mod rate_limiter;
mod shard;
mod stop_signal;
pub mod warning_header;
pub mod weighted_mix;

pub use engine::{ConnectReport, Engine};
pub use kperf_request as request;
/// Only for the fuzz target in `tests/fuzz`.
#[cfg(fuzzing)]
pub use net::http2::fuzz::receive as fuzz_http2;
pub use net::{ConnectError, ConnectStage, SUPPORTS_KERNEL_TIMESTAMPS};
pub use rate_limiter::timer::Timer;
pub use stop_signal::StopSignal;

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    /// Each name in backticks in README.md must be a file under `src`, or a word in one of these files.
    #[test]
    fn readme_references_existing_files_and_identifiers() {
        let readme = include_str!("../README.md");
        let readme = readme.split("## Measuring").next().unwrap();
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
        let (files, words): (Vec<&str>, Vec<&str>) = readme
            .split('`')
            .skip(1)
            .step_by(2)
            .partition(|name| name.ends_with(".rs"));
        assert!(files.len() > 10 && words.len() > 5, "{files:?} {words:?}");
        let code: Vec<String> = files
            .iter()
            .map(|file| {
                fs::read_to_string(source.join(file))
                    .unwrap_or_else(|error| panic!("{file}: {error}"))
            })
            .collect();
        for word in words {
            let exists = code
                .iter()
                .flat_map(|text| text.split(|c: char| !c.is_alphanumeric() && c != '_'))
                .any(|token| token == word);
            assert!(
                exists,
                "`{word}` does not occur in any file that README.md references"
            );
        }
    }
}

//! Captured outputs of network tools (`network/`), their expected parse results (`network/expected.json`), and
//! assertions that run a parser over all samples and over many mutated samples.
//!
//! The expected values were not produced by the parsers under test. A script extracted them from JSON and key=value
//! outputs; the others were transcribed from the outputs.

mod fuzz;
mod mutate;
mod parser_assertions;

pub use fuzz::{assert_handles_mutations, assert_rejects_large_repetitive_input};
pub use parser_assertions::{assert_parses_samples, assert_rejects_other_benchmarks};

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use net_tool::{Exit, Output};
use serde::Deserialize;

#[derive(Clone, Debug)]
pub struct Sample {
    /// Tool and case, such as `iperf3/tcp_json_t2`. Server-side output has the suffix `.server`.
    pub case: String,
    /// The benchmark whose parser handles this sample.
    pub benchmark: String,
    pub output: Output,
    pub expected: Expected,
}

/// The expected result of parsing an output.
#[derive(Clone, Debug, Deserialize)]
#[serde(untagged)]
pub enum Expected {
    /// Exactly these metrics, in any order.
    Metrics { metrics: Vec<ExpectedMetric> },
    /// An error of the given class whose message contains the given text.
    Error {
        /// The error class, as returned by `ErrorClass::as_str`.
        error: String,
        /// A substring of the error message.
        #[serde(rename = "says")]
        message_part: String,
    },
}

#[derive(Clone, Debug, Deserialize)]
pub struct ExpectedMetric {
    pub name: String,
    /// In the base unit.
    pub value: f64,
    pub unit: String,
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
}

#[derive(Deserialize)]
struct ExpectedEntry {
    benchmark: String,
    #[serde(flatten)]
    expected: Expected,
}

#[derive(Deserialize)]
struct CapturedRun {
    case: String,
    command: String,
    exit_code: Option<i32>,
    signal: Option<String>,
    killed_after_seconds: Option<f64>,
}

/// The directory that contains the samples.
pub fn samples_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("network")
}

/// Returns every sample listed in `expected.json`, sorted by name.
pub fn samples() -> Vec<Sample> {
    let manifest: Vec<CapturedRun> = read_json("manifest.json");
    let entries: BTreeMap<String, ExpectedEntry> = read_json("expected.json");
    let runs: BTreeMap<_, _> = manifest
        .into_iter()
        .map(|run| (run.case.clone(), run))
        .collect();
    entries
        .into_iter()
        .map(|(case, entry)| {
            let path = |extension: &str| samples_dir().join(format!("{case}.{extension}"));
            let read = |extension: &str| fs::read_to_string(path(extension)).unwrap_or_default();
            let merged = path("combined").exists();
            let run = runs.get(&case);
            assert!(
                run.is_some() || case.ends_with(".server"),
                "{case} is not in the manifest"
            );
            let output = Output {
                stdout: read(if merged { "combined" } else { "stdout" }),
                stderr: read("stderr"),
                exit: run.map(exit_status).unwrap_or_default(),
                args: run.map(args).unwrap_or_default(),
                clipped: false,
            };
            Sample {
                case,
                benchmark: entry.benchmark,
                output,
                expected: entry.expected,
            }
        })
        .collect()
}

fn read_json<T: for<'de> Deserialize<'de>>(name: &str) -> T {
    let path = samples_dir().join(name);
    let text =
        fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    serde_json::from_str(&text).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn exit_status(run: &CapturedRun) -> Exit {
    if run.killed_after_seconds.is_some() {
        return Exit::TimedOut;
    }
    match (&run.signal, run.exit_code) {
        (Some(signal), _) => Exit::Signal(signal.clone()),
        (None, Some(code)) => Exit::Code(code),
        (None, None) => Exit::Unknown,
    }
}

/// Splits the command line into arguments, without the program name. Single quotes group words.
fn args(run: &CapturedRun) -> Vec<String> {
    let mut words = Vec::new();
    for (index, part) in run.command.split('\'').enumerate() {
        if index % 2 == 1 {
            words.push(part.to_owned());
        } else {
            words.extend(part.split_whitespace().map(str::to_owned));
        }
    }
    words.remove(0);
    words
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn every_sample_file_has_expected_result() {
        let cases: BTreeSet<_> = samples().into_iter().map(|sample| sample.case).collect();
        let mut files = 0;
        for tool in ["iperf3", "netperf", "qperf", "fortio"] {
            for entry in fs::read_dir(samples_dir().join(tool)).unwrap() {
                let name = entry.unwrap().file_name().into_string().unwrap();
                let (case, _) = name.rsplit_once('.').unwrap();
                let case = format!("{tool}/{case}");
                assert!(
                    cases.contains(&case),
                    "{name} is missing from expected.json"
                );
                files += 1;
            }
        }
        let manifest: Vec<CapturedRun> = read_json("manifest.json");
        for run in &manifest {
            assert!(
                cases.contains(&run.case),
                "{} is missing from expected.json",
                run.case
            );
        }
        println!("{files} files, {} samples", cases.len());
    }

    #[test]
    fn expected_error_classes_are_valid() {
        for sample in samples() {
            if let Expected::Error { error, .. } = &sample.expected {
                let known = net_tool::ErrorClass::ALL.map(|class| class.as_str());
                assert!(known.contains(&error.as_str()), "{}: {error}", sample.case);
            }
        }
    }

    #[test]
    fn quoted_words_parse_as_one_argument() {
        let run = CapturedRun {
            case: String::new(),
            command: "fortio load -labels 'pair-0 zone-a' -c 1".to_owned(),
            exit_code: None,
            signal: None,
            killed_after_seconds: None,
        };
        assert_eq!(args(&run), ["load", "-labels", "pair-0 zone-a", "-c", "1"]);
    }
}

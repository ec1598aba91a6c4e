//! Exporter `perf_data`: writes results as ClusterLoader2 summaries, for perfdash and other consumers.
//!
//! Input: the report's documents and distributions, or its request series if it has no distributions. Output: one JSON
//! document per summary in a directory, with ClusterLoader2's file names, or a single summary in a file or on standard
//! output.

mod file_name;
mod perf_data;
mod summaries;

use kperf_formats::{go_json, packed};
use kperf_sdk::exporter::prelude::*;

use summaries::{Data, Named};

/// Writes ClusterLoader2's perf-data JSON with p50, p90 and p99 in milliseconds. A directory (`perf-data=results/`)
/// gets one file per summary, named `<summary>_<test>_<time>.json`. A file or standard output gets a single summary.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct Config {
    /// Write only this summary, for example `StatelessPodStartupLatency_PodStartupLatency`. Required for a file or
    /// standard output if the run has several summaries.
    summary: Option<String>,
}

struct PerfData {
    sink: String,
    to_directory: bool,
    only: Option<String>,
}

impl Exporter for PerfData {
    type Config = Config;

    fn begin(context: BeginContext, config: Config) -> Result<Self, Failure> {
        if context.sink_kind == "http" {
            let message = "the perf_data exporter cannot write to a URL: expected a file, a directory or standard output";
            return Err(Failure::new("wrong-kind", message).hint(
                "next",
                "use `--output perf-data=DIRECTORY/` or `--output perf-data=FILE`",
            ));
        }
        Ok(Self {
            sink: context.sink,
            to_directory: context.sink_kind == "directory",
            only: config.summary,
        })
    }

    fn finish(self, whole: Report) -> Result<(), Failure> {
        let mut all = summaries::of(&whole)?;
        if let Some(only) = &self.only {
            let names = names(&all);
            all.retain(|one| one.name == *only);
            if all.is_empty() {
                let message = format!("summary `{only}` not found; available summaries: {names}");
                return Err(Failure::new("no-such-summary", message).hint("key", "summary"));
            }
        }
        if self.to_directory {
            return self.write_directory(&all, &whole);
        }
        let [one] = all.as_slice() else {
            return Err(not_exactly_one(&all));
        };
        write(Output::open(&self.sink)?, one)
    }
}

impl PerfData {
    fn write_directory(&self, all: &[Named], whole: &Report) -> Result<(), Failure> {
        if all.is_empty() {
            kperf_sdk::warn!("perf_data wrote no files: the run has no latency samples");
        }
        let files = file_name::of(all, &file_name::end_of_run(whole));
        for (one, file) in all.iter().zip(files) {
            write(Output::open_in(&self.sink, &file)?, one)?;
        }
        Ok(())
    }
}

fn write(mut output: Output, one: &Named) -> Result<(), Failure> {
    match &one.data {
        Data::Latencies(latencies) => go_json::write(&mut output, latencies)?,
        Data::Packed(text) => packed::unpack(text, &mut output)?,
        Data::Written(text) => output.write_all(text.as_bytes())?,
    }
    output.finish()
}

fn not_exactly_one(all: &[Named]) -> Failure {
    if all.is_empty() {
        return Failure::new(
            "empty",
            "cannot write a summary: the run has no latency samples",
        );
    }
    let message = format!(
        "cannot write {} summaries to a single file or standard output: {}",
        all.len(),
        names(all)
    );
    Failure::new("several-summaries", message).hint(
        "next",
        "write to a directory with `--output perf-data=DIRECTORY/`, or select a summary with `--output-set perf-data.summary=NAME`",
    )
}

fn names(all: &[Named]) -> String {
    if all.is_empty() {
        return "none".to_owned();
    }
    let names: Vec<String> = all.iter().map(|one| format!("`{}`", one.name)).collect();
    names.join(", ")
}

kperf_sdk::export_exporter!(PerfData, name = "perf_data");

#[cfg(test)]
mod tests;

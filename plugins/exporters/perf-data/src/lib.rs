//! Exporter `perf_data`: writes results as ClusterLoader2 summaries, for perfdash and other consumers.
//!
//! Input: the report's documents and distributions, or its request series if it has no distributions. Output: one JSON
//! document per summary in a directory, with ClusterLoader2's file names, or a single summary in a file or on standard
//! output.

mod file_name;
mod format;
mod summaries;

use kperf_formats::{go_json, gzip_base64};
use kperf_sdk::exporter::prelude::*;

use summaries::{Summary, SummaryData};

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
    selected_summary: Option<String>,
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
            selected_summary: config.summary,
        })
    }

    fn finish(self, report: Report) -> Result<(), Failure> {
        let mut summaries = summaries::from_report(&report)?;
        if let Some(selected) = &self.selected_summary {
            let available = format_names(&summaries);
            summaries.retain(|summary| summary.name == *selected);
            if summaries.is_empty() {
                let message =
                    format!("summary `{selected}` not found; available summaries: {available}");
                return Err(Failure::new("no-such-summary", message).hint("key", "summary"));
            }
        }
        if self.to_directory {
            return self.write_directory(&summaries, &report);
        }
        let [summary] = summaries.as_slice() else {
            return Err(summary_count_failure(&summaries));
        };
        write_summary(Output::open(&self.sink)?, summary)
    }
}

impl PerfData {
    fn write_directory(&self, summaries: &[Summary], report: &Report) -> Result<(), Failure> {
        if summaries.is_empty() {
            kperf_sdk::warn!("perf_data wrote no files: the run has no latency samples");
        }
        let files = file_name::for_summaries(summaries, &file_name::end_timestamp(report));
        for (summary, file) in summaries.iter().zip(files) {
            write_summary(Output::open_in(&self.sink, &file)?, summary)?;
        }
        Ok(())
    }
}

fn write_summary(mut output: Output, summary: &Summary) -> Result<(), Failure> {
    match &summary.data {
        SummaryData::Latencies(latencies) => go_json::write(&mut output, latencies)?,
        SummaryData::Packed(text) => gzip_base64::unpack(text, &mut output)?,
        SummaryData::Document(text) => output.write_all(text.as_bytes())?,
    }
    output.finish()
}

fn summary_count_failure(summaries: &[Summary]) -> Failure {
    if summaries.is_empty() {
        return Failure::new(
            "empty",
            "cannot write a summary: the run has no latency samples",
        );
    }
    let message = format!(
        "cannot write {} summaries to a single file or standard output: {}",
        summaries.len(),
        format_names(summaries)
    );
    Failure::new("several-summaries", message).hint(
        "next",
        "write to a directory with `--output perf-data=DIRECTORY/`, or select a summary with `--output-set perf-data.summary=NAME`",
    )
}

fn format_names(summaries: &[Summary]) -> String {
    if summaries.is_empty() {
        return "none".to_owned();
    }
    let names: Vec<String> = summaries
        .iter()
        .map(|summary| format!("`{}`", summary.name))
        .collect();
    names.join(", ")
}

kperf_sdk::export_exporter!(PerfData, name = "perf_data");

#[cfg(test)]
mod tests;

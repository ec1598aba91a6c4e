//! Exporter `kperf_json`: writes results in kperf's JSON format, for existing kperf scripts and pipelines.
//!
//! Input: the report. Output: kperf's JSON in a file or on standard output, either the envelope of `runner run` or the
//! single report of versions before 0.3.5. [`report`] lists the intentional differences from kperf's values.

mod error_stats;
mod percentiles;
mod report;

use kperf_formats::go_json;
use kperf_sdk::{exporter::prelude::*, samples};

use error_stats::ErrorStatsFormat;
use serde::Serialize;

/// Writes results in kperf's JSON format. Latencies are response times, measured from the scheduled send time, so they
/// include server stalls if a rate is set. Service times, measured from the actual send time, are under `serviceTimes`.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct Config {
    /// Output format. `envelope` writes `perSpecResults` and `aggregated`, as `kperf runner run` does since 0.3.5.
    /// `flat` writes the single report of earlier versions. `group` writes the report of `kperf runnergroup result` and
    /// `runkperf bench`.
    format: Format,
    /// Format of the error counts. `map` writes a map from error class to count. `classic` writes the object with
    /// `responseCodes`, `netErrors`, `http2Errors` and `unknownErrors` that kperf used until December 2024.
    error_stats: ErrorStatsFormat,
}

#[derive(Clone, Copy, Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Format {
    /// A report per spec and an aggregated report.
    #[default]
    Envelope,
    /// A single report.
    Flat,
    /// A single report that follows kperf's rules for runner groups: `total` counts successful requests, and individual
    /// errors are listed but individual latencies are not.
    Group,
}

struct KperfJson {
    sink: String,
    format: Format,
    style: ErrorStatsFormat,
}

impl Exporter for KperfJson {
    type Config = Config;

    fn begin(context: BeginContext, config: Config) -> Result<Self, Failure> {
        if !matches!(context.sink_kind.as_str(), "file" | "stdout") {
            let message = "the kperf_json exporter cannot write to a URL or a directory: expected a file or standard output";
            return Err(Failure::new("wrong-kind", message).hint(
                "next",
                "use `--output kperf_json=PATH` or `--output kperf_json`",
            ));
        }
        Ok(Self {
            sink: context.sink,
            format: config.format,
            style: config.error_stats,
        })
    }

    fn finish(self, mut run: Report) -> Result<(), Failure> {
        if run.phases.is_empty() && run.is_completed() && !run.metrics.is_empty() {
            kperf_sdk::warn!(
                "kperf's format has only requests, and this report has none; use json or csv"
            );
        }
        samples::load(0, &mut run);
        let mut output = Output::open(&self.sink)?;
        match self.format {
            Format::Envelope => go_json::write(&mut output, &report::envelope(&run, self.style))?,
            Format::Flat => go_json::write(&mut output, &report::flat(&run, self.style))?,
            Format::Group => go_json::write(&mut output, &report::group(&run, self.style))?,
        }
        output.finish()
    }
}

kperf_sdk::export_exporter!(KperfJson, name = "kperf_json");

#[cfg(test)]
mod tests;

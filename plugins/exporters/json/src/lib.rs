//! Exporter `json`: writes the report as a single JSON document to a file or standard output. The types and the schema
//! are in `sdk/report`.

mod experiment;
mod pretty_print;

use std::io::Write;

use kperf_sdk::{exporter::prelude::*, samples};
use pretty_print::IndentWriter;

/// Writes the report (`kperf-host/report/v1`) to a file or standard output.
#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(extend("x-role" = "report-exporter"))]
struct Config {
    /// Write a single line without spaces instead of an indented document.
    compact: bool,
    /// Include the measurements of each interval of the run, under `intervals`.
    intervals: bool,
    /// Include the full histograms of every series in every interval. By default, intervals contain only percentiles.
    interval_histograms: bool,
    /// Include the full histograms of aggregates: the run's `overall` and `series`, and each phase's `overall`.
    /// Omitting them halves the size of the document, and `kperf-host merge` can still read it.
    derived_histograms: bool,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            compact: false,
            intervals: true,
            interval_histograms: false,
            derived_histograms: true,
        }
    }
}

struct Json {
    sink: String,
    config: Config,
}

impl Exporter for Json {
    type Config = Config;

    fn begin(context: BeginContext, config: Config) -> Result<Self, Failure> {
        if !matches!(context.sink_kind.as_str(), "file" | "stdout") {
            let message = "the json exporter cannot write to a URL or a directory: expected a file or standard output";
            return Err(Failure::new("wrong-kind", message)
                .hint("next", "use `--output json=PATH` or `--output json`"));
        }
        if config.interval_histograms && !config.intervals {
            kperf_sdk::warn!("intervalHistograms has no effect without `intervals`");
        }
        Ok(Self {
            sink: context.sink,
            config,
        })
    }

    fn finish(self, mut report: Report) -> Result<(), Failure> {
        samples::load(0, &mut report);
        self.config.strip_excluded(&mut report);
        let report = experiment::ReportWithTable::new(report);
        let mut output = Output::open(&self.sink)?;
        // Stream the document, because a report with raw data is large.
        if self.config.compact {
            serde_json::to_writer(&mut output, &report)?;
        } else {
            let mut indented = IndentWriter::new(output);
            serde_json::to_writer(&mut indented, &report)?;
            output = indented.into_inner();
        }
        output.write_all(b"\n")?;
        output.finish()
    }
}

impl Config {
    fn strip_excluded(&self, report: &mut Report) {
        if !self.intervals {
            report.intervals.clear();
        }
        if !self.interval_histograms {
            let intervals = report.intervals.iter_mut();
            strip_histograms(intervals.flat_map(|interval| &mut interval.series));
        }
        if !self.derived_histograms {
            strip_histograms([&mut report.overall]);
            strip_histograms(&mut report.series);
            strip_histograms(report.phases.iter_mut().map(|phase| &mut phase.overall));
        }
    }
}

/// Removes the full histograms and keeps the percentiles.
fn strip_histograms<'a>(all_series: impl IntoIterator<Item = &'a mut Series>) {
    for series in all_series {
        series.response_time.hdr_v2_deflate_base64.clear();
        series.service_time.hdr_v2_deflate_base64.clear();
    }
}

kperf_sdk::export_exporter!(Json, name = "json");

#[cfg(test)]
mod tests;

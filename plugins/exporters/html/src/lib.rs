//! Exporter `html`: writes a self-contained HTML report that opens offline.
//!
//! ```text
//! report → conclusion, tiles, warnings ─────────────────────────────┐
//!        → intervals_by_load → time_charts ─┬→ chart (SVG) ─────────┤
//!        → timeline_charts → time_charts ───┤                       │
//!        → rate_plan → ramp_charts ─────────┤                       │
//!        → percentile_charts, breakdown ────┘                       │
//!        → search, incident, comparison, history, network ──────────┼→ page (HTML, inline CSS and script)
//!        → experiment, experiment_charts ───────────────────────────┤
//!        → component_tables ────────────────────────────────────────┤
//!        → report_tables, user_table, workflow_tables ──────────────┘
//! ```
//!
//! Input: a report, or a comparison and its runs, which are overlaid in the charts. Output: one file, named
//! `report.html` if the output is a directory. The script only adds tooltips and sorting, so the page is complete
//! without it.

mod arrival_charts;
mod breakdown;
mod chart;
mod class_styles;
mod comparison;
mod component_tables;
mod conclusion;
mod experiment;
mod experiment_charts;
mod growth_table;
mod history;
mod incident;
mod intervals_by_load;
mod network;
mod operator;
mod page;
mod percentile_charts;
mod ramp_charts;
mod rate_plan;
mod report_tables;
mod search;
mod stalls;
mod status;
mod table;
mod threshold_lines;
mod tiles;
mod time_charts;
mod timeline_charts;
mod units;
mod user_table;
mod warnings;
mod work_queue_table;
mod workflow_tables;

use kperf_sdk::exporter::prelude::*;

/// File name used if the output is a directory.
const FILE_NAME: &str = "report.html";

/// Writes a self-contained HTML report. If the output is a directory, the file is named `report.html`.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(extend("x-experiments" = true))]
struct Config {
    /// Title of the report. If empty, the title is derived from the run.
    title: String,
}

struct Html {
    sink: String,
    to_directory: bool,
    title: String,
}

impl Exporter for Html {
    type Config = Config;

    fn begin(context: BeginContext, config: Config) -> Result<Self, Failure> {
        if context.sink_kind == "http" {
            let message = "the html exporter cannot write to a URL: expected a file, a directory or standard output";
            return Err(
                Failure::new("wrong-kind", message).hint("next", "use `--output html=report.html`")
            );
        }
        Ok(Self {
            sink: context.sink,
            to_directory: context.sink_kind == "directory",
            title: config.title,
        })
    }

    fn finish(self, report: Report) -> Result<(), Failure> {
        self.write(&report, &[])
    }

    fn compare(self, comparison: Report, runs: Vec<Report>) -> Result<(), Failure> {
        self.write(&comparison, &runs)
    }
}

impl Html {
    fn write(&self, report: &Report, runs: &[Report]) -> Result<(), Failure> {
        let page = page::render(report, runs, &self.title).into_string();
        // The page contains untrusted text from plugins, servers and third-party reports, so replace unsafe characters.
        let page = kperf_text::printable(&page);
        let mut output = if self.to_directory {
            Output::open_in(&self.sink, FILE_NAME)?
        } else {
            Output::open(&self.sink)?
        };
        output.write_all(page.as_bytes())?;
        output.finish()
    }
}

kperf_sdk::export_exporter!(Html, name = "html");

#[cfg(test)]
mod tests;

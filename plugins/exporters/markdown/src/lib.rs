//! Exporter `markdown`: summarises a run in GitHub Flavored Markdown, for pull requests and job summaries.
//!
//! Input: the report. Output: one document that fits into a GitHub comment, named `summary.md` if the output is a
//! directory. The result comes first, followed by the thresholds, the warnings and the measurements.

mod benchmark_tables;
mod component_tables;
mod conclusion;
mod diagnosis_tables;
mod document;
mod experiment;
mod growth_table;
mod inline;
mod latency_tables;
mod network_table;
mod user_table;
mod work_queue_table;
mod workflow_tables;

use kperf_sdk::exporter::prelude::*;
use run_result::{Breakdown, experiment::Table};

use document::Document;

/// File name used if the output is a directory.
const FILE_NAME: &str = "summary.md";

/// Writes a Markdown summary. If the output is a directory, the file is named `summary.md`.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(extend("x-experiments" = true))]
struct Config {
    /// Title that follows the result in the heading. If empty, the title is derived from the run.
    title: String,
}

struct Markdown {
    sink: String,
    to_directory: bool,
    title: String,
}

impl Exporter for Markdown {
    type Config = Config;

    fn begin(context: BeginContext, config: Config) -> Result<Self, Failure> {
        if context.sink_kind == "http" {
            let message = "the markdown exporter cannot write to a URL: expected a file, a directory or standard output";
            return Err(Failure::new("wrong-kind", message)
                .hint("next", "use `--output markdown=summary.md`"));
        }
        Ok(Self {
            sink: context.sink,
            to_directory: context.sink_kind == "directory",
            title: config.title,
        })
    }

    fn finish(self, report: Report) -> Result<(), Failure> {
        self.write(&report, report.is_simulated())
    }

    fn compare(self, comparison: Report, runs: Vec<Report>) -> Result<(), Failure> {
        self.write(&comparison, runs.iter().all(Report::is_simulated))
    }
}

impl Markdown {
    fn write(&self, report: &Report, is_simulated: bool) -> Result<(), Failure> {
        let mut output = if self.to_directory {
            Output::open_in(&self.sink, FILE_NAME)?
        } else {
            Output::open(&self.sink)?
        };
        output.write_all(render(report, &self.title, is_simulated).as_bytes())?;
        output.finish()
    }
}

/// The sections are in order of importance, because the last ones are shortened if the document gets too long.
fn render(report: &Report, title: &str, is_simulated: bool) -> String {
    // A breakdown that diagnoses a problem is near the top. Those that only describe the latency come later.
    let (plain, diagnosed): (Vec<_>, Vec<_>) = Breakdown::from_report(report)
        .into_iter()
        .partition(|breakdown| breakdown.is_plain() || run_result::is_check(report));
    let mut document = Document::default();
    conclusion::write_result(report, title, is_simulated, &mut document);
    if let Some(table) = Table::from_report(report) {
        experiment::write(report, &table, &mut document);
        return document.into_text();
    }
    conclusion::write_thresholds(report, &mut document);
    conclusion::write_warnings(report, &mut document);
    benchmark_tables::write_search_steps(report, &mut document);
    benchmark_tables::write_incident_impact(report, &mut document);
    diagnosis_tables::write_impact_by_phase(report, &mut document);
    diagnosis_tables::write_breakdowns(&diagnosed, &mut document);
    benchmark_tables::write_comparison(report, &mut document);
    network_table::write(report, &mut document);
    latency_tables::write(report, &mut document);
    work_queue_table::write(report, &mut document);
    growth_table::write(report, &mut document);
    component_tables::write(report, &mut document);
    workflow_tables::write(report, &mut document);
    user_table::write(report, &mut document);
    diagnosis_tables::write_webhooks(report, &mut document);
    diagnosis_tables::write_breakdowns(&plain, &mut document);
    benchmark_tables::write_other_metrics(report, &mut document);
    conclusion::write_footer(report, &mut document);
    document.into_text()
}

kperf_sdk::export_exporter!(Markdown, name = "markdown");

#[cfg(test)]
mod tests;

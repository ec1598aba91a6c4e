//! Explains a column for which no stored report has a value.

use std::collections::BTreeSet;

use kperf_process::terminal::did_you_mean::closest_match;
use kperf_report::{Finding, Report};
use kperf_results::{
    descriptor::host_metrics::{self, Source},
    names::code,
    threshold::ThresholdSpec,
};
use kperf_workloads::threshold_validation::{distributions, host_metric_problem};
use run_result::experiment::Table;

/// The names of the metrics and distributions in the reports of completed runs.
#[derive(Default)]
pub(super) struct MetricNames(BTreeSet<String>);

impl MetricNames {
    pub(super) fn add(&mut self, report: &Report) {
        if report.is_completed() {
            let metrics = report.metrics.iter().map(|metric| &metric.name);
            let latencies = report.distributions.iter().map(|latency| &latency.name);
            self.0.extend(metrics.chain(latencies).cloned());
        }
    }

    pub(super) fn empty_column_findings(&self, table: &Table) -> Vec<Finding> {
        let has_runs = table.valid_runs() > 0 && !self.0.is_empty();
        let columns = table.columns.iter().enumerate();
        columns
            .filter(|(index, _)| has_runs && !table.has_values(*index))
            .map(|(_, column)| {
                let (expression, hint) = (&column.expression, self.hint(&column.expression));
                let message = format!("no run has a value for the column `{expression}`; {hint}");
                Finding::warning(code::TABLE_EMPTY_COLUMN, message)
            })
            .collect()
    }

    fn hint(&self, expression: &str) -> String {
        let spec = ThresholdSpec::parse_column(expression).ok();
        let name = spec.as_ref().and_then(ThresholdSpec::metric_name);
        let name = name.unwrap_or("response").replace('-', "_");
        let on_server = spec
            .as_ref()
            .filter(|_| host_metrics::has(Source::Server, &name));
        if let Some(problem) = on_server.and_then(|spec| host_metric_problem(spec, &name, false)) {
            return problem;
        }
        let mut known: Vec<&str> = distributions()
            .chain(host_metrics::names(Source::Load))
            .collect();
        known.extend(host_metrics::names(Source::Server));
        known.extend(kperf_results::table::DERIVED_COLUMNS);
        known.extend(self.0.iter().map(String::as_str));
        match closest_match(&name, known) {
            Some(closest) if closest.replace('-', "_") == name => {
                "check that the runs measure it with this statistic, these labels and this load"
                    .to_owned()
            }
            Some(closest) => format!("did you mean `{closest}`?"),
            None => {
                format!("the reports have no `{name}`; docs/reference/metrics.md lists all metrics")
            }
        }
    }
}

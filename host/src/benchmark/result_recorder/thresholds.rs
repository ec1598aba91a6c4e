//! Evaluates thresholds on one part of a benchmark while the benchmark is still running.

use std::time::UNIX_EPOCH;

use kperf_report::Metric;
use kperf_results::{
    report_builder::{self, RunMetadata},
    threshold::{self, ThresholdSpec},
};
use kperf_runtime::{Failure, benchmark::Judged, failure};

use super::Recorder;

impl Recorder {
    /// Evaluates thresholds on the recorded results of a part, plus `extra_metrics` that are not in the report yet.
    pub(in crate::benchmark) fn evaluate_thresholds(
        &self,
        part: &str,
        expressions: &[String],
        extra_metrics: Vec<Metric>,
    ) -> Result<Vec<Judged>, Failure> {
        let thresholds: Vec<ThresholdSpec> = expressions
            .iter()
            .map(|expression| ThresholdSpec::parse_with_optional_limit(expression))
            .collect::<Result<_, _>>()
            .map_err(|error| failure("invalid", error.to_string()))?;
        let (phases, mut results) = self.part(part);
        results.metrics.extend(extra_metrics);
        // Thresholds never refer to run facts, so the facts can be empty.
        let facts = RunMetadata {
            run_id: String::new(),
            description: String::new(),
            labels: Vec::new(),
            server: String::new(),
            environment: Vec::new(),
            plugins: Vec::new(),
            start: UNIX_EPOCH,
        };
        let report = report_builder::build(&facts, &phases, results);
        let evaluated = threshold::evaluate(&report, &thresholds);
        let evaluated = evaluated.into_iter().map(|threshold| Judged {
            measured: threshold.measured,
            unit: threshold.unit,
            passed: threshold.passed,
        });
        Ok(evaluated.collect())
    }
}

//! Evaluates thresholds on one part of a benchmark while the benchmark is still running.

use std::time::UNIX_EPOCH;

use kperf_report::Metric;
use kperf_results::{
    measured::{self, RunFacts},
    threshold::{self, ThresholdSpec},
};
use kperf_runtime::{Failure, benchmark::Judged, failure};

use super::Reported;

impl Reported {
    /// Evaluates thresholds on the recorded results of a part, plus `extra_metrics` that are not in the report yet.
    pub(in crate::benchmark) fn judge(
        &self,
        part: &str,
        limits: &[String],
        more: Vec<Metric>,
    ) -> Result<Vec<Judged>, Failure> {
        let limits: Vec<ThresholdSpec> = limits
            .iter()
            .map(|limit| ThresholdSpec::parse_or_measure(limit))
            .collect::<Result<_, _>>()
            .map_err(|error| failure("invalid", error.to_string()))?;
        let (phases, mut results) = self.part(part);
        results.metrics.extend(more);
        // Thresholds never refer to run facts, so the facts can be empty.
        let facts = RunFacts {
            run_id: String::new(),
            description: String::new(),
            labels: Vec::new(),
            server: String::new(),
            environment: Vec::new(),
            plugins: Vec::new(),
            start: UNIX_EPOCH,
        };
        let whole = measured::report(&facts, &phases, results);
        let judged = threshold::evaluate(&whole, &limits);
        let judged = judged.into_iter().map(|one| Judged {
            measured: one.measured,
            unit: one.unit,
            passed: one.passed,
        });
        Ok(judged.collect())
    }
}

//! `NegLatency`: the latency of GKE's network endpoint group (NEG) controller.

use std::collections::BTreeMap;

use kperf_sdk::Failure;

use super::{label_value, run_query, warn_no_data};
use crate::execute::{Execution, StepError};
use crate::test_config::decode::Fields;

/// Each entry has the name in the summary, the histogram, the prefix of its SLO parameters, and the default SLO in
/// seconds.
#[rustfmt::skip]
const HISTOGRAMS: [(&str, &str, &str, f64); 3] = [
    ("neg_initialization", "initialization_duration_seconds_bucket", "negInit", 16.0),
    ("neg_attach_endpoint", r#"operation_duration_seconds_bucket{operation="Attach"}"#, "negAttach", 64.0),
    ("neg_detach_endpoint", r#"operation_duration_seconds_bucket{operation="Detach"}"#, "negDetach", 32.0),
];

/// The SLO of each histogram: a bucket bound in seconds, and the percentage of operations that must be within that
/// bound.
#[derive(Clone, Debug)]
pub struct NegSlos(Vec<(f64, f64)>);

impl NegSlos {
    pub(super) fn read(fields: &mut Fields<'_>) -> Result<Self, Failure> {
        let mut slos = Vec::new();
        for (.., key, seconds) in HISTOGRAMS {
            let mut read = |suffix: &str, default: f64| {
                let number = fields.number(&format!("{key}{suffix}"))?;
                Ok::<_, Failure>(number.filter(|number| *number != 0.0).unwrap_or(default))
            };
            slos.push((read("BucketSLO", seconds)?, read("PercentileSLO", 95.0)?));
        }
        Ok(Self(slos))
    }

    pub(super) fn evaluate(
        &self,
        window: &str,
        execution: &Execution<'_>,
    ) -> Result<Option<Vec<String>>, StepError> {
        let (mut summary, mut violations) = (BTreeMap::new(), Vec::new());
        for ((name, histogram, ..), (seconds, percent)) in HISTOGRAMS.into_iter().zip(&self.0) {
            let samples = run_query(&format!(
                "sum(sum_over_time(neg_controller_neg_{histogram}[{window}])) by (le)"
            ))?;
            if samples.is_empty() {
                warn_no_data(&format!("{name} of NegLatency"));
            }
            let mut buckets: BTreeMap<String, u64> = BTreeMap::new();
            for sample in &samples {
                // Prometheus 2 stores `le="16"` and Prometheus 3 stores `le="16.0"`; a window that spans an upgrade
                // contains both.
                let bound = label_value(sample, "le");
                let bound = bound.strip_suffix(".0").unwrap_or(&bound);
                let count = buckets.entry(bound.to_owned()).or_default();
                *count = count.saturating_add(sample.value.round() as u64);
            }
            let count_within = |bound: f64| {
                let bucket = buckets.iter().find(|(le, _)| le.parse() == Ok(bound));
                bucket.map_or(0.0, |(_, count)| *count as f64)
            };
            let within = 100.0 * count_within(*seconds) / count_within(f64::INFINITY);
            if within < *percent {
                violations.push(format!(
                    "{name}: {within:.1}% of operations finished within {seconds} s, below the threshold of {percent}%"
                ));
            }
            summary.extend((!buckets.is_empty()).then_some((name, buckets)));
        }
        execution.report_document("NegLatency", &summary);
        let is_decided = summary.len() == HISTOGRAMS.len() || !violations.is_empty();
        Ok(is_decided.then_some(violations))
    }
}

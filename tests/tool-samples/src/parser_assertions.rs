//! Assertions that run a parser over all captured samples.

use std::collections::BTreeMap;

use net_tool::{Metric, Output, Tool, ToolError};

use crate::{Expected, Sample, samples};

/// Asserts that every sample of the tool parses to its expected result, also when stdout and stderr are combined.
pub fn assert_parses_samples<T: Tool>() {
    let mut failures = Vec::new();
    let mut passed: BTreeMap<String, u32> = BTreeMap::new();
    for sample in samples() {
        if sample.benchmark != T::NAME {
            continue;
        }
        let mut failed = false;
        for (variant, output) in variants(&sample) {
            if let Err(reason) = compare(&sample.expected, &T::parse(&output)) {
                failures.push(format!("{} ({variant}): {reason}", sample.case));
                failed = true;
            }
        }
        if !failed {
            let kind = match &sample.expected {
                Expected::Metrics { .. } => "metrics",
                Expected::Error { error, .. } => error,
            };
            *passed.entry(kind.to_owned()).or_default() += 1;
        }
    }
    assert!(failures.is_empty(), "{}\n", failures.join("\n"));
    let total: u32 = passed.values().sum();
    assert!(total > 0, "no samples of {}", T::NAME);
    println!("{}: {total} samples {passed:?}", T::NAME);
}

/// Asserts that the parser rejects the successful outputs of other benchmarks.
pub fn assert_rejects_other_benchmarks<T: Tool>() {
    let mut failures = Vec::new();
    let mut rejected = 0;
    for sample in samples() {
        let is_other_benchmark = sample.benchmark != T::NAME;
        if is_other_benchmark && matches!(sample.expected, Expected::Metrics { .. }) {
            match T::parse(&sample.output) {
                Ok(metrics) => failures.push(format!("{}: {metrics:?}", sample.case)),
                Err(_) => rejected += 1,
            }
        }
    }
    assert!(failures.is_empty(), "{}\n", failures.join("\n"));
    println!(
        "{}: {rejected} samples of other benchmarks rejected",
        T::NAME
    );
}

/// Returns the output as captured, and with both streams combined, as a worker with a single pipe may receive it.
fn variants(sample: &Sample) -> Vec<(&'static str, Output)> {
    let output = &sample.output;
    let mut variants = vec![("as captured", output.clone())];
    if !output.stderr.is_empty() {
        let combined = |stdout: String| Output {
            stdout,
            stderr: String::new(),
            ..output.clone()
        };
        let after = format!("{}{}", output.stdout, output.stderr);
        let before = format!("{}{}", output.stderr, output.stdout);
        variants.push(("stderr after stdout", combined(after)));
        variants.push(("stderr before stdout", combined(before)));
    }
    variants
}

fn compare(expected: &Expected, actual: &Result<Vec<Metric>, ToolError>) -> Result<(), String> {
    match (expected, actual) {
        (
            Expected::Error {
                error,
                message_part,
            },
            Err(actual),
        ) => {
            if actual.class.as_str() == error && actual.message.contains(message_part) {
                return Ok(());
            }
            Err(format!(
                "expected {error}: …{message_part}…, found {actual}"
            ))
        }
        (Expected::Metrics { metrics }, Ok(actual)) => {
            for expected_metric in metrics {
                let labels: Vec<_> = expected_metric.labels.clone().into_iter().collect();
                let matching = actual.iter().find(|metric| {
                    let mut actual_labels = metric.labels.clone();
                    actual_labels.sort();
                    metric.name == expected_metric.name && actual_labels == labels
                });
                let Some(metric) = matching else {
                    return Err(format!("{} {labels:?} is missing", expected_metric.name));
                };
                // Conversions may differ in the last bits.
                let close = (metric.value - expected_metric.value).abs()
                    <= expected_metric.value.abs() * 1e-12;
                if !close || metric.unit != expected_metric.unit {
                    return Err(format!(
                        "{} is {} {}, expected {} {}",
                        expected_metric.name,
                        metric.value,
                        metric.unit,
                        expected_metric.value,
                        expected_metric.unit
                    ));
                }
            }
            if actual.len() == metrics.len() {
                return Ok(());
            }
            let extra: Vec<_> = actual
                .iter()
                .filter(|metric| {
                    !metrics
                        .iter()
                        .any(|expected_metric| expected_metric.name == metric.name)
                })
                .collect();
            Err(format!(
                "found {} metrics, expected {}; unexpected: {extra:?}",
                actual.len(),
                metrics.len()
            ))
        }
        (Expected::Error { error, .. }, Ok(actual)) => {
            Err(format!("expected {error}, found {actual:?}"))
        }
        (Expected::Metrics { .. }, Err(actual)) => Err(format!("expected metrics, found {actual}")),
    }
}

//! Encodes metrics as OTLP JSON. After Prometheus translates their names, they match those of the `pushgateway` exporter.

use std::collections::BTreeMap;

use kperf_sdk::{
    exporter::prelude::*,
    report::{Labels, Metric},
};

use crate::cumulative_totals::{BOUNDS, LatencyHistogram, Totals};

/// `AGGREGATION_TEMPORALITY_CUMULATIVE`
const CUMULATIVE: u32 = 2;

/// The period that a data point covers, in nanoseconds since the Unix epoch.
#[derive(Clone, Copy)]
pub(crate) struct TimeRange {
    pub(crate) start_ns: u64,
    pub(crate) end_ns: u64,
}

pub(crate) fn document(resource: &[Value], mut metrics: Vec<Value>) -> Value {
    // Receivers warn about metrics without data points.
    let kinds = ["sum", "gauge", "histogram"];
    metrics.retain(|metric| {
        kinds
            .iter()
            .any(|kind| metric[kind]["dataPoints"][0].is_object())
    });
    json!({"resourceMetrics": [{
        "resource": {"attributes": resource},
        "scopeMetrics": [{
            "scope": {"name": env!("CARGO_PKG_NAME"), "version": env!("CARGO_PKG_VERSION")},
            "metrics": metrics,
        }],
    }]})
}

pub(crate) fn attribute(key: &str, value: &str) -> Value {
    json!({"key": key, "value": {"stringValue": value}})
}

/// Builds a data point. OTLP JSON encodes 64-bit integers as strings.
fn point(range: TimeRange, attributes: &[(&str, &str)], value: Value) -> Value {
    let attributes = attributes.iter();
    let attributes: Vec<Value> = attributes
        .map(|(key, value)| attribute(key, value))
        .collect();
    let mut point = json!({
        "attributes": attributes,
        "startTimeUnixNano": range.start_ns.to_string(),
        "timeUnixNano": range.end_ns.to_string(),
    });
    if let (Value::Object(point), Value::Object(value)) = (&mut point, value) {
        point.extend(value);
    }
    point
}

fn count(number: u64) -> Value {
    json!({"asInt": number.to_string()})
}

pub(crate) fn request_metrics(totals: &Totals, range: TimeRange) -> Vec<Value> {
    let [mut requests, mut errors, mut bytes] = [const { Vec::new() }; 3];
    let [mut response, mut service] = [const { Vec::new() }; 2];
    for ((phase, series), series_totals) in &totals.0 {
        let base_attributes = [("phase", phase.as_str()), ("series", series.as_str())];
        let with = |key, value| [base_attributes[0], base_attributes[1], (key, value)];
        for (result, number) in [
            ("success", series_totals.succeeded),
            ("failure", series_totals.failed),
        ] {
            requests.push(point(range, &with("result", result), count(number)));
        }
        for (class, number) in &series_totals.errors {
            errors.push(point(range, &with("class", class), count(*number)));
        }
        bytes.push(point(
            range,
            &base_attributes,
            count(series_totals.received_bytes),
        ));
        response.push(point(
            range,
            &base_attributes,
            histogram(&series_totals.response_time),
        ));
        service.push(point(
            range,
            &base_attributes,
            histogram(&series_totals.service_time),
        ));
    }
    let sum = |name, unit, points: Vec<Value>| {
        let sum = json!({"aggregationTemporality": CUMULATIVE, "isMonotonic": true, "dataPoints": points});
        json!({"name": name, "unit": unit, "sum": sum})
    };
    vec![
        sum("kperf.requests", "{request}", requests),
        sum("kperf.request.errors", "{request}", errors),
        sum("kperf.received", "By", bytes),
        histograms("kperf.response_time", response),
        histograms("kperf.service_time", service),
    ]
}

fn histograms(name: &str, points: Vec<Value>) -> Value {
    let histogram = json!({"aggregationTemporality": CUMULATIVE, "dataPoints": points});
    json!({"name": name, "unit": "s", "histogram": histogram})
}

fn histogram(times: &LatencyHistogram) -> Value {
    let buckets: Vec<String> = times.buckets.iter().map(u64::to_string).collect();
    json!({
        "count": times.count.to_string(),
        "sum": times.sum_seconds,
        "bucketCounts": buckets,
        "explicitBounds": BOUNDS,
    })
}

/// Encodes the run and phase metrics, the load generator status, threshold results and object latencies.
pub(crate) fn run_metrics(report: &Report, range: TimeRange) -> Result<Vec<Value>, Failure> {
    let mut points: BTreeMap<(String, &str), Vec<Value>> = BTreeMap::new();
    let mut gauge =
        |name: String, unit, base_attributes: &[(&str, &str)], labels: &Labels, value: f64| {
            if value.is_finite() {
                let point = labelled(range, base_attributes, labels, json!({"asDouble": value}));
                points.entry((name, unit)).or_default().push(point);
            }
        };
    for metric in &report.metrics {
        gauge(
            format!("kperf.run.{}", metric.name),
            unit(metric),
            &[],
            &metric.labels,
            metric.value,
        );
    }
    for phase in &report.phases {
        for metric in &phase.metrics {
            let base_attributes = [("phase", &*phase.name)];
            gauge(
                format!("kperf.phase.{}", metric.name),
                unit(metric),
                &base_attributes,
                &metric.labels,
                metric.value,
            );
        }
    }
    let no_labels = Labels::new();
    gauge(
        "kperf.run.verdict".to_owned(),
        "",
        &[("verdict", &report.verdict)],
        &no_labels,
        1.0,
    );
    for threshold in &report.thresholds {
        let base_attributes = [("threshold", &*threshold.expression)];
        gauge(
            "kperf.threshold.passed".to_owned(),
            "",
            &base_attributes,
            &no_labels,
            u8::from(threshold.passed).into(),
        );
    }
    let gauges = points.into_iter().map(|((name, unit), points)| {
        json!({"name": name, "unit": unit, "gauge": {"dataPoints": points}})
    });
    let mut metrics: Vec<Value> = gauges.collect();
    let mut object_points = Vec::new();
    for distribution in &report.distributions {
        let mut times = LatencyHistogram::default();
        times.add(&distribution.times)?;
        let base_attributes = [("distribution", &*distribution.name)];
        object_points.push(labelled(
            range,
            &base_attributes,
            &distribution.labels,
            histogram(&times),
        ));
    }
    metrics.push(histograms("kperf.object_time", object_points));
    Ok(metrics)
}

/// Builds a data point with labels from the report. They are prefixed because Prometheus would overwrite `instance` and `job`.
fn labelled(
    range: TimeRange,
    base_attributes: &[(&str, &str)],
    labels: &Labels,
    value: Value,
) -> Value {
    let keys: Vec<String> = labels.keys().map(|key| format!("label_{key}")).collect();
    let others = keys.iter().zip(labels.values());
    let mut attributes = base_attributes.to_vec();
    attributes.extend(others.map(|(key, value)| (&**key, &**value)));
    point(range, &attributes, value)
}

/// Returns the OpenTelemetry unit. Prometheus appends it to the name and interprets `1` as a ratio.
fn unit(metric: &Metric) -> &str {
    match &*metric.unit {
        "seconds" => "s",
        "bytes" => "By",
        "ratio" => "1",
        other => other,
    }
}

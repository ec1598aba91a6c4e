//! The metrics in OTLP's JSON. By the rules with which a Prometheus renames such metrics, they get the names of the exporter
//! `pushgateway`.

use std::collections::BTreeMap;

use kperf_sdk::{
    exporter::prelude::*,
    report::{Labels, Metric},
};

use crate::totals::{BOUNDS, Times, Totals};

/// `AGGREGATION_TEMPORALITY_CUMULATIVE`
const CUMULATIVE: u32 = 2;

/// The time that the numbers are about, since 1970.
#[derive(Clone, Copy)]
pub(crate) struct Moment {
    pub(crate) start_ns: u64,
    pub(crate) end_ns: u64,
}

pub(crate) fn document(resource: &[Value], mut metrics: Vec<Value>) -> Value {
    // Receivers warn of a metric without points.
    let kinds = ["sum", "gauge", "histogram"];
    metrics.retain(|one| {
        kinds
            .iter()
            .any(|kind| one[kind]["dataPoints"][0].is_object())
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

/// A point of a metric. Whole numbers of 64 bits are texts in OTLP's JSON.
fn point(moment: Moment, attributes: &[(&str, &str)], value: Value) -> Value {
    let attributes = attributes.iter();
    let attributes: Vec<Value> = attributes
        .map(|(key, value)| attribute(key, value))
        .collect();
    let mut point = json!({
        "attributes": attributes,
        "startTimeUnixNano": moment.start_ns.to_string(),
        "timeUnixNano": moment.end_ns.to_string(),
    });
    if let (Value::Object(point), Value::Object(value)) = (&mut point, value) {
        point.extend(value);
    }
    point
}

fn count(number: u64) -> Value {
    json!({"asInt": number.to_string()})
}

pub(crate) fn of_requests(totals: &Totals, moment: Moment) -> Vec<Value> {
    let [mut requests, mut errors, mut bytes] = [const { Vec::new() }; 3];
    let [mut response, mut service] = [const { Vec::new() }; 2];
    for ((phase, series), known) in &totals.0 {
        let own = [("phase", phase.as_str()), ("series", series.as_str())];
        let with = |key, value| [own[0], own[1], (key, value)];
        for (result, number) in [("success", known.succeeded), ("failure", known.failed)] {
            requests.push(point(moment, &with("result", result), count(number)));
        }
        for (class, number) in &known.errors {
            errors.push(point(moment, &with("class", class), count(*number)));
        }
        bytes.push(point(moment, &own, count(known.received_bytes)));
        response.push(point(moment, &own, histogram(&known.response_time)));
        service.push(point(moment, &own, histogram(&known.service_time)));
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

fn histogram(times: &Times) -> Value {
    let buckets: Vec<String> = times.buckets.iter().map(u64::to_string).collect();
    json!({
        "count": times.count.to_string(),
        "sum": times.sum_seconds,
        "bucketCounts": buckets,
        "explicitBounds": BOUNDS,
    })
}

/// Other numbers of the run and of its phases, its verdict, its limits, and times of objects.
pub(crate) fn of_run(report: &Report, moment: Moment) -> Result<Vec<Value>, Failure> {
    let mut points: BTreeMap<(String, &str), Vec<Value>> = BTreeMap::new();
    let mut gauge = |name: String, unit, own: &[(&str, &str)], labels: &Labels, value: f64| {
        if value.is_finite() {
            let point = labelled(moment, own, labels, json!({"asDouble": value}));
            points.entry((name, unit)).or_default().push(point);
        }
    };
    for one in &report.metrics {
        gauge(
            format!("kperf.run.{}", one.name),
            unit(one),
            &[],
            &one.labels,
            one.value,
        );
    }
    for phase in &report.phases {
        for one in &phase.metrics {
            let own = [("phase", &*phase.name)];
            gauge(
                format!("kperf.phase.{}", one.name),
                unit(one),
                &own,
                &one.labels,
                one.value,
            );
        }
    }
    let none = Labels::new();
    gauge(
        "kperf.run.verdict".to_owned(),
        "",
        &[("verdict", &report.verdict)],
        &none,
        1.0,
    );
    for one in &report.thresholds {
        let own = [("threshold", &*one.expression)];
        gauge(
            "kperf.threshold.passed".to_owned(),
            "",
            &own,
            &none,
            u8::from(one.passed).into(),
        );
    }
    let gauges = points.into_iter().map(|((name, unit), points)| {
        json!({"name": name, "unit": unit, "gauge": {"dataPoints": points}})
    });
    let mut metrics: Vec<Value> = gauges.collect();
    let mut of_objects = Vec::new();
    for one in &report.distributions {
        let mut times = Times::default();
        times.add(&one.times)?;
        let own = [("distribution", &*one.name)];
        of_objects.push(labelled(moment, &own, &one.labels, histogram(&times)));
    }
    metrics.push(histograms("kperf.object_time", of_objects));
    Ok(metrics)
}

/// A point with labels of the report. They get a prefix, as a Prometheus would overwrite `instance` and `job`.
fn labelled(moment: Moment, own: &[(&str, &str)], labels: &Labels, value: Value) -> Value {
    let keys: Vec<String> = labels.keys().map(|key| format!("label_{key}")).collect();
    let others = keys.iter().zip(labels.values());
    let mut attributes = own.to_vec();
    attributes.extend(others.map(|(key, value)| (&**key, &**value)));
    point(moment, &attributes, value)
}

/// The unit as OpenTelemetry writes it. A Prometheus appends it to the name, and takes `1` for a ratio.
fn unit(metric: &Metric) -> &str {
    match &*metric.unit {
        "seconds" => "s",
        "bytes" => "By",
        "ratio" => "1",
        other => other,
    }
}

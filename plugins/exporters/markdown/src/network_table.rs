//! Writes the main metric of a network benchmark for each pair of workers, slowest first.

use std::collections::BTreeMap;

use kperf_sdk::report::{Metric, Report, more_is_better};
use kperf_text::Amount;

use crate::{
    document::{
        Column::{Number, Text},
        Document, Row,
    },
    inline::{self, NO_VALUE},
};

/// Labels that identify a pair: its workers, traffic path and parameters.
const PAIR_LABELS: [&str; 4] = ["client_worker", "server_worker", "traffic_path", "variant"];
const SAMPLES: &str = "network_samples";
const ERROR: &str = "network_error";

/// The metrics of two workers, measured over one path with one set of parameters.
#[derive(Default)]
struct Pair<'a> {
    mean: Option<&'a Metric>,
    ci_half_width: Option<f64>,
    samples: f64,
    error: &'a str,
}

impl Pair<'_> {
    /// A pair that could not be measured is the slowest.
    fn speed(&self) -> f64 {
        match self.mean {
            None => f64::NEG_INFINITY,
            Some(mean) if more_is_better(&mean.unit) => mean.value,
            Some(mean) => -mean.value,
        }
    }

    fn row(&self, labels: [&str; 4]) -> Row {
        let mean = self.mean.map_or_else(
            || NO_VALUE.to_owned(),
            |mean| {
                inline::amount(&Amount::with_interval(
                    mean.value,
                    self.ci_half_width,
                    &mean.unit,
                ))
            },
        );
        let mut cells = labels.map(inline::code).to_vec();
        cells.extend([
            mean,
            inline::value(self.samples, "count"),
            inline::code(self.error),
        ]);
        cells
    }
}

pub(crate) fn write(report: &Report, document: &mut Document) {
    let metrics = || {
        let metrics = report.metrics.iter();
        metrics.filter(|metric| metric.label("client_worker").is_some())
    };
    // Reports of the first release do not name the main metric, which comes first.
    let main_metric = match report.environment.get("main_metric") {
        Some(name) => format!("network_{name}"),
        None => metrics()
            .find(|metric| ![SAMPLES, ERROR, "network_success"].contains(&metric.name.as_str()))
            .map_or_else(String::new, |metric| metric.name.clone()),
    };
    let interval_metric = format!("{main_metric}_ci95");
    let mut pairs: BTreeMap<[&str; 4], Pair<'_>> = BTreeMap::new();
    for metric in metrics() {
        let labels = PAIR_LABELS.map(|key| metric.label(key).unwrap_or_default());
        let pair = pairs.entry(labels).or_default();
        match metric.name.as_str() {
            SAMPLES => pair.samples = metric.value,
            ERROR => pair.error = metric.label("class").unwrap_or_default(),
            "network_cancelled_samples" if pair.error.is_empty() => pair.error = "cancelled",
            name if name == main_metric => pair.mean = pair.mean.or(Some(metric)),
            name if name == interval_metric => {
                pair.ci_half_width = pair.ci_half_width.or(Some(metric.value));
            }
            _ => {}
        }
    }
    let mut pairs: Vec<_> = pairs.iter().collect();
    pairs.sort_by(|(_, a), (_, b)| a.speed().total_cmp(&b.speed()));
    let rows: Vec<Row> = pairs
        .iter()
        .map(|(labels, pair)| pair.row(**labels))
        .collect();
    let columns = [
        Text("Client"),
        Text("Server"),
        Text("Path"),
        Text("Variant"),
        Number("Mean (±95% CI)"),
        Number("Samples"),
        Text("Error"),
    ];
    let title = match main_metric.strip_prefix("network_") {
        Some(name) => format!("Worker pairs by {}, slowest first", inline::code(name)),
        None => "Worker pairs".to_owned(),
    };
    document.table(&title, &columns, &rows);
}

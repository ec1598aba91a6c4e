//! Writes the main metric of a network benchmark for each pair of workers, slowest first.

use kperf_sdk::report::Report;
use kperf_text::Amount;
use run_result::network::{CLIENT, PATH, PREFIX, Pair, SERVER, VARIANT, main_metric};

use crate::{
    document::{
        Column::{Number, Text},
        Document, Row,
    },
    inline::{self, NO_VALUE},
};

fn row(pair: &Pair<'_>) -> Row {
    let mean = pair.mean.map_or_else(
        || NO_VALUE.to_owned(),
        |mean| inline::amount(&Amount::with_interval(mean, pair.ci_half_width, pair.unit)),
    );
    let labels = [CLIENT, SERVER, PATH, VARIANT].map(|key| pair.label(key));
    let mut cells = labels.map(inline::code).to_vec();
    cells.extend([
        mean,
        inline::value(pair.samples, "count"),
        inline::code(pair.problem().unwrap_or_default()),
    ]);
    cells
}

pub(crate) fn write(report: &Report, document: &mut Document) {
    let rows: Vec<Row> = Pair::slowest_first(report).iter().map(row).collect();
    let columns = [
        Text("Client"),
        Text("Server"),
        Text("Path"),
        Text("Variant"),
        Number("Mean (±95% CI)"),
        Number("Samples"),
        Text("Error"),
    ];
    let title = match main_metric(report).and_then(|metric| metric.name.strip_prefix(PREFIX)) {
        Some(name) => format!("Worker pairs by {}, slowest first", inline::code(name)),
        None => "Worker pairs".to_owned(),
    };
    document.table(&title, &columns, &rows);
}

//! Recognises variants whose latencies differ by as much as their network round trips, which `check` measures.

use std::collections::BTreeMap;

use kperf_report::Report;
use run_result::experiment::{Row, Table};

use crate::{names::metric, terminal_summary::format_value};

/// A smaller difference between two round trips may be scheduling noise.
const MIN_DIFFERENCE_SECONDS: f64 = 0.002;
/// The round trip explains a change that is within this fraction of its own change.
const MAX_DEVIATION: f64 = 0.2;

/// The shortest round trip of each variant, in seconds.
#[derive(Debug, Default)]
pub(super) struct RoundTrips(BTreeMap<Vec<String>, f64>);

/// A change of the round trip that explains the change in the first column of a row.
#[derive(Debug)]
pub(super) struct RoundTripChange {
    /// The indices of the explained columns.
    columns: Vec<usize>,
    pub(super) statement: String,
}

impl RoundTripChange {
    pub(super) fn explains(&self, column: usize) -> bool {
        self.columns.contains(&column)
    }
}

impl RoundTrips {
    pub(super) fn add(&mut self, levels: &[String], report: &Report) {
        if let Some(seconds) = report.metric(metric::ROUND_TRIP) {
            let shortest = self.0.entry(levels.to_vec()).or_insert(seconds);
            *shortest = shortest.min(seconds);
        }
    }

    pub(super) fn changes(&self, table: &Table) -> Vec<RoundTripChange> {
        let rows = table.rows.iter();
        rows.filter_map(|row| self.change(table, row)).collect()
    }

    fn change(&self, table: &Table, row: &Row) -> Option<RoundTripChange> {
        let baseline = &table.rows[row.baseline_row?];
        let (before, after) = (*self.0.get(&baseline.levels)?, *self.0.get(&row.levels)?);
        let difference = after - before;
        let is_explained = |index: &usize| {
            let deviation = row.cells[*index]
                .change
                .filter(|change| change.verdict.is_significant())
                .map(|change| change.absolute - difference);
            table.columns[*index].unit == "seconds"
                && deviation
                    .is_some_and(|seconds| seconds.abs() <= MAX_DEVIATION * difference.abs())
        };
        let (columns, others): (Vec<usize>, Vec<usize>) =
            (0..table.columns.len()).partition(is_explained);
        if difference.abs() < MIN_DIFFERENCE_SECONDS || !columns.contains(&0) {
            return None;
        }
        let subject = match others
            .iter()
            .any(|index| table.columns[*index].unit == "seconds")
        {
            true => {
                Vec::from_iter(columns.iter().map(|index| &*table.columns[*index].title)).join(", ")
            }
            false => "every latency".to_owned(),
        };
        let [variant, baseline] = [row, baseline].map(|row| table.variant_name(row));
        let [before, after] = [before, after].map(|seconds| format_value(seconds, "seconds"));
        let statement = format!(
            "the network round trip explains the difference in {subject}. \
             The round trip is {after} with {variant}, and {before} with {baseline}"
        );
        Some(RoundTripChange { columns, statement })
    }
}

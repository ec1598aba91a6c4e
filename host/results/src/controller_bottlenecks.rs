//! Repeats the bottleneck of a controller in a comparison, for each variant whose runs agree on it.

use std::collections::BTreeMap;

use kperf_report::Report;
use run_result::{
    controller_bottleneck::ControllerBottleneck,
    experiment::{Row, Table},
    group_by,
};

/// The bottleneck of each run, by the levels of its variant.
#[derive(Debug, Default)]
pub(crate) struct VariantBottlenecks(BTreeMap<Vec<String>, Vec<Option<ControllerBottleneck>>>);

impl VariantBottlenecks {
    pub(crate) fn add(&mut self, levels: &[String], report: &Report) {
        let runs = self.0.entry(levels.to_vec()).or_default();
        runs.push(ControllerBottleneck::from_report(report));
    }

    /// Returns one statement for each distinct bottleneck.
    pub(crate) fn statements(&self, table: &Table) -> Vec<String> {
        let groups = group_by(&table.rows, |row: &&Row| {
            ControllerBottleneck::from_majority(self.0.get(&row.levels)?)
        });
        let statements = groups.into_iter().map(|(bottleneck, rows)| {
            let names = Vec::from_iter(rows.iter().map(|row| table.variant_name(row)));
            match rows.len() == table.rows.len() {
                true => describe(bottleneck, "in all variants"),
                false => describe(bottleneck, &format!("with {}", names.join(" and "))),
            }
        });
        statements.collect()
    }
}

/// Describes the bottleneck after the change, or else the bottleneck that the change has removed.
pub(crate) fn describe_change(before: &[&Report], after: &[&Report]) -> Option<String> {
    let describe_side = |runs: &[&Report], side: &str| {
        let runs = Vec::from_iter(
            runs.iter()
                .map(|run| ControllerBottleneck::from_report(run)),
        );
        Some(describe(ControllerBottleneck::from_majority(&runs)?, side))
    };
    describe_side(after, "after the change").or_else(|| describe_side(before, "before the change"))
}

fn describe(bottleneck: &ControllerBottleneck, scope: &str) -> String {
    let (title, advice) = (bottleneck.title(), bottleneck.advice());
    format!("bottleneck {scope}: {title}. {advice}")
}

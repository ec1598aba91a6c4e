//! The test cases of an experiment: one for the runs of each variant, and one for each cell with a tolerance.

use kperf_text::Amount;
use run_result::experiment::{RunStatus, Table, Verdict, formatting::FormattedTable};

use crate::report_to_testcases::Case;

/// If the table `has_passed`, the other repetitions have stood in for an inconclusive run.
pub(crate) fn cases(
    table: &Table,
    test: &str,
    has_passed: bool,
    is_inconclusive: bool,
) -> Vec<Case> {
    let case = |name: String, problem: Option<String>| Case {
        name: format!("{test}: {}", name.trim_end()),
        failures: Vec::from_iter(problem),
        ..Case::default()
    };
    let mut cases = Vec::new();
    for row in &table.rows {
        let runs = row.runs.iter();
        let mut counted = runs.filter(|run| run.status != RunStatus::Invalid);
        let fails =
            counted.any(|run| run.status != RunStatus::Ok || run.reason.is_some() && !has_passed);
        let problem = (fails || row.valid_runs() == 0).then(|| row.problems().join("; "));
        let name = format!("[variant] {}", table.variant_name(row));
        cases.push(case(name, problem));
    }
    let formatted = FormattedTable::new(table, |value, unit| Amount::new(value, unit).to_string());
    let columns = table.columns.iter().zip(&formatted.columns);
    for (column, cells) in columns.filter(|(column, _)| column.tolerance.is_some()) {
        let tolerance = Amount::new(column.tolerance.unwrap_or_default(), "ratio");
        for text in cells.iter().filter(|text| text.row.baseline_row.is_some()) {
            let change = text.cell.change.unwrap_or_default();
            let (problem, fails) = match text.verdict() {
                _ if change.exceeds_tolerance => (
                    Some(format!("{} (tolerance {tolerance})", text.change)),
                    true,
                ),
                Verdict::NotTested => (
                    Some("not evaluated: too few exact values".to_owned()),
                    !has_passed,
                ),
                _ => (
                    change.inconclusive.then(|| {
                        format!("inconclusive: cannot rule out a regression above {tolerance}")
                    }),
                    is_inconclusive,
                ),
            };
            let variant = table.variant_name(text.row);
            let name = format!("[tolerance] {} ({variant})", column.expression);
            cases.push(match fails {
                true => case(name, problem),
                false => Case {
                    skipped: problem,
                    ..case(name, None)
                },
            });
        }
    }
    cases
}

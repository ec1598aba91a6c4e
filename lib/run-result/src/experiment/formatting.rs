//! The text of an experiment's table, which all outputs share. Each output escapes the text for its own format.

use kperf_report::Report;

use super::{
    Baseline, Bound, Cell, Change, HARDWARE_PREFIX, Provenance, Row, Run, RunStatus, Table,
    Verdict, document,
};
use crate::{
    comparison::{
        ERROR_RATIO, MAX_INTERVAL_SPAN, TOO_FEW_RUNS, format_cell_interval, format_change,
        format_row_change,
    },
    group_by,
};

/// The number of reasons in the footnote of one status.
const MAX_REASONS: usize = 3;
/// Replaces an uninformative interval. It is short, because a table of few runs has it in most cells.
const TOO_WIDE: &str = "±?";

/// Formats a value in one of the report's units, in the typography of an output.
pub type FormatValue = fn(f64, &str) -> String;

#[derive(Debug)]
pub struct FormattedTable<'a> {
    pub table: &'a Table,
    /// One entry for each row.
    pub variants: Vec<FormattedVariant<'a>>,
    /// The cells of each column, in the order of the rows.
    pub columns: Vec<Vec<FormattedCell<'a>>>,
    /// Each footnote starts with its marker.
    pub footnotes: Vec<String>,
}

#[derive(Debug)]
pub struct FormattedVariant<'a> {
    pub row: &'a Row,
    /// The markers of the footnotes on the runs, which apply to all cells of the row. May be empty.
    pub markers: String,
}

/// A text that does not apply is empty.
#[derive(Debug)]
pub struct FormattedCell<'a> {
    pub row: &'a Row,
    pub cell: &'a Cell,
    /// `12.3 ms`, `≥ 5.00 s`, or the reason why there is no estimate, such as `invalid`.
    pub estimate: String,
    /// `±3%`, `+160/-62%`, `±0.3 pp` for a ratio, or `±?`.
    pub interval: String,
    /// The marker of the cell's own footnote: `[1]`.
    pub markers: String,
    /// `+12%`, `32× lower` or `+1% n.s.`.
    pub change: String,
    /// The confidence interval of the change: `(+8.1% to +16%)`.
    pub change_interval: String,
}

impl<'a> FormattedTable<'a> {
    pub fn new(table: &'a Table, format: FormatValue) -> Self {
        let mut footnotes: Vec<String> = Vec::new();
        let mut variants = Vec::new();
        let mut columns: Vec<Vec<_>> = table.columns.iter().map(|_| Vec::new()).collect();
        for row in &table.rows {
            let markers = add_footnotes(&mut footnotes, row.problems());
            variants.push(FormattedVariant { row, markers });
            for (index, (cell, column)) in row.cells.iter().zip(&table.columns).enumerate() {
                let unit = &column.unit;
                let is_bound = table.compares_bound(row, index);
                let change = cell
                    .change
                    .map(|change| change_text(change, is_bound, unit, format));
                columns[index].push(FormattedCell {
                    row,
                    cell,
                    estimate: estimate_text(row, cell, unit, format),
                    interval: interval_text(cell, unit).unwrap_or_default(),
                    markers: add_footnotes(&mut footnotes, cell.reason.clone()),
                    change: change.unwrap_or_default(),
                    change_interval: change_interval_text(cell, is_bound).unwrap_or_default(),
                });
            }
        }
        for (number, text) in (1..).zip(&mut footnotes) {
            *text = format!("[{number}] {text}");
        }
        Self {
            table,
            variants,
            columns,
            footnotes,
        }
    }

    /// Explains the notation that the cells use. The table's notes follow.
    pub fn legend(&self) -> Vec<String> {
        let mut cells = self.columns.iter().flatten();
        let has_wide_interval =
            cells.any(|cell| cell.interval == TOO_WIDE || cell.change_interval.contains(TOO_WIDE));
        self.table.legend(has_wide_interval)
    }
}

/// Adds the texts that are new to `footnotes`, and returns the markers of all texts: `[1,2]`.
fn add_footnotes(footnotes: &mut Vec<String>, texts: impl IntoIterator<Item = String>) -> String {
    let numbers = Vec::from_iter(texts.into_iter().map(|text| {
        let index = footnotes.iter().position(|known| *known == text);
        footnotes.extend(index.is_none().then_some(text));
        index.map_or(footnotes.len(), |index| index + 1).to_string()
    }));
    match numbers.is_empty() {
        true => String::new(),
        false => format!("[{}]", numbers.join(",")),
    }
}

impl FormattedVariant<'_> {
    /// Returns the number of valid runs, with the markers: `2 [1]`.
    pub fn run_count(&self) -> String {
        let text = format!("{} {}", self.row.valid_runs(), self.markers);
        text.trim_end().to_owned()
    }

    /// Returns `NAME, n = 2 [1]`. `name` is the variant's name in the markup of the output.
    pub fn heading(&self, name: &str) -> String {
        match self.row.levels.is_empty() {
            true => format!("n = {}", self.run_count()),
            false => format!("{name}, n = {}", self.run_count()),
        }
    }
}

impl FormattedCell<'_> {
    /// Returns all texts except the change.
    pub fn value(&self) -> String {
        let parts = [&*self.estimate, &self.interval, &self.markers];
        Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join(" ")
    }

    pub fn change_with_interval(&self) -> String {
        format!("{} {}", self.change, self.change_interval)
            .trim()
            .to_owned()
    }

    pub fn verdict(&self) -> Verdict {
        self.cell.change.unwrap_or_default().verdict
    }
}

fn estimate_text(row: &Row, cell: &Cell, unit: &str, format: FormatValue) -> String {
    let sign = match cell.bound {
        Some(Bound::AtLeast) => "≥ ",
        Some(Bound::AtMost) => "≤ ",
        Some(Bound::Partial) => "~ ",
        None => "",
    };
    match (cell.estimate, row.runs.first()) {
        (Some(estimate), _) => {
            // Round to three significant digits, but keep all digits before the decimal point.
            let rounded = format!("{estimate:.2e}").parse().ok();
            let rounded =
                rounded.filter(|_| estimate.abs() < 1000.0 && !matches!(unit, "ratio" | "percent"));
            format!("{sign}{}", format(rounded.unwrap_or(estimate), unit))
        }
        (None, Some(run)) if row.valid_runs() == 0 => run.status.label().to_owned(),
        (None, _) => "no data".to_owned(),
    }
}

fn interval_text(cell: &Cell, unit: &str) -> Option<String> {
    let (estimate, interval) = (cell.estimate?, cell.interval?);
    // The interval of a geometric mean is asymmetric. Like benchstat, show its wider side, unless the sides differ much.
    let margin = (interval.high - estimate).max(estimate - interval.low);
    // The factor by which the interval extends beyond the estimate: 1.5 for a margin of 50%.
    let reach = 1.0 + margin / estimate.abs();
    let is_too_wide = match unit {
        _ if margin == 0.0 && estimate == 0.0 => return None,
        "ratio" => interval.high - interval.low >= 1.0,
        "percent" => interval.high - interval.low >= 100.0,
        // The interval of a geometric mean extends by the same factor in both directions.
        _ => reach * reach > MAX_INTERVAL_SPAN,
    };
    let (size, suffix) = match unit {
        _ if is_too_wide => return Some(TOO_WIDE.to_owned()),
        "ratio" => (100.0 * margin, " pp"),
        "percent" => (margin, " pp"),
        _ if interval.low > 0.0 && reach >= 1.5 => {
            let [high, low] =
                [interval.high, interval.low].map(|end| 100.0 * (end / estimate - 1.0));
            return Some(format!("{high:+.0}/{low:.0}%"));
        }
        _ => (100.0 * margin / estimate.abs(), "%"),
    };
    Some(match size {
        0.05..0.95 => format!("±{size:.1}{suffix}"),
        _ => format!("±{size:.0}{suffix}"),
    })
}

fn change_interval_text(cell: &Cell, is_bound: bool) -> Option<String> {
    let interval = cell.change?.interval?;
    // Both ends would be rounded to 0.0%, as for a rate that the schedule fixes.
    if interval.low.abs().max(interval.high.abs()) < 0.0005 {
        return None;
    }
    let text = format_cell_interval((interval.low, interval.high), "", is_bound)?;
    match text == TOO_FEW_RUNS {
        true => Some(format!("({TOO_WIDE})")),
        false => Some(format!("({text})")),
    }
}

fn change_text(change: Change, is_bound: bool, unit: &str, format: FormatValue) -> String {
    let size = match change.relative {
        Some(relative) => format_change(relative),
        None if change.absolute == 0.0 && !change.verdict.is_significant() => return String::new(),
        None if unit == "ratio" => format_row_change(change.absolute, ERROR_RATIO),
        None if change.absolute > 0.0 => format!("+{}", format(change.absolute, unit)),
        None => format(change.absolute, unit),
    };
    let size = if is_bound { format!("~ {size}") } else { size };
    match change.verdict {
        _ if change.exceeds_tolerance => size + " FAIL",
        Verdict::NotSignificant => size + " n.s.",
        Verdict::NotTested => size + " ?",
        _ => size,
    }
}

impl RunStatus {
    /// Names the problem of a run. A run with the status `Ok` has a problem only if its result was inconclusive.
    fn label(self) -> &'static str {
        match self {
            Self::Ok => "inconclusive",
            Self::Failed => "failed",
            Self::Invalid => "invalid",
            Self::Error => "error",
            Self::Missing => "missing",
        }
    }
}

impl Row {
    pub fn valid_runs(&self) -> usize {
        self.count(RunStatus::Ok) + self.count(RunStatus::Failed)
    }

    /// Describes the runs with a problem by status, with their first reasons.
    pub fn problems(&self) -> Vec<String> {
        let total = self.runs.len();
        let noun = if total == 1 { "run" } else { "runs" };
        let is_notable = |run: &Run| run.status != RunStatus::Ok || run.reason.is_some();
        group_by(&self.runs, |run| is_notable(run).then_some(run.status))
            .into_iter()
            .map(|(status, runs)| {
                let text = format!("{} ({} of {total} {noun})", status.label(), runs.len());
                let reasons = group_by(runs, |run| run.reason.clone());
                let counted = reasons.iter().take(MAX_REASONS);
                let counted = counted.map(|(reason, runs)| format!("in {}, {reason}", runs.len()));
                match reasons.as_slice() {
                    [] => text,
                    [(reason, _)] => format!("{text}: {reason}"),
                    _ => format!("{text}: {}", Vec::from_iter(counted).join("; ")),
                }
            })
            .collect()
    }
}

impl Table {
    pub fn cells(&self) -> impl Iterator<Item = &Cell> {
        self.rows.iter().flat_map(|row| &row.cells)
    }

    pub fn valid_runs(&self) -> usize {
        self.rows.iter().map(Row::valid_runs).sum()
    }

    /// Returns true if any run has a value in the column with this index.
    pub fn has_values(&self, column: usize) -> bool {
        let mut cells = self.rows.iter().filter_map(|row| row.cells.get(column));
        cells.any(|cell| cell.estimate.is_some())
    }

    /// Returns the conclusions that the message of the result does not contain.
    pub fn further_conclusions(&self, report: &Report) -> Vec<&str> {
        let all = self.conclusions.iter().map(String::as_str);
        all.filter(|text| !report.answer.message.contains(text))
            .collect()
    }

    /// Returns true if the table is narrower with a row for each metric, and a column for each variant.
    pub fn has_more_metrics_than_variants(&self) -> bool {
        self.columns.len() > self.rows.len()
    }

    fn legend(&self, has_wide_interval: bool) -> Vec<String> {
        let has_interval = self.cells().any(|cell| cell.interval.is_some());
        let has_single_run = self
            .cells()
            .any(|cell| cell.values.iter().flatten().count() == 1);
        let has_bound = |bound| self.cells().any(|cell| cell.bound == Some(bound));
        let changes = || self.cells().filter_map(|cell| cell.change);
        let is_shown = |change: Change| change.relative.is_some() || change.absolute != 0.0;
        let has = |verdict| changes().any(|change| change.verdict == verdict && is_shown(change));
        let has_failure = changes().any(|change| change.exceeds_tolerance);
        let Baseline { factor, level } = self.baseline.clone().unwrap_or_default();
        let baseline = format!("The baseline is `{factor}={level}`.");
        let has_test = changes().any(|change| change.verdict != Verdict::NotTested);
        let gated = group_by(&self.columns, |column| column.tolerance);
        let tolerances = Vec::from_iter(gated.into_iter().map(|(tolerance, columns)| {
            let titles = Vec::from_iter(columns.iter().map(|column| column.title.as_str()));
            format!("{}% for {}", (100.0 * tolerance) as f32, titles.join(", "))
        }));
        let gate = format!("The tolerance is {}.", tolerances.join("; "));
        let too_wide = format!("`{TOO_WIDE}` means {TOO_FEW_RUNS} for a useful interval.");
        let sentences = [
            (has_interval, "Values have 95% confidence intervals."),
            (has_wide_interval, &too_wide),
            (has_single_run, "A single run has no confidence interval."),
            (has_bound(Bound::AtLeast), "≥ marks a lower bound."),
            (has_bound(Bound::AtMost), "≤ marks an upper bound."),
            (has_bound(Bound::Partial), "~ marks an inexact value."),
            (changes().next().is_some(), &baseline),
            (
                has_test,
                "Changes and their intervals are corrected for multiple comparisons.",
            ),
            (has(Verdict::NotSignificant), "n.s. means not significant."),
            (has(Verdict::NotTested), "? means significance not tested."),
            (!tolerances.is_empty(), &gate),
            (has_failure, "A regression beyond the tolerance is a FAIL."),
        ];
        let mut legend = "n counts valid runs.".to_owned();
        for (_, sentence) in sentences.iter().filter(|(applies, _)| *applies) {
            legend.extend([" ", sentence]);
        }
        [legend].into_iter().chain(self.notes.clone()).collect()
    }
}

impl Provenance {
    /// Returns the versions, the hardware and the seed, with their names.
    pub fn facts<'a>(&'a self, report: &'a Report) -> impl Iterator<Item = (&'a str, String)> {
        let seed = self.seed.iter().map(|seed| ("seed", seed.clone()));
        let versions = self.versions.iter();
        let hardware = document(report)
            .into_iter()
            .flat_map(|document| &document.labels)
            .filter_map(|(key, text)| Some((key.strip_prefix(HARDWARE_PREFIX)?, text.clone())));
        versions
            .map(|(name, all)| (name.as_str(), all.join(", ")))
            .chain(hardware)
            .chain(seed)
    }
}

//! Renders the table of an experiment. Columns that do not fit continue in further tables, or become the rows of
//! one table.

use kperf_report::Report;
use run_result::{
    RunResult,
    experiment::{
        RunStatus, Table, Verdict,
        formatting::{FormattedCell, FormattedTable, FormattedVariant},
    },
};

use super::{
    findings::listed_findings,
    layout::{COLUMN_GAP, GridColumn, Layout, Tone, WIDTH},
    number_format,
    sanitise_and_wrap::{break_words, width},
    write_findings,
};
use crate::{
    compare::Measure,
    table::{INCONCLUSIVE_LABEL, MEASURE_LABEL},
};

/// Of an estimate, an interval or a change. Together, they leave space for the name of the variant.
const MAX_VALUE_WIDTH: usize = 18;
/// A longer word of a title is broken.
const MAX_TITLE_WIDTH: usize = 24;
/// Of the column of a variant's estimates, unless its name is longer.
const MIN_VARIANT_WIDTH: usize = 12;
/// The interval of a change stays on one line up to this width.
const MAX_CHANGE_INTERVAL_WIDTH: usize = 24;
/// Of the titles of the metrics, if the variants are side by side.
const MIN_TITLE_WIDTH: usize = 16;
/// Of the titles of the metrics, if each variant has its own row.
const MIN_ROW_TITLE_WIDTH: usize = 12;
/// The space for the gaps, and for the quotes around a keyword in a name.
const RESERVED_WIDTH: usize = 8;
/// Leaves space for a hanging indent, and for the quotes around a keyword.
const MAX_WORD_WIDTH: usize = WIDTH - 6;
const MAX_CONCLUSIONS: usize = 12;
/// In place of more tables, one table has the metrics in its rows.
const MAX_TABLES: usize = 3;

/// The maximum widths of the [`value_columns`].
#[derive(Clone, Copy)]
struct Widths {
    /// Includes the header.
    estimate: usize,
    /// Of all columns. A change still gets [`MAX_VALUE_WIDTH`], or the width of its interval.
    total: usize,
}

pub(super) fn write(report: &Report, table: &Table, out: &mut Layout) {
    let formatted = FormattedTable::new(table, number_format::value);
    let mut grids = grids_by_variant(&formatted);
    if grids.len() > MAX_TABLES
        && let Some(grid) = side_by_side_grid(&formatted).or_else(|| grid_by_metric(&formatted))
    {
        grids = vec![grid];
    }
    for grid in &grids {
        out.grid(grid);
    }

    let fit = |text: &str| break_words(text, MAX_WORD_WIDTH);
    for footnote in &formatted.footnotes {
        out.item(&fit(footnote), Tone::Caution);
    }
    out.paragraph(&fit(&formatted.legend().join(" ")), Tone::Faint);
    out.end_block();
    let mut findings = Vec::from_iter(listed_findings(report, out).into_iter().cloned());
    for finding in &mut findings {
        finding.message = fit(&finding.message);
    }
    write_findings(&findings, RunResult::of(report), out);

    if !report.answer.message.is_empty() {
        out.heading("Conclusion");
    }
    out.item(&fit(&report.answer.message), Tone::Plain);
    let conclusions = table.further_conclusions(report);
    let shown = out.limit(MAX_CONCLUSIONS);
    for conclusion in conclusions.iter().take(shown) {
        out.item(&fit(conclusion), Tone::Plain);
    }
    out.omitted(conclusions.len(), shown);
    out.end_block();
}

/// Returns as many grids as the metrics need, each with a row for each variant.
fn grids_by_variant(formatted: &FormattedTable<'_>) -> Vec<Vec<GridColumn>> {
    let table = formatted.table;
    let groups = |max_width| {
        let columns = table.columns.iter().zip(&formatted.columns);
        columns.map(move |(column, cells)| {
            let words = column.title.split(' ').map(str::len);
            let widths = Widths {
                estimate: words.fold(MAX_VALUE_WIDTH, usize::max).min(MAX_TITLE_WIDTH),
                total: max_width,
            };
            value_columns(&column.title, &Vec::from_iter(cells), widths)
        })
    };
    // An interval on a line of its own is easier to read than a broken name, so the names get their space first.
    let narrowest_groups = groups(0);
    let needed = narrowest_groups
        .map(|group| GridColumn::total_width(&group))
        .max();
    let names = variant_columns(
        table,
        &Vec::from_iter(&formatted.variants),
        WIDTH.saturating_sub(needed.unwrap_or(0)),
    );
    let (mut grids, mut columns) = (Vec::new(), names.clone());
    for group in groups(WIDTH.saturating_sub(GridColumn::total_width(&names))) {
        if GridColumn::total_width(&columns) + GridColumn::total_width(&group) > WIDTH {
            grids.push(std::mem::replace(&mut columns, names.clone()));
        }
        columns.extend(group);
    }
    grids.push(columns);
    grids
}

/// Returns one grid with a row for each metric and a column for each variant, or `None` if that is too wide.
fn side_by_side_grid(formatted: &FormattedTable<'_>) -> Option<Vec<GridColumn>> {
    let table = formatted.table;
    let mut values = Vec::new();
    for (index, variant) in formatted.variants.iter().enumerate() {
        let cells = formatted.columns.iter().map(|cells| cells.get(index));
        let name = table.variant_name(variant.row);
        let (runs, markers) = (variant.row.valid_runs(), &variant.markers);
        let widths = Widths {
            estimate: width(&name).clamp(MIN_VARIANT_WIDTH, MAX_TITLE_WIDTH),
            total: 0,
        };
        let header = format!("{name} (n = {runs}) {markers}");
        values.extend(value_columns(
            &header,
            &cells.collect::<Option<Vec<_>>>()?,
            widths,
        ));
    }
    let remaining = WIDTH.saturating_sub(GridColumn::total_width(&values) + COLUMN_GAP);
    let titles = table.columns.iter();
    let titles = titles.map(|column| (column.title.clone(), Tone::Plain));
    let titles = GridColumn::new("metric", remaining.max(MIN_TITLE_WIDTH), titles)?;
    let mut columns = vec![titles.align_left()];
    columns.extend(values);
    (GridColumn::total_width(&columns) <= WIDTH).then_some(columns)
}

/// Returns one grid with a row for each metric and variant, or `None` if that is too wide.
fn grid_by_metric(formatted: &FormattedTable<'_>) -> Option<Vec<GridColumn>> {
    let table = formatted.table;
    let cells = Vec::from_iter(formatted.columns.iter().flatten());
    let variants = Vec::from_iter(formatted.variants.iter().cycle().take(cells.len()));
    // Only the first row of each metric has its title.
    let titles = table.columns.iter().flat_map(|column| {
        let mut titles = vec![(String::new(), Tone::Plain); table.rows.len().saturating_sub(1)];
        titles.insert(0, (column.title.clone(), Tone::Plain));
        titles
    });
    let values = |total| {
        let estimate = MAX_VALUE_WIDTH;
        value_columns("value", &cells, Widths { estimate, total })
    };
    let mut columns = variant_columns(table, &variants, WIDTH);
    let needed = GridColumn::total_width(&columns) + GridColumn::total_width(&values(0));
    let remaining = WIDTH.saturating_sub(needed + COLUMN_GAP);
    let title_width = remaining.clamp(MIN_ROW_TITLE_WIDTH, MAX_VALUE_WIDTH);
    columns.insert(
        0,
        GridColumn::new("metric", title_width, titles)?.align_left(),
    );
    let remaining = WIDTH.saturating_sub(GridColumn::total_width(&columns));
    columns.extend(values(remaining));
    (GridColumn::total_width(&columns) <= WIDTH).then_some(columns)
}

/// Returns a column for each factor or, if those exceed `max_width`, one column for all factors.
fn variant_columns(
    table: &Table,
    variants: &[&FormattedVariant<'_>],
    max_width: usize,
) -> Vec<GridColumn> {
    let rows = || variants.iter().map(|variant| variant.row);
    let plain = |text: String| (text, Tone::Plain);
    let mut columns = Vec::new();
    for (index, factor) in table.factors.iter().enumerate() {
        let levels = rows().map(|row| plain(row.levels.get(index).cloned().unwrap_or_default()));
        columns.extend(GridColumn::new(&factor.name, WIDTH, levels).map(GridColumn::align_left));
    }
    let counts = rows().map(|row| plain(row.valid_runs().to_string()));
    let markers = variants
        .iter()
        .map(|variant| (variant.markers.clone(), Tone::Caution));
    let mut counts = Vec::from_iter(GridColumn::new("n", WIDTH, counts));
    counts.extend(GridColumn::new("", WIDTH, markers));
    let max_width = max_width.saturating_sub(GridColumn::total_width(&counts));
    if GridColumn::total_width(&columns) > max_width {
        let names = rows().map(|row| plain(table.variant_name(row)));
        let names = GridColumn::new("variant", max_width.saturating_sub(RESERVED_WIDTH), names);
        columns = Vec::from_iter(names.map(GridColumn::align_left));
    }
    columns.extend(counts);
    columns
}

/// Returns the columns of the estimates, their intervals, and the changes from the baseline.
fn value_columns(title: &str, cells: &[&FormattedCell<'_>], widths: Widths) -> Vec<GridColumn> {
    let estimates = cells
        .iter()
        .map(|cell| (cell.estimate.clone(), Tone::Plain));
    let intervals = cells.iter().map(|cell| match cell.markers.as_str() {
        "" => (cell.interval.clone(), Tone::Faint),
        markers => (format!("{} {markers}", cell.interval), Tone::Caution),
    });
    let changes = cells.iter().map(|cell| {
        let tone = match cell.verdict() {
            Verdict::Regression => Tone::Bad,
            Verdict::Improvement => Tone::Good,
            Verdict::Changed => Tone::Plain,
            _ => Tone::Faint,
        };
        (cell.change_with_interval(), tone)
    });
    let values = [
        GridColumn::new(title, widths.estimate, estimates),
        GridColumn::new("", MAX_VALUE_WIDTH, intervals),
    ];
    let mut columns: Vec<_> = values.into_iter().flatten().collect();
    let interval_widths = cells.iter().map(|cell| width(&cell.change_interval));
    let min_width = interval_widths
        .fold(MAX_VALUE_WIDTH, usize::max)
        .min(MAX_CHANGE_INTERVAL_WIDTH);
    // A change and its interval may use the width that the value leaves.
    let width = widths
        .total
        .saturating_sub(GridColumn::total_width(&columns) + COLUMN_GAP);
    let changes = GridColumn::new("change", width.max(min_width), changes);
    columns.extend(changes.map(GridColumn::align_left));
    columns
}

/// Returns the reason in the result line, such as `2 regressions; 1 of 6 runs failed`.
pub(super) fn result_reason(report: &Report, table: &Table, result: RunResult) -> String {
    let rows = || table.rows.iter();
    let total: usize = rows().map(|row| row.runs.len()).sum();
    let failed: usize = rows().map(|row| row.count(RunStatus::Failed)).sum();
    let valid = table.valid_runs();
    let changes = table.cells().filter_map(|cell| cell.change);
    let regressions = changes.filter(|change| change.exceeds_tolerance).count();
    let runs = kperf_text::count(total, "run");
    let label = |name: &str| {
        let mut documents = report.documents.iter();
        documents.find_map(|document| document.labels.get(name))
    };
    // The labels are parsed, because the result line must not quote a file.
    let inconclusive = label(INCONCLUSIVE_LABEL).and_then(|count| count.parse::<usize>().ok());
    let quantity = label(MEASURE_LABEL).and_then(|name| name.parse().ok().map(Measure::quantity));
    if let (RunResult::Pass, Some(inconclusive)) = (result, inconclusive) {
        let gated = table
            .columns
            .iter()
            .filter(|column| column.tolerance.is_some());
        let changes = gated.count() * rows().filter_map(|row| row.baseline_row).count();
        let changes = kperf_text::count(changes, "change");
        return format!("no significant regression; {inconclusive} of {changes} inconclusive");
    }
    match (result, quantity) {
        _ if regressions > 0 && failed > 0 => {
            let regressions = kperf_text::count(regressions, "regression");
            format!("{regressions}; {failed} of {runs} failed")
        }
        _ if regressions > 0 => kperf_text::count(regressions, "regression"),
        _ if failed > 0 => format!("{failed} of {runs} failed"),
        (RunResult::Fail, _) => format!("regression in {}", quantity.unwrap_or("a metric")),
        (RunResult::Pass, Some(quantity)) => {
            format!("no significant regression; {quantity} inconclusive")
        }
        _ if valid < total => format!("{valid} of {runs} valid"),
        (RunResult::Inconclusive, _) => "too little evidence".to_owned(),
        _ => format!("{}, {runs}", kperf_text::count(rows().len(), "variant")),
    }
}

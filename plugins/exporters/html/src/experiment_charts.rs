//! Plots each column of an experiment: as lines against a numeric factor, or else as a bar for each variant.
//!
//! The x axis is the numeric factor with the most values.
//! A factor is a name that the experiment varies, a level is one of its values, and a variant is one combination of levels.

use maud::{Html, html};
use run_result::{
    experiment::{
        Column, Row, Table, Verdict,
        formatting::{FormattedCell, FormattedTable},
    },
    group_by,
};

use crate::{
    chart::{Chart, Estimate, IntervalPlot, Line, MAX_LINES, XAxis},
    status::Status,
    table::MAX_ROWS,
};

/// An error bar extends the axis by at most this factor, so that a wide interval does not flatten the lines.
const MAX_REACH: f64 = 2.0;

pub(crate) fn render(formatted: &FormattedTable<'_>) -> Html {
    let table = formatted.table;
    let axes = Axes::from_table(table);
    let is_nonzero =
        |formatted_cell: &FormattedCell<'_>| formatted_cell.cell.estimate.unwrap_or(0.0) != 0.0;
    let columns = (table.columns.iter().zip(&formatted.columns))
        .map(|(column, cells)| (column, cells.get(..MAX_ROWS).unwrap_or(cells)))
        .filter(|(_, cells)| cells.iter().any(is_nonzero));
    html! {
        div.experiment-charts {
            @for (column, cells) in columns {
                @if let Some(axes) = &axes { @for chart in axes.charts(column, cells) { (chart) } }
                @else if cells.len() > 1 { (bars(table, column, cells)) }
            }
        }
    }
}

pub(crate) fn change_status(cell: &FormattedCell<'_>) -> Status {
    match cell.verdict() {
        Verdict::Regression => Status::Fail,
        Verdict::Improvement => Status::Pass,
        _ => Status::Neutral,
    }
}

fn bars(table: &Table, column: &Column, cells: &[FormattedCell<'_>]) -> IntervalPlot {
    let estimates = cells.iter().map(|formatted_cell| Estimate {
        name: table.variant_name(formatted_cell.row),
        value: formatted_cell.cell.estimate,
        interval: formatted_cell
            .cell
            .interval
            .map(|ends| (ends.low, ends.high)),
        status: change_status(formatted_cell),
        text: formatted_cell.value(),
        details: format!("{}\n{}", formatted_cell.value(), formatted_cell.change),
    });
    IntervalPlot {
        title: column.title.clone(),
        unit: column.unit.clone(),
        min_reach: 0.0,
        has_bars: true,
        estimates: estimates.collect(),
        note: String::new(),
    }
}

/// The role of each factor in the line charts, by the factor's index.
struct Axes<'a> {
    table: &'a Table,
    /// The numeric factor with the most levels.
    x: usize,
    /// The value and the label of each level of `x`, ascending.
    levels: Vec<(f64, String)>,
    /// Each combination of these factors gets its own line.
    lines: Vec<usize>,
    /// Each combination of these factors gets its own chart, because there are too few colours for more lines.
    facets: Vec<usize>,
}

impl<'a> Axes<'a> {
    fn from_table(table: &'a Table) -> Option<Self> {
        let factors = || table.factors.iter().enumerate();
        let (x, factor) = factors()
            .filter(|(_, factor)| factor.numeric_values.is_some() && factor.levels.len() > 1)
            .max_by_key(|(_, factor)| factor.levels.len())?;
        let values = factor.numeric_values.clone()?;
        let mut levels: Vec<_> = values.into_iter().zip(factor.levels.clone()).collect();
        levels.sort_by(|a, b| a.0.total_cmp(&b.0));
        let mut others: Vec<_> = factors().filter(|(index, _)| *index != x).collect();
        // A variant and its baseline belong in the same chart, so the baseline's factor comes first.
        let baseline = table.baseline.as_ref().map(|baseline| &baseline.factor);
        others.sort_by_key(|(_, factor)| Some(&factor.name) != baseline);
        let (mut lines, mut facets, mut line_count) = (Vec::new(), Vec::new(), 1);
        for (index, factor) in others {
            if line_count == 1 || line_count * factor.levels.len() <= MAX_LINES {
                line_count *= factor.levels.len();
                lines.push(index);
            } else {
                facets.push(index);
            }
        }
        Some(Self {
            table,
            x,
            levels,
            lines,
            facets,
        })
    }

    /// Names a row's levels of the given factors, such as `rate=100, conns=2`. Returns `None` if `factors` is empty.
    fn name(&self, row: &Row, factors: &[usize]) -> Option<String> {
        (self.table.factors.iter().zip(&row.levels).enumerate())
            .filter(|(index, _)| factors.contains(index))
            .map(|(_, (factor, level))| format!("{}={level}", factor.name))
            .reduce(|name, next| format!("{name}, {next}"))
    }

    fn charts(&self, column: &Column, cells: &[FormattedCell<'_>]) -> Vec<Chart> {
        let axis = XAxis::Levels {
            title: self.table.factors[self.x].name.clone(),
            levels: self.levels.clone(),
        };
        let mut charts = Vec::new();
        for (facet, members) in group_by(cells, |formatted_cell| {
            Some(self.name(formatted_cell.row, &self.facets))
        }) {
            let suffix = facet.map(|facet| format!(" ({facet})")).unwrap_or_default();
            let title = column.title.clone() + &suffix;
            let lines = group_by(members, |formatted_cell| {
                Some(self.name(formatted_cell.row, &self.lines))
            });
            for lines in lines.chunks(MAX_LINES) {
                let mut chart = Chart::new(&title, axis.clone(), &column.unit, Vec::new());
                chart.y_extent = cells.iter().filter_map(extent).flatten().collect();
                for (name, cells) in lines {
                    self.add_line(&mut chart, name.as_ref().unwrap_or(&column.title), cells);
                }
                chart.lines.retain(|line| line.values().next().is_some());
                charts.extend((!chart.lines.is_empty()).then_some(chart));
            }
        }
        charts
    }

    fn add_line(&self, chart: &mut Chart, name: &str, cells: &[&FormattedCell<'_>]) {
        let mut line = Line::new(name, chart.lines.len(), Vec::new());
        for (x, level) in &self.levels {
            let is_at_level = |row: &Row| row.levels.get(self.x) == Some(level);
            for formatted_cell in cells
                .iter()
                .filter(|formatted_cell| is_at_level(formatted_cell.row))
            {
                let point = (*x, formatted_cell.cell.estimate.unwrap_or(f64::NAN));
                line.points.push(point);
                line.headings
                    .extend(self.name(formatted_cell.row, &[self.x]));
                if let Some(ends) = formatted_cell.cell.interval {
                    line.error_bars.push([(*x, ends.low), (*x, ends.high)]);
                }
                let has_footnote =
                    !formatted_cell.markers.is_empty() || !formatted_cell.row.problems().is_empty();
                if point.1.is_finite() && (formatted_cell.cell.bound.is_some() || has_footnote) {
                    chart.results.push((point, Status::Warning));
                }
            }
        }
        chart.lines.push(line);
    }
}

/// Returns the range of the y axis that a cell needs.
fn extent(formatted_cell: &FormattedCell<'_>) -> Option<[f64; 2]> {
    let estimate = formatted_cell.cell.estimate?;
    Some(formatted_cell.cell.interval.map_or([estimate; 2], |ends| {
        let (min, max) = (estimate / MAX_REACH, estimate * MAX_REACH);
        [ends.low.max(min), ends.high.min(max)]
    }))
}

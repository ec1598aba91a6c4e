//! Shows a comparison of runs: the change of each metric, with its confidence interval.

use kperf_sdk::report::Report;
use maud::Html;
use run_result::comparison::{Change, format_row_change};

use crate::{
    chart::{Estimate, IntervalPlot, Line, Point},
    status::{Status, Verdict},
    table::{Cell, table},
    tiles::Tile,
    units::{MISSING, format_count, format_value},
};

const REGRESSION: Verdict = ("regression", Status::Fail);
const MISSING_AFTER: Verdict = ("missing", Status::Fail);
const INCREASE: Verdict = ("increase (informational)", Status::Warning);
const IMPROVEMENT: Verdict = ("improvement", Status::Pass);
const EQUIVALENT: Verdict = ("equivalent", Status::Neutral);
const INCONCLUSIVE: Verdict = ("inconclusive", Status::Warning);
/// Maximum number of rows in the plot.
const MAX_PLOTTED: usize = 30;

pub(crate) struct Comparison<'a> {
    /// Regressions come first.
    changes: Vec<(Verdict, Change<'a>)>,
}

/// Returns the run's side in a comparison: `before` or `after`.
pub(crate) fn side(run: &Report) -> &str {
    run.label("side").unwrap_or("run")
}

/// Returns the display name of a compared run. The file name is more informative than the run ID.
pub(crate) fn run_name(run: &Report) -> &str {
    let file = run.label("side").and_then(|_| run.label("file"));
    file.unwrap_or(&run.run_id)
}

/// Builds the line for a compared run, coloured by its side.
pub(crate) fn run_line(run: &Report, points: Vec<Point>) -> Line {
    Line {
        group: Some(side(run).to_owned()),
        ..Line::new(run_name(run), usize::from(side(run) == "after"), points)
    }
}

impl<'a> Comparison<'a> {
    pub(crate) fn from_report(report: &'a Report) -> Self {
        let changes = Change::from_report(report)
            .map(|change| (verdict(&change), change))
            .collect();
        Self { changes }
    }

    pub(crate) fn tiles(&self, runs: &[Report]) -> Vec<Tile> {
        let changes = self.changes.iter();
        let deciding = Vec::from_iter(changes.filter(|(_, change)| !change.is_informational));
        let total = format!("of {}", kperf_text::count(deciding.len(), "metric"));
        let tile = |label: &str, status: Status| {
            let count = deciding
                .iter()
                .filter(|(verdict, _)| verdict.1 == status)
                .count();
            let status = if count > 0 { status } else { Status::Neutral };
            Tile::new(label, format_count(count as u64), &*total).with_status(status)
        };
        let mut tiles = vec![
            tile("Regressions", Status::Fail),
            tile("Improvements", Status::Pass),
            tile("Equivalent", Status::Neutral),
            tile("Inconclusive", Status::Warning),
        ];
        if !runs.is_empty() {
            let after = runs.iter().filter(|run| side(run) == "after").count();
            let detail = format!("{} before, {after} after", runs.len() - after);
            tiles.push(Tile::new("Runs", format_count(runs.len() as u64), detail));
        }
        tiles
    }

    pub(crate) fn plot(&self) -> Option<IntervalPlot> {
        let mut note =
            "Bars are confidence intervals, corrected for multiple comparisons. A change is not \
                        significant if its bar crosses 0%. Equivalent metrics show the uncorrected 95% interval."
                .to_owned();
        if self.changes.len() > MAX_PLOTTED {
            note.push_str(" The table has the remaining metrics.");
        }
        let changes = self.changes.iter().take(MAX_PLOTTED);
        (!self.changes.is_empty()).then(|| IntervalPlot {
            title: "Change from before to after".to_owned(),
            unit: "ratio".to_owned(),
            min_reach: 0.5,
            has_bars: false,
            estimates: changes.map(estimate).collect(),
            note,
        })
    }

    pub(crate) fn table(&self) -> Html {
        let rows = self.changes.iter().map(|(verdict, change)| {
            let values = [change.before, change.after];
            let values = values.map(|value| Cell::value(value, change.unit));
            let interval = change.interval_text();
            let cells = values.into_iter().chain([
                Cell::new(change.change.unwrap_or(0.0), format_change(change)),
                Cell::new(
                    change.low.unwrap_or(0.0),
                    interval.unwrap_or_else(|| MISSING.to_owned()),
                ),
            ]);
            let cells = cells.chain([Cell::verdict(*verdict)]);
            (change.name.clone(), cells.collect())
        });
        let headers = [
            "metric",
            "before",
            "after",
            "change",
            "confidence interval",
            "result",
        ];
        table("Changes", &headers, &rows.collect::<Vec<_>>())
    }
}

fn verdict(change: &Change<'_>) -> Verdict {
    match change.verdict {
        "worse" => REGRESSION,
        "gone" => MISSING_AFTER,
        "higher" => INCREASE,
        "better" => IMPROVEMENT,
        "same" => EQUIVALENT,
        _ => INCONCLUSIVE,
    }
}

fn estimate(((word, status), change): &(Verdict, Change<'_>)) -> Estimate {
    let [before, after] = [change.before, change.after]
        .map(|value| value.map_or(MISSING.to_owned(), |value| format_value(value, change.unit)));
    let bounds = change.interval_text().map_or_else(String::new, |interval| {
        format!("\nconfidence interval: {interval}")
    });
    Estimate {
        name: change.name.clone(),
        value: change.change,
        interval: change.low.zip(change.high),
        status: *status,
        text: format!("{} {word}", format_change(change)),
        details: format!("{before} before, {after} after{bounds}"),
    }
}

fn format_change(change: &Change<'_>) -> String {
    change.change.map_or(MISSING.to_owned(), |value| {
        format_row_change(value, change.measure)
    })
}

//! The table of an experiment, which a report holds as the document `experiment`.

pub mod formatting;

use std::collections::BTreeMap;

use kperf_report::{Document, Metric, Report};
use serde::{Deserialize, Serialize};

/// The name of the document.
pub const DOCUMENT: &str = "experiment";
/// The prefix of the document's labels that describe a machine.
pub const HARDWARE_PREFIX: &str = "hardware.";

/// Returns the name of the document's label that has the settings of a named level, one on each line.
pub fn settings_label(factor: &str, level: &str) -> String {
    format!("settings.{factor}={level}")
}

fn document(report: &Report) -> Option<&Document> {
    report
        .documents
        .iter()
        .find(|document| document.name == DOCUMENT)
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Table {
    /// Empty if the runs were only repeated.
    pub factors: Vec<Factor>,
    pub baseline: Option<Baseline>,
    pub columns: Vec<Column>,
    /// One row for each variant. The baseline's factor varies fastest.
    pub rows: Vec<Row>,
    pub slopes: Vec<Slope>,
    /// What was found, the most important statement first.
    pub conclusions: Vec<String>,
    /// How to read the cells.
    pub notes: Vec<String>,
    pub provenance: Provenance,
}

impl Table {
    pub fn from_report(report: &Report) -> Option<Self> {
        // A benchmark may write another document of this name.
        serde_json::from_str(&document(report)?.text)
            .ok()
            .filter(|table: &Self| {
                !table.rows.is_empty()
                    && report
                        .plugins
                        .iter()
                        .all(|plugin| plugin.world != "benchmark")
            })
    }

    /// Returns each named level, such as `dataset=large`, with its settings.
    pub fn named_levels<'a>(&self, report: &'a Report) -> Vec<(String, Vec<&'a str>)> {
        let levels = self.factors.iter().flat_map(|Factor { name, levels, .. }| {
            levels.iter().filter_map(move |level| {
                let settings = document(report)?.labels.get(&settings_label(name, level))?;
                Some((format!("{name}={level}"), settings.lines().collect()))
            })
        });
        levels.collect()
    }

    /// Returns true if the cell or its baseline is not exact.
    pub fn compares_bound(&self, row: &Row, column: usize) -> bool {
        let baseline = row.baseline_row.and_then(|index| self.rows.get(index));
        let mut rows = baseline.into_iter().chain([row]);
        rows.any(|row| {
            row.cells
                .get(column)
                .is_some_and(|cell| cell.bound.is_some())
        })
    }

    /// Returns `cache=true, objects=1000`.
    pub fn variant_name(&self, row: &Row) -> String {
        let pairs: Vec<_> = (self.factors.iter().zip(&row.levels))
            .map(|(factor, level)| format!("{}={level}", factor.name))
            .collect();
        pairs.join(", ")
    }
}

/// A varied name.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Factor {
    pub name: String,
    pub levels: Vec<String>,
    /// The value of each level, if all levels are numbers, quantities or durations (in seconds).
    pub numeric_values: Option<Vec<f64>>,
}

/// Each row is compared with the row that has this level, and otherwise the same levels.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Baseline {
    pub factor: String,
    pub level: String,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Column {
    /// The left side of a threshold.
    pub expression: String,
    pub title: String,
    /// As in the report's metrics.
    pub unit: String,
    /// `None` if neither direction is known to be better.
    pub higher_is_better: Option<bool>,
    /// The tolerated relative change, if the column is a regression gate.
    pub tolerance: Option<f64>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Row {
    /// One level of each factor.
    pub levels: Vec<String>,
    /// The index of the row that the changes refer to. `None` in a baseline row.
    pub baseline_row: Option<usize>,
    /// Includes the runs without values.
    pub runs: Vec<Run>,
    /// One cell for each column.
    pub cells: Vec<Cell>,
}

impl Row {
    pub fn count(&self, status: RunStatus) -> usize {
        self.runs.iter().filter(|run| run.status == status).count()
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    /// The file name of the run's report.
    pub report: String,
    pub repetition: Option<usize>,
    pub status: RunStatus,
    /// Explains a status other than `Ok`, or the inconclusive result of a valid run.
    pub reason: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RunStatus {
    #[default]
    Ok,
    /// The run failed a threshold, but its values count.
    Failed,
    /// The values do not describe the server, for example because the load generator was saturated.
    Invalid,
    /// The run ended in an error, or its report is unreadable.
    Error,
    /// The run is planned, but has not finished.
    Missing,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Cell {
    /// The geometric mean, or the arithmetic mean if the column has a value that is not positive.
    pub estimate: Option<f64>,
    /// `None` for a single run and for a bound.
    pub interval: Option<Interval>,
    pub bound: Option<Bound>,
    /// One entry for each of the row's runs.
    pub values: Vec<Option<f64>>,
    /// Explains a missing value of a valid run, a bound, a distortion by send lag, or the range of a search.
    pub reason: Option<String>,
    pub change: Option<Change>,
}

/// A 95% confidence interval.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Interval {
    pub low: f64,
    pub high: f64,
}

impl Interval {
    /// For a relative change that the bounds of its values leave open at one end, returns the other end. JSON cannot
    /// represent infinity, so an open upper end is the largest number.
    pub fn closed_end(self) -> Option<f64> {
        match (self.low <= -1.0, self.high >= f64::MAX) {
            (false, true) => Some(self.low),
            (true, false) => Some(self.high),
            _ => None,
        }
    }
}

/// Marks an estimate that is not the true value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Bound {
    AtLeast,
    AtMost,
    /// The true value may be higher or lower, because samples are missing or the value is interpolated in a bucket.
    Partial,
}

impl Bound {
    /// Reads the label `bound`.
    pub fn from_metric(metric: &Metric) -> Option<Self> {
        metric.label("bound").map(|label| match label {
            "at-least" | "above" => Self::AtLeast,
            "at-most" => Self::AtMost,
            _ => Self::Partial,
        })
    }

    /// Returns the bound of the sum or the mean of two values.
    pub fn combine(a: Option<Self>, b: Option<Self>) -> Option<Self> {
        match (a, b) {
            (Some(a), Some(b)) if a != b => Some(Self::Partial),
            _ => a.or(b),
        }
    }

    pub fn title_suffix(self) -> &'static str {
        match self {
            Self::AtLeast => " (lower bound)",
            Self::AtMost => " (upper bound)",
            Self::Partial => " (incomplete)",
        }
    }
}

/// The change against the baseline row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Change {
    /// In the column's unit.
    pub absolute: f64,
    /// 0.1 is 10% above the baseline. `None` for error ratios, and unless both estimates are positive.
    pub relative: Option<f64>,
    /// The interval of `relative`, corrected for multiple comparisons.
    pub interval: Option<Interval>,
    pub verdict: Verdict,
    /// Whether the regression fails the gate.
    pub exceeds_tolerance: bool,
    /// Whether the gate can neither confirm nor rule out a regression beyond the tolerance.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub inconclusive: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    Regression,
    Improvement,
    /// A significant change in a column without a better direction.
    Changed,
    NotSignificant,
    /// There are too few valid runs, or the values are only bounds.
    #[default]
    NotTested,
}

impl Verdict {
    pub fn is_significant(self) -> bool {
        matches!(self, Self::Regression | Self::Improvement | Self::Changed)
    }
}

/// A column that is linear in a numeric factor: `intercept + slope * level`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Slope {
    /// The index of the column.
    pub column: usize,
    pub factor: String,
    /// The indices of the rows on the line.
    pub rows: Vec<usize>,
    pub slope: f64,
    pub interval: Interval,
    pub intercept: f64,
}

/// What is needed to repeat the experiment. Without a journal, only the versions are known.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Provenance {
    pub command: Option<String>,
    pub file_name: Option<String>,
    pub file_text: Option<String>,
    /// The seed of the run order, in decimal: JavaScript would round a number.
    pub seed: Option<String>,
    /// The versions that the runs recorded for `kperf-host`, `server` and each `plugin NAME`.
    pub versions: BTreeMap<String, Vec<String>>,
}

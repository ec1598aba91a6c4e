//! Values over time: of observed components, of the API servers and of Prometheus queries.
//!
//! All times are seconds since the Unix epoch.

use kperf_report::{Document, Labels, Metric, Report};
use serde::{Deserialize, Serialize};

use crate::{named, names::metric};

/// The name of the report's document that holds the [`Timeline`].
pub const DOCUMENT_NAME: &str = "timeline";
/// The series of a benchmark's objects, each with the label `state`: their numbers, those that wait for a controller, and their
/// rates. The rate with the state `planned` exists only if it varies. The states `created`, `updated` and `deleted` count the
/// writes that were sent, whether or not the server has accepted them.
pub const OBJECTS: &str = "objects";
pub const BACKLOG: &str = "backlog";
pub const OBJECT_RATE: &str = "object_rate";
/// Beyond this number, adjacent points of a series are merged.
pub const MAX_POINTS: usize = 240;
/// CPU time advances in ticks of 10 ms, so a rate over a shorter time is noisy.
pub const MIN_RATE_SECONDS: f64 = 0.5;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Timeline {
    pub series: Vec<TimeSeries>,
    pub events: Vec<Event>,
}

/// Has the name and the labels of the metric that summarises it, except for `statistic`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct TimeSeries {
    pub name: String,
    pub labels: Labels,
    pub unit: String,
    /// The resource limit, in `unit`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<f64>,
    /// In order. A point that starts after the end of the previous point follows a gap.
    pub points: Vec<Point>,
}

/// The values of a period. A single sample of a gauge was taken at `end`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(from = "[f64; 4]", into = "[f64; 4]")]
pub struct Point {
    pub start: f64,
    pub end: f64,
    pub mean: f64,
    pub max: f64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Event {
    pub at: f64,
    pub kind: EventKind,
    pub component: String,
    pub instance: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EventKind {
    Restart,
    OomKill,
}

impl Point {
    pub fn new(start: f64, end: f64, value: f64) -> Self {
        Self {
            start,
            end,
            mean: value,
            max: value,
        }
    }

    fn merge(&mut self, next: Self) {
        // The mean is weighted by length. A point without a length counts as 1 ms.
        let [own, other] = [*self, next].map(|point| (point.end - point.start).max(1e-3));
        let weight = other / (own + other);
        self.mean = self.mean * (1.0 - weight) + next.mean * weight;
        self.max = self.max.max(next.max);
        self.end = next.end;
    }
}

impl From<[f64; 4]> for Point {
    fn from([start, end, mean, max]: [f64; 4]) -> Self {
        Self {
            start,
            end,
            mean,
            max,
        }
    }
}

impl From<Point> for [f64; 4] {
    fn from(point: Point) -> Self {
        let to_millis = |seconds: f64| (seconds * 1e3).round() / 1e3;
        [
            to_millis(point.start),
            to_millis(point.end),
            point.mean,
            point.max,
        ]
    }
}

impl TimeSeries {
    /// Appends a point, unless it is not finite. The resolution decreases as the series grows, but the peaks remain.
    pub fn push(&mut self, point: Point) {
        if point.mean.is_finite() && point.max.is_finite() {
            self.points.push(point);
            limit_points(
                &mut self.points,
                |point| (point.start, point.end),
                Point::merge,
            );
        }
    }
}

/// Keeps at most [`MAX_POINTS`] points of similar length, by merging the two neighbours that span the shortest time.
pub fn limit_points<T>(
    points: &mut Vec<T>,
    span: impl Fn(&T) -> (f64, f64),
    merge: impl Fn(&mut T, T),
) {
    while points.len() > MAX_POINTS {
        let lengths = points
            .windows(2)
            .map(|pair| span(&pair[1]).1 - span(&pair[0]).0);
        let shortest = lengths.enumerate().min_by(|a, b| a.1.total_cmp(&b.1));
        let index = shortest.map_or(0, |(index, _)| index);
        let next = points.remove(index + 1);
        merge(&mut points[index], next);
    }
}

impl Timeline {
    /// Also returns the CPU and memory of the API servers, which the report stores as `server_interval_…` metrics.
    pub fn from_report(report: &Report) -> Self {
        let mut timeline = Self::default();
        timeline.add_server_series(report, metric::SERVER_INTERVAL_CORES_USED, MIN_RATE_SECONDS);
        timeline.add_server_series(report, metric::SERVER_INTERVAL_MEMORY, 0.0);
        for stored in report.documents.iter().filter_map(Self::from_document) {
            timeline.append(stored);
        }
        timeline
    }

    /// Returns `None` for other documents, including a plugin's document of the same name.
    pub fn from_document(document: &Document) -> Option<Self> {
        (document.name == DOCUMENT_NAME).then(|| serde_json::from_str(&document.text).ok())?
    }

    pub fn append(&mut self, other: Self) {
        self.series.extend(other.series);
        self.events.extend(other.events);
    }

    /// Appends to the report's document.
    pub fn add_to(self, report: &mut Report) {
        if self == Self::default() {
            return;
        }
        let mut timeline = Self::default();
        // Move the stored timelines out of the report.
        report.documents.retain(|document| {
            let Some(stored) = Self::from_document(document) else {
                return true;
            };
            timeline.append(stored);
            false
        });
        timeline.append(self);
        report.documents.push(Document {
            name: DOCUMENT_NAME.to_owned(),
            labels: Labels::new(),
            text: serde_json::to_string(&timeline).unwrap_or_default(),
        });
    }

    fn add_server_series(&mut self, report: &Report, name: &str, min_seconds: f64) {
        // The label `at` counts from the start of the run, unless the report has another origin.
        let origin = report
            .metric(metric::SERVER_OBSERVED_SINCE)
            .unwrap_or(report.start_unix_us as f64 / 1e6);
        let seconds = |metric: &Metric, label| metric.label(label)?.parse::<f64>().ok();
        let mut instances = std::collections::BTreeMap::new();
        for metric in named(report, name) {
            let span = seconds(metric, "at").zip(seconds(metric, "length"));
            let Some((at, length)) = span.filter(|(_, length)| *length >= min_seconds) else {
                continue;
            };
            let instance = metric.label("instance").unwrap_or_default();
            let series = instances.entry(instance).or_insert_with(|| TimeSeries {
                name: name.to_owned(),
                labels: kperf_report::labels([("instance", instance)]),
                unit: metric.unit.clone(),
                ..TimeSeries::default()
            });
            // The counters bridge a failed scrape, so the intervals have no gaps.
            let start = series
                .points
                .last()
                .map_or(origin + at - length, |point| point.end);
            series.push(Point::new(start, origin + at, metric.value));
        }
        self.series.extend(instances.into_values());
    }
}

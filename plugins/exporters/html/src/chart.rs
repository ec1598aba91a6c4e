//! The data model of a line chart.

mod interval_plot;
mod render;
mod scale;
mod stacked_bars;

pub(crate) use interval_plot::{Estimate, IntervalPlot};
pub(crate) use stacked_bars::{Bar, BarGroup, Segment, StackedBars};

use crate::{class_styles::LineStyle, stalls::Span, status::Status};

/// Number of line colours that the style sheet defines, and therefore the maximum number of distinct lines.
pub(crate) const MAX_LINES: usize = 8;
/// Unit of latency charts, whose y axis may be logarithmic.
pub(crate) const SECONDS: &str = "seconds";

pub(crate) type Point = (f64, f64);

#[derive(Clone, Debug)]
pub(crate) struct Chart {
    pub(crate) title: String,
    pub(crate) section: Section,
    pub(crate) x: XAxis,
    /// Unit of the y axis, as in a report.
    pub(crate) unit: String,
    pub(crate) lines: Vec<Line>,
    /// Further values that the y axis covers, so that related charts have the same axis.
    pub(crate) y_extent: Vec<f64>,
    /// Horizontal lines, with their legend entries.
    pub(crate) thresholds: Vec<(f64, String)>,
    /// Vertical lines, with their labels.
    pub(crate) markers: Vec<(f64, String)>,
    pub(crate) bands: Vec<Band>,
    /// Points that are marked as passed, failed or incomplete.
    pub(crate) results: Vec<(Point, Status)>,
    /// Explanations below the chart.
    pub(crate) notes: Vec<String>,
}

/// The tables that a chart follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Section {
    /// The charts that show together where objects wait.
    Objects,
    Workload,
    Components,
    Servers,
    Metrics,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum XAxis {
    /// Seconds since the start of the run. Compared runs have no common start, so they have no wall-clock times,
    /// and each counts from the start of its measurement.
    Time {
        start_unix_us: Option<u64>,
        span: Span,
    },
    Linear {
        title: &'static str,
    },
    /// The values of a varied name, ascending and with their labels. Both axes may be logarithmic.
    Levels {
        title: String,
        levels: Vec<(f64, String)>,
    },
    /// Each value is an index into the labels.
    Categories {
        title: &'static str,
        labels: Vec<&'static str>,
    },
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Line {
    pub(crate) name: String,
    /// Legend entry that the line shares with others. If `None`, the legend shows `name`.
    pub(crate) group: Option<String>,
    pub(crate) colour: usize,
    /// Distinguishes the lines of one colour. 0 is solid.
    pub(crate) pattern: usize,
    pub(crate) is_dashed: bool,
    /// Sorted by x. A y value that is not finite interrupts the line.
    pub(crate) points: Vec<Point>,
    /// Tooltip heading of each point. Empty on a time axis, where the heading is the time.
    pub(crate) headings: Vec<String>,
    /// The lower and the upper end of each error bar.
    pub(crate) error_bars: Vec<[Point; 2]>,
}

/// A labelled range of the x axis.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Band {
    pub(crate) span: Span,
    /// Shown in the chart if the band is wide enough.
    pub(crate) label: String,
    /// Shown in tooltips.
    pub(crate) name: String,
    pub(crate) kind: BandKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BandKind {
    /// A phase or a step, labelled above the plot.
    Phase(Status),
    /// An incident or a stall, labelled inside the plot.
    Event,
    /// A restart or an OOM kill: a vertical line, labelled in the legend.
    Instant(Status),
}

impl Chart {
    pub(crate) fn new(title: &str, x: XAxis, unit: &str, lines: Vec<Line>) -> Self {
        let has_values = |line: &Line| line.values().next().is_some();
        Self {
            title: title.to_owned(),
            section: Section::Workload,
            x,
            unit: unit.to_owned(),
            y_extent: Vec::new(),
            lines: lines.into_iter().filter(has_values).collect(),
            thresholds: Vec::new(),
            markers: Vec::new(),
            bands: Vec::new(),
            results: Vec::new(),
            notes: Vec::new(),
        }
    }

    /// Returns true if a line has at least two points.
    pub(crate) fn has_data(&self) -> bool {
        self.lines.iter().any(|line| line.values().count() > 1)
    }
}

impl Line {
    pub(crate) fn new(name: impl Into<String>, colour: usize, points: Vec<Point>) -> Self {
        Self {
            name: name.into(),
            colour,
            points,
            ..Self::default()
        }
    }

    pub(crate) fn styled(name: impl Into<String>, style: LineStyle, points: Vec<Point>) -> Self {
        Self {
            pattern: style.pattern,
            ..Self::new(name, style.colour, points)
        }
    }

    /// Returns the points that have a value.
    pub(crate) fn values(&self) -> impl Iterator<Item = Point> + '_ {
        self.points.iter().copied().filter(is_finite)
    }

    fn legend_entry(&self) -> &str {
        self.group.as_deref().unwrap_or(&self.name)
    }
}

fn is_finite((x, y): &Point) -> bool {
    x.is_finite() && y.is_finite()
}

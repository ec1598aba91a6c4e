//! Renders a line chart.
//!
//! Only the lines are SVG, which stretches to the size of the plot. Labels are HTML elements that are positioned in
//! percent, so text keeps its size at every width. `script.js` reads the points for its tooltips from the SVG paths.

use maud::{Html, Output, ToHtml, html};
use run_result::group_by;

use super::{
    Band, BandKind, Chart, Line, MAX_LINES, Point, SECONDS, XAxis, is_finite,
    scale::{Scale, bounds},
};
use crate::{
    status::Status,
    units::{format_clock, format_elapsed, format_tick, format_value},
};

/// Number of steps between the ticks of the y axis, at most. A linear x axis has two more.
const MAX_TICK_STEPS: f64 = 5.0;
/// Number of dash patterns that the style sheet defines, including the solid line.
const PATTERNS: usize = 5;
/// Lines with more points have no dots.
const MAX_DOTS: usize = 12;
/// A threshold that is further from the values than this factor is not drawn, because it would flatten the lines.
const MAX_THRESHOLD_DISTANCE: f64 = 1000.0;

/// The scales of both axes.
struct Plot {
    x: Scale,
    y: Scale,
}

impl ToHtml for Chart {
    fn append_html_to(&self, output: &mut Output) {
        let (thresholds, distant_thresholds) = self.partition_thresholds();
        let plot = Plot {
            x: self.x_scale(),
            y: self.y_scale(&thresholds),
        };
        let (start_ms, seconds) = match self.x {
            XAxis::Time { start_unix_us, .. } => (
                start_unix_us.map(|us| us / 1000),
                Some(plot.x.max() - plot.x.min()),
            ),
            _ => (None, None),
        };
        let offset = seconds.map(|_| plot.x.min());
        let is_phase = |band: &Band| matches!(band.kind, BandKind::Phase(_));
        let has_top_labels = !self.markers.is_empty() || self.bands.iter().any(is_phase);
        output.push(html! {
            figure.chart.time[seconds.is_some()] data-start=[start_ms] data-offset=[offset] data-seconds=[seconds] {
                figcaption {
                    strong { (self.title) @if plot.y.is_log { " " small { "log scale" } } }
                    (self.legend())
                    @for (_, label) in &thresholds { span.key { i.swatch.threshold {} (label) } }
                }
                div.plot.labelled[has_top_labels] tabindex="0" {
                    @for band in &self.bands { (plot.band(band)) }
                    @for tick in &plot.y.ticks {
                        div.y-tick style=(plot.bottom(*tick)) { span { (format_tick(*tick, &self.unit)) } }
                    }
                    @for (limit, _) in &thresholds { div.threshold style=(plot.bottom(*limit)) {} }
                    @for (x, label) in &self.markers {
                        // Shifting the label by its position keeps it inside the plot.
                        @let shift = format!("translate:-{:.0}%", plot.x.percent(*x));
                        div.marker style=(plot.left(*x)) { span style=(shift) { (label) } }
                    }
                    svg viewBox="0 0 1000 1000" preserveAspectRatio="none" role="img" aria-label=(self.title) {
                        // The first line is the most important, so it is drawn on top.
                        @for line in self.lines.iter().rev() { (plot.line(line, &self.unit)) }
                    }
                    @for ((x, y), status) in &self.results {
                        i.point.(status.css_class()) style={ (plot.left(*x)) ";" (plot.bottom(*y)) } {}
                    }
                }
                (self.x_axis(&plot))
                @for note in &self.notes { p.note { (note) } }
                @for (_, label) in distant_thresholds { p.note { "Threshold outside the chart: " code { (label) } } }
            }
        });
    }
}

type Thresholds<'a> = Vec<&'a (f64, String)>;

impl Chart {
    pub(crate) fn points(&self) -> impl Iterator<Item = Point> + '_ {
        self.lines.iter().flat_map(Line::values)
    }

    /// Returns the thresholds that are drawn, and those that are too far from the values.
    fn partition_thresholds(&self) -> (Thresholds<'_>, Thresholds<'_>) {
        let (min, max) = bounds(self.points().map(|(_, y)| y)).unwrap_or_default();
        let near = min / MAX_THRESHOLD_DISTANCE..=max * MAX_THRESHOLD_DISTANCE;
        let thresholds = self.thresholds.iter();
        thresholds.partition(|(limit, _)| self.unit != SECONDS || near.contains(limit))
    }

    fn x_scale(&self) -> Scale {
        match &self.x {
            XAxis::Time { span, .. } => Scale::time(span.start, span.end),
            XAxis::Linear { .. } => {
                Scale::linear(self.points().map(|(x, _)| x), MAX_TICK_STEPS + 2.0)
            }
            XAxis::Levels { levels, .. } => Scale::levels(levels.iter().map(|(x, _)| *x).collect()),
            XAxis::Categories { labels, .. } => Scale::categories(labels.len()),
        }
    }

    fn y_scale(&self, thresholds: &[&(f64, String)]) -> Scale {
        let limits = thresholds.iter().map(|(limit, _)| *limit);
        let mut values: Vec<f64> = self.points().map(|(_, y)| y).chain(limits).collect();
        values.extend(&self.y_extent);
        match self.x {
            XAxis::Levels { .. } if self.x_scale().is_log => {
                Scale::adaptive(values, &self.unit, MAX_TICK_STEPS)
            }
            // A logarithmic y axis alone would make linear growth look like saturation.
            XAxis::Levels { .. } => Scale::linear_in(values, &self.unit, MAX_TICK_STEPS),
            _ if self.unit == SECONDS => Scale::latency(&values, MAX_TICK_STEPS),
            _ => Scale::linear_in(values, &self.unit, MAX_TICK_STEPS),
        }
    }

    fn legend(&self) -> Html {
        let instants = group_by(&self.bands, |band| match band.kind {
            BandKind::Instant(status) => Some((status, &band.label)),
            _ => None,
        });
        html! {
            @for (entry, lines) in group_by(&self.lines, |line| Some(line.legend_entry())) {
                span.key { i.swatch.(stroke_class(lines[0])).dashed[lines[0].is_dashed] {} (entry) }
            }
            @for ((status, label), _) in instants { span.key { i.instant.(status.css_class()) {} (label) } }
            @if self.results.iter().any(|(_, status)| *status == Status::Warning) {
                span.key { i.point.warn {} "bound or footnote: see the table" }
            } @else if !self.results.is_empty() {
                @for (status, name) in [(Status::Pass, "passed"), (Status::Fail, "failed")] {
                    span.key { i.point.(status.css_class()) {} (name) }
                }
            }
        }
    }

    fn x_axis(&self, plot: &Plot) -> Html {
        let label = |tick: f64| match &self.x {
            XAxis::Time {
                start_unix_us: Some(start),
                ..
            } => html! {
                (format_clock(start.saturating_add((tick * 1e6) as u64))) small { (format_elapsed(tick)) }
            },
            XAxis::Time { .. } => html! { (format_elapsed(tick)) },
            XAxis::Linear { .. } => html! { (format_tick(tick, "")) },
            XAxis::Levels { levels, .. } => html! {
                @if let Some((_, label)) = levels.iter().find(|(x, _)| *x == tick) { (label) }
            },
            XAxis::Categories { labels, .. } => {
                html! { (labels.get(tick as usize).copied().unwrap_or_default()) }
            }
        };
        let title = match &self.x {
            XAxis::Time {
                start_unix_us: Some(_),
                ..
            } => None,
            XAxis::Time { .. } => Some("elapsed time"),
            XAxis::Levels { title, .. } => Some(title.as_str()),
            XAxis::Linear { title } | XAxis::Categories { title, .. } => Some(*title),
        };
        html! {
            div.x-axis.clock[title.is_none()] {
                @for tick in &plot.x.ticks { span style=(plot.left(*tick)) { (label(*tick)) } }
            }
            @if let Some(title) = title { p.axis-title { (title) @if plot.x.is_log { " (log scale)" } } }
        }
    }
}

impl Plot {
    fn left(&self, x: f64) -> String {
        format!("left:{:.1}%", self.x.percent(x))
    }

    fn bottom(&self, y: f64) -> String {
        format!("bottom:{:.1}%", self.y.percent(y))
    }

    fn band(&self, band: &Band) -> Html {
        let width = self.x.percent(band.span.end) - self.x.percent(band.span.start);
        let (kind, status) = match band.kind {
            BandKind::Phase(status) => ("phase", status),
            BandKind::Instant(status) => ("instant", status),
            BandKind::Event => ("event", Status::Neutral),
        };
        let style = format!("{};width:{width:.1}%", self.left(band.span.start));
        html! {
            div.band.(kind).(status.css_class()) style=(style) data-name=(band.name) { span { (band.label) } }
        }
    }

    /// Formats a point in the coordinates of the SVG's view box, which is 1000 by 1000 with its origin at the top left.
    fn coordinates(&self, (x, y): Point) -> String {
        let (x, y) = (self.x.percent(x), 100.0 - self.y.percent(y));
        format!("{:.1},{:.0}", x * 10.0, y * 10.0)
    }

    fn line(&self, line: &Line, unit: &str) -> Html {
        let has_dots = line.values().count() <= MAX_DOTS && !line.headings.is_empty();
        let (mut path, mut dots) = (String::new(), String::new());
        let segments = line.points.split(|point| !is_finite(point));
        for segment in segments.filter(|segment| !segment.is_empty()) {
            let points: Vec<String> = segment
                .iter()
                .map(|point| self.coordinates(*point))
                .collect();
            path.push_str(&format!("M{}", points.join(" ")));
            // A very short stroke with round caps is a dot, which stays round when the SVG stretches.
            if has_dots || points.len() == 1 {
                dots.extend(points.iter().map(|point| format!("M{point}h.01")));
            }
        }
        let values = join_lines(line.values().map(|(_, y)| format_value(y, unit)));
        let headings = line.points.iter().zip(&line.headings);
        let headings = headings.filter(|(point, _)| is_finite(point));
        let headings = join_lines(headings.map(|(_, heading)| heading.clone()));
        let headings = Some(headings).filter(|headings| !headings.is_empty());
        html! {
            path.(stroke_class(line)).dashed[line.is_dashed] d=(path)
                data-name=(line.name) data-values=(values) data-headings=[headings] {}
            @if !dots.is_empty() { path.dots.(colour_class(line)) d=(dots) {} }
            @for ends in &line.error_bars { path.error-bar.(colour_class(line)) d=(self.error_bar(*ends)) {} }
        }
    }

    /// An end outside the plot has no cap.
    fn error_bar(&self, ends: [Point; 2]) -> String {
        let [low, high] = ends.map(|end| {
            let is_inside = (self.y.min()..=self.y.max()).contains(&end.1);
            // The cap is a horizontal stroke of 14 units, centred on the end.
            self.coordinates(end) + if is_inside { "m-7,0h14m-7,0" } else { "" }
        });
        format!("M{low}L{high}")
    }
}

fn colour_class(line: &Line) -> String {
    format!("c{}", line.colour % MAX_LINES)
}

fn stroke_class(line: &Line) -> String {
    match line.pattern % PATTERNS {
        0 => colour_class(line),
        pattern => format!("{} p{pattern}", colour_class(line)),
    }
}

/// Joins texts with newlines, at which the script splits them.
fn join_lines(texts: impl Iterator<Item = String>) -> String {
    let lines: Vec<String> = texts.map(|text| kperf_text::line(&text)).collect();
    lines.join("\n")
}

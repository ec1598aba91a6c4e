//! The full-screen dashboard of `run --live`.

use std::collections::BTreeMap;

use kperf_engine::{
    config::PhaseConfig,
    phase_result::{Interval, counter},
};
use kperf_process::terminal::full_screen::{FullScreen, recent_lines};
use kperf_text::{line, time};
use parking_lot::Mutex;
use ratatui::{
    Frame,
    layout::{Constraint, Layout, Rect},
    style::{Color, Style, Stylize as _},
    symbols::Marker,
    text::{Line, Span},
    widgets::{Axis, Block, Chart, Dataset, GraphType, Paragraph, Wrap},
};

use super::IntervalSummary;

/// Number of intervals (seconds) that the charts show.
const MAX_POINTS: usize = 120;
/// Height of the header, which wraps on a narrow terminal.
const HEADER_HEIGHT: u16 = 2;
/// Height of the panels below the charts, including their borders.
const PANEL_HEIGHT: u16 = 8;
const LOAD_COLOURS: [Color; 5] = [
    Color::Green,
    Color::Red,
    Color::Blue,
    Color::Yellow,
    Color::Cyan,
];

#[derive(Debug, Default)]
pub(super) struct DashboardState {
    phase: String,
    /// The length of the phase as text, such as `of 60 s`.
    length_label: String,
    loads: BTreeMap<String, LoadState>,
    status: String,
    sent: u64,
    errors: BTreeMap<String, u64>,
    /// Notable events, with their times.
    events: Vec<String>,
    servers: Mutex<BTreeMap<String, String>>,
}

#[derive(Debug, Default)]
struct LoadState {
    /// Chart points at the end of each interval: request rate, and p50 and p99 of the response time.
    rates: Vec<(f64, f64)>,
    p50: Vec<(f64, f64)>,
    p99: Vec<(f64, f64)>,
    in_flight: u64,
    is_stalled: bool,
}

impl DashboardState {
    pub(super) fn new(phase: &PhaseConfig) -> Self {
        let length_label = match (phase.total, phase.duration) {
            (Some(total), _) => format!("of {total} iterations"),
            (None, Some(duration)) => format!("of {:.0} s", duration.as_secs_f64()),
            (None, None) => String::new(),
        };
        Self {
            phase: line(&phase.name),
            length_label,
            ..Self::default()
        }
    }

    /// Adds a concurrent load.
    pub(super) fn add_phase(&mut self, phase: &PhaseConfig) {
        self.phase = format!(
            "{} {}, {}",
            self.phase,
            self.length_label,
            line(&phase.name)
        );
        self.length_label = Self::new(phase).length_label;
    }

    pub(super) fn record_interval(&mut self, interval: &Interval, summary: &IntervalSummary) {
        let elapsed = summary.elapsed.as_secs_f64();
        let push = |curve: &mut Vec<(f64, f64)>, value: f64| {
            if curve.len() == MAX_POINTS {
                curve.remove(0);
            }
            curve.push((elapsed, value));
        };
        let name = line(&interval.phase);
        let in_flight: u64 = self.loads.values().map(|load| load.in_flight).sum();
        let load = self.loads.entry(name.clone()).or_default();
        let in_flight = in_flight - load.in_flight + interval.in_flight;
        load.in_flight = interval.in_flight;
        push(&mut load.rates, summary.rate);
        for (curve, q) in [(&mut load.p50, 0.5), (&mut load.p99, 0.99)] {
            if let Some(ns) = summary.response_time.quantile(q) {
                push(curve, ns as f64);
            }
        }
        self.sent += summary.sent;
        self.status = format!(
            "{elapsed:.0} s, {} requests sent, {in_flight} in flight",
            self.sent
        );
        for name in [counter::LATE, counter::DROPPED] {
            if let Some(count) = interval.counters.get(name).filter(|count| **count > 0) {
                self.status
                    .push_str(&format!(", {count} {name} in the last second"));
            }
        }
        let mut has_responses = !summary.response_time.is_empty();
        for (class, count) in interval.series.iter().flat_map(|series| &series.errors) {
            has_responses = true;
            let class = line(class);
            if !self.errors.contains_key(&class) {
                self.events.push(format!("{elapsed:.0} s: first {class}"));
            }
            *self.errors.entry(class).or_default() += count;
        }
        for workflow in &interval.workflows {
            for (reason, count) in &workflow.errors {
                let class = line(&format!("{}: {reason}", workflow.name));
                *self.errors.entry(class).or_default() += count;
            }
        }
        let is_stalled = !has_responses && interval.in_flight > 0;
        if is_stalled != load.is_stalled {
            let event = if is_stalled {
                "no responses"
            } else {
                "responses resumed"
            };
            self.events
                .push(format!("{elapsed:.0} s: {event} ({name})"));
            load.is_stalled = is_stalled;
        }
    }

    pub(super) fn set_server_status(&self, instance: &str, text: &str) {
        self.servers.lock().insert(line(instance), line(text));
    }

    /// Draws the dashboard. `recent_messages` are the most recently printed messages.
    pub(super) fn draw(&self, frame: &mut Frame<'_>, recent_messages: &[String]) {
        let rows = [
            Constraint::Length(HEADER_HEIGHT),
            Constraint::Fill(3),
            Constraint::Fill(2),
            Constraint::Length(PANEL_HEIGHT),
        ];
        let [header, latency, rates, panels] = Layout::vertical(rows).areas(frame.area());
        let title = format!("{} {}: {}", self.phase, self.length_label, self.status);
        let title = Paragraph::new(title).bold().wrap(Wrap { trim: true });
        frame.render_widget(title, header);
        let curve = |name, points, colour| Curve {
            name,
            points,
            colour,
        };
        let (mut latency_curves, mut rate_curves) = (Vec::new(), Vec::new());
        let is_single = self.loads.len() <= 1;
        for ((name, load), colour) in self.loads.iter().zip(LOAD_COLOURS.into_iter().cycle()) {
            if is_single {
                latency_curves.push(curve("p50", &load.p50, Color::Blue));
                latency_curves.push(curve("p99", &load.p99, Color::Red));
                rate_curves.push(curve("req/s", &load.rates, colour));
            } else {
                latency_curves.push(curve(name, &load.p99, colour));
                rate_curves.push(curve(name, &load.rates, colour));
            }
        }
        let title = if is_single {
            "Response time"
        } else {
            "Response time p99"
        };
        draw_curves(frame, latency, title, &latency_curves, |ns| time(ns as u64));
        draw_curves(frame, rates, "Requests", &rate_curves, |rate| {
            format!("{rate:.0}")
        });
        let columns = [
            Constraint::Fill(1),
            Constraint::Fill(2),
            Constraint::Fill(2),
        ];
        let [errors, servers, messages] = Layout::horizontal(columns).areas(panels);
        let mut failed: Vec<(&String, &u64)> = self.errors.iter().collect();
        failed.sort_by_key(|(_, count)| std::cmp::Reverse(**count));
        let failed = failed
            .iter()
            .map(|(class, count)| format!("{count:>8} {class}"));
        draw_lines(frame, errors, "Failed", failed);
        let statuses = self.servers.lock();
        let server_lines = statuses.iter().map(|(name, text)| format!("{name} {text}"));
        draw_lines(frame, servers, "API server", server_lines);
        let all_messages = || self.events.iter().chain(recent_messages).cloned();
        let hidden = all_messages()
            .count()
            .saturating_sub(usize::from(PANEL_HEIGHT) - 2);
        draw_lines(frame, messages, "Messages", all_messages().skip(hidden));
    }
}

fn draw_lines(frame: &mut Frame<'_>, area: Rect, title: &str, lines: impl Iterator<Item = String>) {
    let lines: Vec<Line<'_>> = lines.map(Line::from).collect();
    let block = Block::bordered().title(title);
    let text = Paragraph::new(lines).wrap(Wrap { trim: false });
    frame.render_widget(text.block(block), area);
}

struct Curve<'a> {
    name: &'a str,
    points: &'a [(f64, f64)],
    colour: Color,
}

/// Draws a chart of the last minutes, with a y axis from 0 to the highest value.
fn draw_curves(
    frame: &mut Frame<'_>,
    area: Rect,
    title: &str,
    curves: &[Curve<'_>],
    format_value: impl Fn(f64) -> String,
) {
    let points = || curves.iter().flat_map(|curve| curve.points);
    let highest = points().map(|point| point.1).fold(0.0, f64::max).max(1.0);
    let start = points().map(|point| point.0).fold(f64::INFINITY, f64::min);
    let end = points().map(|point| point.0).fold(1.0, f64::max);
    let start = start.min(end - 1.0);
    let datasets = curves.iter().map(|curve| {
        Dataset::default()
            .marker(Marker::Braille)
            .graph_type(GraphType::Line)
            .style(Style::new().fg(curve.colour))
            .data(curve.points)
    });
    let x_axis = Axis::default()
        .bounds([start, end])
        .labels([format!("{start:.0} s"), format!("{end:.0} s")]);
    let y_axis = Axis::default().bounds([0.0, highest]).labels([
        "0".to_owned(),
        format_value(highest / 2.0),
        format_value(highest),
    ]);
    // A legend inside the chart would cover the newest values or would not fit, so it goes into the title.
    let names = curves
        .iter()
        .map(|curve| Span::styled(format!("── {} ", curve.name), curve.colour));
    let title: Line<'_> = [Span::raw(format!("{title} "))]
        .into_iter()
        .chain(names)
        .collect();
    let chart = Chart::new(datasets.collect())
        .block(Block::bordered().title(title))
        .x_axis(x_axis)
        .y_axis(y_axis);
    frame.render_widget(chart, area);
}

/// Shows a phase in full-screen mode until it is dropped.
#[derive(Debug)]
pub(super) struct Dashboard {
    terminal: FullScreen,
    pub(super) state: DashboardState,
}

impl Dashboard {
    /// Returns `None` if the terminal cannot enter full-screen mode.
    pub(super) fn open(phase: &PhaseConfig) -> Option<Self> {
        let mut dashboard = Self {
            terminal: FullScreen::open().ok()?,
            state: DashboardState::new(phase),
        };
        dashboard.draw();
        Some(dashboard)
    }

    pub(super) fn draw(&mut self) {
        let messages = recent_lines(usize::from(PANEL_HEIGHT) - 2);
        let state = &self.state;
        self.terminal.draw(|frame| state.draw(frame, &messages));
    }
}

#[cfg(test)]
mod tests;

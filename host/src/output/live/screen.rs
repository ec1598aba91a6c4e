//! The full-screen dashboard of `run --live`.

use std::collections::BTreeMap;

use kperf_load::{
    plan::PhasePlan,
    result::{Interval, counter},
};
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

use super::Second;
use crate::terminal::full_screen::{FullScreen, last_said};

/// Number of intervals (seconds) that the charts show.
const SHOWN: usize = 120;
/// Height of the panels below the charts, including their borders.
const BELOW: u16 = 8;

#[derive(Debug, Default)]
pub(super) struct Watched {
    phase: String,
    /// The length of the phase as text, such as `of 60 s`.
    whole: String,
    /// Chart points at the end of each interval: request rate, and p50 and p99 of the response time.
    rates: Vec<(f64, f64)>,
    halves: Vec<(f64, f64)>,
    most: Vec<(f64, f64)>,
    now: String,
    sent: u64,
    errors: BTreeMap<String, u64>,
    /// Notable events, with their times.
    noted: Vec<String>,
    is_paused: bool,
    servers: Mutex<BTreeMap<String, String>>,
}

impl Watched {
    pub(super) fn new(plan: &PhasePlan) -> Self {
        let whole = match (plan.total, plan.duration) {
            (Some(total), _) => format!("of {total} requests"),
            (None, Some(duration)) => format!("of {:.0} s", duration.as_secs_f64()),
            (None, None) => String::new(),
        };
        Self {
            phase: line(&plan.name),
            whole,
            ..Self::default()
        }
    }

    pub(super) fn interval(&mut self, interval: &Interval, second: &Second) {
        let at = second.at.as_secs_f64();
        let push = |curve: &mut Vec<(f64, f64)>, value: f64| {
            if curve.len() == SHOWN {
                curve.remove(0);
            }
            curve.push((at, value));
        };
        push(&mut self.rates, second.rate);
        for (curve, q) in [(&mut self.halves, 0.5), (&mut self.most, 0.99)] {
            if let Some(ns) = second.response_time.quantile(q) {
                push(curve, ns as f64);
            }
        }
        self.sent += second.sent;
        self.now = format!(
            "{at:.0} s, {} requests sent, {} in flight",
            self.sent, interval.in_flight
        );
        for name in [counter::LATE, counter::DROPPED] {
            if let Some(count) = interval.counters.get(name).filter(|count| **count > 0) {
                self.now
                    .push_str(&format!(", {count} {name} in the last second"));
            }
        }
        let mut is_answered = !second.response_time.is_empty();
        for (class, count) in interval.series.iter().flat_map(|series| &series.errors) {
            is_answered = true;
            let class = line(class);
            if !self.errors.contains_key(&class) {
                self.noted.push(format!("{at:.0} s: first {class}"));
            }
            *self.errors.entry(class).or_default() += count;
        }
        let is_paused = !is_answered && interval.in_flight > 0;
        if is_paused != self.is_paused {
            let what = if is_paused {
                "no responses"
            } else {
                "responses resumed"
            };
            self.noted.push(format!("{at:.0} s: {what}"));
            self.is_paused = is_paused;
        }
    }

    pub(super) fn server(&self, instance: &str, text: &str) {
        self.servers.lock().insert(line(instance), line(text));
    }

    /// Draws the dashboard. `recent_messages` are the most recently printed messages.
    pub(super) fn draw(&self, frame: &mut Frame<'_>, said: &[String]) {
        let rows = [
            Constraint::Length(1),
            Constraint::Fill(3),
            Constraint::Fill(2),
            Constraint::Length(BELOW),
        ];
        let [head, times, rates, below] = Layout::vertical(rows).areas(frame.area());
        let title = format!(" {} {}: {} ", self.phase, self.whole, self.now);
        frame.render_widget(Line::from(title).bold(), head);
        let curve = |name, points, colour| Curve {
            name,
            points,
            colour,
        };
        let curves = [
            curve("p50", &self.halves, Color::Blue),
            curve("p99", &self.most, Color::Red),
        ];
        draw_curves(frame, times, "Response time", &curves, |ns| time(ns as u64));
        let curves = [curve("req/s", &self.rates, Color::Green)];
        draw_curves(frame, rates, "Requests", &curves, |rate| {
            format!("{rate:.0}")
        });
        let columns = [
            Constraint::Fill(1),
            Constraint::Fill(2),
            Constraint::Fill(2),
        ];
        let [errors, servers, messages] = Layout::horizontal(columns).areas(below);
        let mut failed: Vec<(&String, &u64)> = self.errors.iter().collect();
        failed.sort_by_key(|(_, count)| std::cmp::Reverse(**count));
        let failed = failed
            .iter()
            .map(|(class, count)| format!("{count:>8} {class}"));
        draw_lines(frame, errors, "Failed", failed);
        let known = self.servers.lock();
        let of_servers = known.iter().map(|(name, text)| format!("{name} {text}"));
        draw_lines(frame, servers, "API server", of_servers);
        let all = || self.noted.iter().chain(said).cloned();
        let more = all().count().saturating_sub(usize::from(BELOW) - 2);
        draw_lines(frame, messages, "Messages", all().skip(more));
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
    show: impl Fn(f64) -> String,
) {
    let points = || curves.iter().flat_map(|curve| curve.points);
    let highest = points().map(|point| point.1).fold(0.0, f64::max).max(1.0);
    let begin = points().map(|point| point.0).fold(f64::INFINITY, f64::min);
    let end = points().map(|point| point.0).fold(1.0, f64::max);
    let begin = begin.min(end - 1.0);
    let sets = curves.iter().map(|curve| {
        Dataset::default()
            .marker(Marker::Braille)
            .graph_type(GraphType::Line)
            .style(Style::new().fg(curve.colour))
            .data(curve.points)
    });
    let across = Axis::default()
        .bounds([begin, end])
        .labels([format!("{begin:.0} s"), format!("{end:.0} s")]);
    let up = Axis::default().bounds([0.0, highest]).labels([
        "0".to_owned(),
        show(highest / 2.0),
        show(highest),
    ]);
    // A legend inside the chart would cover the newest values or would not fit, so it goes into the title.
    let names = curves
        .iter()
        .map(|curve| Span::styled(format!("── {} ", curve.name), curve.colour));
    let title: Line<'_> = [Span::raw(format!("{title} "))]
        .into_iter()
        .chain(names)
        .collect();
    let chart = Chart::new(sets.collect())
        .block(Block::bordered().title(title))
        .x_axis(across)
        .y_axis(up);
    frame.render_widget(chart, area);
}

/// Shows a phase in full-screen mode until it is dropped.
#[derive(Debug)]
pub(super) struct Screen {
    terminal: FullScreen,
    pub(super) watched: Watched,
}

impl Screen {
    /// Returns `None` if the terminal cannot enter full-screen mode.
    pub(super) fn open(plan: &PhasePlan) -> Option<Self> {
        let mut screen = Self {
            terminal: FullScreen::open().ok()?,
            watched: Watched::new(plan),
        };
        screen.draw();
        Some(screen)
    }

    pub(super) fn draw(&mut self) {
        let said = last_said(usize::from(BELOW) - 2);
        let watched = &self.watched;
        self.terminal.draw(|frame| watched.draw(frame, &said));
    }
}

#[cfg(test)]
mod tests;

//! Live progress on standard error: a progress bar on a terminal, a full-screen dashboard with `--live`, or else one
//! line per interval.

use std::{fmt::Display, time::Duration};

use kperf_cluster::server_metrics::Side;
use kperf_load::{
    histogram::TimeHistogram,
    plan::PhasePlan,
    result::{Interval, counter},
};
use kperf_text::{seconds, time};

use crate::{
    servers::Point,
    terminal::{has_colours, say},
};

mod bar;
mod screen;
mod steps;

pub use bar::Bar;
use screen::Screen;
pub use steps::Steps;

/// Scrapes that are closer together than this give no meaningful per-second rate.
const SHORTEST_LOOK_SECONDS: f64 = 0.1;

/// One interval, aggregated over all request kinds.
#[derive(Debug)]
struct Second {
    /// Time since the start of the phase.
    at: Duration,
    /// Requests per second.
    rate: f64,
    sent: u64,
    response_time: TimeHistogram,
}

/// Shows the progress of the current phase.
#[derive(Debug)]
pub struct Live {
    on_terminal: bool,
    is_watched: bool,
    screen: Option<Screen>,
    bar: Option<Bar>,
    sent: u64,
    failed: u64,
    elapsed: Duration,
}

impl Live {
    /// `plain` disables the progress bar.
    pub fn new(plain: bool) -> Self {
        Self {
            on_terminal: has_colours(plain),
            is_watched: false,
            screen: None,
            bar: None,
            sent: 0,
            failed: 0,
            elapsed: Duration::ZERO,
        }
    }

    /// Shows later phases as a full-screen dashboard, if there is a terminal.
    pub fn watch(&mut self) {
        self.is_watched = self.on_terminal;
    }

    /// Returns whether progress bars are disabled.
    pub fn is_plain(&self) -> bool {
        !self.on_terminal
    }

    /// Prints a message, above the progress bar if there is one.
    pub fn say(&self, text: &str) {
        match &self.bar {
            Some(bar) => bar.say(text),
            None => say(text),
        }
    }

    /// Prints a warning, above the progress bar if there is one.
    pub fn warn(&self, text: impl Display) {
        self.say(&crate::terminal::format_warning(text));
    }

    pub fn warn_all(&self, warnings: &[impl Display]) {
        for warning in warnings {
            self.warn(warning);
        }
    }

    pub fn begin(&mut self, plan: &PhasePlan) {
        self.sent = 0;
        self.failed = 0;
        self.elapsed = Duration::ZERO;
        if !self.on_terminal {
            return;
        }
        if self.is_watched {
            self.screen = Screen::open(plan);
            if self.screen.is_some() {
                return;
            }
        }
        let length = match (plan.total, plan.duration) {
            (Some(total), _) => Some(total),
            (None, Some(duration)) => u64::try_from(duration.as_millis()).ok(),
            (None, None) => None,
        };
        let bar = Bar::new("{prefix} [{bar:30}] {percent:>3}% {msg}");
        if let Some(length) = length {
            bar.set_total(length);
        }
        bar.set_name(&plan.name);
        self.bar = Some(bar);
    }

    pub fn interval(&mut self, plan: &PhasePlan, interval: &Interval) {
        let sent = interval.counters.get(counter::SENT).copied().unwrap_or(0);
        let failed: u64 = interval.series.iter().map(|series| series.failed).sum();
        self.sent += sent;
        self.failed += failed;
        self.elapsed += interval.length;
        let mut response_time = TimeHistogram::default();
        for series in &interval.series {
            response_time.add(&series.response_time);
        }
        let rate = sent as f64 / interval.length.as_secs_f64().max(1e-9);
        if let Some(screen) = &mut self.screen {
            let second = Second {
                at: self.elapsed,
                rate,
                sent,
                response_time,
            };
            screen.watched.interval(interval, &second);
            screen.draw();
            return;
        }
        let mut text = format!("{rate:>9.0}/s");
        for (name, q) in [("p50", 0.5), ("p99", 0.99), ("max", 1.0)] {
            if let Some(ns) = response_time.quantile(q) {
                text.push_str(&format!("  {name} {:>7}", time(ns)));
            }
        }
        for name in [counter::LATE, counter::DROPPED, counter::GOAWAYS] {
            if let Some(count) = interval.counters.get(name).filter(|count| **count > 0) {
                text.push_str(&format!("  {count} {name}"));
            }
        }
        if failed > 0 {
            text.push_str(&format!("  {failed} failed"));
        }
        match &self.bar {
            Some(bar) => {
                let done = if plan.total.is_some() {
                    self.sent
                } else {
                    u64::try_from(self.elapsed.as_millis()).unwrap_or(u64::MAX)
                };
                bar.set_done(done);
                bar.set_text(&text);
            }
            None => say(format_args!(
                "{} {:>5.0}s  {text}  {} in flight",
                plan.name,
                self.elapsed.as_secs_f64(),
                interval.in_flight
            )),
        }
    }

    /// Shows the activity of each API server instance since the previous scrape.
    pub fn server(&self, points: &[Point]) {
        for point in points {
            let elapsed = point.elapsed.as_secs_f64();
            // After a stall, a server responds to two scrapes in quick succession.
            if elapsed < SHORTEST_LOOK_SECONDS {
                continue;
            }
            let mut text = format!("{:>9.0}/s served", point.requests / elapsed);
            if let Some(cpu) = point.cpu_seconds {
                text.push_str(&format!("  {:.2} cores", cpu / elapsed));
            }
            if let Some(bytes) = point.resident_bytes {
                text.push_str(&format!("  {}", kperf_text::bytes(bytes as u64)));
            }
            if let Some(p99) = point.times.quantile(0.99) {
                let sign = match p99.side() {
                    Some(Side::AtMost) => "≤ ",
                    Some(Side::Above) => "> ",
                    None => "",
                };
                text.push_str(&format!("  p99 {sign}{}", seconds(p99.value)));
            }
            match &self.screen {
                Some(screen) => screen.watched.server(&point.instance, text.trim_start()),
                None => self.say(&format!(
                    "server {} {:>5.0}s  {text}",
                    point.instance,
                    point.at.as_secs_f64()
                )),
            }
        }
    }

    pub fn end(&mut self) {
        self.screen = None;
        if let Some(bar) = self.bar.take() {
            bar.end();
        }
    }
}

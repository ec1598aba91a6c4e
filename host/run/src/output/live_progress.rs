//! Live progress on standard error: a progress bar on a terminal, a full-screen dashboard with `--live`, or else one
//! line per interval.

use std::{collections::BTreeMap, fmt::Display, time::Duration};

use indicatif::MultiProgress;
use kperf_cluster::server_metrics::BoundSide;
use kperf_engine::{
    config::{Pacing, PhaseConfig},
    histogram::TimeHistogram,
    phase_result::{Interval, Series, counter},
};
use kperf_monitoring::server_metrics::Point;
use kperf_process::terminal::{has_colours, print_message, warnings::WarningPrinter};
use kperf_text::{seconds, time};

mod dashboard;
mod progress_bar;
mod step_progress;

use dashboard::Dashboard;
pub use progress_bar::Bar;
pub use step_progress::StepProgress;

/// Scrapes that are closer together than this give no meaningful per-second rate.
const MIN_SCRAPE_GAP_SECONDS: f64 = 0.1;

/// One interval, aggregated over all request kinds.
#[derive(Debug)]
struct IntervalSummary {
    /// Time since the start of the phase.
    elapsed: Duration,
    /// Requests per second.
    rate: f64,
    sent: u64,
    response_time: TimeHistogram,
}

/// Shows the progress of the running phases.
#[derive(Debug)]
pub struct LiveView {
    warnings: WarningPrinter,
    on_terminal: bool,
    is_silent: bool,
    wants_dashboard: bool,
    dashboard: Option<Dashboard>,
    bars: MultiProgress,
    /// The running phases, by name.
    phases: BTreeMap<String, PhaseProgress>,
}

#[derive(Debug, Default)]
struct PhaseProgress {
    bar: Option<Bar>,
    /// Iterations, which `total` counts.
    started: u64,
    elapsed: Duration,
}

impl LiveView {
    /// `plain` disables the progress bar.
    pub fn new(plain: bool, warnings: &WarningPrinter) -> Self {
        Self {
            warnings: warnings.clone(),
            on_terminal: has_colours(plain),
            is_silent: false,
            wants_dashboard: false,
            dashboard: None,
            bars: MultiProgress::new(),
            phases: BTreeMap::new(),
        }
    }

    /// A view that prints neither messages nor intervals.
    pub fn silent() -> Self {
        Self {
            is_silent: true,
            ..Self::new(true, &WarningPrinter::default())
        }
    }

    /// Returns a view with the same style, for another run.
    #[must_use]
    pub fn detached(&self) -> Self {
        Self {
            is_silent: self.is_silent,
            ..Self::new(self.is_plain(), &self.warnings)
        }
    }

    /// Shows later phases as a full-screen dashboard, if there is a terminal.
    pub fn enable_dashboard(&mut self) {
        self.wants_dashboard = self.on_terminal;
    }

    /// Returns whether progress bars are disabled.
    pub fn is_plain(&self) -> bool {
        !self.on_terminal
    }

    /// Prints a message, above the progress bar if there is one.
    pub fn print_message(&self, text: &str) {
        match self.bar() {
            Some(bar) => bar.print_message(text),
            None if self.is_silent => {}
            None => print_message(text),
        }
    }

    /// Prints a warning, above the progress bar if there is one.
    pub fn warn(&self, text: impl Display) {
        match self.bar() {
            _ if self.is_silent => {}
            Some(bar) => self
                .warnings
                .warn_with(text, |line| bar.print_message(line)),
            None => self.warnings.warn(text),
        }
    }

    fn bar(&self) -> Option<&Bar> {
        self.phases
            .values()
            .find_map(|progress| progress.bar.as_ref())
    }

    pub fn warn_all(&self, warnings: &[impl Display]) {
        for warning in warnings {
            self.warn(warning);
        }
    }

    pub fn start_phase(&mut self, phase: &PhaseConfig) {
        let progress = self.phases.entry(phase.name.clone()).or_default();
        if let Some(dashboard) = &mut self.dashboard {
            return dashboard.state.add_phase(phase);
        }
        if !self.on_terminal {
            return;
        }
        if self.wants_dashboard {
            self.dashboard = Dashboard::open(phase);
            if self.dashboard.is_some() {
                return;
            }
        }
        let length = match (phase.total, phase.duration) {
            (Some(total), _) => Some(total),
            (None, Some(duration)) => u64::try_from(duration.as_millis()).ok(),
            (None, None) => None,
        };
        let bar = Bar::in_group(
            &self.bars,
            "{prefix} [{bar:30}] {percent:>3}%\n  {wide_msg}",
        );
        if let Some(length) = length {
            bar.set_total(length);
        }
        bar.set_name(&phase.name);
        progress.bar = Some(bar);
    }

    pub fn show_interval(&mut self, phase: &PhaseConfig, interval: &Interval) {
        let sent = interval.counters.get(counter::SENT).copied().unwrap_or(0);
        let failed: u64 = interval.series.iter().map(|series| series.failed).sum();
        let follow_ups = interval.counters.get(counter::FOLLOW_UP_STEPS);
        let started = sent.saturating_sub(follow_ups.copied().unwrap_or(0));
        let progress = self.phases.entry(phase.name.clone()).or_default();
        progress.started += started;
        progress.elapsed += interval.length;
        let elapsed = progress.elapsed;
        let mut response_time = TimeHistogram::default();
        for series in &interval.series {
            response_time.add(&series.response_time);
        }
        let rate = sent as f64 / interval.length.as_secs_f64().max(1e-9);
        if let Some(dashboard) = &mut self.dashboard {
            let summary = IntervalSummary {
                elapsed,
                rate,
                sent,
                response_time,
            };
            dashboard.state.record_interval(interval, &summary);
            dashboard.draw();
            return;
        }
        // The planned rate counts iterations, so this rate does too.
        let iteration_rate = started as f64 / interval.length.as_secs_f64().max(1e-9);
        let mut text = format!("{iteration_rate:>9.0}/s");
        if let Pacing::Staged(stages) = &phase.pacing {
            let planned = stages.count_by(elapsed) - stages.count_by(elapsed - interval.length);
            text.push_str(&format!(
                "  plan {:>5.0}/s",
                planned / interval.length.as_secs_f64().max(1e-9)
            ));
        }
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
        if !interval.workflows.is_empty() {
            let sum = |count: fn(&Series) -> u64| interval.workflows.iter().map(count).sum::<u64>();
            text.push_str(&format!(
                "  {rate:.0} req/s  workflows: {} ok",
                sum(|workflow| workflow.succeeded)
            ));
            if let failed @ 1.. = sum(|workflow| workflow.failed) {
                text.push_str(&format!(", {failed} failed"));
            }
        }
        match &progress.bar {
            Some(bar) => {
                let done = if phase.total.is_some() {
                    progress.started
                } else {
                    u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX)
                };
                bar.set_done(done);
                bar.set_text(text.trim_start());
            }
            None => self.print_message(&format!(
                "{} {:>5.0}s  {text}  {} in flight",
                phase.name,
                elapsed.as_secs_f64(),
                interval.in_flight
            )),
        }
    }

    /// Shows the activity of each API server instance since the previous scrape.
    pub fn show_server_metrics(&self, points: &[Point]) {
        for point in points {
            let elapsed = point.elapsed.as_secs_f64();
            // After a stall, a server responds to two scrapes in quick succession.
            if elapsed < MIN_SCRAPE_GAP_SECONDS {
                continue;
            }
            let mut text = format!("{:>9.0}/s served", point.requests / elapsed);
            if let Some(cpu) = point.cpu_seconds {
                text.push_str(&format!("  {:.2} cores", cpu / elapsed));
            }
            if let Some(bytes) = point.resident_bytes {
                text.push_str(&format!("  {}", kperf_text::bytes(bytes as u64)));
            }
            if let Some(p99) = point.latency.quantile(0.99) {
                // The histogram shows only the bucket of a quantile.
                let (sign, boundary) = match p99.bound_side() {
                    Some(BoundSide::Above) => (">", p99.lower_bound),
                    _ => ("≤", p99.upper_bound),
                };
                text.push_str(&format!("  p99 {sign} {}", seconds(boundary)));
            }
            match &self.dashboard {
                Some(dashboard) => dashboard
                    .state
                    .set_server_status(&point.instance, text.trim_start()),
                None => self.print_message(&format!(
                    "server {} {:>5.0}s  {text}",
                    point.instance,
                    point.offset.as_secs_f64()
                )),
            }
        }
    }

    pub fn end_phase(&mut self, name: &str) {
        if let Some(bar) = self.phases.remove(name).and_then(|progress| progress.bar) {
            bar.finish();
        }
        if self.phases.is_empty() {
            self.dashboard = None;
        }
    }
}

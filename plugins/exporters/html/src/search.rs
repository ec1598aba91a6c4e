//! Shows a capacity search: which steps passed and failed, and the capacity that it found.

use kperf_sdk::report::{Histogram, Phase, Report};
use maud::Html;
use run_result::{Step, ThresholdStatus, names::metric};

use crate::{
    chart::{Band, BandKind, Chart, Line, SECONDS, XAxis},
    report_tables::{percentile_cells, with_percentile_columns},
    stalls::Span,
    status::{FAIL, PASS, Verdict, threshold_verdict},
    table::{Cell, table},
    threshold_lines,
    tiles::Tile,
    units::{format_number, format_value, quantile_seconds},
};

pub(crate) struct Search<'a> {
    report: &'a Report,
    /// Unit of the rate or count that the search increased.
    unit: &'a str,
    highest_passed: Option<f64>,
    lowest_failed: Option<f64>,
    /// In the order in which they ran.
    steps: Vec<Step<'a>>,
    latency_name: Option<&'a str>,
}

impl<'a> Search<'a> {
    /// Returns `None` if the report is not from a search.
    pub(crate) fn from_report(report: &'a Report) -> Option<Self> {
        let find = |names: &[&str]| {
            let mut metrics = report.metrics.iter();
            metrics.find(|metric| names.contains(&&*metric.name))
        };
        let highest = find(&[metric::HIGHEST_RATE, metric::HIGHEST_COUNT]);
        let lowest = find(&[metric::LOWEST_RATE_MISSED, metric::LOWEST_COUNT_MISSED]);
        let unit = &highest.or(lowest).or(find(&[metric::SEARCH_STEP]))?.unit;
        let highest_passed = highest.map(|metric| metric.value);
        let lowest_failed = lowest.map(|metric| metric.value);
        Some(Self {
            report,
            unit,
            highest_passed,
            lowest_failed,
            steps: Step::from_report(report),
            latency_name: Step::latency_name(report),
        })
    }

    /// Marks the time of a step with its result. Returns `None` if the phase is not a step.
    pub(crate) fn band(&self, phase: &str, span: Span) -> Option<Band> {
        let step = self.steps.iter().find(|step| step.name == phase)?;
        Some(Band {
            span,
            label: format_number(step.value),
            name: heading(step),
            kind: BandKind::Phase(verdict(step).1),
        })
    }

    pub(crate) fn has_step(&self, name: &str) -> bool {
        self.steps.iter().any(|step| step.name == name)
    }

    fn phase(&self, step: &Step<'_>) -> Option<&'a Phase> {
        let mut phases = self.report.phases.iter();
        phases.find(|phase| phase.name == step.name)
    }

    /// Returns the name and the latencies of the distribution that represents a step.
    fn latency(&self, step: &Step<'_>) -> Option<(&'a str, &'a Histogram)> {
        let times = step.latency(self.report, self.latency_name)?;
        Some((self.latency_name.unwrap_or("response"), times))
    }

    pub(crate) fn tiles(&self) -> Vec<Tile> {
        let format = |value| format_value(value, self.unit);
        let failure = self.lowest_failed.map_or_else(
            || {
                self.highest_passed
                    .map_or("", |_| "no higher step failed")
                    .to_owned()
            },
            |value| match self
                .steps
                .iter()
                .rfind(|step| Some(step.value) == self.lowest_failed)
            {
                Some(step) if step.is_inconclusive => format!("inconclusive at {}", format(value)),
                _ => format!("failed at {}", format(value)),
            },
        );
        // A search that has ended early reports no capacity, even if steps have passed.
        let absent = match self.steps.iter().any(|step| step.passed) {
            true => "not determined",
            false => "none",
        };
        let capacity = self.highest_passed.map_or(absent.to_owned(), format);
        let mut tiles = vec![Tile::new("Highest passing step", capacity, failure)];
        let mut steps = self.steps.iter();
        let best = steps.rfind(|step| step.passed && Some(step.value) == self.highest_passed);
        if let Some((_, times)) = best.and_then(|step| self.latency(step)) {
            tiles.extend(Tile::percentiles(times, "at that step"));
        }
        let phase = best.and_then(|step| self.phase(step));
        tiles.extend(phase.map(|phase| Tile::error_rate(&phase.overall)));
        tiles.push(Tile::duration(self.report));
        tiles
    }

    /// Plots the latency of each step against its rate or count.
    pub(crate) fn chart(&self) -> Chart {
        let mut steps: Vec<(&Step<'_>, &str, &Histogram)> = self
            .steps
            .iter()
            .filter_map(|step| self.latency(step).map(|(name, times)| (step, name, times)))
            .collect();
        steps.sort_by(|(a, ..), (b, ..)| a.value.total_cmp(&b.value));
        let line = |name: &str, colour, q| {
            let (points, headings) = steps
                .iter()
                .filter_map(|(step, _, times)| {
                    Some(((step.value, quantile_seconds(times, q)?), heading(step)))
                })
                .unzip();
            Line {
                headings,
                ..Line::new(name, colour, points)
            }
        };
        let lines = vec![line("p50", 0, 0.5), line("p99", 2, 0.99)];
        let results = steps.iter().filter_map(|(step, _, times)| {
            let point = (step.value, quantile_seconds(times, 0.99)?);
            Some((point, verdict(step).1))
        });
        let capacity = self.highest_passed.map(|value| {
            let label = format!("highest passing step: {}", format_value(value, self.unit));
            (value, label)
        });
        let subject = steps.first().map_or("response", |(_, name, _)| name);
        let title = match self.unit {
            "requests-per-second" => "req/s",
            "iterations-per-second" => "iterations/s",
            "objects-per-second" => "objects/s",
            _ => "count",
        };
        let axis = XAxis::Linear { title };
        Chart {
            results: results.collect(),
            markers: capacity.into_iter().collect(),
            thresholds: threshold_lines::latency(self.report, subject),
            ..Chart::new("Latency by step", axis, SECONDS, lines)
        }
    }

    pub(crate) fn table(&self) -> Html {
        let has_reasons = self.steps.iter().any(|step| !step.reason.is_empty());
        let has_drops = self.steps.iter().any(|step| step.dropped(self.report) > 0);
        let no_samples = Histogram::default();
        let rows = self.steps.iter().map(|step| {
            let requests = self.phase(step).map(|phase| &phase.overall);
            let times = self.latency(step).map_or(&no_samples, |(_, times)| times);
            let mut cells = vec![
                Cell::verdict(verdict(step)),
                Cell::count(requests.map_or(0, |requests| requests.sent)),
                Cell::count(requests.map_or(0, |requests| requests.failed)),
            ];
            cells.extend(has_drops.then(|| Cell::count(step.dropped(self.report))));
            cells.extend(percentile_cells(times));
            cells.extend(has_reasons.then(|| Cell::text(step.reason)));
            (step.name.to_owned(), cells)
        });
        let mut counts = vec!["step", "result", "sent", "failed"];
        counts.extend(has_drops.then_some("dropped"));
        let mut headers = with_percentile_columns(&counts);
        headers.extend(has_reasons.then_some("reason"));
        let title = self
            .latency_name
            .map_or_else(|| "Steps".to_owned(), |name| format!("Steps ({name})"));
        table(&title, &headers, &rows.collect::<Vec<_>>())
    }
}

fn heading(step: &Step<'_>) -> String {
    format!("{}: {}", step.name, verdict(step).0)
}

fn verdict(step: &Step<'_>) -> Verdict {
    match step.passed {
        true => PASS,
        false if step.is_inconclusive => threshold_verdict(ThresholdStatus::NotEvaluated),
        false => FAIL,
    }
}

//! The summary tiles: the few figures that describe a run.

use kperf_sdk::report::{Histogram, Report, Series};
use maud::{Output, ToHtml, html};
use run_result::{format_metric, named, names::metric, rates::Rates};

use crate::{
    percentile_charts::main_distributions,
    status::Status,
    units::{
        format_count, format_duration, format_nanos, format_percent, format_value, plain_name,
    },
};

/// The times of a planned restart, each with the title of its tile.
const RESTART_TIMES: [(&str, &str); 4] = [
    (metric::RESTART_TO_SERVED.as_str(), "Restart to served"),
    (
        metric::RESTART_TO_RECOVERED.as_str(),
        "Restart to recovered",
    ),
    (metric::RESTART_TO_READY.as_str(), "Restart to ready"),
    (metric::RESTART_TO_DRAINED.as_str(), "Restart to drained"),
];
/// The times of the objects displace those of the program.
const MAX_RESTART_TILES: usize = 2;

#[derive(Clone, Debug)]
pub(crate) struct Tile {
    label: String,
    value: String,
    detail: String,
    status: Status,
}

impl Tile {
    pub(crate) fn new(label: &str, value: String, detail: impl Into<String>) -> Self {
        Self {
            label: label.to_owned(),
            value,
            detail: detail.into(),
            status: Status::Neutral,
        }
    }

    pub(crate) fn with_status(self, status: Status) -> Self {
        Self { status, ..self }
    }

    /// Returns the tiles for p50 and p99.
    pub(crate) fn percentiles(times: &Histogram, detail: &str) -> [Self; 2] {
        [("p50", 0.5), ("p99", 0.99)]
            .map(|(name, q)| Self::new(name, format_nanos(times.quantile_ns(q)), detail))
    }

    pub(crate) fn error_rate(requests: &Series) -> Self {
        let total = attempted(requests);
        let ratio = requests.failed as f64 / total.max(1) as f64;
        let detail = format!(
            "{} of {} failed",
            format_count(requests.failed),
            format_count(total)
        );
        Self::new("Error rate", format_percent(ratio), detail)
    }

    pub(crate) fn duration(report: &Report) -> Self {
        let detail = match report.phases.len() {
            0 | 1 => String::new(),
            phases => kperf_text::count(phases, "phase"),
        };
        let seconds = report.length_ns as f64 / 1e9;
        Self::new("Duration", format_duration(seconds), detail)
    }
}

impl ToHtml for Tile {
    fn append_html_to(&self, output: &mut Output) {
        output.push(html! {
            div.tile.(self.status.css_class()) {
                dt { (self.label) }
                dd { strong { (self.value) } small { (self.detail) } }
            }
        });
    }
}

/// Returns the tiles of a load or a benchmark. If a benchmark only changed objects, the percentiles are those of its
/// slowest distribution, such as pod startup.
pub(crate) fn of_run(report: &Report) -> Vec<Tile> {
    let requests = &report.overall;
    let has_load = report.phases.iter().any(|phase| !phase.is_bulk());
    let mut tiles = Vec::new();
    if requests.sent > 0 {
        let rates = Rates::from_report(report);
        let format_rate = |rate| format_value(rate, "requests-per-second");
        let detail = rates
            .describe_demand(format_rate)
            .unwrap_or_else(|| format!("{} sent", format_count(requests.sent)));
        tiles.push(Tile::new(
            "Throughput",
            format_rate(rates.throughput),
            detail,
        ));
    }
    match main_distributions(report).first() {
        Some(slowest) if !has_load || requests.response_time.count == 0 => {
            tiles.extend(Tile::percentiles(
                &slowest.times,
                &plain_name(&slowest.name),
            ));
        }
        _ if requests.sent > 0 => {
            tiles.extend(Tile::percentiles(&requests.response_time, "response time"));
        }
        _ => {}
    }
    tiles.extend((requests.sent > 0).then(|| Tile::error_rate(requests)));
    tiles.push(Tile::duration(report));
    tiles
}

/// Returns no tiles for a run without a planned restart.
pub(crate) fn of_restart(report: &Report) -> Vec<Tile> {
    let tiles = RESTART_TIMES.into_iter().filter_map(|(name, title)| {
        // A merged report has a time for each run.
        let time = named(report, name).max_by(|a, b| a.value.total_cmp(&b.value))?;
        let value = format_metric(time, report, format_value);
        Some(Tile::new(title, value, "from the kill"))
    });
    tiles.take(MAX_RESTART_TILES).collect()
}

/// Returns the denominator of an error ratio.
pub(crate) fn attempted(requests: &Series) -> u64 {
    let unsent = run_result::failed_before_sending(requests);
    requests.sent.saturating_add(unsent)
}

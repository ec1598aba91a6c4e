//! Renders the results of a network benchmark for each pair of workers, slowest first.

mod tables;

use kperf_sdk::report::{Labels, Metric, Report, more_is_better};

use crate::{
    chart::{Estimate, IntervalPlot},
    status::Status,
    tiles::Tile,
    units::{MISSING, capitalise, format_value, format_with_interval},
};

/// Labels that identify a pair: its workers, traffic path and parameters.
const PAIR_LABELS: [&str; 4] = [CLIENT, SERVER, PATH, VARIANT];
const CLIENT: &str = "client_worker";
const SERVER: &str = "server_worker";
const PATH: &str = "traffic_path";
const VARIANT: &str = "variant";
/// Per-pair metrics that the benchmark tool does not produce.
const STATUS_METRICS: [&str; 4] = [
    "network_samples",
    "network_success",
    "network_error",
    CANCELLED_SAMPLES,
];
const CANCELLED_SAMPLES: &str = "network_cancelled_samples";
const CI_SUFFIX: &str = "_ci95";
/// Maximum number of rows in the plot.
const MAX_PLOTTED_PAIRS: usize = 20;

pub(crate) struct NetworkResults<'a> {
    report: &'a Report,
    /// Name of the benchmark's primary metric.
    main_metric: &'a str,
    unit: &'a str,
    /// Pairs that could not be measured come first, followed by the others from slowest to fastest.
    pairs: Vec<Pair<'a>>,
}

/// Two workers, measured over one path with one set of parameters.
struct Pair<'a> {
    labels: &'a Labels,
    mean: Option<f64>,
    /// Half-width of the confidence interval of the mean.
    ci_half_width: Option<f64>,
    samples: f64,
    error: Option<&'a str>,
    has_cancelled_samples: bool,
}

impl Pair<'_> {
    /// Returns whether the run ended before the pair's first sample did.
    fn is_cancelled(&self) -> bool {
        self.has_cancelled_samples && self.mean.is_none() && self.error.is_none()
    }
}

impl<'a> NetworkResults<'a> {
    /// Returns `None` if the report is not from a network benchmark.
    pub(crate) fn from_report(report: &'a Report) -> Option<Self> {
        let metrics = || report.metrics.iter();
        let mut measured = metrics().filter(|metric| is_tool_metric(metric));
        let main_metric = match report.environment.get("main_metric") {
            Some(name) => {
                measured.find(|metric| metric.name.strip_prefix("network_") == Some(&**name))
            }
            None => measured.next(),
        };
        let (main_metric, unit) =
            main_metric.map_or(("", ""), |metric| (&*metric.name, &*metric.unit));
        let find_metric = |name: &str, labels: &Labels| {
            metrics()
                .find(|metric| metric.name == name && pair_key(&metric.labels) == pair_key(labels))
        };
        let mut pairs: Vec<Pair<'a>> = metrics()
            .filter(|metric| metric.name == "network_samples")
            .map(|metric| Pair {
                labels: &metric.labels,
                mean: find_metric(main_metric, &metric.labels).map(|metric| metric.value),
                ci_half_width: find_metric(&format!("{main_metric}{CI_SUFFIX}"), &metric.labels)
                    .map(|metric| metric.value),
                samples: metric.value,
                error: find_metric("network_error", &metric.labels)
                    .and_then(|metric| metric.labels.get("class"))
                    .map(String::as_str),
                has_cancelled_samples: find_metric(CANCELLED_SAMPLES, &metric.labels).is_some(),
            })
            .collect();
        let sort_key = |pair: &Pair<'_>| match pair.mean {
            None => f64::NEG_INFINITY,
            Some(mean) if more_is_better(unit) => mean,
            Some(mean) => -mean,
        };
        pairs.sort_by(|a, b| sort_key(a).total_cmp(&sort_key(b)));
        (!pairs.is_empty()).then_some(Self {
            report,
            main_metric,
            unit,
            pairs,
        })
    }

    fn workers(&self) -> Vec<&'a str> {
        let endpoints = self
            .pairs
            .iter()
            .flat_map(|pair| [label(pair, CLIENT), label(pair, SERVER)]);
        let mut workers: Vec<&str> = endpoints.collect();
        workers.sort_unstable();
        workers.dedup();
        workers
    }

    /// Returns a title such as `iperf3-tcp between 3 workers`.
    pub(crate) fn title(&self) -> String {
        let benchmark = self
            .pairs
            .first()
            .map_or("", |pair| label(pair, "benchmark"));
        format!(
            "{benchmark} between {}",
            kperf_text::count(self.workers().len(), "worker")
        )
    }

    /// Returns the slowest and the fastest of the measured pairs.
    fn slowest_and_fastest(&self) -> Option<(&Pair<'a>, &Pair<'a>)> {
        let slowest = self.pairs.iter().find(|pair| pair.mean.is_some())?;
        Some((slowest, self.pairs.last()?))
    }

    pub(crate) fn headline(&self) -> String {
        let total = self.pairs.len();
        let failed = self.failed_count();
        let cancelled = total - failed - self.measured().count();
        match self.slowest_and_fastest() {
            _ if cancelled > 0 && failed == 0 => {
                format!("{cancelled} of {total} worker pairs were cancelled")
            }
            None => "No worker pair could be measured".to_owned(),
            _ if failed > 0 => format!("{failed} of {total} worker pairs could not be measured"),
            Some((slowest, _)) => {
                let rank = match total {
                    1 => String::new(),
                    _ => format!(" is the slowest of {total} pairs"),
                };
                let (name, value) = (self.pair_name(slowest), self.format_result(slowest));
                format!("{name}{rank}: {value}")
            }
        }
    }

    /// Compares the slowest pair with the fastest and describes the statistical confidence. Empty if no pair was
    /// measured.
    pub(crate) fn confidence_note(&self) -> String {
        let mut text = String::new();
        let Some((slowest, fastest)) = self.slowest_and_fastest() else {
            return text;
        };
        if !std::ptr::eq(slowest, fastest) {
            let difference = slowest.mean.unwrap_or(0.0) - fastest.mean.unwrap_or(0.0);
            let margin =
                slowest.ci_half_width.unwrap_or(0.0) + fastest.ci_half_width.unwrap_or(0.0);
            let caveat = if difference.abs() < margin {
                " (not significant: the confidence intervals overlap)"
            } else {
                ""
            };
            let (name, value) = (self.pair_name(fastest), self.format_result(fastest));
            text = format!("The fastest pair is {name}: {value}{caveat}. ");
        }
        let samples = self.pairs.iter().map(|pair| pair.samples);
        let max_samples = samples.fold(0.0, f64::max);
        let metric = display_name(self.main_metric);
        text.push_str(&if max_samples > 1.0 {
            format!(
                "Each value is the mean {metric} of {max_samples} samples, ± its 95% confidence interval."
            )
        } else {
            format!(
                "Each value is a single {metric} sample. Use --samples 5 to estimate the variance."
            )
        });
        text
    }

    /// Names a pair by its client and server, adding the path and variant if they differ between pairs.
    fn pair_name(&self, pair: &Pair<'_>) -> String {
        let mut name = format!("{} → {}", label(pair, CLIENT), label(pair, SERVER));
        for (key, separator) in [(PATH, " via "), (VARIANT, ", ")] {
            let text = label(pair, key);
            if self.pairs.iter().any(|other| label(other, key) != text) {
                name.push_str(&format!("{separator}{text}"));
            }
        }
        name
    }

    fn format_result(&self, pair: &Pair<'_>) -> String {
        match (pair.mean, pair.error) {
            (Some(mean), _) => format_with_interval(mean, pair.ci_half_width, self.unit),
            (None, Some(error)) => error.to_owned(),
            (None, None) if pair.is_cancelled() => "cancelled".to_owned(),
            (None, None) => MISSING.to_owned(),
        }
    }

    pub(crate) fn tiles(&self) -> Vec<Tile> {
        let measured: Vec<&Pair<'_>> = self.measured().collect();
        let tile = |label: &str, index: usize| {
            let pair = measured.get(index)?;
            let mean = format_value(pair.mean?, self.unit);
            Some(Tile::new(label, mean, self.pair_name(pair)))
        };
        let ranks = match measured.len() {
            0 | 1 => vec![tile(&capitalise(&display_name(self.main_metric)), 0)],
            count => vec![
                tile("Slowest pair", 0),
                tile("Median pair", (count - 1) / 2),
                tile("Fastest pair", count - 1),
            ],
        };
        let count = format!("{} of {}", measured.len(), self.pairs.len());
        let workers = kperf_text::count(self.workers().len(), "worker");
        let status = match self.failed_count() > 0 {
            true => Status::Fail,
            false => Status::Neutral,
        };
        let pairs = Tile::new("Measured pairs", count, workers).with_status(status);
        let tiles = ranks.into_iter().flatten();
        tiles.chain([pairs, Tile::duration(self.report)]).collect()
    }

    fn failed_count(&self) -> usize {
        let unmeasured = self.pairs.iter().filter(|pair| pair.mean.is_none());
        unmeasured.filter(|pair| !pair.is_cancelled()).count()
    }

    fn measured(&self) -> impl Iterator<Item = &Pair<'a>> {
        self.pairs.iter().filter(|pair| pair.mean.is_some())
    }

    /// Plots the slowest pairs with their confidence intervals.
    pub(crate) fn plot(&self) -> Option<IntervalPlot> {
        let pairs = self.measured().take(MAX_PLOTTED_PAIRS);
        let estimates: Vec<Estimate> = pairs
            .map(|pair| Estimate {
                name: self.pair_name(pair),
                value: pair.mean,
                interval: (pair.mean.zip(pair.ci_half_width))
                    .map(|(mean, half_width)| ((mean - half_width).max(0.0), mean + half_width)),
                status: Status::Neutral,
                text: self.format_result(pair),
                details: kperf_text::count(pair.samples as usize, "sample"),
            })
            .collect();
        let metric = capitalise(&display_name(self.main_metric));
        (estimates.len() > 1).then(|| IntervalPlot {
            title: format!("{metric} of the slowest pairs"),
            unit: self.unit.to_owned(),
            min_reach: 0.0,
            estimates,
            note: "Dots are means, and bars are 95% confidence intervals.".to_owned(),
        })
    }
}

fn label<'a>(pair: &Pair<'a>, key: &str) -> &'a str {
    pair.labels.get(key).map_or("", String::as_str)
}

fn pair_key(labels: &Labels) -> [Option<&String>; 4] {
    PAIR_LABELS.map(|key| labels.get(key))
}

/// Returns true if the metric is the mean of a value that the tool measured.
fn is_tool_metric(metric: &Metric) -> bool {
    metric.labels.contains_key(CLIENT)
        && metric.name.starts_with("network_")
        && !metric.name.ends_with(CI_SUFFIX)
        && !STATUS_METRICS.contains(&&*metric.name)
}

/// Returns `bandwidth` for `network_bandwidth_bits_per_second`. The unit is shown with the value instead.
fn display_name(name: &str) -> String {
    let name = name.trim_start_matches("network_");
    let units = ["_bits_per_second", "_seconds", "_bytes"];
    let name = units
        .iter()
        .find_map(|unit| name.strip_suffix(*unit))
        .unwrap_or(name);
    name.replace('_', " ")
}

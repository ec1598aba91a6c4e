//! Renders the results of a network benchmark for each pair of workers, slowest first.

mod tables;

use kperf_sdk::report::Report;
use kperf_text::capitalise;
use run_result::network::{CLIENT, PATH, PREFIX, Pair, SERVER, VARIANT, main_metric};

use crate::{
    chart::{Estimate, IntervalPlot},
    status::Status,
    tiles::Tile,
    units::{MISSING, format_value, format_with_interval},
};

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

impl<'a> NetworkResults<'a> {
    /// Returns `None` if the report is not from a network benchmark.
    pub(crate) fn from_report(report: &'a Report) -> Option<Self> {
        let (main_metric, unit) =
            main_metric(report).map_or(("", ""), |metric| (&*metric.name, &*metric.unit));
        let pairs = Pair::slowest_first(report);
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
            .flat_map(|pair| [pair.label(CLIENT), pair.label(SERVER)]);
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
            .map_or("", |pair| pair.label("benchmark"));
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
        let mut name = format!("{} → {}", pair.label(CLIENT), pair.label(SERVER));
        for (key, separator) in [(PATH, " via "), (VARIANT, ", ")] {
            let text = pair.label(key);
            if self.pairs.iter().any(|other| other.label(key) != text) {
                name.push_str(&format!("{separator}{text}"));
            }
        }
        name
    }

    fn format_result(&self, pair: &Pair<'_>) -> String {
        match pair.mean {
            Some(mean) => format_with_interval(mean, pair.ci_half_width, self.unit),
            None => pair.problem().unwrap_or(MISSING).to_owned(),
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
                tile("Median pair", median_index(count)),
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
        unmeasured
            .filter(|pair| pair.error.is_some() || !pair.has_cancelled_samples)
            .count()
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
            has_bars: false,
            estimates,
            note: "Dots are means, and bars are 95% confidence intervals.".to_owned(),
        })
    }
}

/// Returns the index of the median among pairs that are sorted slowest first. Of two middle pairs, it takes the slower.
fn median_index(count: usize) -> usize {
    count.saturating_sub(1) / 2
}

/// Returns `bandwidth` for `network_bandwidth_bits_per_second`. The unit is shown with the value instead.
fn display_name(name: &str) -> String {
    let name = name.trim_start_matches(PREFIX);
    let units = ["_bits_per_second", "_seconds", "_bytes"];
    let name = units
        .iter()
        .find_map(|unit| name.strip_suffix(*unit))
        .unwrap_or(name);
    name.replace('_', " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn median_is_the_slower_of_two_middle_pairs() {
        assert_eq!([1, 2, 3, 4].map(median_index), [0, 0, 1, 1]);
    }
}

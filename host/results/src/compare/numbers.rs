//! Extracts the metrics to compare from a report.

use std::{collections::BTreeMap, fmt, str::FromStr};

use kperf_report::{Finding, Histogram, Metric, Phase, Report, Series};

use crate::terminal::in_brackets;

/// The value of one metric in one run.
pub(super) struct Number {
    pub(super) name: String,
    pub(super) measure: Measure,
    /// In the unit of the measure.
    pub(super) value: f64,
    /// Lower bound of the standard deviation, on the measure's scale.
    pub(super) deviation: f64,
    /// Maximum bias caused by send lag: the true value may be better by this much, on the measure's scale.
    pub(super) late: f64,
    /// True for the primary metrics of a run, false for breakdowns and other secondary metrics.
    pub(super) is_first: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Measure {
    /// Geometric mean of p50 and p99 over all loads and distributions, in seconds.
    Together,
    P50,
    P99,
    /// Mean of a server-side latency, in seconds. The server's histograms are too coarse for percentiles.
    Mean,
    /// Fraction of the requests that failed.
    Failed,
    /// Throughput of a closed-loop load in requests per second, which the server determines. Higher is better.
    Rate,
    /// CPU time of the server per request, in seconds.
    Cpu,
    /// Peak memory of the server, in bytes.
    Memory,
}

/// Converts a relative change in latency to an equally important change in the error ratio: 0.1 percentage points more
/// errors matter as much as 5 % higher latency.
const SHARE: f64 = 0.02;
const QUANTILES: [(Measure, f64); 2] = [(Measure::P50, 0.5), (Measure::P99, 0.99)];
/// Smaller send lags, in seconds, are ignored because they are equally likely before and after the change. This does
/// not apply if a CPU core was saturated.
const LATE: f64 = 0.02;
/// With fewer requests, the p99 of the send lag is the maximum, which is not representative of the other requests.
const FEWEST: u64 = 100;
/// Lag below this fraction of the service time is ignored, because runs vary by more than that.
const LATE_PART: f64 = 0.05;

impl Measure {
    const ALL: [Self; 8] = [
        Self::Together,
        Self::P50,
        Self::P99,
        Self::Mean,
        Self::Failed,
        Self::Rate,
        Self::Cpu,
        Self::Memory,
    ];

    fn name(self) -> &'static str {
        match self {
            Self::Together => "together",
            Self::P50 => "p50",
            Self::P99 => "p99",
            Self::Mean => "mean",
            Self::Failed => "failed",
            Self::Rate => "rate",
            Self::Cpu => "cpu",
            Self::Memory => "memory",
        }
    }

    /// The base unit as written in reports.
    pub fn unit(self) -> &'static str {
        match self {
            Self::Failed => "ratio",
            Self::Rate => "requests-per-second",
            Self::Memory => "bytes",
            _ => "seconds",
        }
    }

    fn is_better_high(self) -> bool {
        self == Self::Rate
    }

    /// The factor that makes a regression positive: -1 if higher is better, otherwise 1.
    pub(super) fn sign(self) -> f64 {
        if self.is_better_high() { -1.0 } else { 1.0 }
    }

    /// Converts a value to the comparison scale: its logarithm, except for the error ratio, which may be 0.
    pub(super) fn scaled(self, value: f64) -> f64 {
        match self {
            Self::Failed => value,
            _ => value.ln(),
        }
    }

    pub(super) fn unscaled(self, scaled: f64) -> f64 {
        match self {
            Self::Failed => scaled,
            _ => scaled.exp(),
        }
    }

    /// Converts a difference on the scale to a relative change: 0.1 is an increase of 10 %. The error ratio keeps the
    /// absolute difference.
    pub(super) fn part(self, difference: f64) -> f64 {
        match self {
            Self::Failed => difference,
            _ => difference.exp_m1(),
        }
    }

    /// The difference on the scale that corresponds to a regression by `fraction`.
    pub(super) fn width(self, part: f64) -> f64 {
        match self {
            Self::Failed => part,
            // On a logarithmic scale, a decrease of 10 % is larger than an increase of 10 %.
            _ if self.is_better_high() => -(-part.min(0.99)).ln_1p(),
            _ => part.ln_1p(),
        }
    }

    /// The difference on the scale that is as important as a latency increase by `fraction`.
    pub(super) fn usual(self, part: f64) -> f64 {
        match self {
            Self::Failed => part * SHARE,
            _ => part.ln_1p(),
        }
    }
}

impl fmt::Display for Measure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Measure {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut all = Self::ALL.into_iter();
        all.find(|measure| measure.name() == text).ok_or_else(|| {
            let names = Self::ALL.map(Self::name).join(", ");
            format!("unknown measure `{text}`: expected one of {names}")
        })
    }
}

/// Returns all observations of a report. A name occurs at most once per measure.
pub(super) fn numbers(report: &Report) -> Vec<Number> {
    let mut all = Numbers(Vec::new());
    let is_busy = |one: &Finding| one.is_error() && one.code == "self-check/shard-cpu";
    let least = if report.findings.iter().any(is_busy) {
        0.0
    } else {
        LATE
    };
    for (name, phase) in loads(report) {
        all.of_phase(&name, phase, lags(phase, least));
    }
    if !has_success(report) {
        // Without a successful request, the latencies only show when requests were abandoned.
        all.0.retain(|one| one.measure == Measure::Failed);
    }
    for distribution in &report.distributions {
        let labels = in_brackets(&distribution.labels);
        let name = format!("{}{labels}", distribution.name);
        all.times(&name, &distribution.times, true);
        let (known, missing) = (distribution.times.count, distribution.missing);
        all.failed(&name, missing, known + missing, true);
    }
    // Sum bulk operations by name, because a benchmark may have hundreds.
    let mut bulks: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
    for phase in report.phases.iter().filter(|phase| phase.is_bulk()) {
        let (failed, sent) = bulks.entry(&phase.name).or_default();
        *failed += phase.overall.failed;
        *sent += phase.overall.sent;
    }
    for (name, (failed, sent)) in bulks {
        all.failed(name, failed, sent, false);
    }
    all.of_server(&report.metrics);
    all.0
}

/// False if requests were scheduled and none succeeded in any load.
pub(super) fn has_success(report: &Report) -> bool {
    let is_failure = |one: &Finding| {
        let is_of_server = matches!(&*one.code, "self-check/dropped" | "self-check/no-success");
        one.is_error() && is_of_server
    };
    !report.findings.iter().any(is_failure)
        || loads(report).any(|(_, load)| load.overall.succeeded > 0)
}

/// The load phases with their names, excluding bulk operations. A repeated name gets a number as its suffix.
pub(super) fn loads(report: &Report) -> impl Iterator<Item = (String, &Phase)> {
    let mut seen: BTreeMap<&str, u32> = BTreeMap::new();
    let loads = report.phases.iter().filter(|phase| !phase.is_bulk());
    loads.map(move |phase| {
        let times = seen.entry(&phase.name).or_default();
        *times += 1;
        let name = match times {
            1 => phase.name.clone(),
            _ => format!("{} #{times}", phase.name),
        };
        (name, phase)
    })
}

struct Numbers(Vec<Number>);

impl Numbers {
    fn add(
        &mut self,
        name: &str,
        measure: Measure,
        value: f64,
        is_first: bool,
    ) -> Option<&mut Number> {
        let is_there = |known: &Number| known.measure == measure && known.name == name;
        // Skip latencies and rates of 0: they have no logarithm, and were not measured.
        if !measure.scaled(value).is_finite() || self.0.iter().any(is_there) {
            return None;
        }
        self.0.push(Number {
            name: name.to_owned(),
            measure,
            value,
            deviation: 0.0,
            late: 0.0,
            is_first,
        });
        self.0.last_mut()
    }

    fn times(&mut self, name: &str, times: &Histogram, is_first: bool) {
        for (measure, q) in QUANTILES {
            if let Some(time) = seconds(times, q) {
                self.add(name, measure, time, is_first);
            }
        }
    }

    /// Adds the response times of a series. `lags` is the send lag at each of [`QUANTILES`].
    fn responses(&mut self, name: &str, series: &Series, lags: [f64; 2], is_first: bool) {
        for ((measure, q), lag) in QUANTILES.into_iter().zip(lags) {
            if let Some(time) = seconds(&series.response_time, q)
                && let Some(number) = self.add(name, measure, time, is_first)
                && let Some(service) = seconds(&series.service_time, q)
            {
                number.late = late(time, service, lag);
            }
        }
    }

    fn failed(&mut self, name: &str, failed: u64, sent: u64, is_first: bool) {
        if sent == 0 {
            return;
        }
        let (failed, sent) = (failed as f64, sent as f64);
        if let Some(number) = self.add(name, Measure::Failed, failed / sent, is_first) {
            // Laplace's rule of succession: the estimated error probability is above zero even if no request failed.
            let share = (failed + 1.0) / (sent + 2.0);
            number.deviation = (share * (1.0 - share) / sent).sqrt();
        }
    }

    fn of_phase(&mut self, name: &str, phase: &Phase, lags: [f64; 2]) {
        let Series { failed, sent, .. } = phase.overall;
        self.responses(name, &phase.overall, lags, true);
        self.failed(name, failed, sent, true);
        if phase.setting("rate") == Some("0")
            && let Some(rate) = phase.metric("achieved_rate")
        {
            let number = self.add(name, Measure::Rate, rate, true);
            let [lag, _] = lags;
            if let Some((number, service)) = number.zip(seconds(&phase.overall.service_time, 0.5)) {
                number.late = late(service + lag, service, lag);
            }
        }
        if phase.series.len() > 1 {
            for series in &phase.series {
                let labels = in_brackets(&series.labels);
                let name = format!("{name}: {}{labels}", series.name);
                self.responses(&name, series, lags, false);
            }
        }
    }

    fn of_server(&mut self, metrics: &[Metric]) {
        let named = |name: &'static str| metrics.iter().filter(move |one| one.name == name);
        let sum = |name| named(name).map(|metric| metric.value).sum::<f64>();
        let cpu = sum("server_cpu") / sum("server_answered");
        self.add("server: a request", Measure::Cpu, cpu, false);
        let memory = named("server_memory").filter(|one| one.label("when") == Some("max"));
        let memory = memory.map(|metric| metric.value).sum();
        self.add("server: all instances", Measure::Memory, memory, false);
        for (what, name) in [
            ("", "server_latency"),
            ("etcd ", "server_etcd_latency"),
            ("queue of ", "server_queue_wait"),
        ] {
            for metric in named(name).filter(|one| one.label("quantile") == Some("mean")) {
                let labels = metric.labels.iter().filter(|(key, _)| *key != "quantile");
                let labels: Vec<&str> = labels.rev().map(|(_, text)| &**text).collect();
                // Skip `(others)`: it may group different series in each run.
                if !labels.contains(&"(others)") {
                    let name = format!("server: {what}{}", labels.join(" "));
                    self.add(&name, Measure::Mean, metric.value, false);
                }
            }
        }
    }
}

fn seconds(times: &Histogram, q: f64) -> Option<f64> {
    Some(times.quantile_ns(q)? as f64 / 1e9)
}

/// True if a phase sent enough requests to estimate its send lag.
pub(super) fn is_telling(phase: &Phase) -> bool {
    phase.overall.sent >= FEWEST
}

/// The send lag in seconds at each of [`QUANTILES`]; 0 if it is unknown or below `min_lag`.
fn lags(phase: &Phase, least: f64) -> [f64; 2] {
    // The user configured the tick, so waiting for the end of a tick does not count as lag.
    let tick = phase.setting("tick").and_then(|tick| tick.parse().ok());
    let tick = tick.map_or(0.0, |tick: jiff::SignedDuration| tick.as_secs_f64());
    let longest = |name: &str| {
        let lags = phase.metrics.iter().filter(|one| one.name == name);
        let lags = lags.map(|one| (one.value - tick).max(0.0));
        lags.reduce(f64::max)
    };
    match longest("send_lag_p99") {
        Some(p99) if p99 >= least && is_telling(phase) => {
            // Without a p50, use the p99 as an upper bound.
            [longest("send_lag_p50").unwrap_or(p99), p99]
        }
        _ => [0.0; 2],
    }
}

/// Upper bound of the bias that send lag adds to a response time, as a difference of logarithms. A late request delays
/// the response by at most the lag, and the response is read late by the same amount, so the lag counts twice. Waiting
/// for a free client may delay a request further, but that wait is not part of the service time.
fn late(time: f64, service: f64, lag: f64) -> f64 {
    let ours = 2.0 * lag;
    if ours <= service * LATE_PART {
        return 0.0;
    }
    (time / (service - ours).max(0.0)).ln().max(0.0)
}

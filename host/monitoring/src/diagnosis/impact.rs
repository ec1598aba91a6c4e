//! Decides whether a load was degraded, from all requests and workflow iterations of a period and of its baseline.

use kperf_engine::histogram::TimeHistogram;
use kperf_report::Distribution;
use kperf_results::{
    estimate::{GeneratorEffect, Uncertainty},
    histogram::decode,
    names::metric,
};
use run_result::workflow::NAME_LABEL;

use super::{cause::MIN_GENERATOR_SHARE, client_totals::Load};

/// The p50 has worsened if it rose significantly, by one of these factors together with its number of seconds. A few
/// milliseconds need a larger factor, because they vary with the other work on a machine.
const P50_RISES: [(f64, f64); 2] = [(1.2, 0.005), (2.0, MIN_RISE)];
const MIN_RISE: f64 = 0.002;
/// The Mann-Whitney z-score above which a rise of the per-second medians is significant. Seconds are compared instead of
/// requests, because consecutive requests are not independent.
const MIN_Z_SCORE: f64 = 2.5;
/// A latency is in the tail if it is this multiple of the baseline's p99, and `MIN_TAIL_RISE` seconds above it.
const MIN_TAIL_FACTOR: f64 = 2.0;
const MIN_TAIL_RISE: f64 = 0.05;
/// The tail has worsened if it has this fraction of the requests, or if it appears in `MIN_TAIL_SECONDS_RATIO` of the
/// seconds. Every machine pauses briefly, which delays some consecutive requests.
const MIN_TAIL_RATIO: f64 = 0.25;
const MIN_TAIL_SECONDS_RATIO: f64 = 0.5;
const MIN_TAIL_SECONDS: f64 = 3.0;
/// A rise of the p99 or of the longest gap by this many seconds is more than a brief pause.
const MIN_PAUSE: f64 = 0.75;
/// The error ratio has worsened if it exceeds this ratio and twice the baseline's, with this z-score.
const MIN_ERROR_RATIO: f64 = 0.001;
const MIN_ERROR_Z_SCORE: f64 = 2.0;
/// A load with a low rate has too few requests for that test. This many failures, and this rise of the ratio, suffice.
const MIN_CLEAR_FAILURES: u64 = 3;
const MIN_CLEAR_ERROR_RISE: f64 = 0.04;
/// On a busy machine, a period may end before its last requests are sent. Unsent requests count as errors only above this
/// fraction, and above `MIN_NEVER_SENT`.
const MIN_NEVER_SENT_RATIO: f64 = 0.02;
const MIN_NEVER_SENT: f64 = 2.0;
/// Think times make the baseline of a workflow long, so its tail starts at the latest at this multiple of the baseline's p99,
/// plus `MIN_PAUSE`.
const WORKFLOW_TAIL_FACTOR: f64 = 1.2;
/// Slower requests explain a slower workflow if they account for this fraction of its added time.
const MIN_REQUEST_SHARE: f64 = 0.5;

#[derive(Debug)]
pub struct Period<'a> {
    pub load: Load<'a>,
    /// The median response time of each second that has responses.
    pub medians: Vec<f64>,
    /// The p99 of the same seconds.
    pub p99s: Vec<f64>,
    /// See [`Period::is_disturbed_by`].
    pub is_generator_saturated: bool,
    /// The latencies of the load's workflows.
    pub workflows: Vec<&'a Distribution>,
}

impl Period<'_> {
    /// Whether a load generator has caused more than the brief pauses that no check counts as impact.
    pub fn is_disturbed_by(generator: GeneratorEffect) -> bool {
        match generator.reason {
            Uncertainty::SendLag { seconds } => seconds >= MIN_PAUSE,
            // The breakdown of the latency attributes this wait.
            Uncertainty::StreamWait | Uncertainty::CredentialWait => false,
            _ => true,
        }
    }

    fn workflow_times(&self, name: &str) -> TimeHistogram {
        let mut times = TimeHistogram::default();
        for workflow in &self.workflows {
            if workflow.label(NAME_LABEL) == Some(name) {
                times.add(&decode(&workflow.times).unwrap_or_default());
            }
        }
        times
    }
}

/// A workflow whose iterations became slower.
struct SlowWorkflow {
    baseline: TimeHistogram,
    measured: TimeHistogram,
    statistic: &'static str,
}

impl SlowWorkflow {
    /// Returns the workflow that slowed down by the largest factor.
    fn find(period: &Period<'_>, baseline: &Period<'_>) -> Option<Self> {
        let factor = |workflow: &Self| workflow.measured.mean() / workflow.baseline.mean();
        period
            .workflows
            .iter()
            .filter_map(|workflow| workflow.label(NAME_LABEL))
            .filter_map(|name| {
                Self::compare(baseline.workflow_times(name), period.workflow_times(name))
            })
            .max_by(|a, b| factor(a).total_cmp(&factor(b)))
    }

    fn compare(baseline: TimeHistogram, measured: TimeHistogram) -> Option<Self> {
        let now = |q| Some(measured.quantile(q)? as f64 / 1e9);
        let p99 = baseline.quantile(0.99)? as f64 / 1e9;
        let tail = tail_start(p99).min(p99 * WORKFLOW_TAIL_FACTOR + MIN_PAUSE);
        let statistic = if now(0.5)? >= tail {
            "p50"
        } else if now(1.0 - MIN_TAIL_RATIO)? >= tail || is_pause(now(0.99)?, p99) {
            "p99"
        } else {
            return None;
        };
        Some(Self {
            baseline,
            measured,
            statistic,
        })
    }
}

/// Returns the latency from which a request counts as being in the tail.
fn tail_start(baseline_p99: f64) -> f64 {
    (baseline_p99 * MIN_TAIL_FACTOR).max(baseline_p99 + MIN_TAIL_RISE)
}

fn is_pause(now: f64, before: f64) -> bool {
    now >= (before * 2.0).max(before + MIN_PAUSE)
}

/// Returns how much longer the work of the baseline would have taken at the measured mean latency.
fn added_ns(baseline: &TimeHistogram, measured: &TimeHistogram) -> f64 {
    (measured.mean() - baseline.mean()) * baseline.len() as f64
}

#[derive(Clone, Debug, Default)]
pub struct RequestStats {
    pub scheduled: u64,
    pub failed: u64,
    pub never_sent: u64,
    pub max_gap: Option<f64>,
    response_times: TimeHistogram,
}

impl RequestStats {
    fn from_load(load: &Load<'_>) -> Self {
        let never_sent = load.never_sent().round() as u64;
        let mut stats = Self {
            scheduled: never_sent,
            never_sent,
            max_gap: load.max_metric(metric::LONGEST_GAP),
            ..Self::default()
        };
        for (_, series) in &load.series {
            stats.scheduled += series.sent;
            stats.failed += series.failed;
            stats
                .response_times
                .add(&decode(&series.response_time).unwrap_or_default());
        }
        // A workflow can fail or remain unfinished although all its requests have an expected status.
        stats.failed = stats.failed.max(load.unsuccessful_iterations());
        // A request that was never sent would have waited behind all others.
        let slowest = stats.response_times.counts().last();
        let never_sent = slowest.map(|(bucket, _)| (bucket, never_sent));
        stats
            .response_times
            .add(&TimeHistogram::from_counts(never_sent));
        stats
    }

    /// Returns a quantile of the response time in seconds.
    pub fn quantile(&self, q: f64) -> Option<f64> {
        Some(self.response_times.quantile(q)? as f64 / 1e9)
    }

    /// Returns NaN without responses, so that every comparison with the quantile is false.
    fn quantile_or_nan(&self, q: f64) -> f64 {
        self.quantile(q).unwrap_or(f64::NAN)
    }

    fn error_ratio(&self) -> f64 {
        let scheduled = (self.scheduled as f64).max(1.0);
        let tolerated = (scheduled * MIN_NEVER_SENT_RATIO).max(MIN_NEVER_SENT);
        let never_sent = Some(self.never_sent as f64).filter(|count| *count > tolerated);
        (self.failed as f64 + never_sent.unwrap_or(0.0)) / scheduled
    }
}

#[derive(Debug)]
pub struct Impact {
    pub baseline: RequestStats,
    pub measured: RequestStats,
    /// The statistics that worsened, as the plugin interface names them. With `workflow`, the latencies of both periods are
    /// those of a workflow's iterations.
    pub worsened: Vec<&'static str>,
    /// False if the load generator may have caused the degradation, or may have hidden one.
    pub is_valid: bool,
}

impl Impact {
    pub fn new(period: &Period<'_>, baseline_period: &Period<'_>) -> Self {
        let mut measured = RequestStats::from_load(&period.load);
        let mut baseline = RequestStats::from_load(&baseline_period.load);
        let checks = [
            (
                "p50",
                has_worse_p50(period, baseline_period, &measured, &baseline),
            ),
            ("p99", has_worse_tail(period, &measured, &baseline)),
            ("errors", has_more_errors(&measured, &baseline)),
            ("gap", has_longer_gap(&measured, &baseline)),
        ];
        let worsened = checks.into_iter().filter(|(_, has_worsened)| *has_worsened);
        let mut worsened: Vec<_> = worsened.map(|(name, _)| name).collect();

        // A workflow that polls or retries can be slow although each of its requests is fast.
        let in_requests_ns = added_ns(&baseline.response_times, &measured.response_times);
        let workflow = SlowWorkflow::find(period, baseline_period).filter(|workflow| {
            worsened.is_empty()
                || in_requests_ns
                    < added_ns(&workflow.baseline, &workflow.measured) * MIN_REQUEST_SHARE
        });
        if let Some(workflow) = workflow {
            worsened.retain(|name| !["p50", "p99"].contains(name));
            worsened.extend([workflow.statistic, "workflow"]);
            baseline.response_times = workflow.baseline;
            measured.response_times = workflow.measured;
        }

        let lag =
            |period: &Period<'_>| period.load.max_metric(metric::SEND_LAG_MEAN).unwrap_or(0.0);
        let added = (measured.response_times.mean() - baseline.response_times.mean()) / 1e9;
        let is_valid = match worsened.as_slice() {
            [] => !period.is_generator_saturated && !baseline_period.is_generator_saturated,
            // Send lag does not make a request fail.
            _ if worsened.contains(&"errors") && measured.failed > 0 => true,
            _ => lag(period) - lag(baseline_period) < added.max(MIN_RISE) * MIN_GENERATOR_SHARE,
        };
        Self {
            baseline,
            measured,
            worsened,
            is_valid,
        }
    }
}

fn has_worse_p50(
    period: &Period<'_>,
    baseline_period: &Period<'_>,
    measured: &RequestStats,
    baseline: &RequestStats,
) -> bool {
    let (now, before) = (measured.quantile_or_nan(0.5), baseline.quantile_or_nan(0.5));
    let is_higher = P50_RISES
        .iter()
        .any(|(factor, rise)| now > (before * factor).max(before + rise));
    let usual_medians = without_stall(&baseline_period.medians, tail_start(before));
    let is_significant = mann_whitney_z(&usual_medians, &period.medians) > MIN_Z_SCORE;
    let is_in_tail = now >= tail_start(baseline.quantile_or_nan(0.99));
    is_higher && (is_significant || is_in_tail)
}

fn has_worse_tail(period: &Period<'_>, measured: &RequestStats, baseline: &RequestStats) -> bool {
    let (now, before) = (
        measured.quantile_or_nan(0.99),
        baseline.quantile_or_nan(0.99),
    );
    let tail = tail_start(before);
    let has_many_slow_requests = measured.quantile_or_nan(1.0 - MIN_TAIL_RATIO) >= tail;
    let tail_seconds = period.p99s.iter().filter(|p99| **p99 >= tail).count() as f64;
    let min_tail_seconds =
        (period.p99s.len() as f64 * MIN_TAIL_SECONDS_RATIO).max(MIN_TAIL_SECONDS);
    let is_recurring = now >= tail && tail_seconds >= min_tail_seconds;
    has_many_slow_requests || is_recurring || is_pause(now, before)
}

fn has_more_errors(measured: &RequestStats, baseline: &RequestStats) -> bool {
    measured.error_ratio() > (baseline.error_ratio() * 2.0).max(MIN_ERROR_RATIO)
        && has_significantly_more_errors(baseline, measured)
}

/// Compares the longest times without a response.
fn has_longer_gap(measured: &RequestStats, baseline: &RequestStats) -> bool {
    let gaps = measured.max_gap.zip(baseline.max_gap);
    gaps.is_some_and(|(now, before)| is_pause(now, before))
}

/// Omits the medians above `limit` if they are consecutive, so that a stall in the baseline cannot hide a slowdown.
fn without_stall(medians: &[f64], limit: f64) -> Vec<f64> {
    let stretches = medians.chunk_by(|a, b| (*a > limit) == (*b > limit));
    let is_one_stall = stretches
        .filter(|stretch| stretch.iter().any(|median| *median > limit))
        .count()
        == 1;
    let mut medians = medians.to_vec();
    medians.retain(|median| !is_one_stall || *median <= limit);
    medians
}

/// Uses the score test for two proportions.
fn has_significantly_more_errors(before: &RequestStats, after: &RequestStats) -> bool {
    let [n, m] = [before, after].map(|stats| (stats.scheduled as f64).max(1.0));
    let pooled = (before.error_ratio() * n + after.error_ratio() * m) / (n + m);
    let std_error = (pooled * (1.0 - pooled) * (1.0 / n + 1.0 / m)).sqrt();
    let rise = after.error_ratio() - before.error_ratio();
    let is_clear_rise = after.failed >= MIN_CLEAR_FAILURES && rise >= MIN_CLEAR_ERROR_RISE;
    rise > MIN_ERROR_Z_SCORE * std_error || is_clear_rise
}

/// Returns the z-score of the Mann-Whitney U test. It is positive if `after` tends to be larger than `before`.
fn mann_whitney_z(before: &[f64], after: &[f64]) -> f64 {
    let mut before = before.to_vec();
    before.sort_by(f64::total_cmp);
    let ranks = after.iter().map(|value| {
        let below = before.partition_point(|other| other < value);
        let up_to = before.partition_point(|other| other <= value);
        (below + up_to) as f64 / 2.0
    });
    let (n, m) = (before.len() as f64, after.len() as f64);
    let std_dev = (n * m * (n + m + 1.0) / 12.0).sqrt();
    (ranks.sum::<f64>() - n * m / 2.0) / std_dev.max(f64::MIN_POSITIVE)
}

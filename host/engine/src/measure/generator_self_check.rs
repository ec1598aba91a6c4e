//! The load generator's self-check: determines whether the metrics of a phase reflect the server or the load generator.
//!
//! A *shard* is a thread of the load generator. The *send lag* is the delay of a send that the shard itself causes. The
//! arrivals within one *tick* are sent together. The *feed* holds the requests that were prefetched from the generator plugin.

mod connection_waits;
mod socket_limits;
mod stream_wait;
mod uncounted_drops;

use std::time::Duration;

use serde::Serialize;

pub use self::connection_waits::check_credentials;
use super::busy_clients;
use crate::{
    config::{Pacing, PhaseConfig},
    histogram::TimeHistogram,
    names::code,
    phase_result::{EndReason, PhaseResult, counter},
    rate_limiter::variable_rate::{planned_arrivals, planned_time_ns},
};

/// Limits of the self-check.
pub(crate) mod limit {
    use std::time::Duration;

    /// Fraction of a core that a shard uses. Above this, the shard often waits for the CPU, and latencies include that
    /// wait.
    pub(super) const CPU_DEGRADED: f64 = 0.75;
    /// The core is saturated: a closed loop measures the load generator, and an open loop falls behind its rate.
    pub(super) const CPU_SATURATED: f64 = 0.95;
    /// Limit for the p99 send lag. An idle core achieves 200 µs at 10,000 req/s, so a higher lag means that other work
    /// ran on the shard's core.
    pub(super) const LAG_DEGRADED: Duration = Duration::from_millis(1);
    /// A p99 send lag that is as long as many API requests.
    pub(super) const LAG_SATURATED: Duration = Duration::from_millis(20);
    /// A send lag that is not scheduling noise, however few samples there are.
    pub(super) const LAG_PAUSED: Duration = Duration::from_secs(2);
    /// A shorter pause that still deserves a warning in a phase with few samples.
    pub(super) const LAG_NOTICEABLE: Duration = Duration::from_millis(500);
    /// Fraction of a latency that may be caused by the engine's own lag. A smaller fraction is within run-to-run
    /// variance.
    pub(super) const OVERHEAD_DEGRADED: f64 = 0.05;
    /// From this fraction, a latency reflects the load generator as much as the server.
    pub(super) const OVERHEAD_SATURATED: f64 = 0.5;
    /// Minimum wait for an idle client that is reported. Most API requests take less time.
    pub(super) const MIN_REPORTED_WAIT: Duration = Duration::from_millis(100);
    /// Requests sent later than this (or than one tick, if that is longer) count as late.
    pub(crate) const LATE: Duration = Duration::from_millis(1);
    /// If a smaller fraction of the requests waited for an idle client, the send lag percentiles are valid for the
    /// other requests.
    pub(super) const MIN_WAITED_RATIO: f64 = 0.01;
    /// Fraction of requests that were delayed because the source had no request ready.
    pub(super) const STARVED_DEGRADED: f64 = 0.01;
    /// Above this fraction, the source determined the rate instead of the configuration.
    pub(super) const STARVED_SATURATED: f64 = 0.25;
    /// Fraction of arrivals that were never sent.
    pub(super) const DROPPED_DEGRADED: f64 = 0.001;
    /// Above this fraction of dropped arrivals, the load is no longer the configured load.
    pub(super) const DROPPED_SATURATED: f64 = 0.10;
    /// Over a shorter window, CPU usage mostly reflects start-up cost.
    pub(super) const MIN_CPU_WINDOW: Duration = Duration::from_millis(500);
    /// Minimum number of samples for a meaningful p99.
    pub(super) const MIN_SAMPLES: u64 = 100;
    /// An open loop that sent less than this fraction of its planned requests missed its rate.
    pub(super) const MIN_RATE_RATIO: f64 = 0.98;
    /// An open loop also missed its rate if sending outlasted its schedule by this fraction, and by [`MIN_OVERRUN`].
    pub(super) const MAX_OVERRUN_RATIO: f64 = 0.1;
    /// A busy machine can cause a shorter overrun.
    pub(super) const MIN_OVERRUN: Duration = Duration::from_secs(2);
}

/// The status of the load generator, which determines how reliable the metrics are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum SelfCheckStatus {
    /// The load generator did not distort the metrics.
    #[serde(rename = "certified")]
    Ok,
    /// The load generator may have distorted the metrics; see the findings.
    #[serde(rename = "suspect")]
    Degraded,
    /// The metrics reflect the load generator instead of the server.
    #[serde(rename = "invalid")]
    Saturated,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Severity {
    /// Informational; does not affect the status.
    Note,
    /// Sets the status to [`SelfCheckStatus::Degraded`].
    Warning,
    /// Sets the status to [`SelfCheckStatus::Saturated`].
    Error,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    pub severity: Severity,
    /// One of the constants in [`code`].
    pub code: &'static str,
    /// A message with the measured value and the suggested fix.
    pub message: String,
}

/// The result of the load generator's self-check for one phase.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct SelfCheckResult {
    /// Derived from the most severe finding.
    #[serde(rename = "level")]
    pub status: SelfCheckStatus,
    pub findings: Vec<Finding>,
}

impl SelfCheckResult {
    #[must_use]
    pub fn new(findings: Vec<Finding>) -> Self {
        let status = match findings.iter().map(|finding| finding.severity).max() {
            Some(Severity::Error) => SelfCheckStatus::Saturated,
            Some(Severity::Warning) => SelfCheckStatus::Degraded,
            _ => SelfCheckStatus::Ok,
        };
        Self { status, findings }
    }
}

/// Evaluates a phase from the engine's measurements of itself. `tick` is [`crate::config::EngineConfig::tick`].
/// `exhausted_quota` is the CPU quota, in cores, that has throttled the process during the phase.
#[must_use]
pub fn self_check(
    result: &PhaseResult,
    phase: &PhaseConfig,
    tick: Duration,
    exhausted_quota: Option<f64>,
) -> SelfCheckResult {
    let mut findings = Vec::new();
    let send_lag = SendLag::new(result, tick);
    let quota_advice = exhausted_quota.map(quota_advice);
    let quota_advice = quota_advice.as_deref();
    check_cpu(
        result,
        phase,
        tick,
        send_lag.as_ref(),
        quota_advice,
        &mut findings,
    );
    findings.extend(match send_lag {
        Some(send_lag) => send_lag.finding(quota_advice),
        None => check_pause(result, quota_advice),
    });
    let stream_wait = stream_wait::check(result, phase);
    // More clients would only wait for the same streams.
    let lacks_streams = stream_wait
        .as_ref()
        .is_some_and(|finding| finding.severity > Severity::Note);
    findings.extend(stream_wait);
    findings.extend(connection_waits::check_dials(result));
    findings.extend(socket_limits::check(result));
    findings.extend(check_credentials(result));
    if !lacks_streams {
        check_clients(result, phase, &mut findings);
    }
    check_feed(result, &mut findings);
    check_dropped(result, phase, lacks_streams, &mut findings);
    findings.extend(uncounted_drops::check(result));
    check_rate(result, phase, &mut findings);
    check_end(result, &mut findings);
    check_abandoned(result, &mut findings);
    SelfCheckResult::new(findings)
}

/// Replaces the advice to use free cores, which do not help a throttled process.
fn quota_advice(cores: f64) -> String {
    let millicores = cores * 1e3;
    format!(
        "a cgroup CPU quota of {millicores:.0}m throttled it; raise the quota (in a pod, the CPU limit), or reduce the load"
    )
}

fn severity_for(value: f64, degraded: f64, saturated: f64) -> Option<Severity> {
    if value >= saturated {
        Some(Severity::Error)
    } else if value >= degraded {
        Some(Severity::Warning)
    } else {
        None
    }
}

/// The engine's send lag and its possible contribution to the measured latencies. Waits for an idle client are
/// excluded.
struct SendLag {
    /// The p99 as the report has it.
    measured_p99: Duration,
    /// The part of the p99 that exceeds one tick.
    p99: Duration,
    /// The largest fraction of a measured latency that may be caused by the engine's own lag.
    overhead: f64,
}

impl SendLag {
    /// Returns `None` if there are too few samples, unless they show a pause of the load generator.
    fn new(result: &PhaseResult, tick: Duration) -> Option<Self> {
        let lag = sum(result.shards.iter().map(|shard| &shard.send_lag));
        let was_paused = Duration::from_nanos(lag.max()) >= limit::LAG_PAUSED;
        let min_samples = if was_paused {
            lag.len().min(limit::MIN_SAMPLES)
        } else {
            limit::MIN_SAMPLES
        };
        let has_enough_samples = |histogram: &&TimeHistogram| histogram.len() >= min_samples;
        let lag = Some(&lag).filter(has_enough_samples)?;
        let measured_at = |q| Duration::from_nanos(lag.quantile(q).unwrap_or_default());
        // Ticks delay requests by design, so up to one tick does not count as lag.
        let lag_at = |q| measured_at(q).saturating_sub(tick);
        let per_series = result.series.iter().map(|series| &series.service_time);
        let overall = sum(per_series.clone());
        let overheads = per_series
            .chain([&overall])
            .filter(has_enough_samples)
            .flat_map(|histogram| {
                [0.5, 0.75, 0.9, 0.95, 0.99]
                    .into_iter()
                    .filter_map(move |q| {
                        let latency = Duration::from_nanos(histogram.quantile(q)?);
                        // Counted twice: an engine that sends late also reads responses late by the same amount.
                        Some(2.0 * lag_at(q).as_secs_f64() / latency.as_secs_f64().max(1e-9))
                    })
            });
        Some(Self {
            measured_p99: measured_at(0.99),
            p99: lag_at(0.99),
            // Without enough latencies to compare with, assume that the lag accounts for the whole latency.
            overhead: overheads.reduce(f64::max).unwrap_or(1.0),
        })
    }

    fn finding(&self, quota_advice: Option<&str>) -> Option<Finding> {
        let severity =
            if self.p99 >= limit::LAG_SATURATED && self.overhead >= limit::OVERHEAD_SATURATED {
                Severity::Error
            } else if self.p99 >= limit::LAG_DEGRADED && self.overhead >= limit::OVERHEAD_DEGRADED {
                Severity::Warning
            } else {
                return None;
            };
        Some(Finding {
            severity,
            code: code::SELF_CHECK_SEND_LAG,
            message: format!(
                "the load generator sent requests late (send lag p99 {:.1} ms) because {}",
                self.measured_p99.as_secs_f64() * 1e3,
                quota_advice.unwrap_or(
                    "its machine is too busy; free one CPU core per thread, or lower the rate"
                )
            ),
        })
    }
}

/// Reports a pause in a phase that has too few samples for the percentiles of its send lag.
fn check_pause(result: &PhaseResult, quota_advice: Option<&str>) -> Option<Finding> {
    let max_lag = result.shards.iter().map(|shard| shard.send_lag.max()).max();
    let max_lag = Duration::from_nanos(max_lag?);
    (max_lag >= limit::LAG_NOTICEABLE).then(|| Finding {
        severity: Severity::Warning,
        code: code::SELF_CHECK_SEND_LAG,
        message: format!(
            "the load generator sent a request {max_lag:.1?} late because {}",
            quota_advice.unwrap_or("it was paused; free one CPU core per thread")
        ),
    })
}

fn sum<'a>(histograms: impl Iterator<Item = &'a TimeHistogram>) -> TimeHistogram {
    let mut sum = TimeHistogram::default();
    histograms.for_each(|histogram| sum.add(histogram));
    sum
}

fn check_cpu(
    result: &PhaseResult,
    phase: &PhaseConfig,
    tick: Duration,
    send_lag: Option<&SendLag>,
    quota_advice: Option<&str>,
    findings: &mut Vec<Finding>,
) {
    // In an open loop with idle clients, the send lag shows exactly how much a busy core distorted the latencies, so
    // the lag replaces CPU usage as the criterion.
    let is_open_loop = phase.pacing != Pacing::ClosedLoop || result.is_replay;
    let max_client_wait = result
        .shards
        .iter()
        .map(|shard| shard.max_client_wait)
        .max();
    let had_idle_clients = max_client_wait < Some(limit::MIN_REPORTED_WAIT)
        && count(result, counter::DROPPED) == 0
        || client_wait_ratio(result, tick) < limit::MIN_WAITED_RATIO;
    // From here on, `None` means that the CPU usage alone decides.
    let send_lag = send_lag.filter(|_| is_open_loop && had_idle_clients);
    if send_lag.is_some_and(|send_lag| send_lag.overhead < limit::OVERHEAD_DEGRADED) {
        return;
    }
    for shard in &result.shards {
        if shard.sending < limit::MIN_CPU_WINDOW {
            continue;
        }
        let share = |time: Duration| time.as_secs_f64() / shard.sending.as_secs_f64();
        let (used, waiting) = (share(shard.sending_cpu), share(shard.sending_cpu_wait));
        if let Some(severity) =
            severity_for(used + waiting, limit::CPU_DEGRADED, limit::CPU_SATURATED)
        {
            findings.push(Finding {
                severity: match send_lag {
                    Some(send_lag) if send_lag.overhead < limit::OVERHEAD_SATURATED => Severity::Warning,
                    _ => severity,
                },
                code: code::SELF_CHECK_SHARD_CPU,
                message: format!(
                    "load generator thread {} used {:.0}% of a core and waited for a CPU {:.0}% of the time, so it may have been \
                     the bottleneck; {}",
                    shard.shard,
                    used * 100.0,
                    waiting * 100.0,
                    quota_advice.unwrap_or("raise --shards if cores are free, add machines, or reduce the load")
                ),
            });
        }
    }
}

/// The fraction of requests that were late or dropped because no client was idle at their scheduled time. Excludes the
/// engine's own lag.
fn client_wait_ratio(result: &PhaseResult, tick: Duration) -> f64 {
    let lagged = count_lagged(result, tick.max(limit::LATE));
    let waited = count(result, counter::LATE).saturating_sub(lagged);
    ratio(
        waited + count(result, counter::DROPPED),
        count(result, counter::SCHEDULED),
    )
}

/// The number of requests whose send lag exceeds `min_lag`.
fn count_lagged(result: &PhaseResult, min_lag: Duration) -> u64 {
    let lags = result
        .shards
        .iter()
        .flat_map(|shard| shard.send_lag.counts());
    lags.filter(|(lag, _)| Duration::from_nanos(lag.highest()) > min_lag)
        .map(|(_, count)| count)
        .sum()
}

fn check_clients(result: &PhaseResult, phase: &PhaseConfig, findings: &mut Vec<Finding>) {
    let max_wait = result
        .shards
        .iter()
        .map(|shard| shard.max_client_wait)
        .max();
    let Some(max_wait) = max_wait.filter(|max_wait| *max_wait >= limit::MIN_REPORTED_WAIT) else {
        return;
    };
    findings.push(Finding {
        severity: Severity::Note,
        code: code::SELF_CHECK_CLIENTS_BUSY,
        message: format!(
            "requests waited up to {max_wait:.1?} for a client, which counts as response time: {}",
            busy_clients::explain(result, phase)
        ),
    });
}

fn ratio(part: u64, total: u64) -> f64 {
    if total == 0 {
        0.0
    } else {
        part as f64 / total as f64
    }
}

fn count(result: &PhaseResult, name: &str) -> u64 {
    result.counters.get(name).copied().unwrap_or_default()
}

/// The arrivals that were sent: a workflow counts once, however many steps it has.
fn iterations(result: &PhaseResult) -> u64 {
    count(result, counter::SENT).saturating_sub(count(result, counter::FOLLOW_UP_STEPS))
}

fn check_feed(result: &PhaseResult, findings: &mut Vec<Finding>) {
    // The burst after a pause of the load generator exhausts the prefetched requests of any generator.
    let starved = count(result, counter::FEED_STARVED)
        .saturating_sub(count_lagged(result, limit::LAG_SATURATED));
    // An arrival may be counted as starved without being sent, so the share is capped at 1.
    let share = ratio(starved, iterations(result).max(starved));
    if let Some(severity) = severity_for(share, limit::STARVED_DEGRADED, limit::STARVED_SATURATED) {
        // A generator that provides its own arrival times is limited to one shard.
        let or_shards = if result.is_replay {
            ""
        } else {
            "more threads (--shards) or "
        };
        findings.push(Finding {
            severity,
            code: code::SELF_CHECK_FEED_STARVED,
            message: format!(
                "the generator plugin had no request ready for {starved} of the scheduled requests ({:.1}%) because the plugin is too \
                 slow or waits for responses; use {or_shards}a faster generator",
                share * 100.0
            ),
        });
    }
}

fn check_dropped(
    result: &PhaseResult,
    phase: &PhaseConfig,
    lacks_streams: bool,
    findings: &mut Vec<Finding>,
) {
    if phase.pacing == Pacing::ClosedLoop && !result.is_replay {
        findings.push(Finding {
            severity: Severity::Note,
            code: code::SELF_CHECK_CLOSED_LOOP,
            message: "closed loop: latency is subject to coordinated omission; set a rate for open-loop load".to_owned(),
        });
        return;
    }
    let dropped = count(result, counter::DROPPED);
    let share = ratio(dropped, count(result, counter::SCHEDULED));
    let severity = if matches!(
        result.end_reason,
        EndReason::Interrupted | EndReason::Unreachable(_)
    ) {
        None
    } else {
        severity_for(share, limit::DROPPED_DEGRADED, limit::DROPPED_SATURATED)
    };
    if let Some(severity) = severity {
        let reason = if has_failed_dials(result) {
            "the server was temporarily unreachable (see the connection errors); busy clients may also have contributed"
        } else if lacks_streams {
            "clients were waiting for HTTP/2 streams; raise --conns, or lower the rate"
        } else {
            &busy_clients::explain(result, phase)
        };
        findings.push(Finding {
            severity,
            code: code::SELF_CHECK_DROPPED,
            message: format!(
                "{dropped} of the scheduled requests ({:.1}%) were never sent: {reason}",
                share * 100.0
            ),
        });
    }
}

/// Returns true if dialling the server failed. A lost connection alone does not count, because it is reopened
/// immediately.
fn has_failed_dials(result: &PhaseResult) -> bool {
    let mut errors = result.series.iter().flat_map(|series| series.errors.keys());
    errors.any(|key| super::failure_classification::is_dial_failure(key))
}

/// Finds the missed rates that the count of dropped requests does not show.
fn check_rate(result: &PhaseResult, phase: &PhaseConfig, findings: &mut Vec<Finding>) {
    // A load of held watches has no more arrivals once all of them have started.
    let held_watches = result.shards.iter().map(|shard| shard.held_watches.started);
    let held_watches: u64 = held_watches.sum();
    if result.end_reason != EndReason::Completed
        || result.is_replay
        || held_watches > 0 && held_watches == iterations(result)
        || count(result, counter::DROPPED) > 0
    {
        return;
    }
    let message = describe_early_end(result, phase).or_else(|| describe_overrun(result, phase));
    findings.extend(message.map(|message| Finding {
        severity: Severity::Warning,
        code: code::SELF_CHECK_RATE_MISSED,
        message,
    }));
}

fn describe_early_end(result: &PhaseResult, phase: &PhaseConfig) -> Option<String> {
    let expected = planned_arrivals(phase)?.min(phase.total.unwrap_or(u64::MAX));
    let sent = iterations(result);
    // With fewer than ten requests, a single missing request would trigger the finding.
    (expected >= 10 && ratio(sent, expected) < limit::MIN_RATE_RATIO).then(|| {
        format!(
            "only {sent} of {expected} requests were sent, because the generator plugin finished early; shorten the duration, or set a total"
        )
    })
}

/// A load with a total sends its whole backlog, however long that takes. A pause of the load generator does not count.
fn describe_overrun(result: &PhaseResult, phase: &PhaseConfig) -> Option<String> {
    let planned = Duration::from_nanos(planned_time_ns(phase, iterations(result))?);
    let sending = result.shards.iter().map(|shard| shard.sending).max()?;
    let lags = result
        .shards
        .iter()
        .flat_map(|shard| shard.send_lag.counts());
    let pause = Duration::from_nanos(lags.map(|(lag, _)| lag.highest()).max().unwrap_or(0));
    let overrun = sending.checked_sub(planned + pause)?;
    (overrun > planned.mul_f64(limit::MAX_OVERRUN_RATIO).max(limit::MIN_OVERRUN)).then(|| {
        format!(
            "sending took {sending:.1?} instead of {planned:.1?}; remove or raise a fixed --client, lower the rate, or set the rate to 0 for a closed loop"
        )
    })
}

fn check_end(result: &PhaseResult, findings: &mut Vec<Finding>) {
    match &result.end_reason {
        // Neither case indicates that the load generator was too slow.
        EndReason::Completed | EndReason::Unreachable(_) => {}
        EndReason::Interrupted => findings.push(Finding {
            severity: Severity::Note,
            code: code::SELF_CHECK_INTERRUPTED,
            message:
                "the phase was interrupted; the metrics cover only the requests sent until then"
                    .to_owned(),
        }),
        EndReason::Failed(error) => findings.push(Finding {
            severity: Severity::Error,
            code: code::SELF_CHECK_SOURCE_FAILED,
            message: format!("the phase ended early: {}", error.message),
        }),
    }
    let sent = count(result, counter::SENT);
    if sent > 0 && result.series.iter().all(|series| series.succeeded == 0) {
        findings.push(Finding {
            severity: Severity::Error,
            code: code::SELF_CHECK_NO_SUCCESS,
            message: format!(
                "no request succeeded ({sent} sent), so no latency was measured; see the errors of each request type"
            ),
        });
    }
}

fn check_abandoned(result: &PhaseResult, findings: &mut Vec<Finding>) {
    let abandoned = count(result, counter::ABANDONED);
    if abandoned > 0 {
        // An interrupt shortens the drain period regardless of `--drain`, so do not suggest that flag.
        let advice = match result.end_reason {
            EndReason::Interrupted => "",
            _ => "; raise --drain to wait longer",
        };
        findings.push(Finding {
            severity: Severity::Note,
            code: code::SELF_CHECK_GIVEN_UP,
            message: format!(
                "requests still in flight at the end of the load were abandoned ({abandoned} in total); they count as failures, \
                 and their response time is the time until they were abandoned{advice}"
            ),
        });
    }
}

#[cfg(test)]
mod tests;

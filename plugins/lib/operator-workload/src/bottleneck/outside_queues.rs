//! Finds the cause if the objects wait while the work queues are idle. An item that waits for a retry is in no queue.

use kperf_text::seconds;
use run_result::controller_bottleneck::{Cause, Causes};

use super::{ControllerResults, Delay, Diagnosis, MIN_CAUSE_SHARE, NEGLIGIBLE_SHARE};
use crate::activity::Queue;

/// Watch events alone can take this long.
const MIN_DELAY_SECONDS: f64 = 0.25;
/// client-go's default backoff starts at this delay, and doubles with each failure.
const BASE_BACKOFF_SECONDS: f64 = 0.005;
/// The unluckiest object may fail this many times more often than expected.
const UNLUCKY_FAILURES: f64 = 5.0;
/// Random failures delay a few objects at least this many times longer than the median object.
const MIN_TAIL_FACTOR: f64 = 10.0;
/// No client has a lower rate limit.
const MIN_QPS: f64 = 1.0;

pub(super) fn diagnose(period: &ControllerResults) -> Option<Diagnosis> {
    let (activity, delay) = (&period.activity, &period.delay);
    let queues = || activity.selected_queues();
    let own_seconds = queues().map(Queue::total_seconds).sum::<f64>() / activity.objects;
    let hangs = |queue: &Queue| queue.unfinished_seconds >= MIN_CAUSE_SHARE * delay.max;
    let is_idle = own_seconds < MIN_CAUSE_SHARE * delay.per_object
        && !queues().any(|queue| period.has_backlog(queue) || hangs(queue));
    if !is_idle || queues().next().is_none() || delay.max < MIN_DELAY_SECONDS {
        return None;
    }
    let failures = queues().map(|queue| period.failures(queue)).sum::<f64>() / activity.objects;
    let mut evidence = format!(
        "an object waited for {}, of which it spent only {} in queues and reconciles",
        seconds(delay.per_object),
        seconds(own_seconds)
    );
    let has_failures = failures >= NEGLIGIBLE_SHARE;
    evidence
        .extend(has_failures.then(|| format!(", and {failures:.1} reconciles per object failed")));
    let candidates = [
        (Cause::RateLimit, may_be_rate_limit(period)),
        (Cause::Retries, has_failures),
        (Cause::Cpu, period.is_at_cpu_limit()),
        (Cause::Idle, true),
    ];
    let candidates = candidates
        .into_iter()
        .filter(|(_, is_possible)| *is_possible);
    let causes = match Vec::from_iter(candidates.map(|(cause, _)| cause)) {
        _ if backoff_explains(delay, failures, activity.objects) => Causes::Decided(Cause::Retries),
        // A queue with one item, such as a parent of all objects, is busy without a backlog.
        only if only == [Cause::Idle] && !queues().any(|queue| period.is_busy(queue)) => {
            Causes::Decided(Cause::Idle)
        }
        // The goal is probably wrong, and the message about the unfinished objects shows why.
        several if several.len() > 1 && delay.has_unreached_goal => return None,
        candidates => Causes::Candidates(candidates),
    };
    Some(Diagnosis::new(causes, "", evidence).unless_starved(period))
}

/// Conflicts are common, and mostly harmless. They count only if the default backoff fits the latencies.
fn backoff_explains(delay: &Delay, failures_per_object: f64, objects: f64) -> bool {
    let backoff = |failures: f64| BASE_BACKOFF_SECONDS * failures.exp2();
    let failure_probability = failures_per_object / (1.0 + failures_per_object);
    let longest_streak = objects.ln() / -failure_probability.ln();
    let explains_mean = backoff(failures_per_object) >= MIN_CAUSE_SHARE * delay.mean;
    let explains_tail = delay.max >= MIN_TAIL_FACTOR * delay.median
        && backoff(longest_streak + UNLUCKY_FAILURES) >= delay.max;
    failures_per_object >= 1.0 && (explains_mean || explains_tail)
}

/// A loop outside the queues, such as a scheduler, may wait for the rate limiter. Its backlog would delay later objects more.
fn may_be_rate_limit(period: &ControllerResults) -> bool {
    let (activity, delay) = (&period.activity, &period.delay);
    let is_uniform = delay.min >= MIN_CAUSE_SHARE * delay.median && delay.max <= 2.0 * delay.median;
    match activity.limiter_seconds {
        Some(seconds) => seconds >= NEGLIGIBLE_SHARE * activity.seconds,
        None => {
            !is_uniform
                && (activity.requests).is_none_or(|count| count >= MIN_QPS * activity.seconds)
        }
    }
}

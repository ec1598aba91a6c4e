//! Finds the cause if the objects wait in a work queue, or in its reconciles.
//!
//! Workers that wait for a rate limiter are as busy as workers that wait for an external call. So the time in reconciles is split
//! into the rate limiter, the API server, the CPU and a rest. Only a rate limit makes that rest grow with the load.

use kperf_text::seconds;
use run_result::controller_bottleneck::{Cause, Causes};

use super::{
    ControllerResults, Diagnosis, MIN_CAUSE_SHARE, NEGLIGIBLE_SHARE, SLOW_REQUEST_SECONDS,
};
use crate::activity::{ApiTime, Queue};

/// Without a backlog, the reconciles of an object are a problem only if they take this long.
const SLOW_WORK_SECONDS: f64 = 0.25;
/// A request that takes no longer is an ordinary round trip, which more workers can overlap.
const FAST_REQUEST_SECONDS: f64 = 0.03;
/// The process also uses CPU time outside its reconciles, so this share is higher than that of the other causes.
const MIN_CPU_SHARE: f64 = 2.0 / 3.0;
/// A healthy controller, such as that of Deployments, has conflicts in up to a quarter of its reconciles.
const MAX_HARMLESS_FAILURE_SHARE: f64 = 1.0 / 3.0;
/// Few containers have a lower CPU limit.
const MIN_LIMIT_CORES: f64 = 0.08;
/// The work per object is constant if the load raises it by no more than this factor.
const MAX_CONSTANT_FACTOR: f64 = 1.2;
const MIN_GROWTH_FACTOR: f64 = 2.0;

/// The reconciles of one queue. The times of the rate limiter, the API server and the CPU are those of the whole process.
struct Reconciles<'a> {
    period: &'a ControllerResults,
    queue: &'a Queue,
    /// The work per object in a lighter period, in seconds.
    lighter_work: Option<f64>,
}

pub(super) fn diagnose(
    period: &ControllerResults,
    queue: &Queue,
    lighter: Option<&ControllerResults>,
) -> Option<Diagnosis> {
    let lighter_work = lighter.and_then(|lighter| {
        let queue = lighter
            .queue(&queue.name)
            .filter(|queue| !lighter.has_backlog(queue))?;
        (!lighter.is_starved()).then(|| queue.work_seconds / lighter.activity.objects)
    });
    let reconciles = Reconciles {
        period,
        queue,
        lighter_work,
    };
    if !period.has_backlog(queue) && reconciles.work_per_object() < SLOW_WORK_SECONDS {
        return None;
    }
    let diagnosis = |causes| Diagnosis {
        has_backlog: period.has_backlog(queue),
        has_limiter_metric: period.activity.limiter_seconds.is_some(),
        ..Diagnosis::new(causes, &queue.name, reconciles.describe())
    };
    match reconciles.measured_cause() {
        Some(cause) => Some(diagnosis(Causes::Decided(cause))),
        None => Some(diagnosis(reconciles.inferred_causes()?).unless_starved(period)),
    }
}

impl Reconciles<'_> {
    /// Returns a cause that the controller's own counters prove, even on a starved machine.
    fn measured_cause(&self) -> Option<Cause> {
        let period = self.period;
        let activity = &period.activity;
        let is_cpu_bound = self.min_share(activity.cpu_seconds) >= MIN_CPU_SHARE
            && self
                .exact_api_time()
                .is_none_or(|api| self.max_share(api.seconds) < MIN_CAUSE_SHARE);
        if self.min_share(activity.limiter_seconds) >= MIN_CAUSE_SHARE {
            Some(Cause::RateLimit)
        } else {
            let has_api_time = self.exact_api_time().is_some() || self.is_cpu_heavy();
            (period.is_at_cpu_limit() || is_cpu_bound && has_api_time).then_some(Cause::Cpu)
        }
    }

    fn inferred_causes(&self) -> Option<Causes> {
        let is_api_bound = self.exact_api_time().is_some_and(|api| {
            self.min_share(Some(api.seconds)) >= MIN_CAUSE_SHARE
                && api.per_request() >= SLOW_REQUEST_SECONDS
        });
        if is_api_bound {
            return Some(Causes::Decided(Cause::ApiServer));
        }
        // A slow server or machine also causes conflicts, because the controller's cache lags.
        let failed_share = self.period.failures(self.queue) / self.queue.reconciles;
        if failed_share >= MIN_CAUSE_SHARE {
            return Some(Causes::Decided(Cause::Retries));
        }
        let has_grown = self
            .growth()
            .is_some_and(|factor| factor >= MIN_GROWTH_FACTOR);
        let has_backlog = self.period.has_backlog(self.queue);
        let candidates = [
            (Cause::Workers, has_backlog && !has_grown),
            (Cause::RateLimit, self.may_be_rate_limit()),
            (Cause::Retries, failed_share > MAX_HARMLESS_FAILURE_SHARE),
            (Cause::Cpu, self.may_be_cpu()),
            (Cause::ApiServer, self.may_be_api_server()),
        ];
        let candidates = candidates
            .into_iter()
            .filter(|(_, is_possible)| *is_possible);
        let candidates = Vec::from_iter(candidates.map(|(cause, _)| cause));
        match candidates[..] {
            [Cause::Workers] => Some(Causes::Decided(Cause::Workers)),
            [Cause::RateLimit] if has_grown => Some(Causes::Decided(Cause::RateLimit)),
            // The workers contend for something else, such as a lock, so more of them may not help.
            [] => has_backlog.then(|| Causes::Candidates(vec![Cause::Workers])),
            _ => Some(Causes::Candidates(candidates)),
        }
    }

    fn may_be_rate_limit(&self) -> bool {
        let activity = &self.period.activity;
        let api_seconds = self.exact_api_time().map_or(0.0, |api| api.seconds);
        match activity.limiter_seconds {
            Some(seconds) => self.max_share(seconds) >= NEGLIGIBLE_SHARE,
            None if self.is_constant() || activity.requests == Some(0.0) => false,
            None => self.max_share(activity.work_seconds() - api_seconds) >= MIN_CAUSE_SHARE,
        }
    }

    fn may_be_cpu(&self) -> bool {
        let activity = &self.period.activity;
        let Some(cpu_seconds) = activity.cpu_seconds else {
            return !self.is_constant();
        };
        // A throttled process waits like one with a rate limit.
        let min_cores = match activity.may_have_cpu_limit {
            true => Some(MIN_LIMIT_CORES),
            false => activity.cores.map(|cores| NEGLIGIBLE_SHARE * cores),
        };
        let may_be_throttled = !self.is_constant()
            && min_cores.is_some_and(|cores| cpu_seconds / activity.seconds >= cores);
        let api_seconds = self.exact_api_time().map_or(0.0, |api| api.seconds);
        let work_seconds = activity.work_seconds();
        may_be_throttled
            || cpu_seconds.min(work_seconds - api_seconds) >= MIN_CAUSE_SHARE * work_seconds
    }

    fn may_be_api_server(&self) -> bool {
        let is_slow = |api: ApiTime| {
            self.max_share(api.seconds) >= NEGLIGIBLE_SHARE
                && api.per_request() > FAST_REQUEST_SECONDS
        };
        match self.period.activity.api_time {
            Some(api) if !api.is_upper_bound => is_slow(api),
            bound => !self.is_constant() && bound.is_none_or(is_slow),
        }
    }

    /// True if the process has used more CPU time per request than a round trip takes.
    fn is_cpu_heavy(&self) -> bool {
        let activity = &self.period.activity;
        let figures = activity.cpu_seconds.zip(activity.requests);
        figures.is_some_and(|(cpu, requests)| cpu > FAST_REQUEST_SECONDS * requests)
    }

    fn exact_api_time(&self) -> Option<ApiTime> {
        self.period
            .activity
            .api_time
            .filter(|api| !api.is_upper_bound)
    }

    /// The share of this queue's work that a time of the process accounts for, if the other queues have spent as much of it as they could.
    fn min_share(&self, seconds: Option<f64>) -> f64 {
        let other_queues = self.period.activity.work_seconds() - self.queue.work_seconds;
        self.max_share(seconds.unwrap_or(0.0) - other_queues)
    }

    fn max_share(&self, seconds: f64) -> f64 {
        seconds / self.queue.work_seconds
    }

    fn work_per_object(&self) -> f64 {
        self.queue.work_seconds / self.period.activity.objects
    }

    fn growth(&self) -> Option<f64> {
        Some(self.work_per_object() / self.lighter_work?)
    }

    fn is_constant(&self) -> bool {
        self.growth()
            .is_some_and(|factor| factor <= MAX_CONSTANT_FACTOR)
    }

    fn describe(&self) -> String {
        let (activity, queue) = (&self.period.activity, self.queue);
        let mut work = format!(
            "an object's reconciles took {}",
            seconds(self.work_per_object())
        );
        work.extend(
            (self.lighter_work).map(|lighter| format!(" ({} at a lighter load)", seconds(lighter))),
        );
        let failed_share = self.period.failures(queue) / queue.reconciles;
        let limiter = activity.limiter_seconds.zip(activity.requests);
        let facts = [
            Some(format!(
                "items were queued for {}",
                seconds(queue.mean_wait())
            )),
            Some(work),
            (failed_share >= NEGLIGIBLE_SHARE)
                .then(|| format!("{:.0}% of the reconciles failed", failed_share * 100.0)),
            limiter.map(|(wait, requests)| {
                format!(
                    "the rate limiter delayed a request by {}",
                    seconds(wait / requests.max(1.0))
                )
            }),
            activity.api_time.map(|api| {
                let bound = if api.is_upper_bound { "at most " } else { "" };
                format!(
                    "the API server took {bound}{} per request",
                    seconds(api.per_request())
                )
            }),
            (activity.used_cores()).map(|cores| format!("the process used {cores:.2} cores")),
        ];
        Vec::from_iter(facts.into_iter().flatten()).join(", ")
    }
}

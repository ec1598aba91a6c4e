//! Scrapes the controller's metrics endpoint during a measurement, and reports what the measurement cost it.
//!
//! A metric that the endpoint does not expose is absent from the report, and a warning names it.

mod endpoint;
mod sample_times;
mod totals;

use kperf_sdk::benchmark::{cluster::Call, prelude::*};
use workload::retry_call;

pub(crate) use endpoint::Endpoint;
use sample_times::SampleTimes;
use totals::{Totals, source};

use crate::names::{code, metric};

/// A controller counts a request or a reconcile only after the write that ends the measurement.
const SETTLE_MS: u64 = 200;
/// The first sample is early, so that a short measurement has a sample too.
const FIRST_SAMPLE_MS: u64 = 100;
const MAX_LISTED_NAMES: usize = 20;

pub(crate) struct Scraper<'a> {
    endpoint: &'a Endpoint,
    periodic: Call,
    totals: Totals,
    sample_times: SampleTimes,
    /// The messages of the scrapes that failed.
    failures: Vec<String>,
}

impl<'a> Scraper<'a> {
    /// Scrapes the baseline, and continues to scrape in the background. `run_start_unix_us` is the origin of the run's clock.
    pub(crate) fn start(endpoint: &'a Endpoint, run_start_unix_us: u64) -> Result<Self, Failure> {
        let baseline = retry_call(|times| endpoint.call(times)).map_err(|failure| {
            let message = format!(
                "cannot scrape the controller's metrics from {endpoint}: {}",
                failure.message
            );
            Failure::new(failure.code, message)
        })?;
        let start_seconds = run_start_unix_us as f64 / 1e6 + baseline.begin_ns as f64 / 1e9;
        let mut totals = Totals::new(endpoint.controller.clone(), start_seconds);
        totals.add_scrape(&String::from_utf8_lossy(&baseline.body));
        let times = cluster::CallTimes {
            after_ms: FIRST_SAMPLE_MS,
            every_ms: endpoint.interval_ms,
        };
        Ok(Self {
            endpoint,
            periodic: endpoint.call(times)?,
            totals,
            sample_times: SampleTimes::new(baseline.end_ns),
            failures: Vec::new(),
        })
    }

    /// Processes the scrapes that have completed.
    pub(crate) fn process_replies(&mut self) -> Result<(), Failure> {
        while let Some(reply) = self.periodic.next(0).transpose() {
            self.add_reply(reply)?;
        }
        Ok(())
    }

    /// Returns whether the scrape succeeded.
    fn add_reply(&mut self, reply: Result<cluster::Reply, Failure>) -> Result<bool, Failure> {
        match reply {
            Ok(reply) => {
                self.sample_times.add(reply.end_ns);
                self.totals
                    .add_scrape(&String::from_utf8_lossy(&reply.body));
                Ok(true)
            }
            Err(failure) if matches!(&*failure.code, "interrupted" | "closed") => Err(failure),
            Err(failure) => {
                self.failures.push(failure.message);
                Ok(false)
            }
        }
    }

    /// Returns whether the scrape succeeded.
    fn scrape_last(&mut self) -> Result<bool, Failure> {
        run::sleep(SETTLE_MS)?;
        self.process_replies()?;
        self.add_reply(retry_call(|times| self.endpoint.call(times)))
    }

    /// Scrapes once more, and reports the metrics of a measurement with this many objects. `None` stands for a measurement
    /// that ended early, which has the totals so far and no values per object.
    pub(crate) fn finish(mut self, objects: Option<u64>, labels: &[Label]) -> Result<(), Failure> {
        let last_scrape = objects.map_or(Ok(true), |_| self.scrape_last());
        let is_complete = !matches!(last_scrape, Ok(false));
        let warn = |message: &str| findings::warning(code::CONTROLLER_METRICS, message);
        if let Some(reason) = self.failures.last() {
            let failed = kperf_text::count(self.failures.len(), "scrape");
            let effect = if is_complete {
                "peaks may be too low"
            } else {
                "the metrics are omitted"
            };
            warn(&format!(
                "{failed} of the controller's metrics failed, so {effect}: {reason}"
            ));
        }
        if self.totals.has_several_processes {
            warn(
                "the scrapes reached several processes, so the controller's metrics are omitted; scrape the leader with `metrics.pod`",
            );
        } else if self.totals.has_standby() {
            warn(
                "the scrapes reached a standby replica (leader_election_master_status is 0), so the controller's metrics are omitted; scrape the leader with `metrics.pod`",
            );
        } else if is_complete {
            if self.totals.has_reset {
                warn(
                    "the controller restarted during the measurement; its counters lack the time between the last scrape and the restart",
                );
            }
            self.report(objects.filter(|_| last_scrape.is_ok()), labels);
            self.describe_missing()
                .iter()
                .for_each(|message| warn(message));
        }
        last_scrape.map(drop)
    }

    fn report(&self, objects: Option<u64>, labels: &[Label]) {
        let increase = |name| self.totals.increase(name);
        let per_object = |name| Some(increase(name)? / objects? as f64);
        let queue_wait = increase(source::QUEUE_WAIT_SUM).zip(increase(source::QUEUE_WAIT_COUNT));
        let has_gap = objects.is_none() || self.sample_times.has_gap(self.endpoint.interval_ms);
        for (name, value, unit) in [
            (metric::CONTROLLER_CPU, increase(source::CPU), "seconds"),
            (
                metric::CONTROLLER_CPU_PER_OBJECT,
                per_object(source::CPU),
                "seconds",
            ),
            (
                metric::CONTROLLER_PEAK_MEMORY,
                self.totals.peak(source::MEMORY),
                "bytes",
            ),
            (
                metric::CONTROLLER_PEAK_QUEUE_DEPTH,
                self.totals.peak(source::QUEUE_DEPTH),
                "count",
            ),
            (
                metric::CONTROLLER_QUEUE_WAIT,
                queue_wait.map(|(sum, count)| sum / count),
                "seconds",
            ),
            (
                metric::CONTROLLER_QUEUE_RETRIES,
                increase(source::QUEUE_RETRIES),
                "count",
            ),
            (
                metric::CONTROLLER_RECONCILES,
                increase(source::RECONCILES),
                "count",
            ),
            (
                metric::CONTROLLER_RECONCILE_ERRORS,
                increase(source::RECONCILE_ERRORS),
                "count",
            ),
            (
                metric::CONTROLLER_REQUESTS_PER_OBJECT,
                per_object(source::REQUESTS),
                "requests",
            ),
        ] {
            if let Some(value) = value.filter(|value| value.is_finite()) {
                let mut labels = labels.to_vec();
                if has_gap && name.starts_with("controller_peak_") {
                    labels.push(Label::from(("bound", "at-least")));
                }
                run::report_metric(name, value, unit, &labels);
            }
        }
    }

    fn describe_missing(&self) -> Option<String> {
        let missing = self.totals.missing();
        if missing.is_empty() {
            return None;
        }
        let mut message = format!(
            "the controller's metrics endpoint lacks {}, so the metrics that are based on them are absent",
            missing.join(", ")
        );
        let names = &self.totals.controller_names;
        if let Some(controller) = self
            .endpoint
            .controller
            .as_ref()
            .filter(|name| !names.contains(*name))
        {
            let names: Vec<&str> = names
                .iter()
                .take(MAX_LISTED_NAMES)
                .map(String::as_str)
                .collect();
            message.push_str(&format!(
                "; it has no controller named `{controller}` (its names include: {})",
                names.join(", ")
            ));
        }
        Some(message)
    }
}

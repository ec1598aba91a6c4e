//! Measures what a controller does while its objects are ready and nothing changes. An endless reconcile shows here.

use kperf_sdk::benchmark::prelude::*;
use workload::{label, ms};

use crate::{
    controller_metrics::IdleObserver,
    file::{Metrics, parse_duration},
    names::metric,
};

/// The write that makes an object ready usually causes one more reconcile, which is not idle work.
const SETTLE_MS: u64 = 1000;
const NS_PER_MINUTE: f64 = 60e9;

pub(crate) struct IdlePeriod {
    pub(crate) duration_ns: u64,
    controller: Option<IdleObserver>,
}

/// An amount of work in the idle period.
pub(crate) struct IdleTotal {
    pub(crate) metric: &'static str,
    pub(crate) unit: &'static str,
    pub(crate) value: f64,
    /// The label `bound` of an incomplete value.
    pub(crate) bound: Option<String>,
}

impl IdlePeriod {
    pub(crate) fn new(duration: &str, metrics: Option<&Metrics>) -> Result<Self, Failure> {
        Ok(Self {
            duration_ns: parse_duration("idle", duration)?,
            controller: metrics.map(IdleObserver::new).transpose()?,
        })
    }

    /// Waits for the period, and reports the work per object and minute. `scope` selects the `count` ready objects.
    pub(crate) fn measure(
        &self,
        (kind, scope): (&Kind, &Scope),
        count: u64,
        labels: &[Label],
    ) -> Result<(), Failure> {
        run::progress("idle", 0, 0);
        let options = TrackerOptions::new(&kind.kind, kind.clone(), scope.clone());
        let tracker = Tracker::start(&options.milestone(Milestone::new("seen")))?;
        run::sleep(SETTLE_MS)?;
        // The results of the whole measurement explain an unreachable controller.
        let controller = self.controller.as_ref().filter(|observer| observer.start());
        let (before, start_ns) = (tracker.counts(), run::now_ns());
        let slept = run::sleep(ms(self.duration_ns));
        let (after, end_ns) = (tracker.counts(), run::now_ns());
        tracker.stop();
        let mut totals = controller.map_or_else(Vec::new, IdleObserver::finish);
        slept?;
        totals.push(IdleTotal {
            metric: metric::IDLE_CHANGES,
            unit: "count",
            value: (after.events - before.events) as f64,
            // A list shows only the last of the changes that the watch has missed.
            bound: (after.relists > before.relists).then(|| "at-least".to_owned()),
        });
        let object_minutes = count as f64 * (end_ns - start_ns) as f64 / NS_PER_MINUTE;
        for total in totals {
            let mut labels = labels.to_vec();
            labels.extend(total.bound.map(|bound| label("bound", bound)));
            run::report_metric(
                total.metric,
                total.value / object_minutes,
                total.unit,
                &labels,
            );
        }
        Ok(())
    }
}

//! Records how the measured creates kept their schedule.

use super::pacer::Pacer;
use crate::{
    class_results::ClassResults,
    object::Write,
    schedule::{Pace, Plan},
};

/// The creates have missed their rate if the last one is late by more than this time, and by more than a tenth of the schedule.
const MAX_CREATE_LAG_NS: u64 = 1_000_000_000;

#[derive(Default)]
pub(super) struct ArrivalStats {
    /// The start and the end of the measured arrivals, in nanoseconds since the start of the run. `None` during the warm-up.
    pub(super) period_ns: Option<(u64, u64)>,
    /// The planned objects that have yet to arrive.
    pub(super) remaining: u64,
    /// The planned objects that were not created, because the duration ended first.
    pub(super) dropped: u64,
    /// The scheduled time from the first to the last measured create.
    schedule_ns: u64,
    pub(super) offered_rate: f64,
}

impl ArrivalStats {
    pub(super) fn new(plan: &Plan) -> Self {
        Self {
            remaining: plan.expected_count(plan.length),
            ..Self::default()
        }
    }

    pub(super) fn update(&mut self, pacer: &Pacer<'_>, elapsed_ns: u64) {
        let schedule = &pacer.schedule;
        let planned = schedule.plan.expected_count(schedule.length);
        self.period_ns = Some((pacer.start_ns, pacer.start_ns + elapsed_ns));
        self.remaining = planned.saturating_sub(schedule.count);
    }

    /// After an abort, the objects that have not arrived still count as planned.
    pub(super) fn finish(&mut self, pacer: &Pacer<'_>, is_aborted: bool) {
        self.offered_rate = pacer.schedule.offered_rate();
        self.schedule_ns = pacer.span_ns();
        if !is_aborted {
            self.remaining = 0;
        }
    }

    /// The period of the measured arrivals, in seconds since the start of the run.
    pub(super) fn period(&self) -> Option<(f64, f64)> {
        self.period_ns
            .map(|(start, end)| (start as f64 / 1e9, end as f64 / 1e9))
    }

    /// Describes the creates that were dropped or sent too slowly. Latencies start at the actual request, so they hide both.
    pub(super) fn describe_undelivered(
        &self,
        plan: &Plan,
        results: &[ClassResults<'_>],
    ) -> Option<String> {
        const REMEDY: &str =
            "the server responded too slowly for the rate; raise `client`, or lower the rate";
        let creates = results
            .iter()
            .filter_map(|results| results.writes.get(&Write::Create));
        if self.dropped > 0 {
            let arrived: u64 = creates.map(|counts| counts.planned).sum();
            let (dropped, planned) = (self.dropped, arrived + self.dropped);
            return Some(format!(
                "{dropped} of {planned} objects were never created: {REMEDY}"
            ));
        }
        let first_ns = creates
            .clone()
            .filter_map(|counts| counts.first_sent_ns)
            .min()?;
        let last_ns = creates.map(|counts| counts.last_sent_ns).max()?;
        let sending_ns = last_ns.saturating_sub(first_ns);
        let allowed_ns = self.schedule_ns + MAX_CREATE_LAG_NS.max(self.schedule_ns / 10);
        (!matches!(plan.pace, Pace::Unlimited) && sending_ns > allowed_ns).then(|| {
            format!(
                "the creates took {} instead of {}: {REMEDY}",
                kperf_text::time(sending_ns),
                kperf_text::time(self.schedule_ns)
            )
        })
    }
}

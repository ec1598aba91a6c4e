//! Reports the latency distributions of a job's measurements, and evaluates their thresholds.

use kperf_formats::go_duration;
use kperf_sdk::benchmark::{
    prelude::*,
    tracking::{Statistic, ThresholdResult},
};
use workload::label;

use super::{
    JobMeasurements, MeasurementTracker, SERVICE_LATENCY, latency_samples,
    vm_creation::VmCreationTimes,
};
use crate::config_file::Threshold;

fn limit_ns(threshold: &Threshold) -> u64 {
    u64::try_from(threshold.threshold.ns).unwrap_or(0)
}

/// A threshold without samples fails.
pub(super) fn evaluate<'a>(
    thresholds: impl IntoIterator<Item = &'a Threshold>,
    samples: &LatencySamples,
) -> Vec<ThresholdResult> {
    let thresholds = thresholds.into_iter().map(|threshold| LatencyThreshold {
        name: format!("{} of {}", threshold.metric, threshold.condition_type),
        statistic: match threshold.metric.as_str() {
            "Min" => Statistic::Percentile(0.0),
            "P50" => Statistic::Percentile(50.0),
            "P95" => Statistic::Percentile(95.0),
            "P99" => Statistic::Percentile(99.0),
            "Max" => Statistic::Percentile(100.0),
            _ => Statistic::Mean,
        },
        limit_ns: limit_ns(threshold),
    });
    let mut results = tracking::evaluate_latencies(samples, &Vec::from_iter(thresholds));
    for result in &mut results {
        if result.status == ThresholdStatus::NoSamples {
            result.status = ThresholdStatus::Failed;
        }
    }
    results
}

impl JobMeasurements {
    /// Reports a condition that no object has reached, if the objects should reach it. Without a distribution, a
    /// threshold would evaluate only the other jobs.
    pub(super) fn report_without_samples(&self, tracked: &MeasurementTracker, condition: &str) {
        if !condition.is_empty() && condition == tracked.definition.ready_condition {
            let samples = tracked.all_samples(Vec::new(), condition, self.has_given_up);
            self.report_samples(tracked, condition, &samples);
        }
    }

    fn report_samples(
        &self,
        tracked: &MeasurementTracker,
        condition: &str,
        (samples, arrivals_ns): &(LatencySamples, Vec<u64>),
    ) {
        let labels = [self.labels(), vec![label("condition", condition)]].concat();
        tracking::report_latencies_by_arrival(
            tracked.definition.distribution,
            &labels,
            samples,
            arrivals_ns,
        );
    }

    /// Reports the latencies of each condition, and returns the results of the thresholds.
    pub(super) fn report_and_evaluate(
        &self,
        tracked: &MeasurementTracker,
        vms: &VmCreationTimes,
        is_complete: bool,
    ) -> Result<Vec<ThresholdResult>, Failure> {
        let definition = tracked.definition;
        // The host's samples save reading every object, but cannot select objects, or measure from VM creation.
        let uses_host_samples = tracked.preexisting == 0
            && vms.is_empty()
            && tracked.namespace_filter.is_none()
            && !tracked.may_lose_objects;
        let counts = tracked.tracker.counts();
        let mut results = Vec::new();
        for (name, check) in definition.conditions {
            // An object without a VM is measured from its own creation, so the check `seen` has no latency.
            if *check == "seen" && vms.is_empty() {
                continue;
            }
            let thresholds = tracked.thresholds.iter();
            let thresholds = Vec::from_iter(
                thresholds.filter(|threshold| is_complete && threshold.condition_type == *name),
            );
            let services = self.services.as_ref().filter(|_| is_complete);
            if let Some(services) =
                services.filter(|_| (definition.name, *name) == (SERVICE_LATENCY, "Ready"))
            {
                let (samples_ns, total) = services.finish()?;
                let mut samples = LatencySamples::from_iter(samples_ns).padded_to(total);
                samples.creations = Some(tracked.measured_creations());
                results.extend(evaluate(thresholds, &samples));
                self.report_samples(tracked, name, &(samples, Vec::new()));
                continue;
            }
            let reached = counts.milestones.iter().find(|count| count.name == *name);
            if reached.is_none_or(|count| count.reached == 0) {
                self.report_without_samples(tracked, name);
                // A threshold on `Lost` passes if no PVC was lost.
                let thresholds = thresholds.iter().filter(|_| *name != "Lost");
                results.extend(thresholds.map(|threshold| ThresholdResult {
                    status: ThresholdStatus::Failed,
                    message: format!(
                        "no object reached condition {name}, so its threshold of {} failed",
                        go_duration::format(limit_ns(threshold))
                    ),
                }));
                continue;
            }
            let with_other_objects =
                |finished| tracked.all_samples(finished, name, self.has_given_up);
            if uses_host_samples {
                let samples = tracked.tracker.samples("created", name, clock::RECEIVED)?;
                let arrivals_ns = tracked.tracker.arrivals("created", name, clock::RECEIVED)?;
                let mut finished = Vec::from_iter(arrivals_ns.into_iter().zip(samples.objects));
                finished.retain(|(_, sample)| {
                    !matches!(
                        sample,
                        LatencySample::Pending(_) | LatencySample::Unfinished
                    )
                });
                self.report_samples(tracked, name, &with_other_objects(finished));
                // The thresholds are evaluated on the samples below, which also have bounds.
                if thresholds.is_empty() {
                    continue;
                }
            }
            let samples = with_other_objects(latency_samples::finished(tracked, name, vms));
            let (latencies, _) = &samples;
            let has_values = latencies
                .objects
                .iter()
                .any(|sample| sample.value_ns().is_some());
            let is_required = !thresholds.is_empty() || *name == definition.ready_condition;
            if !uses_host_samples && (has_values || is_required) {
                self.report_samples(tracked, name, &samples);
            }
            results.extend(evaluate(thresholds, latencies));
        }
        Ok(results)
    }
}

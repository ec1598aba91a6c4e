//! Reports the latency distributions of a job's measurements, and the results of their thresholds.

use kperf_formats::{go_duration, missing_samples::RelatedCreations};
use kperf_sdk::benchmark::prelude::*;
use workload::{MissingSamples, finding_subjects, label};

use super::{
    JobMeasurements, MeasurementTracker, SERVICE_LATENCY,
    latency_evaluation::{self, Samples, evaluate},
    vm_creation::VmCreationTimes,
};
use crate::config_file::Threshold;

impl JobMeasurements {
    /// Reports a condition that no object has reached, if the objects should reach it. Without a distribution, a
    /// threshold would evaluate only the other jobs.
    pub(super) fn report_without_samples(&self, tracked: &MeasurementTracker, condition: &str) {
        if !condition.is_empty() && condition == tracked.definition.ready_condition {
            let labels = [self.labels(), vec![label("condition", condition)]].concat();
            workload::describe_missing_samples(
                &tracked.missing_samples(condition, self.has_given_up),
            );
            let missing = tracked.count() as usize;
            workload::report_latencies(tracked.definition.distribution, &labels, &[], missing);
        }
    }

    /// Returns a message if the threshold has failed, and otherwise reports its result.
    pub(super) fn evaluate(
        &self,
        tracked: &MeasurementTracker,
        threshold: &Threshold,
        latency: &Latency,
        samples: &Samples,
    ) -> Option<String> {
        let samples_ns = &samples.lower_bounds_ns;
        // A mean needs a value for every object, and an untimed object has only its bounds.
        let latency = &match threshold.metric.as_str() {
            "Avg" => latency_evaluation::summarise(samples_ns, latency.count + latency.missing),
            _ => *latency,
        };
        let measurement = tracked.definition.name;
        let subject = format!("{}: {measurement}", self.job);
        let RelatedCreations { known, possible } = tracked.creations;
        let mut planned = *latency;
        let mut add_missing = |count: u64, reason: &str| {
            planned.missing += count;
            let message = evaluate(measurement, threshold, &planned, samples_ns)?;
            Some(format!("{message}, because {reason}"))
        };
        let uncreated = tracked.count_uncreated();
        let total = latency.count + latency.missing + uncreated;
        let violation = evaluate(measurement, threshold, latency, samples_ns)
            .or(add_missing(
                uncreated,
                "controllers did not create them in time",
            ))
            .or(add_missing(known.absent_objects(total), "creations failed"));
        if let Some(violation) = violation {
            return latency_evaluation::confirm(
                &subject, violation, threshold, &planned, samples_ns,
            );
        }
        let upper_bounds_ns = &samples.upper_bounds_ns;
        let highest = latency_evaluation::summarise(
            upper_bounds_ns,
            total + known.absent_objects(total) + possible.possibly_absent_objects(total),
        );
        let reason = "custom resources that may own such objects could not be created";
        if let Some(message) = add_missing(possible.possibly_absent_objects(total), reason) {
            finding_subjects::report_unevaluated_threshold(&subject, &message);
        } else if let Some(message) = evaluate(measurement, threshold, &highest, upper_bounds_ns) {
            let message = format!(
                "at worst, {message}; some objects were not timed exactly, because {}; if a controller creates them, leave a margin of 2 s to the limit",
                finding_subjects::UNTIMED_REASON
            );
            finding_subjects::report_unevaluated_threshold(&subject, &message);
        } else {
            let (metric, condition) = (&threshold.metric, &threshold.condition_type);
            let limit = go_duration::format(u64::try_from(threshold.threshold.ns).unwrap_or(0));
            let message =
                format!("{subject}: {metric} of {condition} is within its threshold of {limit}");
            finding_subjects::report_passed_threshold(&subject, &message);
        }
        None
    }

    /// Reports the latencies of each condition. Returns a message for each failed threshold.
    pub(super) fn report_and_evaluate(
        &self,
        tracked: &MeasurementTracker,
        vms: &VmCreationTimes,
        is_complete: bool,
    ) -> Result<Vec<String>, Failure> {
        let MeasurementTracker {
            definition,
            tracker,
            preexisting,
            thresholds,
            namespace_filter,
            ..
        } = tracked;
        // The tracker's statistics cannot select objects, or measure from VM creation.
        let uses_tracker_statistics = *preexisting == 0
            && vms.is_empty()
            && namespace_filter.is_none()
            && !tracked.may_lose_objects;
        let counts = tracker.counts();
        let (distribution, total) = (definition.distribution, tracked.count());
        let mut violations = Vec::new();
        for (name, condition) in definition.conditions {
            // An object without a VM is measured from its own creation.
            if *condition == "seen" && vms.is_empty() {
                continue;
            }
            let reached = counts.milestones.iter().find(|count| count.name == *name);
            let applicable: Vec<&Threshold> = thresholds
                .iter()
                .filter(|_| is_complete)
                .filter(|threshold| threshold.condition_type == *name)
                .collect();
            let mut labels = self.labels();
            labels.push(label("condition", *name));
            let services = self.services.as_ref().filter(|_| is_complete);
            if let Some(services) =
                services.filter(|_| (definition.name, *name) == (SERVICE_LATENCY, "Ready"))
            {
                let (samples_ns, total) = services.finish()?;
                let missing = total as usize - samples_ns.len();
                workload::describe_missing_samples(&MissingSamples {
                    unfinished: missing as u64,
                    ..MissingSamples::for_resource("services", tracked.start_unix_us, false)
                });
                workload::report_latencies(distribution, &labels, &samples_ns, missing);
                let latency = latency_evaluation::summarise(&samples_ns, total);
                let samples = Samples::exact(samples_ns);
                violations.extend(
                    applicable.iter().filter_map(|threshold| {
                        self.evaluate(tracked, threshold, &latency, &samples)
                    }),
                );
                continue;
            }
            if reached.is_none_or(|count| count.reached == 0) {
                self.report_without_samples(tracked, name);
                // A threshold on `Lost` passes if no PVC was lost.
                let applicable = applicable.iter().filter(|_| *name != "Lost");
                violations.extend(applicable.map(|threshold| {
                    format!(
                        "{}: no object reached condition {name}, so its threshold of {} failed",
                        definition.name,
                        go_duration::format(u64::try_from(threshold.threshold.ns).unwrap_or(0))
                    )
                }));
                continue;
            }
            let needs_samples = !applicable.is_empty() || !uses_tracker_statistics;
            let samples = needs_samples.then(|| latency_evaluation::samples(tracked, name, vms));
            let samples = samples.unwrap_or_default();
            let samples_ns = &samples.values_ns;
            let is_optional = applicable.is_empty() && *name != definition.ready_condition;
            if !uses_tracker_statistics && samples_ns.is_empty() && is_optional {
                continue;
            }
            workload::describe_missing_samples(&MissingSamples {
                start_delay: samples.start_delay(),
                ..tracked.missing_samples(name, self.has_given_up)
            });
            let latency = if uses_tracker_statistics {
                let (from, clock) = ("created", clock::RECEIVED);
                tracker.report_latency(distribution, &labels, from, name, clock)?
            } else {
                let missing = (total as usize).saturating_sub(samples_ns.len());
                workload::report_latencies(distribution, &labels, samples_ns, missing);
                latency_evaluation::summarise(samples_ns, total)
            };
            let to_evaluate = applicable.into_iter();
            violations.extend(
                to_evaluate
                    .filter_map(|threshold| self.evaluate(tracked, threshold, &latency, &samples)),
            );
        }
        Ok(violations)
    }
}

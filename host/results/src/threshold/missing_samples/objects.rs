//! Classifies the objects of a benchmark that have no sample in a distribution.
//!
//! An object is untimed if its watch events arrived together. A latency from its first event is untimed too if that event
//! waited for a pause or a backlog of more than 0.25 to 0.5 s, or arrived within 0.5 s after such a pause. The upper bound of
//! an untimed object is the time since its own or its owner's create request, the metric `untimed_upper_bound`, or else the
//! length of the run.
//!
//! A burst of creations delays the first watch event, so a latency from that event has an upper bound that starts at the create
//! request. The bound is at most 1 s above the difference of the object's own timestamps, which includes the node's clock skew.

use kperf_formats::missing_samples::{DOCUMENT, MissingSamples};
use kperf_report::{ConditionKind, Distribution, Document, EndState, Metric, Report, labels};
use run_result::missing_objects::{INFERRED_LABEL, descriptions};

use super::{MAJORITY, Population};
use crate::{
    descriptor::{MetricRole, with_role},
    local_processes::has_exited_program,
    names::metric,
};

/// The labels of this document select the distributions that a benchmark has computed from the timestamps of objects.
const WHOLE_SECONDS_DOCUMENT: &str = "whole-seconds";

impl<'a> Population<'a> {
    pub(super) fn from_objects(latency: &'a Distribution, report: &Report) -> Self {
        let is_about_latency = |metric: &&Metric| {
            metric.label("transition") == Some(&latency.name)
                && (latency.labels.iter()).all(|(key, value)| metric.label(key) == Some(value))
        };
        // The bound of one run does not apply to the other runs of a merged report.
        let reported_bound = with_role(report, MetricRole::UntimedBound)
            .find(is_about_latency)
            .filter(|bound| run_result::run_of(bound).is_none())
            .map(|bound| bound.value);
        let mut population = Self {
            max_untimed: reported_bound.unwrap_or_else(|| run_seconds(report)),
            has_whole_seconds: has_whole_seconds(latency, &report.documents),
            ..Self::new("objects", &latency.times)
        };
        let descriptions = descriptions(latency, report);
        if descriptions.is_empty() {
            match run_result::named(report, metric::OBJECTS_WITHOUT_TIMES).find(is_about_latency) {
                Some(_) => population.unfinished = latency.missing,
                None => population.untimed = latency.missing,
            }
            population.is_cause_unknown = true;
        } else {
            population.add_descriptions(descriptions, latency.missing);
        }
        population.record_ending(report);
        population
    }

    /// For some of the objects of a benchmark, such as those of a window. `run` is `None` while the benchmark runs.
    pub(in crate::threshold) fn from_description(
        latency: &'a Distribution,
        description: MissingSamples,
        run: Option<&Report>,
    ) -> Self {
        let mut population = Self {
            max_untimed: run.map_or(f64::INFINITY, run_seconds),
            has_whole_seconds: has_whole_seconds(latency, &[]),
            ..Self::new("objects", &latency.times)
        };
        population.add_descriptions(vec![description], latency.missing);
        if let Some(run) = run {
            population.record_ending(run);
        }
        population
    }

    fn record_ending(&mut self, run: &Report) {
        self.was_cut_short = run.end_state() == Some(EndState::Interrupted)
            || has_exited_program(run)
            || run.facts.has(ConditionKind::TimedOut)
            || run.facts.has(ConditionKind::PluginTimedOut);
        let has_unstarted = self.unfinished > 0 || self.count_pending(|age| age == 0.0) > 0;
        if has_unstarted && (self.was_cut_short || run.facts.has(ConditionKind::Aborted)) {
            self.noun = "planned objects, including any that were not yet created when the run ended early,";
        }
    }

    fn add_descriptions(&mut self, descriptions: Vec<MissingSamples>, missing: u64) {
        self.untimed = missing;
        let bounds = descriptions.iter().map(|missing| missing.max_untimed_ns);
        let bounds: Option<Vec<u64>> = bounds.collect();
        if let Some(bound_ns) = bounds.into_iter().flatten().max() {
            self.max_untimed = self.max_untimed.min(bound_ns as f64 / 1e9);
        }
        for description in descriptions {
            self.start_delays.extend(description.start_delay);
            self.failed = self.failed.saturating_add(description.failed);
            self.possibly_failed = self
                .possibly_failed
                .saturating_add(description.possibly_failed);
            self.pending.push((0.0, description.uncreated));
            let unfinished = description.unfinished.min(self.untimed);
            self.unfinished += unfinished;
            self.untimed -= unfinished;
            for (age_ms, count) in description.pending {
                let count = count.min(self.untimed);
                self.pending.push((age_ms as f64 / 1e3, count));
                self.untimed -= count;
            }
        }
    }
}

/// Infinite if the report lacks the length of the run.
fn run_seconds(report: &Report) -> f64 {
    match report.length_ns {
        0 => f64::INFINITY,
        length_ns => length_ns as f64 / 1e9,
    }
}

/// Most timestamps of API objects have whole seconds.
fn has_whole_seconds(latency: &Distribution, documents: &[Document]) -> bool {
    let selects = |document: &Document| {
        document.name == WHOLE_SECONDS_DOCUMENT
            && (document.labels.iter()).all(|(key, value)| latency.label(key) == Some(value))
    };
    let extremes = [latency.times.min_ns, latency.times.max_ns];
    (latency.label("clock") == Some("api") || documents.iter().any(selects))
        && extremes.iter().all(|ns| ns.is_multiple_of(1_000_000_000))
}

/// Returns documents that describe all missing samples and the resolution of a report, so that merging changes neither.
pub(crate) fn missing_sample_documents(report: &Report) -> Vec<Document> {
    let lacking = report
        .distributions
        .iter()
        .filter(|latency| latency.missing > 0);
    let inferred: Vec<MissingSamples> = lacking
        .filter_map(|latency| {
            let objects = Population::from_distribution(latency, report);
            let is_majority = objects.ratio(objects.untimed) > MAJORITY;
            objects.is_cause_unknown.then(|| MissingSamples {
                distribution: latency.name.clone(),
                labels: latency.labels.clone(),
                unfinished: if is_majority {
                    latency.missing
                } else {
                    objects.unfinished
                },
                ..MissingSamples::default()
            })
        })
        .collect();
    let existing = report
        .documents
        .iter()
        .filter(|document| [DOCUMENT, WHOLE_SECONDS_DOCUMENT].contains(&&*document.name));
    let added = (!inferred.is_empty()).then(|| Document {
        name: DOCUMENT.to_owned(),
        labels: labels([(INFERRED_LABEL, "true")]),
        text: serde_json::to_string(&inferred).unwrap_or_default(),
    });
    existing.cloned().chain(added).collect()
}

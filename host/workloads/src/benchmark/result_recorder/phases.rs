//! Records the phases of a benchmark: its loads and bulk operations.
//!
//! A *part* is a named section of a benchmark: the loads and bulk operations with that name, and the results whose
//! `part` label has that value.

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use kperf_report::{self as report, Check, ConditionKind, LoadGeneratorStatus};
use kperf_results::{
    names::{code, metric},
    report_builder::{ExtraResults, MeasuredPhase},
};
use kperf_runtime::benchmark::Second;

use super::{MAX_ENTRIES, MAX_NAME_BYTES, Recorder, truncate};
use crate::benchmark::checkpoints::{overlap, sending_span};

/// Maximum number of per-second records, across all loads.
const MAX_SECONDS: usize = 1_000_000;
/// A load is concurrent with a part if it runs for more than this fraction of that part.
const MIN_CONCURRENT_RATIO: f64 = 0.5;

impl Recorder {
    pub(crate) fn add_phase(&self, mut phase: MeasuredPhase) {
        phase.report.name = truncate(phase.report.name, MAX_NAME_BYTES);
        let mut state = self.state.lock();
        let fits = state.phases.len() < MAX_ENTRIES;
        if state.admit_measurement(fits) {
            state.phases.push(phase);
        }
    }

    /// Reads the phases in the order in which they ended.
    pub(crate) fn with_phases<T>(&self, read: impl FnOnce(&[MeasuredPhase]) -> T) -> T {
        read(&self.state.lock().phases)
    }

    pub(crate) fn expect_phase(&self, name: &str) {
        self.state.lock().expected_phases.insert(name.to_owned());
    }

    pub(crate) fn expects_phase(&self, name: &str) -> bool {
        self.state.lock().expected_phases.contains(name)
    }

    pub(crate) fn add_second(&self, phase: &Arc<str>, second: Second) {
        let mut state = self.state.lock();
        if state.seconds.len() < MAX_SECONDS {
            state.seconds.push((Arc::clone(phase), second));
        }
    }

    pub(crate) fn seconds(&self, part: &str) -> Vec<Second> {
        let state = self.state.lock();
        let matching = state.seconds.iter().filter(|(phase, _)| **phase == *part);
        matching.map(|(_, second)| *second).collect()
    }

    /// Returns the phases of bulks and runner groups.
    pub(crate) fn phases_without_intervals(&self) -> Vec<report::Phase> {
        let state = self.state.lock();
        let with_intervals: BTreeSet<&str> =
            state.seconds.iter().map(|(phase, _)| &**phase).collect();
        let phases = state.phases.iter().map(|phase| &phase.report);
        phases
            .filter(|phase| !with_intervals.contains(&*phase.name))
            .cloned()
            .collect()
    }

    /// Marks the measurements of a part as usable, whatever the load generator's self-check found.
    pub(crate) fn accept_measurements(&self, part: &str) {
        let mut state = self.state.lock();
        let phases = state
            .phases
            .iter_mut()
            .filter(|phase| phase.report.name == part);
        phases.for_each(MeasuredPhase::downgrade_self_check);
    }

    pub(crate) fn set_deciding_part(&self, part: String) {
        self.state.lock().deciding_part = Some(part);
    }

    /// Returns one part of the run: the phases with that name, and the results whose `part` label has that value.
    pub(crate) fn part(&self, part: &str) -> (Vec<MeasuredPhase>, ExtraResults) {
        let state = self.state.lock();
        let phases = state
            .phases
            .iter()
            .filter(|phase| phase.report.name == part);
        // As in Prometheus, an empty value selects the results without the label.
        let belongs_to_part =
            |labels: &report::Labels| labels.get("part").map_or("", String::as_str) == part;
        let metrics = state.results.metrics.iter();
        let distributions = state.results.distributions.iter();
        let results = ExtraResults {
            metrics: metrics
                .filter(|metric| belongs_to_part(&metric.labels))
                .cloned()
                .collect(),
            distributions: distributions
                .filter(|distribution| belongs_to_part(&distribution.labels))
                .cloned()
                .collect(),
            documents: Vec::from_iter(state.missing_samples_document()),
            ..ExtraResults::default()
        };
        let mut phases: Vec<MeasuredPhase> = phases.cloned().collect();
        self.add_pauses(&mut phases);
        (phases, results)
    }

    /// Returns the further phases of a step, which are named `STEP: STAGE`.
    pub(crate) fn later_stages(&self, step: &str) -> Vec<MeasuredPhase> {
        let mut phases = self.with_phases(|phases| {
            let stages = phases.iter().filter(|phase| {
                phase
                    .report
                    .name
                    .strip_prefix(step)
                    .is_some_and(|rest| rest.starts_with(": "))
            });
            Vec::from_iter(stages.cloned())
        });
        self.add_pauses(&mut phases);
        phases
    }

    /// Records the pauses of this process as the send lag of the bulk operations. The objects of a bulk are timed until
    /// long after its end.
    pub(super) fn add_pauses(&self, phases: &mut [MeasuredPhase]) {
        for phase in phases.iter_mut().filter(|phase| !phase.is_load()) {
            let start = UNIX_EPOCH + Duration::from_micros(phase.report.start_unix_us);
            let pause = self.pauses.max_since(start).as_secs_f64();
            let lag = report::Metric::new(metric::SEND_LAG_MAX, pause, "seconds");
            phase.report.metrics.push(lag);
        }
    }
}

/// Discards the load generator's self-check of every phase outside `part`, the part from which the plugin concludes its
/// result. Two problems of the other phases still matter:
///
/// - Missing watches of a concurrent load, because they are among the conditions under which `part` was measured.
/// - An incomplete count of dropped requests, because thresholds count those of every load.
pub(super) fn discard_other_self_checks(phases: &mut [MeasuredPhase], part: &str) {
    let (deciding, others): (Vec<_>, Vec<_>) = phases
        .iter_mut()
        .partition(|phase| phase.report.name == part);
    for other in others {
        let span = sending_span(&other.report);
        let is_concurrent = deciding
            .iter()
            .any(|phase| overlap(sending_span(&phase.report), span) > MIN_CONCURRENT_RATIO);
        let still_matters = |finding: &&report::Finding| {
            finding.code == code::SELF_CHECK_UNCOUNTED_DROPS
                || is_concurrent && finding.code == code::LOAD_WATCHES_NOT_HELD
        };
        let retained = Vec::from_iter(other.findings.iter().filter(still_matters).cloned());
        let degraded = LoadGeneratorStatus::Degraded;
        let has_uncounted_drops = other.facts.has_self_check(Check::UncountedDrops, degraded);
        let lacks_watches = is_concurrent && other.facts.has(ConditionKind::WatchesNotHeld);
        other.discard_self_check();
        if has_uncounted_drops {
            other
                .facts
                .record_self_check(Check::UncountedDrops, degraded);
        }
        if lacks_watches {
            other.facts.record(ConditionKind::WatchesNotHeld);
        }
        other.findings.extend(retained);
    }
}

//! Evaluates a threshold with a window on the latency of a benchmark's objects. A window has the objects that arrived in it.

use std::time::Duration;

use kperf_engine::histogram::TimeHistogram;
use kperf_formats::missing_samples::MissingSamples;
use kperf_report::{Distribution, Finding, Report, Threshold};
use kperf_text::Amount;

use super::objects::without_pause;
use crate::{
    estimate::Decision,
    histogram::histogram,
    names::code,
    terminal_summary::number_format,
    threshold::{Evaluation, Population, ThresholdSpec},
};

/// The objects of one distribution that arrived in one window.
#[derive(Clone, Debug, Default)]
pub struct ObjectWindow {
    /// The length in the threshold.
    pub length: Duration,
    /// Relative to the first arrival.
    pub start: Duration,
    pub times: TimeHistogram,
    /// The number of objects without a latency.
    pub missing: u64,
    /// Their reasons. Also names the distribution.
    pub description: MissingSamples,
}

impl ObjectWindow {
    /// A finished `run` supplies the pauses of the process, and the way in which it ended.
    pub(super) fn evaluate(&self, spec: &ThresholdSpec, run: Option<&Report>) -> Evaluation {
        let latency = Distribution {
            name: self.description.distribution.clone(),
            labels: self.description.labels.clone(),
            times: histogram(&self.times),
            missing: self.missing,
        };
        let objects = Population::from_description(&latency, self.description.clone(), run);
        spec.evaluate_objects(&objects, run)
    }

    /// Returns the failure, unless a pause of the process can explain it.
    pub(super) fn certain_failure(
        &self,
        spec: &ThresholdSpec,
        pause: Duration,
    ) -> Option<Threshold> {
        let lower_bound = Self {
            times: without_pause(&self.times, pause),
            ..self.clone()
        };
        (lower_bound.evaluate(spec, None).decision == Decision::Fail)
            .then(|| self.result(spec, None).0)
    }

    /// The period is in the reason of a failure, and otherwise in the returned note.
    fn result(&self, spec: &ThresholdSpec, run: Option<&Report>) -> (Threshold, Option<Finding>) {
        let evaluation = self.evaluate(spec, run);
        let mut threshold = evaluation.to_threshold();
        let [start, end] = [self.start, self.start + self.length].map(|time| time.as_secs_f64());
        let objects = format!("the objects that arrived from {start:.1} s to {end:.1} s");
        let Some(value) = threshold
            .measured
            .filter(|_| evaluation.decision == Decision::Fail)
        else {
            let message = format!(
                "the worst window of threshold `{}` has {objects}",
                spec.expression
            );
            return (
                threshold,
                Some(Finding::info(code::THRESHOLD_WINDOW, message)),
            );
        };
        let value = number_format::amount(&Amount::distinct_from(
            value,
            threshold.limit,
            &threshold.unit,
        ));
        let mut parts = vec![format!("measured {value} for {objects}")];
        parts.extend(Some(threshold.reason).filter(|reason| !reason.is_empty()));
        threshold.reason = parts.join("; ");
        (threshold, None)
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct WorstObjectWindow(Option<(Evaluation, ObjectWindow)>);

impl WorstObjectWindow {
    pub(super) fn observe(&mut self, spec: &ThresholdSpec, window: &ObjectWindow) {
        let evaluation = window.evaluate(spec, None);
        // A window without any latency is the worst of its result.
        let value = |evaluation: &Evaluation| evaluation.value().unwrap_or(spec.worst_value());
        let is_worst = self.0.as_ref().is_none_or(|(worst, _)| {
            evaluation.decision < worst.decision
                || evaluation.decision == worst.decision
                    && spec.is_worse(value(&evaluation), value(worst))
        });
        if is_worst {
            self.0 = Some((evaluation, window.clone()));
        }
    }

    /// Returns `None` if the evaluation of the whole run decides, because no object has arrived.
    pub(super) fn result(
        &self,
        spec: &ThresholdSpec,
        run: &Report,
    ) -> Option<(Threshold, Option<Finding>)> {
        if let Some((_, window)) = &self.0 {
            return Some(window.result(spec, Some(run)));
        }
        let reason = "the benchmark does not report when these objects arrived; remove the window";
        (spec.evaluate(run).decision == Decision::Pass).then(|| {
            (
                spec.without_value(Some(reason.to_owned())).to_threshold(),
                None,
            )
        })
    }
}

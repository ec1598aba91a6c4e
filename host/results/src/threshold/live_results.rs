//! Combines the results of windows and aborts with those of the whole run.

use kperf_report::{Finding, Report, Threshold, ThresholdCause};

use super::{Evaluation, ThresholdSpec, evaluate_run, evaluation::threshold_cause};
use crate::{
    estimate::{Decision, GeneratorEffect, Uncertainty},
    names::code,
};

/// Evaluates the thresholds on the whole run, and stores the results and their findings in the report. The results that
/// the report already has, from windows, aborts or the parts of a merged report, take precedence.
///
/// Returns the finding of each threshold, in the order of the report's thresholds.
pub fn add_results(report: &mut Report, specs: &[ThresholdSpec]) -> Vec<Option<Finding>> {
    add_part_results(report, specs, &[])
}

/// Like [`add_results`], for a part of a run. The error thresholds among `run_specs` limit the failures of that part too.
pub fn add_part_results(
    report: &mut Report,
    specs: &[ThresholdSpec],
    run_specs: &[ThresholdSpec],
) -> Vec<Option<Finding>> {
    let evaluations = evaluate_run(report, specs, run_specs);
    let mut live = std::mem::take(&mut report.thresholds);
    let mut results = Vec::new();
    for evaluation in &evaluations {
        let expression = evaluation.spec.expression();
        let live = live.iter().find(|live| live.expression == expression);
        results.push(match live.filter(|live| !outweighs(evaluation, live)) {
            Some(live) => review_live_result(live.clone(), report),
            None => (evaluation.to_threshold(), evaluation.finding(report)),
        });
    }
    let evaluated = Vec::from_iter(evaluations.iter().map(|own| own.spec.expression()));
    live.retain(|live| !evaluated.contains(&&*live.expression));
    results.extend(
        live.into_iter()
            .map(|live| review_live_result(live, report)),
    );
    let (thresholds, findings): (Vec<_>, Vec<_>) = results.into_iter().unzip();
    report.thresholds = thresholds;
    report.findings.extend(findings.iter().flatten().cloned());
    findings
}

/// Removes the findings of [`add_results`]. Those about the own thresholds of a benchmark have another code.
pub(crate) fn remove_findings(report: &mut Report) {
    report
        .findings
        .retain(|finding| finding.code != code::THRESHOLD_INCONCLUSIVE);
}

/// Passing windows do not outweigh the work that the whole run has left without a latency.
fn outweighs(whole_run: &Evaluation, live: &Threshold) -> bool {
    live.passed && whole_run.is_within_limit() && whole_run.decision != Decision::Pass
}

/// Corrects the result of a window or an abort, and explains it if it is inconclusive. Only the whole run shows whether
/// the load was delivered.
fn review_live_result(mut live: Threshold, report: &Report) -> (Threshold, Option<Finding>) {
    let Ok(spec) = ThresholdSpec::parse(&live.expression) else {
        return (live, None);
    };
    if spec.applies_to_components(report) {
        return (live, spec.evaluate_components(report).finding(report));
    }
    let scope = &*spec.scope(report);
    // A window does not show the wait for streams, which lasts throughout a closed loop.
    let whole_run = spec.evaluate(scope);
    if !live.passed && whole_run.uncertainty() == Some(Uncertainty::StreamWait) {
        return (whole_run.to_threshold(), whole_run.finding(report));
    }
    let generator = GeneratorEffect::of(scope);
    let undelivered = undelivered_reason(&live, &spec, generator, scope)
        .and_then(|reason| Some((reason, threshold_cause(reason)?)));
    let explanation = match undelivered {
        Some((reason, cause)) => {
            live.set_cause(cause);
            Some(format!("{reason}; {}", reason.remedy()))
        }
        None => live
            .cause()
            .and_then(|cause| remedy(cause, generator))
            .map(|remedy| format!("{}; {remedy}", live.reason)),
    };
    let finding = explanation.map(|explanation| {
        let message = format!(
            "threshold `{}` is inconclusive: {explanation}",
            live.expression
        );
        Finding::warning(code::THRESHOLD_INCONCLUSIVE, message)
    });
    (live, finding)
}

/// Returns the reason if an incomplete load makes the result inconclusive. A failure stands if the load was delivered, or
/// if the failure is certain.
fn undelivered_reason(
    live: &Threshold,
    spec: &ThresholdSpec,
    generator: Option<GeneratorEffect>,
    scope: &Report,
) -> Option<Uncertainty> {
    let generator = generator?;
    if !live.passed && generator.is_load_delivered() {
        return None;
    }
    let reason = generator.incomplete_load_reason()?;
    let depends_on_load = spec.is_load_threshold() && live.measured.is_some();
    (depends_on_load && (live.passed || !is_certain_failure(spec, scope))).then_some(reason)
}

/// The result of a window has only this cause instead of its bounds. `None` if the threshold has failed.
fn remedy(cause: ThresholdCause, generator: Option<GeneratorEffect>) -> Option<&'static str> {
    Some(match cause {
        ThresholdCause::GeneratorSaturated => match generator.map(|effect| effect.reason) {
            Some(reason @ Uncertainty::CredentialWait) => reason.remedy(),
            _ => Uncertainty::SendLag { seconds: 0.0 }.remedy(),
        },
        ThresholdCause::GeneratorFailed => Uncertainty::GeneratorFailed.remedy(),
        ThresholdCause::MissingSamples => {
            "fix the errors, or allow more time for the work to finish"
        }
        _ => return None,
    })
}

/// If a ratio or a latency of the whole run fails, so does that of a window. That does not hold for a count.
fn is_certain_failure(spec: &ThresholdSpec, report: &Report) -> bool {
    let is_count_in_window = spec.is_count() && spec.options.window.is_some();
    spec.has_only_server_errors(report)
        || !is_count_in_window && spec.evaluate(report).decision == Decision::Fail
}

//! Thresholds that apply to one load of a run (`in "NAME"`). They are evaluated on a report of that load's phase alone.

use std::borrow::Cow;

use kperf_report::{Distribution, EndState, Phase, Report};
use run_result::rates::measured;

use super::{ParseError, SeriesKind, ThresholdSpec, add_api_calls, parse::quote};
use crate::{
    names::metric,
    report_builder::{self, ExtraResults, MeasuredPhase, Totals},
    series_class::StoredClasses,
    user_results::is_user_result,
    workflow_results,
};

/// A report's phases have no distributions. The distribution of one load has this prefix, and the label [`LOAD_LABEL`].
const DISTRIBUTION_PREFIX: &str = "load_";
const LOAD_LABEL: &str = "load";
pub(super) const MAX_LIST_BYTES: usize = 200;

impl ThresholdSpec {
    /// The name of the only phase that the threshold applies to.
    pub fn load(&self) -> Option<&str> {
        self.load.as_deref()
    }

    /// Restricts the threshold to the phase `name`.
    pub fn in_load(&self, name: &str) -> Result<Self, ParseError> {
        let expression = format!("{} in {}", self.expression.trim_end(), quote(name));
        Ok(Self {
            location: self.location.clone(),
            ..Self::parse(&expression)?
        })
    }

    /// Undoes [`Self::in_load`].
    #[must_use]
    pub fn without_load(&self) -> Self {
        Self {
            expression: self.expression.replace(&self.load_suffix(), ""),
            load: None,
            ..self.clone()
        }
    }

    pub(super) fn load_suffix(&self) -> String {
        self.load()
            .map_or_else(String::new, |name| format!(" in {}", quote(name)))
    }

    /// Returns the reason why the threshold cannot be restricted to its load.
    pub(super) fn load_problem(&self) -> Option<&'static str> {
        let name = self.load().and(self.metric_name())?.replace('-', "_");
        let is_breakdown =
            self.is_on(metric::ADDED_LATENCY) || self.is_on(metric::ADDED_LATENCY_DETAIL);
        let is_user_count = is_user_result(&name) && !self.has_statistic();
        (self.is_server_threshold() || is_breakdown || is_user_count).then_some(
            "this metric describes the whole run, not one load; move the threshold to the top-level `thresholds`",
        )
    }

    /// The phases of a benchmark are not known in advance, so only the report shows a wrong name.
    pub(super) fn missing_load_reason(&self, report: &Report) -> Option<String> {
        let load = quote(self.load()?);
        let names = Vec::from_iter(report.phases.iter().map(|phase| quote(&phase.name)));
        if names.is_empty() || names.contains(&load) {
            return None;
        }
        let names = kperf_text::one_line(&names.join(", "), MAX_LIST_BYTES);
        Some(match report.end_state() {
            Some(EndState::Interrupted | EndState::Failed) => format!(
                "the phase never started, because the run ended early after {names}; run the load to its end"
            ),
            _ => format!("the report has no such phase; select one of {names}"),
        })
    }

    /// Returns the part of the report that the threshold applies to.
    pub(crate) fn scope<'a>(&self, report: &'a Report) -> Cow<'a, Report> {
        let Some(load) = self.load() else {
            return Cow::Borrowed(report);
        };
        let named = report.phases.iter().filter(|phase| phase.name == load);
        let mut phases: Vec<Phase> = named.cloned().collect();
        phases.iter_mut().for_each(count_as_measured);
        let borrowed = Vec::from_iter(&phases);
        let totals = Totals::from_phases(&borrowed);
        let metrics = [workflow_results::run_metrics(&borrowed), totals.rates].concat();
        Cow::Owned(Report {
            overall: totals.overall,
            series: totals.series,
            metrics,
            distributions: load_distributions(report, load),
            phases,
            ended: report.ended.clone(),
            verdict: report.verdict.clone(),
            facts: report.facts.for_phase(load),
            documents: Vec::from_iter(StoredClasses::from_report(report).to_document()),
            ..Report::default()
        })
    }
}

/// A threshold that names a phase of the set-up applies to that phase.
fn count_as_measured(phase: &mut Phase) {
    phase.settings.remove(measured::SETUP);
}

/// True for a distribution that [`add_load_distributions`] has added.
pub(crate) fn is_load_distribution(distribution: &Distribution) -> bool {
    distribution.name.starts_with(DISTRIBUTION_PREFIX) && distribution.label(LOAD_LABEL).is_some()
}

/// Returns the distributions that [`add_load_distributions`] has added for one load, with their original names and labels.
pub fn load_distributions(report: &Report, load: &str) -> Vec<Distribution> {
    let distributions = report.distributions.iter().filter_map(|stored| {
        let mut distribution = Distribution {
            name: stored.name.strip_prefix(DISTRIBUTION_PREFIX)?.to_owned(),
            ..stored.clone()
        };
        (distribution.labels.remove(LOAD_LABEL)? == load).then_some(distribution)
    });
    distributions.collect()
}

/// Adds the distributions of single loads that the thresholds need. `phases` are those of the report.
pub fn add_load_distributions(
    report: &mut Report,
    phases: &[MeasuredPhase],
    specs: &[ThresholdSpec],
    kind_of: &dyn Fn(&str) -> SeriesKind,
) {
    for phase in phases {
        let load = &phase.report.name;
        let specs: Vec<&ThresholdSpec> = specs
            .iter()
            .filter(|spec| spec.load() == Some(load))
            .collect();
        if specs.is_empty() {
            continue;
        }
        let mut phase = phase.clone();
        count_as_measured(&mut phase.report);
        let mut part = report_builder::build_part(&[phase], ExtraResults::default());
        add_api_calls(&mut part, kind_of);
        for mut distribution in part.distributions {
            // The latency of a workflow also shows how many of its iterations may be in progress.
            let is_workflow = distribution.name == metric::WORKFLOW;
            if specs
                .iter()
                .any(|spec| spec.is_on(&distribution.name) || is_workflow && spec.is_on_workflows())
            {
                distribution.name.insert_str(0, DISTRIBUTION_PREFIX);
                distribution
                    .labels
                    .insert(LOAD_LABEL.to_owned(), load.clone());
                report.distributions.push(distribution);
            }
        }
    }
}

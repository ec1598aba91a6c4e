//! Rejects thresholds that can match no result of a benchmark, and options that cannot have an effect.
//!
//! Each `*_problem` function returns the reason to reject a threshold, or `None` if the threshold is acceptable.

use std::{collections::BTreeMap, time::Duration};

use anyhow::bail;
use kperf_cluster::observe::ComponentSpec;
use kperf_process::terminal::did_you_mean::closest_match;
use kperf_report::Report;
use kperf_results::{
    descriptor::{
        Descriptors,
        host_metrics::{self, Source},
    },
    threshold::ThresholdSpec,
};
use kperf_run::job::Job;
use kperf_runtime::Declarations;
use run_result::names::metric;

use super::Benchmark;
use crate::threshold_validation::{
    component_problem, distributions, growth_problem, host_metric_problem, is_host_metric,
    window_problem,
};

/// A benchmark, as far as it determines which results exist.
#[derive(Clone, Debug)]
pub(super) struct PlannedBenchmark {
    /// Empty if the plugin does not declare its results. A final `*` stands for any text.
    results: Vec<String>,
    /// The results that are available during the run, so that a threshold on them can abort it.
    live_results: Vec<String>,
    /// The labels whose values the configuration lists.
    labels: BTreeMap<String, Vec<String>>,
    /// `None` if the plugin declares none.
    descriptors: Option<Descriptors>,
    pub(super) components: Vec<ComponentSpec>,
    /// The components that the plugin observes itself, declared as the results `component:NAME`.
    plugin_components: Vec<String>,
    /// Whether the benchmark can have a flow of objects, over which the growth of components is measured.
    may_have_flow: bool,
    interval: Duration,
    /// Whether Prometheus queries add metrics, which can have any name.
    has_queries: bool,
}

impl PlannedBenchmark {
    pub(super) fn new(benchmark: &Benchmark, job: &Job) -> Self {
        let declarations = &benchmark.plugin.manifest().declarations;
        let milestones = declarations.milestone_results(&benchmark.config);
        let normalise = |names: &[String]| {
            let names = names.iter().chain(&milestones);
            names.map(|name| name.replace('-', "_")).collect()
        };
        Self {
            results: normalise(&declarations.results),
            live_results: normalise(&declarations.live_results),
            labels: declarations.label_values(&benchmark.config),
            descriptors: declarations
                .metrics
                .as_ref()
                .map(Descriptors::from_declaration),
            components: job.observe.clone(),
            plugin_components: declarations
                .results
                .iter()
                .filter_map(|name| Some(name.strip_prefix("component:")?.to_owned()))
                .collect(),
            // A built-in benchmark declares the key that turns on its flow.
            may_have_flow: !benchmark.plugin.is_trusted()
                || declarations
                    .required_key(metric::COMPONENT_GROWTH)
                    .is_some(),
            interval: job.load.interval,
            has_queries: job.prometheus.is_some(),
        }
    }

    /// Stores the plugin's descriptors in the report of the run, or of a part.
    pub(super) fn describe_metrics(&self, report: &mut Report) {
        if let Some(descriptors) = &self.descriptors {
            descriptors.add_to(report);
        }
    }

    pub(super) fn check_thresholds(&self, thresholds: &[ThresholdSpec]) -> anyhow::Result<()> {
        for threshold in thresholds {
            let name = threshold
                .metric_name()
                .unwrap_or_default()
                .replace('-', "_");
            let mut problem = self
                .metric_problem(threshold, &name)
                .or_else(|| self.label_problem(threshold, &name));
            if let Some(problem) = growth_problem(threshold).filter(|_| !self.may_have_flow) {
                bail!(threshold.rejection(&problem));
            }
            if threshold.is_on_components() {
                match component_problem(threshold, &self.components, &self.plugin_components) {
                    None => continue,
                    // The plugin or a query may have a result of this name.
                    Some(_) if problem.is_none() && self.components.is_empty() => {}
                    found => problem = found,
                }
            }
            if let Some(problem) = problem {
                bail!(threshold.rejection(&problem));
            }
            if let Some(problem) = self.options_problem(threshold, &name) {
                bail!(threshold.unsupported(&problem));
            }
        }
        Ok(())
    }

    fn metric_problem(&self, threshold: &ThresholdSpec, name: &str) -> Option<String> {
        let matches = |known: &str| Declarations::matches_result(known, name);
        // The plugin or a query may report any name, including one of the host's, with any labels and unit.
        let may_be_foreign = !name.is_empty()
            && (self.results.is_empty()
                || self.results.iter().any(|declared| matches(declared))
                || self.has_queries && !threshold.has_statistic());
        if is_host_metric(threshold, name) {
            // A benchmark may start runner groups.
            let has_runners = true;
            return host_metric_problem(threshold, name, has_runners).filter(|_| !may_be_foreign);
        }
        if threshold.load().is_some() {
            return Some(format!(
                "a load does not measure `{name}`; {}",
                self.hint(name)
            ));
        }
        let may_exist = may_be_foreign
            || [Source::Benchmark, Source::Merge, Source::Program]
                .into_iter()
                .any(|source| host_metrics::has(source, name));
        (!may_exist).then(|| {
            format!(
                "the benchmark does not measure `{name}`; {}",
                self.hint(name)
            )
        })
    }

    /// Rejects a label value that the configuration does not list. Checks only the plugin's own results, because other
    /// results, such as those of a query, may have a label of the same name.
    fn label_problem(&self, threshold: &ThresholdSpec, name: &str) -> Option<String> {
        let is_own = self
            .results
            .iter()
            .any(|declared| Declarations::matches_result(declared, name));
        self.labels
            .iter()
            .filter(|_| is_own)
            .find_map(|(label, values)| {
                let value = threshold.label(label).filter(|value| {
                    !value.is_empty() && values.iter().all(|known| known != value)
                })?;
                Some(match values.is_empty() {
                    true => format!("the file defines no {label}; remove the label"),
                    false => format!(
                        "the file has no {label} {value:?}; choose one of {}",
                        values.join(", ")
                    ),
                })
            })
    }

    fn hint(&self, name: &str) -> String {
        let mut candidates: Vec<&str> = distributions().collect();
        candidates.extend(
            [Source::Server, Source::Component, Source::Program]
                .into_iter()
                .flat_map(host_metrics::names),
        );
        candidates.extend(self.results.iter().map(String::as_str));
        match closest_match(name, candidates) {
            Some(closest) if closest != name => format!("did you mean `{closest}`?"),
            _ if self.results.is_empty() => {
                "docs/reference/metrics.md lists all metrics".to_owned()
            }
            _ => format!("the whole run measures {}", self.results.join(", ")),
        }
    }

    fn options_problem(&self, threshold: &ThresholdSpec, name: &str) -> Option<String> {
        let needs_live_result =
            threshold.is_on_objects() && threshold.can_abort() || threshold.is_on_components();
        if threshold.options().is_empty() || !needs_live_result {
            return window_problem(threshold, self.interval);
        }
        if !self.live_results.iter().any(|live| live == name) {
            return Some(format!(
                "`{name}` is not available during this benchmark, so it cannot abort the run"
            ));
        }
        let label = threshold
            .required_labels()
            .find(|label| !self.labels.contains_key(*label))?;
        Some(format!(
            "`{name}` has no labels during the run; remove `{label}` or the abort"
        ))
    }
}

//! Finds the thresholds on results that a benchmark measures only with a key that its file lacks (`x-result-keys`).

use kperf_results::threshold::ThresholdSpec;
use kperf_run::job::{Job, Mode};
use kperf_runtime::{Declarations, Plugin};
use serde_json::Value;

use super::Warning;

/// Such a threshold is input without an effect. A validation only warns if a flag of the run could supply the result.
pub(super) fn check(plugin: &Plugin, config: &Value, job: &Job, mode: Mode) -> Vec<Warning> {
    // A query may have the name of a result.
    if job.prometheus.is_some() {
        return Vec::new();
    }
    let keys = ResultKeys::new(&plugin.manifest().declarations, config);
    let warnings = job.thresholds.iter().filter_map(|threshold| {
        let name = threshold.metric_name()?;
        if let Some(key) = keys.missing_for_metric(threshold, name) {
            return Some(Warning::Ignored(threshold.rejection(&format!(
                "`{name}` is measured only with the key `{key}`; add the key, or remove the threshold"
            ))));
        }
        let key = keys.missing_for_component(threshold, job)?;
        let message = format!(
            "the threshold `{}` selects no observed component; add the key `{key}`, or pass --observe to the run",
            threshold.expression()
        );
        Some(match mode {
            Mode::Validate => Warning::General(message),
            Mode::Preview | Mode::Execute => Warning::Ignored(message),
        })
    });
    warnings.collect()
}

struct ResultKeys<'a> {
    declarations: &'a Declarations,
    /// The file, and its entries that may replace its keys.
    sections: Vec<&'a Value>,
}

impl<'a> ResultKeys<'a> {
    fn new(declarations: &'a Declarations, config: &'a Value) -> Self {
        let opt_in = declarations.common_keys.iter();
        let lists = opt_in.flat_map(|opt_in| opt_in.variants.keys());
        let entries = lists.filter_map(|key| config[key].as_array()).flatten();
        Self {
            declarations,
            sections: entries.chain([config]).collect(),
        }
    }

    fn missing_key(&self, result: &str) -> Option<&'a str> {
        let key = self.declarations.required_key(result)?;
        let is_missing = self.sections.iter().all(|section| section[key].is_null());
        is_missing.then_some(key)
    }

    fn missing_for_metric(&self, threshold: &ThresholdSpec, name: &str) -> Option<&'a str> {
        let name = name.replace('-', "_");
        // A pattern may also match a misspelt name, or the result of a milestone.
        let mut declared = self.declarations.results.iter();
        let is_known = threshold.is_on_components()
            || declared.any(|pattern| Declarations::matches_result(pattern, &name));
        self.missing_key(&name).filter(|_| is_known)
    }

    /// Returns a key if the threshold selects only components that the benchmark would observe with a further key.
    fn missing_for_component(&self, threshold: &ThresholdSpec, job: &Job) -> Option<&'a str> {
        let wanted = threshold.label("component");
        let is_selected = |name: &str| wanted.is_none_or(|wanted| wanted == name);
        if !threshold.is_on_components() || job.observe.iter().any(|spec| is_selected(&spec.name)) {
            return None;
        }
        let keys: Option<Vec<&str>> = (self.declarations.results.iter())
            .filter(|result| result.strip_prefix("component:").is_some_and(is_selected))
            .map(|result| self.missing_key(result))
            .collect();
        keys?.first().copied()
    }
}

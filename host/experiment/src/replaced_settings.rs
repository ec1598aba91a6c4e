//! Reports the settings of the command line that an experiment replaces, and that therefore reach none of its runs.

use std::collections::{BTreeMap, BTreeSet};

use kperf_input::{
    overrides::unqualified,
    settings::{Origin, Replacement, Settings},
    warning::Warning,
};
use kperf_variables::used_in;
use serde_json::Value;

use super::Experiment;

/// The keys of `experiment` whose flag has another name.
const FLAG_NAMES: [(&str, &str); 2] =
    [("columns", "column"), ("commandTimeout", "command-timeout")];

impl Experiment<'_> {
    /// Records the settings of the command line, and then the varied values, so that `Settings` finds the replaced ones.
    /// Each kind of setting has its own names: `rate`, `--rate`, `--label rate` and `experiment.repeat`.
    ///
    /// If the file varies a name that a flag or `--set` also sets, the name is pinned to that value, so nothing is replaced.
    pub(super) fn replaced_settings(&self) -> Vec<Warning> {
        let mut settings = Settings::default();
        let mut record = |origin, name: String, text: String| {
            settings.record(origin, vec![name], text.into(), Value::Null);
        };
        // The levels may be derived from a variable, as in `[$size, 10]`.
        let used_by_levels = used_in(&self.written_levels, &self.variables);
        for item in self.base.parameters.reread() {
            if item.origin != Origin::VariableFile || !used_by_levels.contains(item.name().as_str())
            {
                record(item.origin.clone(), item.name(), item.text());
            }
        }
        for (name, value) in &self.base.labels {
            let flag = format!("--label {name}");
            record(Origin::flag(&flag), flag, value.clone());
        }
        for (name, values) in self.command_line.given_flags() {
            let (flag, text) = (
                format!("--{name}"),
                values.last().cloned().unwrap_or_default(),
            );
            let renamed = FLAG_NAMES.iter().find(|(_, flag)| *flag == name);
            // `--vary` adds to the factors of the file.
            if name != "vary" {
                let key = renamed.map_or(name.as_str(), |(key, _)| key);
                record(
                    Origin::flag(&flag),
                    format!("experiment.{key}"),
                    text.clone(),
                );
            }
            if !text.is_empty() {
                record(Origin::flag(&flag), flag, text);
            }
        }
        for (name, texts) in self.varied_values() {
            let mut flags = self.options.spec.factors.iter();
            let origin = match flags.any(|factor| unqualified(&factor.name) == name) {
                true => Origin::Vary,
                // Unlike in a single run, the values of the file are not meant to replace those of `--variables`.
                false => Origin::Other("the experiment".to_owned()),
            };
            record(origin, name, Vec::from_iter(texts).join(","));
        }
        let replacements = settings.replacements();
        replacements.iter().map(Replacement::to_warning).collect()
    }

    /// Returns the values of each name, flag and label that the experiment sets.
    fn varied_values(&self) -> BTreeMap<String, BTreeSet<String>> {
        let mut values = BTreeMap::<String, BTreeSet<String>>::new();
        let mut add =
            |name: String, text: &str| values.entry(name).or_default().insert(text.to_owned());
        for factor in &self.factor_specs {
            for level in &factor.levels {
                add(unqualified(&factor.name).to_owned(), &level.label);
                add(format!("--label {}", factor.name), &level.label);
            }
        }
        for variant in &self.variants {
            for (flag, text) in &variant.flags {
                add(format!("--{flag}"), text);
            }
            for item in &variant.overrides {
                let is_set_by_all_variants = self
                    .variants
                    .iter()
                    .all(|other| other.overrides.iter().any(|other| other.path == item.path));
                if is_set_by_all_variants {
                    add(item.name(), &item.text());
                }
                // For a benchmark, a load flag sets a key of its configuration, so varying the key replaces the flag.
                let mut flags = self.base.load.benchmark_keys.0.iter();
                if let Some(flag) =
                    flags.find(|flag| flag.path == item.path && !self.outline.is_load)
                {
                    add(flag.origin.to_string(), &item.text());
                }
            }
        }
        values
    }
}

//! Reads `thresholds`. An item with options becomes the equivalent expression, such as
//! `errors ratio < 1% over 30s abort`.

use kperf_results::threshold::{API_SLOS_PRESET, Options, ThresholdSpec};

use crate::{
    document::{
        FieldReader, get_non_null,
        source_map::{item_path, key_path},
    },
    keys::{Key, keys},
    yaml_value::{Mapping, Yaml},
};

/// The keys of an item of `thresholds`.
pub const THRESHOLD_KEYS: &[Key] = keys! {
    /// The threshold, such as `errors ratio < 1%`.
    "expression": String, one_of();
    /// Instead of `expression`: the Kubernetes API call latency SLOs, with one threshold for each kind of call that the
    /// load makes.
    "preset": Enum(&[API_SLOS_PRESET]), one_of();
    /// The threshold must hold in every sliding window of this length, in seconds or with a unit (`30s`).
    "window": Duration;
    /// Ends the run when the threshold fails, with its report and exit code 3. In a search, ends the step.
    "abortOnFail": Boolean, default("false");
    /// With `abortOnFail`, how long the load runs before it can be aborted.
    "delayAbortEval": Duration, default("0");
};

impl FieldReader<'_> {
    /// Reads `thresholds` of the mapping at `path`.
    pub(crate) fn thresholds(&mut self, path: &str, map: &Mapping) -> Vec<ThresholdSpec> {
        let path = key_path(path, "thresholds");
        match get_non_null(map, "thresholds") {
            None => Vec::new(),
            Some(Yaml::Sequence(items)) => items
                .iter()
                .enumerate()
                .filter_map(|(index, item)| self.threshold(&item_path(&path, index), item))
                .collect(),
            Some(_) => {
                self.add_problem(
                    &path,
                    "must be a list of thresholds such as `response p99 < 1s`",
                );
                Vec::new()
            }
        }
    }

    fn threshold(&mut self, path: &str, item: &Yaml) -> Option<ThresholdSpec> {
        let threshold = ThresholdSpec::parse(&self.threshold_expression(path, item)?)
            .map_err(|error| self.add_problem(path, error.to_string()))
            .ok()?;
        Some(threshold.with_location(self.document.problem(path, "").location()))
    }

    fn threshold_expression(&mut self, path: &str, item: &Yaml) -> Option<String> {
        let map = match item {
            Yaml::String(expression) => return Some(expression.clone()),
            Yaml::Mapping(map) => map,
            _ => {
                self.add_problem(path, "must be a string such as `response p99 < 1s`, or a mapping with `expression` or `preset`");
                return None;
            }
        };
        // Report k6's name for the key only once, and with its translation.
        if map.contains_key("threshold") {
            self.add_problem(
                &key_path(path, "threshold"),
                "unknown key; did you mean `expression`?",
            );
            return None;
        }
        let all_known = self.check_keys(path, map, THRESHOLD_KEYS);
        let options = self.threshold_options(path, map);
        match (
            self.string(path, map, "expression"),
            self.string(path, map, "preset"),
        ) {
            (Some(expression), None) => return Some(format!("{}{options}", expression.trim_end())),
            (None, Some(preset)) if preset == API_SLOS_PRESET => {
                return Some(format!("{preset}{options}"));
            }
            (None, Some(_)) => self.add_problem(
                &key_path(path, "preset"),
                format!("unknown preset; expected `{API_SLOS_PRESET}`"),
            ),
            // A misspelt key was already reported.
            (None, None) if !all_known && !self.lenient => {}
            _ => self.add_problem(path, "must have either `expression` or `preset`"),
        }
        None
    }

    fn threshold_options(&mut self, path: &str, map: &Mapping) -> Options {
        let window = self.duration(path, map, "window");
        if window.is_some_and(|window| window.is_zero()) {
            self.add_problem(
                &key_path(path, "window"),
                "must be above 0; omit it to evaluate the whole run",
            );
        }
        let aborts = self.boolean(path, map, "abortOnFail");
        let delay = self.duration(path, map, "delayAbortEval");
        if delay.is_some() && aborts.is_none() {
            self.add_problem(
                &key_path(path, "delayAbortEval"),
                "requires `abortOnFail: true`",
            );
        }
        Options {
            window,
            abort_after: (aborts == Some(true)).then(|| delay.unwrap_or_default()),
        }
    }
}

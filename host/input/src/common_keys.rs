//! The keys that have the same meaning in profiles, runner group files and benchmark files. The host reads them; a
//! plugin gets only its own keys.

pub mod control_plane;
pub mod experiment;
mod grants;
mod observe;
mod setup_entry;
mod thresholds;

use std::sync::Arc;

use kperf_cluster::access::grant::Grant;
use kperf_engine::request::redaction::names_credential;
use kperf_results::threshold::ThresholdSpec;
use kperf_variables::{Token, tokens};
use serde_json::{Map, Value};

pub use self::{
    observe::{Components, OBSERVE_KEYS, read_component, substitute_run_scope},
    setup_entry::{
        ManifestSource, PprofSpec, ProgramReadiness, ProgramSpec, Readiness, SETUP_KEYS,
        SetupEntry, SetupObjects, port_references,
    },
    thresholds::THRESHOLD_KEYS,
};
use super::{
    document::{Document, FieldReader, Problem, get_non_null},
    keys::{Key, keys},
    settings::Settings,
    variables::{ResolvedVariables, manifest_secrets, report_facts},
};
use crate::plugins::file_access::FileAccess;

/// The top-level keys that all input files have.
pub const COMMON_KEYS: &[Key] = keys! {
    /// Values for `$NAME` anywhere in the file. Override a value with `--set NAME=VALUE`.
    "variables": Map(&Any);
    /// Objects that are created and programs that are started, in order, before the measurement. The cleanup removes them.
    "setup": List(&Mapping(SETUP_KEYS));
    /// Up to 32 components whose CPU, memory and metrics are recorded during the measurement.
    "observe": List(&AnyOf(&[Mapping(OBSERVE_KEYS), Mapping(observe::CONTROL_PLANE_KEYS), Enum(&[observe::CONTROL_PLANE])]));
    /// Pass/fail thresholds: expressions such as `response p99 < 1s`, or mappings with options.
    "thresholds": List(&AnyOf(&[String, Mapping(THRESHOLD_KEYS)]));
    /// Runs the file repeatedly with different values, and prints a table of the results.
    "experiment": Mapping(experiment::EXPERIMENT_KEYS);
    /// API requests that third-party plugins may send, as `VERBS:RESOURCE[.GROUP][@NAMESPACE]`, such as `list:pods`.
    "grants": List(&String);
    /// The flags, feature gates and nodes of the control plane that `--control-plane` starts.
    "controlPlane": Mapping(control_plane::CONTROL_PLANE_KEYS);
};

#[derive(Clone, Debug, Default)]
pub struct CommonKeys {
    /// The values of the variables, including overrides.
    pub variables: Map<String, Value>,
    /// The file before substitution, which shows where the variables are used.
    pub unsubstituted: Arc<Value>,
    pub settings: Settings,
    /// The warnings about optional overrides whose variables the file does not know.
    pub unknown_variables: Vec<Problem>,
    /// The objects to create before the measurement. Their manifests still refer to the variables.
    pub setup: Vec<SetupEntry>,
    /// As written. [`Components`] reads the entries from `document`, once the access to files is known.
    pub observe: Option<super::yaml_value::Yaml>,
    pub thresholds: Vec<ThresholdSpec>,
    /// [`experiment::ExperimentFile`] reads the key.
    pub has_experiment: bool,
    /// The API requests that third-party plugins may make.
    pub grants: Vec<Grant>,
    pub control_plane: Option<control_plane::ControlPlaneSpec>,
    /// The source positions of keys. `None` without a file.
    pub document: Option<Arc<Document>>,
}

impl CommonKeys {
    /// Reads those common keys at the top level of the reader's document that are among `host_keys`.
    pub(super) fn read(
        reader: &mut FieldReader<'_>,
        variables: ResolvedVariables,
        host_keys: &[&str],
    ) -> Self {
        let document = reader.document;
        let Some(top) = document.value.as_mapping() else {
            return Self::default();
        };
        let value = |key: &str| get_non_null(top, key).filter(|_| host_keys.contains(&key));
        Self {
            setup: value("setup").map_or_else(Vec::new, |_| reader.setup(top, &variables)),
            variables: variables.values,
            unsubstituted: variables.file,
            settings: variables.settings,
            unknown_variables: variables.unknown,
            observe: value("observe").cloned(),
            thresholds: reader.thresholds("", top),
            has_experiment: value(experiment::KEY).is_some(),
            grants: reader.grants(top),
            control_plane: value(control_plane::KEY).and_then(|_| reader.control_plane_spec(top)),
            document: Some(Arc::new(document.clone())),
        }
    }

    /// The programs that the set-up starts, in order.
    pub fn programs(&self) -> impl Iterator<Item = &ProgramSpec> {
        self.setup.iter().filter_map(SetupEntry::program)
    }

    /// The variables as entries of the report's `environment`, without secrets.
    pub fn variable_facts(&self, files: &FileAccess) -> Vec<(String, String)> {
        let file = manifest_secrets::inline_into(&self.unsubstituted, &self.variables, files);
        report_facts::describe(&file, &self.variables)
    }

    /// Warns about each credential that substitution has changed, perhaps by accident, as in `pa$word`. `${word}`, and a
    /// reference at the start of the value, count as intended. The warnings quote no part of the value.
    pub fn expanded_credential_warnings(&self) -> Vec<Problem> {
        let is_defined = |name: &str| self.variables.contains_key(name);
        let is_accidental = |token: &Token<'_>| match token {
            Token::Variable(reference) => {
                is_defined(reference.name) && !reference.source.starts_with("${")
            }
            Token::Text(_) => false,
        };
        let is_expanded = |(name, _): &(&String, &Value)| {
            let written = self.unsubstituted["variables"][name.as_str()].as_str();
            let tokens = tokens(written.unwrap_or_default(), is_defined);
            names_credential(name) && tokens.iter().skip(1).any(is_accidental)
        };
        let warning = |(name, _): (&String, &Value)| {
            let message = format!(
                "substitution has changed `{name}`, because its value contains `$NAME` of another variable; \
                 write `$$NAME` for that text, or `${{NAME}}` to confirm the reference"
            );
            self.problem("variables", message)
        };
        self.variables
            .iter()
            .filter(is_expanded)
            .map(warning)
            .collect()
    }

    /// The thresholds as text that parses to the same thresholds.
    pub fn threshold_expressions(&self) -> Vec<String> {
        self.thresholds
            .iter()
            .map(|threshold| threshold.expression().to_owned())
            .collect()
    }

    /// Formats the location of a key for messages, such as `profile.yaml:12:9: setup[0].file`.
    pub fn location(&self, path: &str) -> String {
        self.problem(path, "").location()
    }

    /// Creates a problem at `path`. If the path does not exist, the position is that of its nearest existing ancestor.
    pub fn problem(&self, path: &str, message: impl Into<String>) -> Problem {
        match &self.document {
            Some(document) => document.problem(path, message),
            None => Problem::without_file(path, message),
        }
    }
}

//! Decodes the entries of a step's `measurements` into calls.

use kperf_sdk::Failure;
use serde_json::{Map, Value};

use super::{Task, api_availability, api_responsiveness};
use crate::test_config::decode::{Fields, UnknownKeys, invalid};

/// The measurements that `SLOMeasurement` expands to.
const SLO_METHODS: [&str; 2] = ["DnsLookupLatency", "SchedulingThroughputPrometheus"];

#[derive(Clone, Debug)]
pub struct Call {
    pub method: String,
    /// Calls with the same method and identifier share state: `gather` finishes the measurement that `start` started.
    pub identifier: String,
    /// The action, such as `start` or `gather`. Empty for methods with a single action.
    pub action: String,
    pub task: Task,
    /// Path in the test config, for messages.
    pub path: String,
    /// The name of the step's entry in ClusterLoader2's JUnit report, such as `[02] - PodStartupLatency`.
    pub entry: String,
}

impl Call {
    /// Decodes the entry at `index` in a step's `measurements`. An entry may have several instances.
    pub fn read_all(
        value: &Value,
        index: usize,
        path: &str,
        unknown: &mut UnknownKeys,
    ) -> Result<Vec<Self>, Failure> {
        let mut fields = Fields::new(value, path)?;
        let method = fields.required_string("method")?;
        let identifier = fields.string("identifier")?.unwrap_or_default();
        let params = fields.object("params")?;
        let instances = fields.list("instances")?;
        fields.finish(unknown);
        if identifier.is_empty() == instances.is_empty() {
            let message = "exactly one of identifier and instances must be set";
            return Err(invalid(path, message));
        }
        let methods = match &*method {
            "SLOMeasurement" => &SLO_METHODS[..],
            method => &[method],
        };
        let entry = format!("[{index:02}] - {identifier}");
        let mut calls = Vec::new();
        let mut add = |identifier: &str, params: &Map<String, Value>, path: &str| {
            for method in methods {
                let mut params = params.clone();
                // Per-method parameter overrides of `SLOMeasurement`.
                let method_params = params
                    .get("overrides")
                    .and_then(|overrides| overrides.get(method));
                if let Some(Value::Object(method_params)) = method_params.cloned() {
                    params.extend(method_params);
                }
                let mut call = Self::read(method, &params, path, unknown)?;
                identifier.clone_into(&mut call.identifier);
                call.entry.clone_from(&entry);
                calls.push(call);
            }
            Ok::<(), Failure>(())
        };
        if instances.is_empty() {
            add(&identifier, &params, path)?;
        }
        for (position, value) in instances.iter().enumerate() {
            let path = format!("{path}.instances[{position}]");
            let mut fields = Fields::new(value, path.clone())?;
            let mut merged = params.clone();
            merged.extend(fields.object("params")?);
            add(&fields.required_string("identifier")?, &merged, &path)?;
        }
        Ok(calls)
    }

    fn read(
        method: &str,
        params: &Map<String, Value>,
        path: &str,
        unknown: &mut UnknownKeys,
    ) -> Result<Self, Failure> {
        let mut fields = Fields::from_params(params, format!("{path}.params"));
        let action = fields.string("action")?.unwrap_or_default();
        let Some(task) = Task::read(method, &action, &mut fields, path)? else {
            return Err(match &*action {
                "" => invalid(&fields.field_path("action"), "is required"),
                _ => invalid(path, format!("unknown action `{action}` for {method}")),
            });
        };
        fields.finish(unknown);
        Ok(Self {
            method: method.to_owned(),
            identifier: String::new(),
            action,
            task,
            path: path.to_owned(),
            entry: String::new(),
        })
    }

    /// The prefix of the call's messages, such as `[step: 02] Wait [00] - Jobs`.
    pub(crate) fn location(&self, step: &str) -> String {
        let mut location = format!("{step} {}", self.entry);
        if !self.entry.ends_with(&self.identifier) {
            location.push_str(&self.identifier);
        }
        location
    }

    /// Describes how the call's results differ without Prometheus.
    pub(super) fn fallback_note(&self) -> Option<&'static str> {
        matches!(self.task, Task::ApiCalls(_)).then_some(api_responsiveness::FALLBACK_NOTE)
    }

    /// Returns a message about what the call does not measure, and the subject of that message. Returns `None` if the
    /// call is fully supported.
    pub fn skip_warning(&self) -> Option<(String, String)> {
        let method = &self.method;
        match &self.task {
            Task::Skipped => Some((
                format!("skipMeasurements: {method} {} is skipped", self.identifier),
                method.clone(),
            )),
            Task::Unsupported(_) => Some((
                format!("{method} is not supported and is skipped"),
                method.clone(),
            )),
            Task::Availability(api_availability::Task::Start {
                probe_hosts: true, ..
            }) => Some((
                api_availability::HOST_PROBES_NOTE.to_owned(),
                api_availability::HOST_PROBES_SUBJECT.to_owned(),
            )),
            _ => None,
        }
    }
}

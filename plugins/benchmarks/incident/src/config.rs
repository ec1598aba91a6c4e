//! Parses and validates the incident file.

use kperf_formats::go_duration::parse;
use kperf_sdk::{benchmark::prelude::*, config::schema};
use kperf_variables::Variables;
use serde_json::Map;

use crate::{
    load_variables::substitute_entry,
    objects_config::{ObjectFields, Objects},
    slow_webhooks::WebhookConfig,
};

/// Shorter periods have too few samples to distinguish a change from noise.
const MIN_SECONDS: u64 = 8;
/// Keeps the sum of all periods, in nanoseconds, within a `u64`.
const MAX_SECONDS: u64 = 365 * 24 * 3600;
/// More data may fill the server's database, whose default quota is 2 GiB.
const MAX_SAFE_BYTES: u64 = 256 << 20;

/// An incident, and the loads on which its impact is measured.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("x-written-scalars" = true, "x-file-types" = [
    {"name": "incident", "keys": ["incident", "loads"], "variables": "variables"},
], "x-common-keys" = {"templates": ["incident", "loads", "disruptions"]}, "x-setup" = {
    "marked": true, "namespace_prefix": "incident", "deferred": true, "phase": "objects {entry}", "unlimited": true,
}, "$defs" = nested_schemas()))]
#[schemars(extend("x-evaluates-failures" = true))]
#[schemars(extend("x-results" = [
    "incident_begin", "incident_end", "incident_slowdown", "incident_degraded", "impact_latency", "impact_error_ratio",
    "impact_never_sent", "impact_longest_gap", "impact_pause", "incident_recovery", "latency_threshold",
], "x-metrics" = {
    "incident_begin": {"role": "disruption-start", "summary": "verbose"},
    "incident_end": {"summary": "verbose"},
    "incident_degraded": {"role": "degraded"},
    "incident_slowdown": {
        "unit": "times", "summary": "verbose", "failures": "impact_error_ratio", "median": true,
        "expected_with": "incident_degraded", "load_columns": [
            r#"incident_slowdown{load="$load"} as $load slowdown"#,
            r#"incident_recovery{load="$load"} as $load recovery"#,
            r#"errors ratio in "$load during" as $load errors"#,
        ],
    },
    // Each of two recovery times is known only to a second.
    "incident_recovery": {
        "unit": "seconds", "better": "lower", "summary": "verbose", "ungated": true,
        "measure": "value", "min_change": 2, "min_factor": 2, "floor": 0.5,
        "expected_with": "incident_degraded", "overstated_by": "impact_pause", "recovery_window": crate::recovery::WINDOW_SECONDS,
    },
    "impact_error_ratio": {"role": "phase-impact"},
    "impact_latency": {"unit": "seconds", "failures": "impact_error_ratio", "expected_with": "impact_error_ratio"},
    "impact_longest_gap": {"unit": "seconds", "expected_with": "impact_error_ratio", "overstated_by": "impact_pause"},
    "latency_threshold": {"summary": "verbose"},
}))]
pub(crate) struct Config {
    /// A short description of the incident.
    incident: String,
    /// The variables whose values differ between objects. The host has substituted all others.
    #[serde(default)]
    variables: Map<String, Value>,
    /// How long to measure before, during and after the incident, such as `{before: 15s, during: 20s, after: 30s}`.
    #[serde(default)]
    periods: Option<Value>,
    /// Loads that run before, during and after the incident to measure its impact. Each has a `name`, optional
    /// `thresholds`, and the keys of a load profile's spec.
    loads: Option<Vec<Value>>,
    /// The parts of the incident. Each is a load, objects that are created at a `rate`, a `webhook` that becomes slow,
    /// or a `command`.
    #[schemars(extend("items" = disruption_schema()))]
    disruptions: Option<Vec<Value>>,
    /// Confirms that the cluster is not needed after the run. Required if the objects may fill its database.
    #[serde(default)]
    disposable: Value,
}

/// The host converts a rate such as `600/m` where the schema requires a number. A word of a command may be `true` or `5`.
fn disruption_schema() -> Value {
    json!({"properties": {"rate": {"type": ["number", "null"]}, "command": {"items": {"x-keeps-text": true}}}})
}

/// Describes nested values for the reference and for editors. [`Config`] does not refer to these schemas, because a value
/// can be validated only after its built-in variables are substituted.
fn nested_schemas() -> Value {
    let period = |description: &str, seconds: u64| {
        json!({
            "description": format!("{description}, in seconds or with a unit; at least {MIN_SECONDS}s."),
            "type": ["integer", "string"],
            "default": format!("{seconds}s"),
        })
    };
    let Periods {
        before,
        during,
        after,
    } = Periods::DEFAULT;
    json!({
        "objects": schema::<ObjectFields>(None),
        "webhook": schema::<WebhookConfig>(None),
        "periods": {
            "type": "object",
            "additionalProperties": false,
            "properties": {
                "before": period("How long to measure the baseline", before),
                "during": period("How long the incident lasts", during),
                "after": period("How long to measure the recovery", after),
            },
        },
    })
}

/// A validated incident file with its variables substituted.
#[derive(Clone, Debug)]
pub(crate) struct Incident {
    pub(crate) title: String,
    pub(crate) periods: Periods,
    pub(crate) namespace: String,
    /// False for the namespace of `--namespace`, which may contain the user's objects.
    pub(crate) is_new_namespace: bool,
    pub(crate) loads: Vec<MeasuredLoad>,
    pub(crate) disruptions: Vec<Disruption>,
    /// `None` if the file does not set `disposable`.
    pub(crate) disposable: Option<bool>,
}

/// The durations of the periods before, during and after the incident, in seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Periods {
    pub(crate) before: u64,
    pub(crate) during: u64,
    pub(crate) after: u64,
}

/// A load that runs throughout, on which the impact of the incident is measured.
#[derive(Clone, Debug)]
pub(crate) struct MeasuredLoad {
    pub(crate) name: String,
    pub(crate) thresholds: Vec<String>,
    pub(crate) spec: Map<String, Value>,
}

#[derive(Clone, Debug)]
pub(crate) struct Disruption {
    pub(crate) name: String,
    pub(crate) kind: DisruptionKind,
}

#[derive(Clone, Debug)]
pub(crate) enum DisruptionKind {
    Load(Map<String, Value>),
    Objects(Objects),
    Webhook(WebhookConfig),
    /// A program to run on the user's machine, followed by its arguments.
    Command(Vec<String>),
}

impl Incident {
    pub(crate) fn from_config(config: &Config, context: &RunContext) -> Result<Self, Failure> {
        let variables = Variables::new(
            config.variables.clone(),
            &workload::namespaces::for_run(context),
            &context.run_id,
        );
        let title = variables
            .substitute(&config.incident.as_str().into(), None)
            .map_err(|message| Failure::invalid_config("incident", message))?;
        let substitute_all = |key: &str, values: &[Value]| {
            let values = values.iter().enumerate().map(|(index, value)| {
                let key = format!("{key}[{index}]");
                match substitute_entry(&variables, value) {
                    Ok(value) => Ok((key, value)),
                    Err(message) => Err(Failure::invalid_config(key, message)),
                }
            });
            values.collect::<Result<Vec<_>, _>>()
        };
        let periods = match &config.periods {
            Some(periods) => Periods::from_value(periods)?,
            None => Periods::DEFAULT,
        };
        let loads = substitute_all("loads", config.loads.as_deref().unwrap_or_default())?;
        let templates = config.disruptions.as_deref().unwrap_or_default();
        let disruptions = substitute_all("disruptions", templates)?;
        let incident = Self {
            title: kperf_variables::to_text(title),
            periods,
            namespace: workload::namespaces::for_run(context),
            is_new_namespace: workload::namespaces::existing(context).is_none(),
            loads: loads
                .into_iter()
                .map(|(key, value)| MeasuredLoad::from_value(&key, value))
                .collect::<Result<_, _>>()?,
            disruptions: disruptions
                .into_iter()
                .zip(templates)
                .map(|((key, value), template)| {
                    Disruption::from_value(&key, value, template, &variables)
                })
                .collect::<Result<_, _>>()?,
            disposable: match &config.disposable {
                Value::Null => None,
                value => Some(value == true || value == "true"),
            },
        };
        incident.validate()?;
        Ok(incident)
    }

    /// Rejects objects that may fill the database, unless the cluster is disposable.
    pub(crate) fn check_size(&self, setup_bytes: u64) -> Result<(), Failure> {
        let during = self
            .disruptions
            .iter()
            .map(|disruption| match &disruption.kind {
                DisruptionKind::Objects(objects) => objects.bytes(self.periods.during),
                _ => 0,
            });
        let bytes = during.fold(setup_bytes, u64::saturating_add);
        if self.disposable == Some(true) || bytes <= MAX_SAFE_BYTES {
            return Ok(());
        }
        let message = format!(
            "{} of objects may fill the server's database, which then rejects writes: lower `count`, or pass \
             `--set disposable=true` to confirm that the cluster is not needed after the run",
            kperf_text::bytes(bytes)
        );
        Err(Failure::invalid_config("disposable", message))
    }

    fn validate(&self) -> Result<(), Failure> {
        if self.loads.is_empty() {
            let message =
                "must contain at least one load on which to measure the impact of the incident";
            return Err(Failure::invalid_config("loads", message));
        }
        let names: Vec<&String> = self
            .loads
            .iter()
            .map(|load| &load.name)
            .chain(self.disruptions.iter().map(|disruption| &disruption.name))
            .collect();
        for (index, name) in names.iter().enumerate() {
            if names.iter().take(index).any(|other| other == name) {
                let message = format!(
                    "duplicate name `{name}`: names in `loads` and `disruptions` must be unique"
                );
                return Err(Failure::invalid_config("loads", message));
            }
        }
        let create_seconds: f64 = self
            .disruptions
            .iter()
            .filter_map(|disruption| match &disruption.kind {
                DisruptionKind::Objects(objects) => {
                    let rate = objects.rate?;
                    Some(objects.count(self.periods.during).saturating_sub(1) as f64 / rate)
                }
                _ => None,
            })
            .sum();
        if create_seconds > self.periods.during as f64 {
            let message = format!(
                "creating the objects of all `disruptions` entries in sequence takes {create_seconds:.0} s, which is longer than the incident: \
                 raise `periods.during` or the `rate` of these entries"
            );
            return Err(Failure::invalid_config("disruptions", message));
        }
        Ok(())
    }
}

impl Periods {
    const DEFAULT: Self = Self {
        before: 15,
        during: 20,
        after: 30,
    };

    fn from_value(value: &Value) -> Result<Self, Failure> {
        let Value::Object(durations) = value else {
            let message = "expected a map such as {before: 15s, during: 20s, after: 30s}";
            return Err(Failure::invalid_config("periods", message));
        };
        let mut periods = Self::DEFAULT;
        for (key, value) in durations {
            let period = match key.as_str() {
                "before" => &mut periods.before,
                "during" => &mut periods.during,
                "after" => &mut periods.after,
                _ => {
                    let message = "unknown key; expected `before`, `during` or `after`";
                    return Err(Failure::invalid_config(format!("periods.{key}"), message));
                }
            };
            let seconds = match value {
                Value::Number(seconds) => seconds.as_u64(),
                Value::String(text) => parse(text).ok().and_then(|ns| {
                    // Round up to whole seconds.
                    Some(u64::try_from(ns).ok()?.div_ceil(1_000_000_000))
                }),
                _ => None,
            };
            if seconds > Some(MAX_SECONDS) {
                let message = "must be at most 8760h (one year)";
                return Err(Failure::invalid_config(format!("periods.{key}"), message));
            }
            *period = seconds.filter(|seconds| *seconds >= MIN_SECONDS).ok_or_else(|| {
                let message = format!(
                    "must be a duration of at least {MIN_SECONDS}s, such as 20s; shorter periods cannot distinguish a change from noise"
                );
                Failure::invalid_config(format!("periods.{key}"), message)
            })?;
        }
        Ok(periods)
    }
}

impl MeasuredLoad {
    /// Includes the thresholds that the host evaluates.
    pub(crate) fn has_thresholds(&self) -> bool {
        !self.thresholds.is_empty() || self.spec.contains_key("thresholds")
    }

    fn from_value(key: &str, value: Value) -> Result<Self, Failure> {
        let (name, mut spec) = take_name(key, value)?;
        let mut thresholds = spec.remove("thresholds").unwrap_or_else(|| json!([]));
        // This plugin evaluates only plain comparisons. If any threshold has options or is a preset, the whole list goes
        // back into the spec for the host to evaluate, because an error threshold affects the others.
        let is_plain = |item: &Value| {
            item.as_str()
                .is_some_and(|text| thresholds::comparison(text) == text.trim())
        };
        if thresholds
            .as_array()
            .is_some_and(|items| !items.iter().all(is_plain))
        {
            spec.insert(
                "thresholds".to_owned(),
                std::mem::replace(&mut thresholds, json!([])),
            );
        }
        reject_length_keys(key, &spec, &["duration", "total", "stages"])?;
        Ok(Self {
            name,
            thresholds: deserialize_at(&format!("{key}.thresholds"), thresholds)?,
            spec,
        })
    }
}

impl Disruption {
    /// `value` is `template` with its variables substituted.
    fn from_value(
        key: &str,
        value: Value,
        template: &Value,
        variables: &Variables,
    ) -> Result<Self, Failure> {
        let (name, mut fields) = take_name(key, value)?;
        let kind = if fields.contains_key("requests") {
            reject_length_keys(key, &fields, &["duration", "total", "maxDuration"])?;
            DisruptionKind::Load(fields)
        } else if fields.contains_key("manifest") {
            DisruptionKind::Objects(Objects::new(key, fields.into(), template, variables)?)
        } else if let Some(webhook) = fields.remove("webhook")
            && fields.is_empty()
        {
            let key = format!("{key}.webhook");
            let config: WebhookConfig = deserialize_at(&key, webhook)?;
            if config.resources.is_empty() && config.converts.is_none() {
                let message = "requires `resources` (the resources whose changes call the webhook) or `converts` (the CRD for a conversion webhook)";
                return Err(Failure::invalid_config(key, message));
            }
            DisruptionKind::Webhook(config)
        } else if let Some(command) = fields.remove("command")
            && fields.is_empty()
        {
            DisruptionKind::Command(deserialize_at(&format!("{key}.command"), command)?)
        } else {
            let message = "expected one of the keys `requests` (a load), `manifest` (objects to create), `webhook` or `command`; an entry with `webhook` or `command` allows no other key except `name`";
            return Err(Failure::invalid_config(key, message));
        };
        Ok(Self { name, kind })
    }
}

fn take_name(key: &str, value: Value) -> Result<(String, Map<String, Value>), Failure> {
    if let Value::Object(mut map) = value
        && let Some(Value::String(name)) = map.remove("name")
        && !name.is_empty()
    {
        return Ok((name, map));
    }
    Err(Failure::invalid_config(key, "missing `name`"))
}

/// Rejects `length_keys`. The host's load profile parser validates all other keys.
fn reject_length_keys(
    key: &str,
    spec: &Map<String, Value>,
    length_keys: &[&str],
) -> Result<(), Failure> {
    match length_keys.iter().find(|key| spec.contains_key(**key)) {
        Some(length_key) => Err(Failure::invalid_config(
            format!("{key}.{length_key}"),
            "not allowed here: the duration of all loads is set by `periods.before`, `periods.during` and `periods.after`",
        )),
        None => Ok(()),
    }
}

pub(crate) fn deserialize_at<T: serde::de::DeserializeOwned>(
    key: &str,
    value: Value,
) -> Result<T, Failure> {
    serde_json::from_value(value).map_err(|error| Failure::invalid_config(key, error.to_string()))
}

#[cfg(test)]
mod tests;

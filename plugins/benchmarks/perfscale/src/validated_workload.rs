//! Validated workloads in a common form for both file formats.

use kperf_sdk::Failure;
use serde_json::{Map, Value};

use workload::readiness::{Check, CheckConfig};
use workload::{GoDuration, RateLimit, invalid};

use crate::config::{
    Config, LoadType, ObjectConfig, WorkloadConfig, default_container_prefix, default_container_tag,
};

const SEC: u64 = 1_000_000_000;

/// client-go's default rate limit. It applies when `QPS` and `Burst` are 0, as perfscale-load-generator sets them.
const CLIENT_GO_DEFAULT_PACE: RateLimit = RateLimit {
    per_sec: 5.0,
    burst: 10,
};

/// A set of objects that is created in one or more iterations.
#[derive(Clone, Debug, PartialEq)]
pub struct Workload {
    pub name: String,
    /// Number of iterations, at least 1.
    pub iterations: u64,
    /// Pause after each iteration, including the last.
    pub interval_ns: u64,
    /// Wait until all objects of an iteration are running.
    pub creation_wait: bool,
    /// Delete objects and namespaces at the end of an iteration.
    pub cleanup: bool,
    /// Wait until the deleted objects are gone; only with `cleanup`.
    pub deletion_wait: bool,
    pub namespaces: NamespaceNaming,
    /// Timeout of each wait.
    pub max_wait_ns: u64,
    /// Rate limit for creations; `None` = unlimited.
    pub pace: Option<RateLimit>,
    /// Pause after the last iteration.
    pub wait_when_finished_ns: u64,
    /// If set, objects are replaced in cycles after they were created.
    pub churn: Option<Churn>,
    /// The first replica number: 0 for a steady-state workload, as in perfscale-load-generator, and 1 otherwise.
    pub first_replica: u64,
    /// The objects in creation order.
    pub objects: Vec<Object>,
    /// A warning for each difference from perfscale-load-generator.
    pub warnings: Vec<String>,
}

/// How a namespace name is derived from its prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NamespaceNaming {
    /// `<prefix>-1` for all iterations.
    Shared,
    /// `<prefix>-<iteration>`.
    PerIteration,
    /// The prefix itself.
    AsWritten,
}

impl NamespaceNaming {
    /// The namespace of an iteration. Iterations count from 1.
    pub fn name(self, prefix: &str, iteration: u64) -> String {
        match self {
            Self::Shared => format!("{prefix}-1"),
            Self::PerIteration => format!("{prefix}-{iteration}"),
            Self::AsWritten => prefix.to_owned(),
        }
    }
}

/// Settings for replacing objects in cycles to sustain a load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Churn {
    /// Number of objects that each cycle deletes and then recreates with the next replica numbers.
    pub replaced: u64,
    /// Pause before each cycle.
    pub pause_ns: u64,
    /// No pause starts after this duration, measured from before the first creation.
    pub duration_ns: u64,
}

impl Churn {
    /// Returns the pause before the next cycle, or `None` if there is no next cycle. perfscale-load-generator checks
    /// the time before the pause, so the last cycle may start after the timeout.
    pub fn next_pause_ns(&self, remaining_ns: u64) -> Option<u64> {
        (remaining_ns > 0 && self.replaced > 0).then_some(self.pause_ns)
    }
}

/// Where a template comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TemplateSource {
    /// A file, relative to the directory of the workload file.
    File(String),
    Text(String),
}

#[derive(Clone, Debug, PartialEq)]
pub struct Object {
    /// The object's key in the configuration: `workloads[0].objects[1]`.
    pub key: String,
    pub source: TemplateSource,
    /// Number of objects, at least 1.
    pub replicas: u64,
    /// Prefix of the namespace.
    pub namespace_prefix: String,
    /// Template variables with the defaults applied.
    pub variables: Map<String, Value>,
    /// Conditions for an object to count as running; `None` = the built-in conditions for its kind.
    pub readiness: Option<Vec<Check>>,
}

impl Config {
    /// Returns a warning for `containerPrefix` and `containerTag`, if no object gets the configured value.
    pub(crate) fn unused_image_warnings(&self, workloads: &[Workload]) -> Vec<String> {
        let is_used = |name: &str, value: &str| {
            let mut objects = workloads.iter().flat_map(|workload| &workload.objects);
            objects.any(|object| object.variables.get(name).and_then(Value::as_str) == Some(value))
        };
        [
            ("containerPrefix", &self.container_prefix, default_container_prefix()),
            ("containerTag", &self.container_tag, default_container_tag()),
        ]
        .into_iter()
        .filter(|(name, value, default)| *value != default && !is_used(name, value))
        .map(|(name, ..)| format!("`{name}` has no effect, because it replaces only an empty `{name}` in `inputVars`; set the value there"))
        .collect()
    }

    /// Replaces an empty `containerPrefix` or `containerTag`. An environment variable overrides the default, but not a
    /// configured value.
    fn fill_image_variables(&self, variables: &mut Map<String, Value>) {
        let prefix = (&self.container_prefix, default_container_prefix());
        let tag = (&self.container_tag, default_container_tag());
        for (name, (configured, default), variable) in [
            ("containerPrefix", prefix, "DOCKER_PREFIX"),
            ("containerTag", tag, "DOCKER_TAG"),
        ] {
            let from_environment = self.environment.get(variable);
            let from_environment =
                from_environment.filter(|text| !text.is_empty() && *configured == default);
            if let Some(value) = variables.get_mut(name)
                && value.as_str() == Some("")
            {
                *value = Value::from(from_environment.unwrap_or(configured).as_str());
            }
        }
    }

    /// Returns the rate limit shared by all workloads; `None` = unlimited.
    pub fn global_limit(&self) -> Result<Option<RateLimit>, Failure> {
        let limit = self.global_config.unwrap_or_default();
        parse_pace("globalConfig", limit.qps, limit.burst)
    }
}

impl Workload {
    pub(crate) fn from_list_item(
        config: &Config,
        workload: &WorkloadConfig,
        key: &str,
    ) -> Result<Self, Failure> {
        let namespaces = if workload.namespaced_iterations {
            NamespaceNaming::PerIteration
        } else {
            NamespaceNaming::Shared
        };
        if workload.objects.is_empty() {
            let key = format!("{key}.objects");
            return Err(invalid(key, "at least one object is required"));
        }
        let objects = workload
            .objects
            .iter()
            .enumerate()
            .map(|(index, object)| Object::new(config, object, format!("{key}.objects[{index}]")))
            .collect::<Result<_, _>>()?;
        let time = |name: &str, value| duration_ns(&format!("{key}.{name}"), value);
        Ok(Self {
            name: workload.name.to_string(),
            iterations: positive_count(&format!("{key}.iterationCount"), workload.iteration_count)?,
            interval_ns: time("iterationInterval", workload.iteration_interval)?,
            creation_wait: workload.iteration_creation_wait,
            cleanup: workload.iteration_cleanup,
            deletion_wait: workload.iteration_cleanup && workload.iteration_deletion_wait,
            namespaces,
            max_wait_ns: positive_ns(&format!("{key}.maxWaitTimeout"), workload.max_wait_timeout)?,
            pace: parse_pace(key, workload.qps, workload.burst)?,
            wait_when_finished_ns: time("waitWhenFinished", workload.wait_when_finished)?,
            churn: None,
            first_replica: 1,
            objects,
            warnings: Vec::from_iter(
                (workload.iteration_deletion_wait && !workload.iteration_cleanup).then(|| {
                    format!("{key}.iterationDeletionWait has no effect without `iterationCleanup`")
                }),
            ),
        })
    }

    /// Builds the workload of the single-workload format. It always cleans up, whatever its type.
    pub(crate) fn from_single(config: &Config) -> Result<Self, Failure> {
        let Some(object) = &config.object else {
            return Err(invalid(
                "object",
                "is required in a file without `workloads`",
            ));
        };
        let Some(objects) = config.count else {
            return Err(invalid(
                "count",
                "is required in a file without `workloads`",
            ));
        };
        let timeout_ns = match duration_ns("timeout", config.timeout.unwrap_or_default())? {
            0 => 300 * SEC,
            ns => ns,
        };
        let mut warnings = Vec::new();
        if timeout_ns <= 30 * SEC {
            warnings.push(
                "timeout: perfscale-load-generator replaces a timeout of 30s or less with 5m; kperf-host uses the configured value"
                    .to_owned(),
            );
        }
        let object_count = positive_count("count", objects)?;
        let object = ObjectConfig {
            template_file: object.template_file.clone(),
            object_template: object.object_template.clone(),
            replicas: objects,
            input_vars: object.input_vars.clone(),
            readiness: object.readiness.clone(),
        };
        let churn = match config.load_type.unwrap_or_default() {
            LoadType::Burst => {
                if config.churn.is_some_and(|churn| churn != 0) {
                    warnings.push("`churn` has no effect without `type: steady-state`".to_owned());
                }
                None
            }
            LoadType::SteadyState => {
                let replaced = u64::try_from(config.churn.unwrap_or(0))
                    .map_err(|_| invalid("churn", "must not be negative"))?;
                if replaced > object_count {
                    let message = format!("must not exceed `count` ({object_count})");
                    return Err(invalid("churn", message));
                }
                warnings.push(
                    "churn: perfscale-load-generator deletes one more object than it creates in each cycle; kperf-host keeps \
                     the number of objects equal to `count`"
                        .to_owned(),
                );
                let pause = config.min_churn_sleep.unwrap_or_default();
                let pause_ns = match duration_ns("minChurnSleep", pause)? {
                    0 => 20 * SEC,
                    ns => ns,
                };
                Some(Churn {
                    replaced,
                    pause_ns,
                    duration_ns: timeout_ns,
                })
            }
        };
        Ok(Self {
            name: config.name.clone().unwrap_or_default().to_string(),
            iterations: 1,
            interval_ns: 0,
            creation_wait: true,
            cleanup: true,
            deletion_wait: true,
            namespaces: NamespaceNaming::AsWritten,
            max_wait_ns: timeout_ns,
            pace: match config.qps {
                Some(per_sec) => parse_pace("", per_sec, None)?,
                None => Some(CLIENT_GO_DEFAULT_PACE),
            },
            wait_when_finished_ns: 0,
            first_replica: if churn.is_some() { 0 } else { 1 },
            churn,
            objects: vec![Object::new(config, &object, "object".to_owned())?],
            warnings,
        })
    }
}

impl Object {
    fn new(config: &Config, object: &ObjectConfig, key: String) -> Result<Self, Failure> {
        let source = match (&object.template_file, &object.object_template) {
            (Some(file), None) if !file.is_empty() => TemplateSource::File(file.clone()),
            (None, Some(text)) => TemplateSource::Text(text.clone()),
            (Some(_), Some(_)) => {
                let key = format!("{key}.objectTemplate");
                return Err(invalid(key, "cannot be combined with templateFile"));
            }
            _ => return Err(invalid(format!("{key}.templateFile"), "is required")),
        };
        let replicas = positive_count(&format!("{key}.replicas"), object.replicas)?;
        let mut variables = object.input_vars.clone();
        variables.values_mut().for_each(yaml::numbers_to_floats);
        config.fill_image_variables(&mut variables);
        let prefix = variables.get("namespace").and_then(Value::as_str);
        let namespace_prefix = prefix.unwrap_or_default().to_owned();
        // Only the single-workload format has its object at the top level.
        let is_single = key == "object";
        // The template of a single workload may set the namespace itself.
        if !is_single {
            let key = format!("{key}.inputVars.namespace");
            let is_prefix = true;
            check_namespace(&key, &namespace_prefix, is_prefix)?;
        }
        for name in ["iteration", "replica"] {
            // A single workload has no iterations.
            if variables.contains_key(name) && !(is_single && name == "iteration") {
                let key = format!("{key}.inputVars.{name}");
                return Err(invalid(
                    key,
                    "is a reserved variable that is set by the workload; choose another name",
                ));
            }
        }
        let readiness = match &object.readiness {
            None => None,
            Some(checks) => Some(read_checks(&format!("{key}.readiness"), checks)?),
        };
        Ok(Self {
            key,
            source,
            replicas,
            namespace_prefix,
            variables,
            readiness,
        })
    }
}

fn read_checks(key: &str, checks: &[CheckConfig]) -> Result<Vec<Check>, Failure> {
    checks
        .iter()
        .enumerate()
        .map(|(index, check)| Check::from_config(check, &format!("{key}[{index}]")))
        .collect()
}

/// Validates a DNS label, or a prefix that must leave space for a suffix of up to 10 digits.
pub(crate) fn check_namespace(key: &str, name: &str, is_prefix: bool) -> Result<(), Failure> {
    let (max_len, noun) = match is_prefix {
        true => (52, "prefix"),
        false => (63, "name"),
    };
    if name.is_empty() {
        let message = format!(
            "is required: a string with the {noun} of the namespace in which objects are created"
        );
        return Err(invalid(key, message));
    }
    let allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if name.len() > max_len
        || !name.chars().all(allowed)
        || name.starts_with('-')
        || name.ends_with('-')
    {
        let message = format!(
            "invalid namespace {noun} {name:?}: use at most {max_len} lower-case letters, digits or '-', \
             starting and ending with a letter or digit"
        );
        return Err(invalid(key, message));
    }
    Ok(())
}

fn positive_count(key: &str, value: i64) -> Result<u64, Failure> {
    match u64::try_from(value) {
        Ok(value) if value > 0 => Ok(value),
        _ => Err(invalid(key, "must be at least 1")),
    }
}

fn duration_ns(key: &str, value: GoDuration) -> Result<u64, Failure> {
    u64::try_from(value.ns).map_err(|_| invalid(key, "must not be negative"))
}

fn positive_ns(key: &str, value: GoDuration) -> Result<u64, Failure> {
    match duration_ns(key, value)? {
        0 => Err(invalid(key, "must be greater than 0")),
        ns => Ok(ns),
    }
}

fn parse_pace(key: &str, per_sec: f64, burst: Option<i64>) -> Result<Option<RateLimit>, Failure> {
    if !per_sec.is_finite() || per_sec < 0.0 {
        let key = format!("{key}.qps");
        return Err(invalid(key.trim_start_matches('.'), "must not be negative"));
    }
    let explicit_burst = burst
        .map(u64::try_from)
        .transpose()
        .map_err(|_| invalid(format!("{key}.burst"), "must not be negative"))?;
    if per_sec == 0.0 || explicit_burst == Some(0) {
        return Ok(None);
    }
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the value is positive, and saturation is intended"
    )]
    let default_burst = (per_sec.ceil() as u64).max(1);
    Ok(Some(RateLimit {
        per_sec,
        burst: explicit_burst.unwrap_or(default_burst),
    }))
}

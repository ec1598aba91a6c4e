//! The decoded and validated test config. Invalid configs are rejected before any object is created.

use kperf_sdk::Failure;
use serde_json::{Map, Value};

use super::decode::{Fields, UnknownKeys, invalid};
use super::tuning_sets::{self, Tuning};
use crate::measurements::Call;

/// The plugin keeps the name of each namespace in memory.
const MAX_NAMESPACES: u32 = 100_000;

/// A test config whose modules have not been loaded yet.
#[derive(Clone, Debug)]
pub struct TestConfig {
    /// The test's name, which becomes part of file names.
    pub name: String,
    pub namespace: NamespaceConfig,
    pub tuning_sets: Vec<(String, Tuning)>,
    /// The steps, including references to modules that are not loaded yet.
    pub steps: Vec<StepSource>,
    /// True if ClusterLoader2 would make nodes fail during the test.
    pub has_chaos_monkey: bool,
    /// Warnings about ClusterLoader2 features that this run skips without affecting the result.
    pub notes: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamespaceConfig {
    /// Number of namespaces: `<prefix>-1` to `<prefix>-<number>`.
    pub number: u32,
    /// Namespace name prefix. Defaults to `test-` followed by six characters.
    pub prefix: Option<String>,
    /// True if the namespaces may exist before the test.
    pub enable_existing: bool,
    pub delete_stale: bool,
    /// True with `deleteAutomanagedNamespaces: false`.
    pub is_kept: bool,
}

/// A step as written in the config, or a module that holds more steps.
#[derive(Clone, Debug)]
pub enum StepSource {
    Step(Step),
    Module {
        /// Relative to the test config's directory.
        path: String,
        /// Additional variables for the module's template.
        params: Map<String, Value>,
    },
}

#[derive(Clone, Debug)]
pub struct Step {
    pub name: String,
    pub work: Work,
}

#[derive(Clone, Debug)]
pub enum Work {
    /// Objects to create, patch or delete. All phases run concurrently.
    Phases(Vec<Phase>),
    Measurements(Vec<Call>),
}

/// The desired objects in a set of namespaces.
#[derive(Clone, Debug, PartialEq)]
pub struct Phase {
    pub namespaces: Namespaces,
    /// Desired number of bundles in each namespace.
    pub replicas_per_namespace: u32,
    pub tuning_set: String,
    /// The objects of one bundle. The whole bundle is one action.
    pub bundle: Vec<ObjectSpec>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Namespaces {
    /// Cluster-scoped objects.
    Cluster,
    /// `<basename>-<min>` to `<basename>-<max>`.
    Range {
        min: u32,
        max: u32,
        /// Namespace name prefix. Defaults to the test's prefix.
        basename: Option<String>,
    },
    List(Vec<String>),
}

/// One object of a bundle.
#[derive(Clone, Debug, PartialEq)]
pub struct ObjectSpec {
    /// Objects are named `<basename>-<index>`.
    pub basename: String,
    /// Relative to the test config's directory.
    pub template_path: String,
    /// Additional variables for the template.
    pub fill_map: Map<String, Value>,
    /// Label selector for counting existing objects when the test handles such objects for the first time.
    pub existing_selector: Option<String>,
}

impl TestConfig {
    pub fn decode(value: &Value, unknown: &mut UnknownKeys) -> Result<Self, Failure> {
        let mut fields = Fields::new(value, "")?;
        let mut notes = Vec::new();
        let name = fields.string("name")?.unwrap_or_default();
        let legacy_count = fields.count("automanagedNamespaces")?;
        let empty = Value::Object(Map::new());
        let namespace = fields.take("namespace").unwrap_or(&empty);
        let namespace = NamespaceConfig::decode(namespace, legacy_count, unknown)?;
        let names: Vec<String> = fields
            .list("dependencies")?
            .iter()
            .filter_map(|dependency| {
                let mut entry = Fields::new(dependency, "dependencies").ok()?;
                let name = entry.string("name").ok()?.or(entry.string("method").ok()?);
                Some(name.unwrap_or_else(|| "(unnamed)".to_owned()))
            })
            .collect();
        if !names.is_empty() {
            notes.push(format!(
                "dependencies are not installed automatically; install them in the cluster before the run: {}",
                names.join(", ")
            ));
        }
        let has_chaos_monkey =
            Fields::from_map(&fields.object("chaosMonkey")?, "chaosMonkey").has("nodeFailure");
        let mut tuning_sets: Vec<(String, Tuning)> = Vec::new();
        for (index, value) in fields.list("tuningSets")?.iter().enumerate() {
            let (name, tuning) =
                tuning_sets::read(value, &format!("tuningSets[{index}]"), unknown, &mut notes)?;
            if tuning_sets.iter().any(|(existing, _)| *existing == name) {
                notes.push(format!(
                    "duplicate tuning set `{name}`; the last definition is used"
                ));
                tuning_sets.retain(|(existing, _)| *existing != name);
            }
            tuning_sets.push((name, tuning));
        }
        let steps = decode_steps(&mut fields, unknown)?;
        if steps.is_empty() {
            return Err(invalid("steps", "at least one step is required"));
        }
        fields.finish(unknown);
        Ok(Self {
            name,
            namespace,
            tuning_sets,
            steps,
            has_chaos_monkey,
            notes,
        })
    }

    pub fn tuning_set(&self, name: &str) -> Option<&Tuning> {
        self.tuning_sets
            .iter()
            .find(|(existing, _)| existing == name)
            .map(|(_, tuning)| tuning)
    }
}

impl NamespaceConfig {
    fn decode(
        value: &Value,
        legacy_count: Option<u32>,
        unknown: &mut UnknownKeys,
    ) -> Result<Self, Failure> {
        let mut fields = Fields::new(value, "namespace")?;
        let namespace = Self {
            // 0 means 1. If the number is 1, the legacy key `automanagedNamespaces` takes precedence.
            number: match fields.count("number")? {
                Some(number) if number > 1 => number,
                _ => legacy_count.unwrap_or(1).max(1),
            },
            prefix: fields.string("prefix")?.filter(|prefix| !prefix.is_empty()),
            enable_existing: fields.boolean("enableExistingNamespaces")?.unwrap_or(false),
            delete_stale: fields.boolean("deleteStaleNamespaces")?.unwrap_or(false),
            is_kept: fields.boolean("deleteAutomanagedNamespaces")? == Some(false),
        };
        if namespace.number > MAX_NAMESPACES {
            let message = format!("exceeds the limit of {MAX_NAMESPACES} namespaces");
            return Err(invalid("namespace.number", message));
        }
        // Validated but unused: the host does the cleanup, with its own timeout.
        fields.duration_ns("deleteNamespaceTimeout")?;
        fields.finish(unknown);
        Ok(namespace)
    }
}

/// Replaces the named steps of a test config or module with null. Returns the names that were found.
pub fn skip_steps(document: &mut Value, names: &[String]) -> Vec<String> {
    let find_key = |map: &Map<String, Value>, key: &str| {
        map.keys()
            .find(|candidate| candidate.eq_ignore_ascii_case(key))
            .cloned()
    };
    let steps = document.as_object_mut().and_then(|config| {
        let key = find_key(config, "steps")?;
        config.get_mut(&key)?.as_array_mut()
    });
    let mut skipped = Vec::new();
    for step in steps.into_iter().flatten() {
        let name = step.as_object().and_then(|step| {
            let name = step.get(&find_key(step, "name")?)?.as_str()?;
            names.iter().find(|candidate| *candidate == name)
        });
        if let Some(name) = name {
            skipped.push(name.clone());
            *step = Value::Null;
        }
    }
    skipped
}

/// Decodes a module file, which contains only steps.
pub fn decode_module(value: &Value, unknown: &mut UnknownKeys) -> Result<Vec<StepSource>, Failure> {
    let mut fields = Fields::new(value, "")?;
    let steps = decode_steps(&mut fields, unknown)?;
    fields.finish(unknown);
    Ok(steps)
}

fn decode_steps(
    fields: &mut Fields<'_>,
    unknown: &mut UnknownKeys,
) -> Result<Vec<StepSource>, Failure> {
    let path = fields.field_path("steps");
    fields
        .list("steps")?
        .iter()
        .enumerate()
        .filter(|(_, value)| !value.is_null())
        .map(|(index, value)| decode_step(value, &format!("{path}[{index}]"), unknown))
        .collect()
}

fn decode_step(
    value: &Value,
    path: &str,
    unknown: &mut UnknownKeys,
) -> Result<StepSource, Failure> {
    let mut fields = Fields::new(value, path)?;
    let name = fields.string("name")?.unwrap_or_default();
    let location = if name.is_empty() {
        path.to_owned()
    } else {
        format!("{path} ({name})")
    };
    let phases = fields.list("phases")?;
    let measurements = fields.list("measurements")?;
    let module = match fields.take("module") {
        Some(value) => {
            let mut fields = Fields::new(value, format!("{path}.module"))?;
            let path = fields.string("path")?.unwrap_or_default();
            let params = fields.variables("params")?;
            fields.finish(unknown);
            // Templates disable a module by rendering an empty path.
            (!path.is_empty()).then_some((path, params))
        }
        None => None,
    };
    fields.finish(unknown);
    let kinds = [
        !phases.is_empty(),
        !measurements.is_empty(),
        module.is_some(),
    ];
    if kinds.iter().filter(|is_set| **is_set).count() != 1 {
        return Err(invalid(
            &location,
            "exactly one of phases, measurements and module must be set",
        ));
    }
    if let Some((path, params)) = module {
        return Ok(StepSource::Module { path, params });
    }
    let work = if measurements.is_empty() {
        let decode =
            |(index, value)| decode_phase(value, format!("{location}.phases[{index}]"), unknown);
        Work::Phases(
            phases
                .iter()
                .enumerate()
                .map(decode)
                .collect::<Result<_, _>>()?,
        )
    } else {
        let mut calls = Vec::new();
        for (index, value) in measurements.iter().enumerate() {
            let path = format!("{location}.measurements[{index}]");
            calls.extend(Call::read_all(value, index, &path, unknown)?);
        }
        Work::Measurements(calls)
    };
    Ok(StepSource::Step(Step { name, work }))
}

fn decode_phase(value: &Value, path: String, unknown: &mut UnknownKeys) -> Result<Phase, Failure> {
    let mut fields = Fields::new(value, path.clone())?;
    let range = match fields.take("namespaceRange") {
        Some(value) => {
            let mut fields = Fields::new(value, format!("{path}.namespaceRange"))?;
            let (min, max) = (fields.count("min")?, fields.count("max")?);
            let basename = fields.string("basename")?;
            fields.finish(unknown);
            let (min, max) = (min.unwrap_or(0), max.unwrap_or(0));
            if min > max {
                return Err(invalid(
                    &format!("{path}.namespaceRange"),
                    format!("min ({min}) must not exceed max ({max})"),
                ));
            }
            Some(Namespaces::Range { min, max, basename })
        }
        None => None,
    };
    // An empty list differs from an absent list: the phase then does nothing.
    let has_list = fields.has("namespaceList");
    let list = fields.strings("namespaceList")?;
    let namespaces = match (range, has_list) {
        (Some(range), false) => range,
        (None, true) => Namespaces::List(list),
        (None, false) => Namespaces::Cluster,
        (Some(_), true) => {
            return Err(invalid(
                &path,
                "namespaceRange and namespaceList are mutually exclusive",
            ));
        }
    };
    let replicas_per_namespace = fields.count("replicasPerNamespace")?.unwrap_or(0);
    let tuning_set = fields.required_string("tuningSet")?;
    let bundle = fields
        .list("objectBundle")?
        .iter()
        .enumerate()
        .map(|(index, value)| {
            decode_object(value, format!("{path}.objectBundle[{index}]"), unknown)
        })
        .collect::<Result<_, _>>()?;
    fields.finish(unknown);
    Ok(Phase {
        namespaces,
        replicas_per_namespace,
        tuning_set,
        bundle,
    })
}

fn decode_object(
    value: &Value,
    path: String,
    unknown: &mut UnknownKeys,
) -> Result<ObjectSpec, Failure> {
    let mut fields = Fields::new(value, path.clone())?;
    let existing_selector = match fields.take("listUnknownObjectOptions") {
        Some(value) => {
            let mut fields = Fields::new(value, format!("{path}.listUnknownObjectOptions"))?;
            let selector = match fields.take("labelSelector") {
                Some(value) => {
                    decode_label_selector(value, &fields.field_path("labelSelector"), unknown)?
                }
                None => String::new(),
            };
            fields.finish(unknown);
            Some(selector)
        }
        None => None,
    };
    let object = ObjectSpec {
        basename: fields.required_string("basename")?,
        template_path: fields.required_string("objectTemplatePath")?,
        fill_map: fields.variables("templateFillMap")?,
        existing_selector,
    };
    fields.finish(unknown);
    Ok(object)
}

/// Converts a `LabelSelector` object to the string syntax that kubectl uses.
fn decode_label_selector(
    value: &Value,
    path: &str,
    unknown: &mut UnknownKeys,
) -> Result<String, Failure> {
    let mut fields = Fields::new(value, path)?;
    let mut terms: Vec<String> = fields
        .object("matchLabels")?
        .iter()
        .map(|(key, value)| format!("{key}={}", value.as_str().unwrap_or_default()))
        .collect();
    for (index, value) in fields.list("matchExpressions")?.iter().enumerate() {
        let mut fields = Fields::new(value, format!("{path}.matchExpressions[{index}]"))?;
        let key = fields.required_string("key")?;
        let values = fields.strings("values")?.join(",");
        let operator = fields.required_string("operator")?;
        terms.push(match operator.as_str() {
            "In" => format!("{key} in ({values})"),
            "NotIn" => format!("{key} notin ({values})"),
            "Exists" => key,
            "DoesNotExist" => format!("!{key}"),
            other => {
                return Err(invalid(
                    &fields.field_path("operator"),
                    format!(
                        "unknown operator `{other}`; expected In, NotIn, Exists or DoesNotExist"
                    ),
                ));
            }
        });
        fields.finish(unknown);
    }
    fields.finish(unknown);
    Ok(terms.join(","))
}

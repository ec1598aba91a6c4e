//! Reads the configuration file, which is a Go template, and the templates of its jobs.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, PoisonError},
};

use go_template::functions::{kube_burner, sprig::Outside};
use go_template::{Functions, MissingKey, RenderOptions, Template};
use kperf_sdk::{
    Failure,
    benchmark::{RunContext, run},
};
use serde_json::{Map, Value};
use workload::{invalid, key_twice, unread};
use yaml::{Node, Rules};

use crate::{
    check,
    config::Config,
    file::{File, Job},
    search_path::SearchPath,
    template::ObjectTemplate,
};

/// Everything that is read before the first job runs.
#[derive(Clone, Debug)]
pub struct Source {
    pub file: File,
    /// The templates of each job's objects; `None` for an object that has no template or no replicas.
    pub templates: Vec<Vec<Option<ObjectTemplate>>>,
    /// Warnings about settings that are ignored or behave differently from kube-burner.
    pub notes: Vec<String>,
    /// A message for each missing patch file. kube-burner does not start if a patch file is missing.
    pub missing: Vec<String>,
    /// Add every measured object to the report.
    pub report_objects: bool,
}

pub type ReadFile<'r> = &'r (dyn Fn(&str) -> Result<String, Failure> + Sync);

/// Mappings whose values are always strings, even if they look like numbers.
const TEXTS: [&str; 5] = [
    "labelSelector",
    "nodeAffinity",
    "namespaceLabels",
    "namespaceAnnotations",
    "preLoadNodeLabels",
];

/// Reads the configuration file and all templates.
pub fn read(
    config: &Config,
    context: &RunContext,
    read_file: ReadFile<'static>,
) -> Result<Source, Failure> {
    let unknown = Arc::default();
    let functions = functions(config, context, read_file, &unknown);
    let path = &config.config;
    let text = read_file(path)?;
    let options = RenderOptions {
        missing_key: if config.allow_missing {
            MissingKey::NoValue
        } else {
            MissingKey::Error
        },
        ..RenderOptions::default()
    };
    let template =
        Template::parse(path, &text, &functions).map_err(|error| invalid("config", error))?;
    let rendered = template
        .render(&variables(config, context, read_file)?, &options)
        .map_err(|error| invalid("config", error))?;
    // If rendering changed the text, line numbers refer to the rendered text, and messages mention that.
    let shown = if rendered == text {
        path.clone()
    } else {
        format!("{path}, when rendered,")
    };
    let document = Node::first(&rendered, Rules::Go);
    let document =
        document.map_err(|why| invalid("config", format!("{shown} is not valid YAML: {why}")))?;
    no_key_twice("config", path, &rendered)?;
    let mut document = with_set(document, &config.set)?;
    let names_jobs = document
        .value()
        .is_ok_and(|value| value.get("jobs").is_some());
    document.without_nulls(&TEXTS, &["inputVars"]);
    let placed = |failure: Failure| {
        let key = failure.find_hint("key").unwrap_or_default();
        let line = yaml::place(&rendered, key).map(|(line, _)| format!(" line {line}:"));
        let line = line.unwrap_or_default();
        Failure {
            message: format!("{shown}:{line} {}", failure.message),
            ..failure
        }
    };
    let mut file: File = serde_path_to_error::deserialize(&document)
        .map_err(|error| placed(invalid(error.path().to_string(), &error.inner().why)))?;
    let waits_at_end = file.global.wait_when_finished;
    for (at, job) in file.jobs.iter_mut().enumerate() {
        if waits_at_end {
            (job.wait_when_finished, job.pod_wait) = (false, false);
        }
        // Every job needs a name, because its objects are selected by the name.
        if job.name.is_empty() {
            job.name = format!("job-{at}");
        }
    }
    let of_jobs = file.jobs.iter_mut().flat_map(|job| &mut job.measurements);
    let measurements = file.global.measurements.iter_mut().chain(of_jobs);
    for threshold in measurements.flat_map(|one| &mut one.thresholds) {
        // The name of this condition in kube-burner's documents.
        if threshold.condition_type == "IPAssigned" {
            "LoadBalancer".clone_into(&mut threshold.condition_type);
        }
    }
    check::all(&file).map_err(placed)?;
    // Without the `jobs` key, the file only measures the activity of other clients.
    if names_jobs && file.jobs.is_empty() {
        let message =
            "must not be empty; omit the key to only measure the activity of other clients";
        return Err(placed(invalid("jobs", message)));
    }
    let mut notes = file.left_out();
    let given = || config.variables.keys();
    notes.extend(unread(given(), &template.variables(given())).map(|unread| {
        format!("{unread}; to override a value in the file, use its path, such as jobs.0.qps")
    }));
    let search_path = SearchPath::new(config);
    let (templates, missing) = templates(&file, &search_path, &functions, read_file)?;
    let names = referenced_files(&file).into_iter();
    notes.extend(names.filter_map(|name| search_path.ambiguity(name, read_file)));
    let all = || templates.iter().flatten().flatten();
    notes.extend(all().filter_map(ObjectTemplate::key_twice));
    notes.extend(all().filter_map(ObjectTemplate::more_documents));
    let texts: Vec<&Template> = std::iter::once(&template)
        .chain(all().map(ObjectTemplate::template))
        .collect();
    let unknown = unknown.lock().unwrap_or_else(PoisonError::into_inner);
    notes.extend(unnamed(&texts, &unknown));
    drop(unknown);
    Ok(Source {
        file,
        templates,
        notes,
        missing,
        report_objects: config.report_objects,
    })
}

/// The names of all templates and profiles in a configuration.
fn referenced_files(file: &File) -> BTreeSet<&String> {
    let objects = file.jobs.iter().flat_map(|job| &job.objects);
    let endpoints = file.metrics_endpoints.iter().flatten();
    objects
        .map(|object| &object.object_template)
        .chain(&file.global.function_templates)
        .chain(endpoints.flat_map(|endpoint| endpoint.alerts.iter().chain(&endpoint.metrics)))
        .collect()
}

/// Returns a warning for each expression that is empty because the name of its environment variable is computed and
/// appears in no file. The host passes only those environment variables whose names appear in the files.
fn unnamed(texts: &[&Template], unknown: &BTreeSet<String>) -> Vec<String> {
    let is_named = |name: &&String| texts.iter().any(|text| text.contains(name));
    let names: Vec<&str> = unknown
        .iter()
        .filter(|name| !name.is_empty() && !is_named(name))
        .map(String::as_str)
        .collect();
    let Some(first) = names.first() else {
        return Vec::new();
    };
    let computed = texts.iter().flat_map(|text| text.computed_names());
    let notes = computed.map(|at| {
        format!(
            "{}:{}: `{}` is empty because the name of its environment variable is computed ({}); mention the name in a \
             comment in the file: {{{{/* \"{first}\" */}}}}",
            at.source,
            at.line,
            at.expression,
            names.join(", ")
        )
    });
    notes.collect()
}

/// Returns the template functions, with the seed, clock and environment that templates can access.
fn functions(
    config: &Config,
    context: &RunContext,
    read_file: ReadFile<'static>,
    unknown: &Arc<Mutex<BTreeSet<String>>>,
) -> Functions {
    let start_ns = context.start_unix_us.saturating_mul(1000);
    let outside = Outside {
        seed: context.seed,
        now: Arc::new(move || start_ns.saturating_add(run::now_ns())),
        environment: Arc::new(config.environment.clone()),
        unknown: Arc::clone(unknown),
    };
    let search_path = SearchPath::new(config);
    let read = move |name: &str| {
        search_path
            .read(name, read_file)
            .map_err(|failure| failure.message)
    };
    kube_burner::functions(&outside, Arc::new(read))
}

/// Returns the variables for the configuration file's template: the environment, the user data file, variables from
/// flags, and the run ID.
fn variables(
    config: &Config,
    context: &RunContext,
    read_file: ReadFile<'_>,
) -> Result<Value, Failure> {
    let environment = config.environment.iter();
    let environment = environment.map(|(name, text)| (name.clone(), Value::from(text.as_str())));
    let mut variables: Map<String, Value> = environment.collect();
    if let Some(path) = &config.user_data {
        let in_working_directory = SearchPath::new(config).in_working_directory(path);
        let text = read_file(path)
            .or_else(|failure| read_file(&in_working_directory).map_err(|_| failure))?;
        no_key_twice("userData", path, &text)?;
        let given = Node::first(&text, Rules::Go).and_then(|document| document.value());
        match given
            .map_err(|why| invalid("userData", format!("{path} is not valid YAML: {why}")))?
        {
            Value::Null => {}
            Value::Object(given) => variables.extend(given),
            _ => {
                return Err(invalid(
                    "userData",
                    format!("{path} must contain a mapping"),
                ));
            }
        }
    }
    variables.extend(config.variables.clone());
    variables.insert("UUID".to_owned(), context.run_id.as_str().into());
    Ok(variables.into())
}

/// Rejects duplicate keys, as kube-burner does in its own files. Object manifests are parsed as the API server parses
/// them.
fn no_key_twice(key: &str, path: &str, text: &str) -> Result<(), Failure> {
    match key_twice(text) {
        Some(twice) => Err(invalid(key, format!("{path}: {twice}"))),
        None => Ok(()),
    }
}

/// Applies the overrides in `set` to the document.
fn with_set(document: Node, set: &Map<String, Value>) -> Result<Node, Failure> {
    if set.is_empty() {
        return Ok(document);
    }
    let mut value = document.value().map_err(|why| invalid("config", why))?;
    for (key, new) in set {
        put(&mut value, key, new).map_err(|why| invalid(format!("set.{key}"), why))?;
    }
    Ok(Node::from(&value))
}

/// Replaces the value at a path such as `jobs.0.name`.
fn put(document: &mut Value, path: &str, value: &Value) -> Result<(), String> {
    let mut at = document;
    for key in path.split('.') {
        at = match at {
            Value::Array(items) => {
                let count = items.len();
                let index = key.parse::<usize>().ok();
                index
                    .and_then(|index| items.get_mut(index))
                    .ok_or_else(|| format!("invalid index {key:?} for a list of length {count}"))?
            }
            other => {
                if other.is_null() {
                    *other = Value::Object(Map::new());
                }
                let fields = other.as_object_mut().ok_or_else(|| {
                    format!("cannot set {key:?}: its parent is not a mapping or a list")
                })?;
                fields.entry(key).or_insert(Value::Null)
            }
        };
    }
    // `--set jobs.0.qps=5` arrives as nested objects, one per path segment.
    if let (Value::Object(_) | Value::Array(_), Value::Object(fields)) = (&*at, value) {
        let mut fields = fields.iter();
        return fields.try_for_each(|(key, value)| put(at, key, value));
    }
    *at = value.clone();
    Ok(())
}

/// The templates of each job's objects, and a message for each missing patch file.
type Templates = (Vec<Vec<Option<ObjectTemplate>>>, Vec<String>);

fn templates(
    file: &File,
    search_path: &SearchPath,
    functions: &Functions,
    read_file: ReadFile<'_>,
) -> Result<Templates, Failure> {
    let mut blocks = Vec::new();
    for name in &file.global.function_templates {
        blocks.push((name.as_str(), search_path.read(name, read_file)?));
    }
    let mut missing = Vec::new();
    let mut templates = Vec::new();
    for job in &file.jobs {
        let mut of_job = Vec::new();
        for object in &job.objects {
            if job.job_type == "create" && object.replicas == 0 {
                of_job.push(None);
                continue;
            }
            let name = &object.object_template;
            let template = match text_of(job, search_path, name, read_file)? {
                Some(text) => {
                    let template = ObjectTemplate::new(name, &text, functions, job, object)?;
                    Some(template.with_blocks(&blocks)?)
                }
                None => None,
            };
            if template.is_none() && !name.is_empty() {
                missing.push(format!(
                    "job {}: patch {name} is skipped: file not found",
                    job.name
                ));
            }
            of_job.push(template);
        }
        templates.push(of_job);
    }
    Ok((templates, missing))
}

/// Returns `None` if the object needs no template, or if it is a patch whose file is missing.
fn text_of(
    job: &Job,
    search_path: &SearchPath,
    name: &str,
    read_file: ReadFile<'_>,
) -> Result<Option<String>, Failure> {
    if name.is_empty() {
        if job.job_type == "create" || job.job_type == "patch" {
            let message = format!("job {}: an object has no objectTemplate", job.name);
            return Err(invalid("config", message));
        }
        return Ok(None);
    }
    match search_path.read(name, read_file) {
        Err(failure) if job.job_type == "patch" && failure.code == "not-found" => Ok(None),
        text => text.map(Some),
    }
}

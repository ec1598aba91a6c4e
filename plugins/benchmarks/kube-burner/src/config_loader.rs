//! Reads the configuration file, which is a Go template, and the templates of its jobs.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, PoisonError},
};

use go_template::functions::{kube_burner, sprig::SprigContext};
use go_template::{Functions, MissingKey, RenderOptions, Template};
use kperf_sdk::{
    Failure,
    benchmark::{RunContext, run},
};
use serde_json::{Map, Value};
use workload::{find_duplicate_key, invalid, unused_variables_warning};
use yaml::{Node, Rules};

use crate::{
    config::Config,
    config_file::{ConfigFile, Job},
    file_lookup::SearchPath,
    object_template::ObjectTemplate,
    overridden_variables, unused_input_vars, validate,
};

/// Everything that is read before the first job runs.
#[derive(Clone, Debug)]
pub struct LoadedConfig {
    pub file: ConfigFile,
    /// The templates of each job's objects; `None` for an object that has no template or no replicas.
    pub templates: Vec<Vec<Option<ObjectTemplate>>>,
    /// Warnings about settings that behave differently from kube-burner, or change neither the load nor the result.
    pub warnings: Vec<String>,
    /// A message for each setting of the command line that would have no effect.
    pub ignored_input: Vec<String>,
    /// A message for each missing patch file. kube-burner does not start if a patch file is missing.
    pub missing_patches: Vec<String>,
    /// Add every measured object to the report.
    pub report_objects: bool,
    /// Identifies the rendered configuration file with its overrides. No other template receives the variables.
    pub rendered_digest: u64,
}

pub type ReadFile<'r> = &'r (dyn Fn(&str) -> Result<String, Failure> + Sync);

/// Mappings whose values are always strings, even if they look like numbers.
const STRING_MAPS: [&str; 5] = [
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
) -> Result<LoadedConfig, Failure> {
    let unknown_variables = Arc::default();
    let functions = template_functions(config, context, read_file, &unknown_variables);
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
    let variables = template_variables(config, context, read_file)?;
    let rendered = template
        .render(&variables, &options)
        .or_else(|error| {
            let strings = with_environment_strings(variables.clone(), config);
            template.render(&strings, &options).map_err(|_| error)
        })
        .map_err(|error| invalid("config", error))?;
    // If rendering changed the text, line numbers refer to the rendered text, and messages mention that.
    let when_rendered = if rendered == text {
        ""
    } else {
        ", when rendered"
    };
    let document = Node::parse_first(&rendered, Rules::Go);
    let document = document.map_err(|error| {
        invalid(
            "config",
            format!("{path} is not valid YAML{when_rendered}: {error}"),
        )
    })?;
    reject_duplicate_keys("config", path, &rendered)?;
    let original = document.to_json().unwrap_or_default();
    let mut document = apply_overrides(document, &config.set)?;
    let overridden = document.to_json().unwrap_or_default();
    let has_jobs_key = overridden.get("jobs").is_some();
    document.remove_nulls(&STRING_MAPS, &["inputVars"]);
    let with_location = |failure: Failure| {
        let key = failure.find_hint("key").unwrap_or_default();
        let line = yaml::locate(&rendered, key)
            .map(|(line, _)| format!(" line {line}:"))
            .unwrap_or_default();
        Failure {
            message: format!("{path}{when_rendered}:{line} {}", failure.message),
            ..failure
        }
    };
    let mut file: ConfigFile = serde_path_to_error::deserialize(&document).map_err(|error| {
        with_location(invalid(error.path().to_string(), &error.inner().message))
    })?;
    normalize(&mut file);
    let mut ignored_input = Vec::new();
    let skip_warnings = file.remove_skipped(config, &mut ignored_input);
    validate::check_file(&file).map_err(with_location)?;
    // Without the `jobs` key, the file only measures the activity of other clients.
    if has_jobs_key && file.jobs.is_empty() {
        let message = "must not be empty; add a job, or remove `jobs` to only measure the activity of other clients";
        return Err(with_location(invalid("jobs", message)));
    }
    let mut warnings = file.compatibility_warnings();
    warnings.extend(skip_warnings);
    let used = template.variables(config.variables.keys());
    let (explicit, shared): (Vec<&String>, Vec<&String>) =
        (config.variables.keys()).partition(|name| config.explicit_variables.contains(name));
    warnings.extend(unused_variables_warning(shared.into_iter(), &used));
    ignored_input.extend(unused_variables_warning(explicit.iter().copied(), &used).map(|unused| {
        format!("{unused}; to override a value in the file, use its key path, such as `--set jobs.0.qps=5`")
    }));
    if !config.set.is_empty() && !explicit.is_empty() {
        // Returns the document before and after the overrides, to find variables whose effect an override hides.
        let render = |variables: &Value| {
            // Separate functions leave the random values of the run unchanged.
            let functions = template_functions(config, context, read_file, &Arc::default());
            let rendered = Template::parse(path, &text, &functions)
                .ok()?
                .render(variables, &options)
                .ok()?;
            let document = Node::parse_first(&rendered, Rules::Go).ok()?;
            let original = document.to_json().ok()?;
            Some((
                original,
                apply_overrides(document, &config.set)
                    .ok()?
                    .to_json()
                    .ok()?,
            ))
        };
        ignored_input.extend(overridden_variables::warnings(
            explicit.into_iter(),
            &variables,
            render,
        ));
    }
    let search_path = SearchPath::new(config);
    let (templates, missing_patches) = read_templates(&file, &search_path, &functions, read_file)?;
    ignored_input.extend(unused_input_vars::warnings(
        &original,
        &overridden,
        &templates,
    ));
    let names = referenced_files(&file).into_iter();
    warnings.extend(names.filter_map(|name| search_path.ambiguity(name, read_file)));
    let object_templates = || templates.iter().flatten().flatten();
    warnings.extend(object_templates().filter_map(ObjectTemplate::duplicate_key_warning));
    warnings.extend(object_templates().filter_map(ObjectTemplate::extra_documents_warning));
    let all_templates: Vec<&Template> = std::iter::once(&template)
        .chain(object_templates().map(ObjectTemplate::template))
        .collect();
    let unknown_variables = unknown_variables
        .lock()
        .unwrap_or_else(PoisonError::into_inner);
    warnings.extend(computed_name_warnings(&all_templates, &unknown_variables));
    drop(unknown_variables);
    // An override can hide the effect of a variable.
    let effective = if config.set.is_empty() {
        rendered
    } else {
        overridden.to_string()
    };
    Ok(LoadedConfig {
        file,
        templates,
        warnings,
        ignored_input,
        missing_patches,
        report_objects: config.report_objects,
        rendered_digest: kperf_sdk::random::digest(
            effective.replace(&context.run_id, "").as_bytes(),
        ),
    })
}

/// Applies the global `waitWhenFinished` to the jobs, names unnamed jobs, and resolves an alias of a condition.
fn normalize(file: &mut ConfigFile) {
    let waits_at_end = file.global.wait_when_finished;
    for (index, job) in file.jobs.iter_mut().enumerate() {
        if waits_at_end {
            (job.wait_when_finished, job.pod_wait) = (false, false);
        }
        // Every job needs a name, because its objects are selected by the name.
        if job.name.is_empty() {
            job.name = format!("job-{index}");
        }
    }
    let job_measurements = file.jobs.iter_mut().flat_map(|job| &mut job.measurements);
    let measurements = file.global.measurements.iter_mut().chain(job_measurements);
    for threshold in measurements.flat_map(|measurement| &mut measurement.thresholds) {
        // The name of this condition in kube-burner's documents.
        if threshold.condition_type == "IPAssigned" {
            "LoadBalancer".clone_into(&mut threshold.condition_type);
        }
    }
}

/// Replaces typed variables with the equivalent strings from the environment, such as `true` with `"true"`.
///
/// The host passes a varied value both with its type and as an environment variable. A file that was written for
/// environment variables, as with `{{eq .NAME "true"}}`, needs the string.
fn with_environment_strings(mut variables: Value, config: &Config) -> Value {
    for (name, text) in &config.environment {
        if let Some(value) = variables.get_mut(name)
            && text.parse::<Value>().is_ok_and(|parsed| parsed == *value)
        {
            *value = text.as_str().into();
        }
    }
    variables
}

/// The names of all templates and profiles in a configuration.
fn referenced_files(file: &ConfigFile) -> BTreeSet<&String> {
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
fn computed_name_warnings(templates: &[&Template], unknown: &BTreeSet<String>) -> Vec<String> {
    let is_named = |name: &&String| templates.iter().any(|template| template.contains(name));
    let names: Vec<&str> = unknown
        .iter()
        .filter(|name| !name.is_empty() && !is_named(name))
        .map(String::as_str)
        .collect();
    let Some(first) = names.first() else {
        return Vec::new();
    };
    let computed = templates
        .iter()
        .flat_map(|template| template.computed_env_names());
    let warnings = computed.map(|location| {
        format!(
            "{}:{}: `{}` is empty because the name of its environment variable is computed ({}); only variables named in the file are available, so add this \
             comment to the file: {{{{/* \"{first}\" */}}}}",
            location.source,
            location.line,
            location.expression,
            names.join(", ")
        )
    });
    warnings.collect()
}

/// Returns the template functions, with the seed, clock and environment that templates can access.
fn template_functions(
    config: &Config,
    context: &RunContext,
    read_file: ReadFile<'static>,
    unknown: &Arc<Mutex<BTreeSet<String>>>,
) -> Functions {
    let start_ns = context.start_unix_us.saturating_mul(1000);
    let outside = SprigContext {
        seed: context.seed,
        now: Arc::new(move || start_ns.saturating_add(run::now_ns())),
        environment: Arc::new(config.environment.clone()),
        unset_variables: Arc::clone(unknown),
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
fn template_variables(
    config: &Config,
    context: &RunContext,
    read_file: ReadFile<'_>,
) -> Result<Value, Failure> {
    let environment = config
        .environment
        .iter()
        .map(|(name, text)| (name.clone(), Value::from(text.as_str())));
    let mut variables: Map<String, Value> = environment.collect();
    if let Some(path) = &config.user_data {
        let in_working_directory = SearchPath::new(config).in_working_directory(path);
        let text = read_file(path)
            .or_else(|failure| read_file(&in_working_directory).map_err(|_| failure))?;
        reject_duplicate_keys("userData", path, &text)?;
        let user_data = Node::parse_first(&text, Rules::Go).and_then(|document| document.to_json());
        match user_data
            .map_err(|error| invalid("userData", format!("{path} is not valid YAML: {error}")))?
        {
            Value::Null => {}
            Value::Object(fields) => variables.extend(fields),
            _ => {
                return Err(invalid(
                    "userData",
                    format!("{path} must contain a YAML mapping"),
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
fn reject_duplicate_keys(key: &str, path: &str, text: &str) -> Result<(), Failure> {
    match find_duplicate_key(text) {
        Some(duplicate) => Err(invalid(key, format!("{path}: {duplicate}"))),
        None => Ok(()),
    }
}

/// Applies the overrides in `set` to the document.
fn apply_overrides(document: Node, set: &Map<String, Value>) -> Result<Node, Failure> {
    if set.is_empty() {
        return Ok(document);
    }
    let mut value = document
        .to_json()
        .map_err(|error| invalid("config", error))?;
    for (key, new) in set {
        set_path(&mut value, key, new).map_err(|error| invalid(format!("set.{key}"), error))?;
    }
    Ok(Node::from(&value))
}

/// Replaces the value at a path such as `jobs.0.name`.
fn set_path(document: &mut Value, path: &str, value: &Value) -> Result<(), String> {
    let mut target = document;
    for key in path.split('.') {
        target = match target {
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
    if let (Value::Object(_) | Value::Array(_), Value::Object(fields)) = (&*target, value) {
        let mut fields = fields.iter();
        return fields.try_for_each(|(key, value)| set_path(target, key, value));
    }
    *target = value.clone();
    Ok(())
}

/// The templates of each job's objects, and a message for each missing patch file.
type Templates = (Vec<Vec<Option<ObjectTemplate>>>, Vec<String>);

fn read_templates(
    file: &ConfigFile,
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
        let mut job_templates = Vec::new();
        for object in &job.objects {
            if job.job_type == "create" && object.replicas == 0 {
                job_templates.push(None);
                continue;
            }
            let name = &object.object_template;
            let template = match read_template_text(job, search_path, name, read_file)? {
                Some(text) => {
                    let template = ObjectTemplate::new(name, &text, functions, job, object)?;
                    Some(template.with_blocks(&blocks)?)
                }
                None => None,
            };
            if template.is_none() && !name.is_empty() {
                missing.push(format!(
                    "job {}: patch template {name} is skipped: file not found",
                    job.name
                ));
            }
            job_templates.push(template);
        }
        templates.push(job_templates);
    }
    Ok((templates, missing))
}

/// Returns `None` if the object needs no template, or if it is a patch whose file is missing.
fn read_template_text(
    job: &Job,
    search_path: &SearchPath,
    name: &str,
    read_file: ReadFile<'_>,
) -> Result<Option<String>, Failure> {
    if name.is_empty() {
        if job.job_type == "create" || job.job_type == "patch" {
            let message = format!(
                "job {}: an entry in `objects` has no objectTemplate",
                job.name
            );
            return Err(invalid("config", message));
        }
        return Ok(None);
    }
    match search_path.read(name, read_file) {
        Err(failure) if job.job_type == "patch" && failure.code == "not-found" => Ok(None),
        text => text.map(Some),
    }
}

#[cfg(test)]
mod tests;

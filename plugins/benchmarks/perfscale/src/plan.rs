//! Plans a run: workloads, iterations, namespaces and, on demand, manifests.

use std::collections::{BTreeMap, BTreeSet};

use go_template::{Functions, MissingKey, RenderOptions, Template};
use kperf_sdk::Failure;
use serde_json::Value;

use workload::manifest::Kind;
use workload::readiness::Readiness;
use workload::{RateLimit, invalid};

use crate::config::Config;
use crate::manifest::{self, Manifest, WORKLOAD_LABEL};
use crate::validated_workload::{
    NamespaceNaming, Object, TemplateSource, Workload, check_namespace,
};

#[derive(Clone, Debug)]
pub struct Plan {
    /// Rate limit shared by all requests; `None` = unlimited.
    pub global_limit: Option<RateLimit>,
    /// The workloads, which run in order.
    pub workloads: Vec<WorkloadPlan>,
    /// Warnings about undefined variables, namespaces that the run does not own, and differences from
    /// perfscale-load-generator.
    pub warnings: Vec<String>,
    /// A message for each key that would have no effect.
    pub ignored_input: Vec<String>,
}

/// A workload with its parsed templates.
#[derive(Clone, Debug)]
pub struct WorkloadPlan {
    pub workload: Workload,
    /// The objects in creation order.
    pub objects: Vec<ObjectPlan>,
    /// Index among the run's workloads.
    pub index: usize,
    /// Unique name in the report: the workload's name, plus its index if another workload has the same name.
    pub title: String,
    run_id: String,
}

/// A template that can render any replica.
#[derive(Clone, Debug)]
pub struct ObjectPlan {
    pub object: Object,
    pub kind: Kind,
    /// Decides when an object counts as running.
    pub readiness: Readiness,
    /// True if the template has labels of its own, which perfscale-load-generator removes.
    pub has_labels: bool,
    pub first_replica: u64,
    template: Template,
    namespaces: NamespaceNaming,
    run_id: String,
}

impl Config {
    /// Returns the template files that the plan needs, without duplicates.
    pub fn template_files(&self) -> Result<BTreeSet<String>, Failure> {
        let workloads = self.workloads()?;
        let objects = workloads.into_iter().flat_map(|workload| workload.objects);
        Ok(objects
            .filter_map(|object| match object.source {
                TemplateSource::File(file) => Some(file),
                TemplateSource::Text(_) => None,
            })
            .collect())
    }
}

impl Plan {
    /// Reads the configuration and renders the first objects of each template, so that errors appear before anything is
    /// created. `templates` holds the contents of [`Config::template_files`]. `run_id` becomes the label value.
    pub fn new(
        config: &Config,
        templates: &BTreeMap<String, String>,
        run_id: &str,
    ) -> Result<Self, Failure> {
        let mut warnings = BTreeSet::new();
        let mut plans = Vec::new();
        let workloads = config.workloads()?;
        let ignored_input = config.unused_image_warnings(&workloads);
        let names: Vec<String> = workloads
            .iter()
            .map(|workload| workload.name.clone())
            .collect();
        for (index, workload) in workloads.into_iter().enumerate() {
            warnings.extend(workload.warnings.iter().cloned());
            let objects = workload
                .objects
                .iter()
                .map(|object| ObjectPlan::new(object, &workload, templates, run_id, &mut warnings))
                .collect::<Result<Vec<_>, _>>()?;
            let plan = WorkloadPlan {
                workload,
                objects,
                index,
                title: title(&names, index),
                run_id: run_id.to_owned(),
            };
            plan.check_names()?;
            plans.push(plan);
        }
        Ok(Self {
            global_limit: config.global_limit()?,
            workloads: plans,
            warnings: warnings.into_iter().collect(),
            ignored_input,
        })
    }
}

/// Returns the name of a workload, plus its index in the configuration if another workload has the same name.
fn title(names: &[String], index: usize) -> String {
    let name = names.get(index).map_or("", String::as_str);
    let same_name_count = names.iter().filter(|other| *other == name).count();
    match name {
        "" if names.len() > 1 => format!("workloads[{index}]"),
        name if same_name_count > 1 => format!("{name}[{index}]"),
        name => name.to_owned(),
    }
}

/// Identifies the object that uses a name, for the message about a duplicate.
struct NameUse {
    /// The key of the object's template in the configuration.
    key: String,
    iteration: u64,
    replica: u64,
}

impl WorkloadPlan {
    /// The run ID, which every object has as a label.
    pub fn run_id(&self) -> &str {
        &self.run_id
    }

    /// Names of an iteration's namespaces. Iterations count from 1.
    pub fn namespaces(&self, iteration: u64) -> BTreeSet<String> {
        self.objects
            .iter()
            .map(|object| object.namespace(iteration))
            .collect()
    }

    /// Manifests of an iteration's namespaces, with their labels.
    pub fn namespace_manifests(&self, iteration: u64) -> Vec<Value> {
        self.namespaces(iteration)
            .iter()
            .map(|name| manifest::namespace(name, &self.run_id))
            .collect()
    }

    /// Checks that objects of one kind never share a name while they exist together.
    fn check_names(&self) -> Result<(), Failure> {
        // Without cleanup, the objects of consecutive iterations share the namespace `<prefix>-1`.
        let objects_accumulate =
            !self.workload.cleanup && self.workload.namespaces == NamespaceNaming::Shared;
        let iterations_to_check = if objects_accumulate {
            self.workload.iterations.min(2)
        } else {
            1
        };
        let mut seen: BTreeMap<(Kind, String, String), NameUse> = BTreeMap::new();
        for iteration in 1..=iterations_to_check {
            for object in &self.objects {
                // Two replicas are enough to show whether the name contains the replica number.
                let has_multiple = self.workload.churn.is_some() || object.object.replicas > 1;
                for manifest in object
                    .manifests(iteration)
                    .take(if has_multiple { 2 } else { 1 })
                {
                    let manifest = manifest?;
                    let Some(name) = manifest.name() else {
                        continue;
                    };
                    let identity = (manifest.kind(), manifest.namespace.clone(), name.to_owned());
                    let key = object.object.key.clone();
                    let name_use = NameUse {
                        key: key.clone(),
                        iteration,
                        replica: manifest.replica,
                    };
                    let Some(previous) = seen.insert(identity, name_use) else {
                        continue;
                    };
                    let message = if previous.key != key {
                        let previous_key = previous.key;
                        format!(
                            "creates an object named {name:?}, but {previous_key} already uses that name; use different names"
                        )
                    } else if previous.iteration != iteration {
                        format!(
                            "creates an object named {name:?} in every iteration without deleting it; add {{{{.iteration}}}} to the name, \
                             or set iterationCleanup or namespacedIterations"
                        )
                    } else {
                        let (replica, next) = (previous.replica, manifest.replica);
                        format!(
                            "replicas {replica} and {next} are both named {name:?}; add {{{{.replica}}}} to the name"
                        )
                    };
                    return Err(invalid(key, message));
                }
            }
        }
        Ok(())
    }
}

impl ObjectPlan {
    fn new(
        object: &Object,
        workload: &Workload,
        templates: &BTreeMap<String, String>,
        run_id: &str,
        warnings: &mut BTreeSet<String>,
    ) -> Result<Self, Failure> {
        let (name, text) = match &object.source {
            TemplateSource::Text(text) => (format!("{}.objectTemplate", object.key), text),
            TemplateSource::File(file) => {
                let key = format!("{}.templateFile", object.key);
                let text = templates
                    .get(file)
                    .ok_or_else(|| invalid(key, format!("template {file} not found")))?;
                (file.clone(), text)
            }
        };
        let template = Template::parse(&name, text, &Functions::new())
            .map_err(|error| invalid(&object.key, error))?;
        let mut object = object.clone();
        if writes_slash_after_prefix(text)
            && let Some(Value::String(prefix)) = object.variables.get_mut("containerPrefix")
        {
            prefix.truncate(prefix.trim_end_matches('/').len());
        }
        // `kind`, `readiness` and `has_labels` are placeholders until the plan has rendered its first object.
        let mut plan = Self {
            object,
            kind: Kind {
                api_version: String::new(),
                kind: String::new(),
            },
            readiness: Readiness::default(),
            has_labels: false,
            first_replica: workload.first_replica,
            template,
            namespaces: workload.namespaces,
            run_id: run_id.to_owned(),
        };
        if plan.namespaces == NamespaceNaming::AsWritten {
            plan.adopt_template_namespace()?;
        }
        let first = plan.manifest(1, plan.first_replica)?;
        warnings.extend(template_warnings(&first, &name, &plan.object.key));
        plan.kind = first.kind();
        let labels = first.object.pointer("/metadata/labels");
        let mut labels = labels.and_then(Value::as_object).into_iter().flatten();
        plan.has_labels = labels.any(|(key, _)| key != WORKLOAD_LABEL);
        plan.readiness = Readiness::for_object(&first.object, plan.object.readiness.as_deref());
        Ok(plan)
    }

    /// Uses the namespace that the rendered template sets, if any, as perfscale-load-generator does. Validates the result.
    fn adopt_template_namespace(&mut self) -> Result<(), Failure> {
        let sample = self.manifest(1, self.first_replica)?.object;
        let template_namespace = sample
            .pointer("/metadata/namespace")
            .and_then(Value::as_str);
        let object = &mut self.object;
        let mut source = "inputVars.namespace";
        if let Some(template_namespace) =
            template_namespace.filter(|name| !name.is_empty() && *name != object.namespace_prefix)
        {
            template_namespace.clone_into(&mut object.namespace_prefix);
            source = match object.source {
                TemplateSource::Text(_) => "objectTemplate",
                TemplateSource::File(_) => "templateFile",
            };
        }
        let key = format!("{}.{source}", object.key);
        let is_prefix = false;
        check_namespace(&key, &object.namespace_prefix, is_prefix)
    }

    /// The namespace of an iteration. Iterations count from 1.
    pub fn namespace(&self, iteration: u64) -> String {
        self.namespaces
            .name(&self.object.namespace_prefix, iteration)
    }

    pub fn manifest(&self, iteration: u64, replica: u64) -> Result<Manifest, Failure> {
        self.renderer(iteration).render(replica)
    }

    /// Returns a lazy iterator over the manifests of an iteration.
    pub fn manifests(&self, iteration: u64) -> Manifests<'_> {
        Manifests {
            renderer: self.renderer(iteration),
            next: self.first_replica,
            remaining: self.object.replicas,
        }
    }

    fn renderer(&self, iteration: u64) -> Renderer<'_> {
        let namespace = self.namespace(iteration);
        let mut variables = self.object.variables.clone();
        if self.namespaces != NamespaceNaming::AsWritten {
            variables.insert("iteration".to_owned(), Value::from(iteration));
            variables.insert("namespace".to_owned(), Value::from(namespace.as_str()));
        }
        Renderer {
            plan: self,
            iteration,
            namespace,
            variables: Value::Object(variables),
            options: RenderOptions {
                missing_key: MissingKey::Empty,
                ..RenderOptions::default()
            },
        }
    }
}

/// Returns warnings about likely mistakes in a template, based on its first rendered object.
fn template_warnings(first: &Manifest, template: &str, key: &str) -> Vec<String> {
    let mut warnings: Vec<String> = first
        .missing
        .iter()
        .map(|missing| {
            format!(
                "{template}:{}:{}: {} has no value and is rendered as an empty string; set it in {key}.inputVars",
                missing.line, missing.column, missing.expression
            )
        })
        .collect();
    if let Some(duplicate) = workload::find_duplicate_key(&first.text) {
        warnings.push(format!(
            "{template}, when rendered: {duplicate}; the last value is used"
        ));
    }
    let template_namespace = first.object.pointer("/metadata/namespace");
    if let Some(template_namespace) = template_namespace.and_then(Value::as_str)
        && template_namespace != first.namespace
    {
        warnings.push(format!(
            "{template}: the object is in namespace {template_namespace:?}, but the workload creates namespace {:?}; use {{{{.namespace}}}}",
            first.namespace
        ));
    }
    warnings
}

/// True if the template has a slash after the container prefix. The prefix must then not end with a slash.
fn writes_slash_after_prefix(text: &str) -> bool {
    text.match_indices(".containerPrefix").any(|(index, name)| {
        let after = text.get(index + name.len()..).unwrap_or_default();
        let after = after.trim_start();
        let after = after.strip_prefix('-').unwrap_or(after);
        after
            .strip_prefix("}}")
            .is_some_and(|after| after.starts_with('/'))
    })
}

/// Renders replicas of one iteration. The variables are prepared only once.
#[derive(Debug)]
struct Renderer<'p> {
    plan: &'p ObjectPlan,
    iteration: u64,
    namespace: String,
    variables: Value,
    options: RenderOptions,
}

impl Renderer<'_> {
    fn render(&mut self, replica: u64) -> Result<Manifest, Failure> {
        let plan = self.plan;
        if let Value::Object(variables) = &mut self.variables {
            variables.insert("replica".to_owned(), Value::from(replica));
        }
        let rendered = plan
            .template
            .render_reporting_missing(&self.variables, &self.options)
            .map_err(|error| invalid(&plan.object.key, error))?;
        let mut object = workload::manifest::parse_single(&rendered.text).map_err(|reason| {
            let message = format!("template {} {reason}", plan.template.name());
            invalid(&plan.object.key, message)
        })?;
        workload::manifest::add_labels(&mut object, [(WORKLOAD_LABEL, &*plan.run_id)]);
        Ok(Manifest {
            iteration: self.iteration,
            replica,
            namespace: self.namespace.clone(),
            object,
            missing: rendered.missing,
            text: rendered.text,
        })
    }
}

/// A lazy iterator over the manifests of one iteration.
#[derive(Debug)]
pub struct Manifests<'p> {
    renderer: Renderer<'p>,
    next: u64,
    remaining: u64,
}

impl Manifests<'_> {
    /// Yields `count` objects starting at replica number `first`. Churn uses numbers beyond `replicas`.
    #[must_use]
    pub fn numbered(mut self, first: u64, count: u64) -> Self {
        self.next = first;
        self.remaining = count;
        self
    }
}

impl Iterator for Manifests<'_> {
    type Item = Result<Manifest, Failure>;

    fn next(&mut self) -> Option<Self::Item> {
        self.remaining = self.remaining.checked_sub(1)?;
        let manifest = self.renderer.render(self.next);
        self.next += 1;
        Some(manifest)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        let remaining = usize::try_from(self.remaining).unwrap_or(usize::MAX);
        (remaining, Some(remaining))
    }
}

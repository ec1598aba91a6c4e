//! What a set-up would do: its plan, the objects that already exist, and the requests that it needs.

use std::collections::{BTreeMap, BTreeSet};

use kperf_cluster::{
    access::grant::Verb,
    api::{Manifest, Resource, json_accessors::full_name},
    run_preview::{Inspector, Intents},
};
use kperf_process::terminal::print_message;

use super::{
    Setup, Step, apply,
    object_template::{CRD_KIND, ObjectTemplate},
};

/// Maximum number of steps that the plan lists.
const MAX_PLAN_STEPS: usize = 50;
/// A dry run checks whether this many objects exist, and at most `MAX_CHECKED_COPIES` of each manifest.
const MAX_CHECKED_OBJECTS: usize = 200;
const MAX_CHECKED_COPIES: u64 = 10;
/// Maximum number of copies of a manifest whose names are compared with those of existing objects.
const MAX_COMPARED_COPIES: u64 = 1000;

impl Setup {
    /// Prints the steps, for a dry run.
    /// `reused` maps the position of a step to the number of its objects that exist.
    pub fn print_plan(&self, reused: &BTreeMap<usize, u64>) {
        let Some(namespace) = self.namespace() else {
            return;
        };
        let mut lines = vec![if self.namespace_exists {
            format!("use the existing namespace {namespace}")
        } else {
            format!("create namespace {namespace}")
        }];
        if self
            .templates()
            .any(|template| template.first().namespace.is_empty())
        {
            lines.push(format!(
                "use {namespace} for namespaced objects that name no namespace"
            ));
        }
        let steps = self.steps.iter().enumerate().take(MAX_PLAN_STEPS);
        lines.extend(steps.map(|(position, step)| match step {
            Step::WaitUntilReady { .. } => {
                "wait until the objects of this entry are ready".to_owned()
            }
            Step::Create { template, .. } if self.is_existing_namespace(template) => {
                format!("leave {} unchanged", template.describe())
            }
            Step::Create { template, .. } => {
                describe_creation(template, reused.get(&position).copied().unwrap_or(0))
            }
            Step::Start(program) => {
                let restart = program.restart_at.map_or_else(String::new, |at| {
                    let seconds = kperf_text::seconds(at.as_secs_f64());
                    format!("; kill it {seconds} into the measurement, and start it again")
                });
                format!(
                    "start the program {} as {}{restart}",
                    program.program, program.name
                )
            }
            Step::Wait(duration) => format!("wait {}", kperf_text::seconds(duration.as_secs_f64())),
        }));
        let omitted = self.steps.len().saturating_sub(MAX_PLAN_STEPS);
        lines.extend((omitted > 0).then(|| format!("and {omitted} more")));
        let lines: Vec<String> = lines.iter().map(|line| kperf_text::line(line)).collect();
        print_message(format_args!("setup:\n  {}", lines.join("\n  ")));
    }

    /// Counts the existing CRDs and namespaces by the position of their step, for [`Self::print_plan`].
    pub(crate) async fn find_reused_objects(
        &self,
        inspector: &mut Inspector,
    ) -> BTreeMap<usize, u64> {
        let mut reused = BTreeMap::new();
        for (position, step) in self.steps.iter().enumerate().take(MAX_PLAN_STEPS) {
            let Some(template) = step.template() else {
                continue;
            };
            let existing = match template.defined_kinds().first() {
                // A tenant may be unable to get CRDs, but discovery shows their kinds.
                Some(defined) if template.count == 1 => {
                    let resolved = inspector
                        .resolve_kind(&defined.api_version(), &defined.kind)
                        .await;
                    u64::from(matches!(resolved, Ok(Some(_))))
                }
                None if template.first().kind == "Namespace" => {
                    count_existing_namespaces(template, inspector).await
                }
                _ => 0,
            };
            reused.insert(position, existing);
        }
        reused
    }

    /// Describes the existing objects that would fail the set-up. Skips objects that the user is not permitted to get.
    pub(crate) async fn find_conflicts(&self, inspector: &mut Inspector) -> Vec<String> {
        let mut objects = self.unshared_copies(MAX_CHECKED_COPIES);
        objects.truncate(MAX_CHECKED_OBJECTS);
        self.find_existing(objects, inspector).await
    }

    /// Like [`Self::find_conflicts`], for the objects of the set-up that have one of these names.
    pub(crate) async fn find_conflicts_among(
        &self,
        names: &BTreeSet<&str>,
        inspector: &mut Inspector,
    ) -> Vec<String> {
        let copies = self.unshared_copies(MAX_COMPARED_COPIES).into_iter();
        let objects = copies
            .filter(|(template, index)| names.contains(apply::name(&template.render(*index))))
            .take(MAX_CHECKED_OBJECTS);
        self.find_existing(objects.collect(), inspector).await
    }

    /// Returns up to `limit` indices of each template, except for CRDs and namespaces, which may already exist.
    fn unshared_copies(&self, limit: u64) -> Vec<(&ObjectTemplate, u64)> {
        let mut objects = Vec::new();
        for index in 0..limit {
            let templates = self.templates().filter(|template| {
                index < template.count
                    && !matches!(template.first().kind.as_str(), CRD_KIND | "Namespace")
            });
            objects.extend(templates.map(|template| (template, index)));
        }
        objects
    }

    async fn find_existing(
        &self,
        objects: Vec<(&ObjectTemplate, u64)>,
        inspector: &mut Inspector,
    ) -> Vec<String> {
        let new_namespace = self.namespace().filter(|_| !self.namespace_exists);
        let mut conflicts = Vec::new();
        for (template, index) in objects {
            let (version, kind) = (&template.first().api_version, &template.first().kind);
            let Ok(Some(resource)) = inspector.resolve_kind(version, kind).await else {
                continue;
            };
            let manifest = template.render_for(&resource, index);
            let namespace = manifest["metadata"]["namespace"]
                .as_str()
                .unwrap_or_default();
            let name = apply::name(&manifest);
            if !name.is_empty()
                && new_namespace != Some(namespace)
                && inspector.can_get(&resource, namespace, name).await
            {
                conflicts.push(format!("{kind} {}", full_name(namespace, name)));
            }
        }
        conflicts
    }

    fn namespace_of<'a>(&'a self, manifest: &'a Manifest) -> &'a str {
        match manifest.namespace.as_str() {
            "" => self.namespace().unwrap_or_default(),
            namespace => namespace,
        }
    }

    /// Returns the requests without which the set-up fails. `reused` is the result of [`Self::find_reused_objects`].
    pub(crate) fn required_intents(&self, reused: &BTreeMap<usize, u64>) -> Intents {
        let mut intents = Intents::default();
        if self.namespace().is_some() && !self.namespace_exists {
            intents.add_access(Verb::Create, "v1", "Namespace", "");
        }
        for (position, step) in self.steps.iter().enumerate() {
            let (steps, verb) = match step {
                Step::WaitUntilReady { steps, .. } => {
                    (self.steps.get(steps.clone()).unwrap_or_default(), Verb::Get)
                }
                Step::Create { template, .. } if self.is_existing_namespace(template) => continue,
                Step::Create { template, .. } if reused.get(&position) == Some(&template.count) => {
                    continue;
                }
                _ => (std::slice::from_ref(step), Verb::Create),
            };
            for template in steps.iter().filter_map(Step::template) {
                let manifest = template.first();
                let namespace = self.namespace_of(manifest);
                intents.add_access(verb, &manifest.api_version, &manifest.kind, namespace);
            }
        }
        intents
    }

    /// Adds the requests of the set-up and of its cleanup, for the check of permissions and quotas.
    pub fn add_intents(&self, intents: &mut Intents) {
        for template in self.templates() {
            let manifest = template.first();
            intents.count_objects(self.namespace_of(manifest), &manifest.value, template.count);
        }
        if self.namespace().is_some() && !self.namespace_exists {
            for verb in [Verb::Create, Verb::List, Verb::Delete] {
                intents.add_access(verb, "v1", "Namespace", "");
            }
        }
        for step in &self.steps {
            let (steps, verbs): (_, &[Verb]) = match step {
                Step::WaitUntilReady { steps, .. } => (
                    self.steps.get(steps.clone()).unwrap_or_default(),
                    &[Verb::Get],
                ),
                Step::Create { template, .. } if self.is_existing_namespace(template) => continue,
                _ => (
                    std::slice::from_ref(step),
                    &[Verb::Create, Verb::List, Verb::Delete],
                ),
            };
            for manifest in steps
                .iter()
                .filter_map(Step::template)
                .map(ObjectTemplate::first)
            {
                let namespace = self.namespace_of(manifest);
                // Deleting the run's own namespace also deletes its objects.
                let is_in_own_namespace =
                    !self.namespace_exists && self.namespace() == Some(&manifest.namespace);
                for &verb in verbs
                    .iter()
                    .filter(|verb| **verb != Verb::Delete || !is_in_own_namespace)
                {
                    intents.add_access(verb, &manifest.api_version, &manifest.kind, namespace);
                }
            }
        }
    }
}

/// Checks only the first [`MAX_CHECKED_COPIES`] copies.
async fn count_existing_namespaces(template: &ObjectTemplate, inspector: &Inspector) -> u64 {
    let namespaces = Resource {
        version: "v1".to_owned(),
        ..Resource::unresolved("", "namespaces")
    };
    let mut existing = 0;
    for index in 0..template.count.min(MAX_CHECKED_COPIES) {
        let manifest = template.render(index);
        let name = apply::name(&manifest);
        if !name.is_empty() && inspector.can_get(&namespaces, "", name).await {
            existing += 1;
        }
    }
    existing
}

/// Returns the line of the plan for a template of which `existing` copies were found.
fn describe_creation(template: &ObjectTemplate, existing: u64) -> String {
    let objects = template.describe();
    match (existing, template.count) {
        (0, _) => format!("create {objects}"),
        (_, 1) => format!("use the existing {objects}, and keep it"),
        (_, count) if count == existing => format!("use the existing {objects}, and keep them"),
        (_, count) if count > MAX_CHECKED_COPIES => {
            format!("create or reuse {objects}: found {existing} of the first {MAX_CHECKED_COPIES}")
        }
        (_, count) => format!(
            "create {} of {objects}, and use the existing {existing}",
            count - existing
        ),
    }
}

//! The set-up of every kind of run: the run's namespace, and the objects and programs of the key `setup`.
//!
//! ```text
//! entries → documents (files read) → object templates (validated) → apply → measurement → cleanup of the session
//! ```

mod apply;
mod documents;
mod object_template;
mod programs;
mod readiness;
mod stage;
mod warnings;

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
    time::Duration,
};

use anyhow::bail;
use kperf_cluster::{
    access::{grant::Verb, policy::Policy},
    api::{Manifest, Resource, json_accessors::full_name},
    run_preview::{Inspector, Intents},
};
use kperf_input::{
    common_keys::{CommonKeys, ProgramSpec, Readiness, SetupEntry, SetupObjects},
    plugins::{PluginLoader, file_access::FileAccess},
    profile::{Profile, RunScope},
};
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _},
    terminal::print_message,
};
use kperf_runtime::{Plugin, SetupOptions};
use kperf_variables::{Variables, used_in};
use serde_json::{Map, Value};

pub use self::{
    apply::SetupListener,
    programs::{Programs, Restart, StartedProcess, checks as program_checks},
};
use self::{
    documents::Document,
    object_template::{CRD_KIND, ObjectTemplate, Renderer},
};
pub(super) use self::{
    programs::PeriodState,
    stage::{check_programs, set_up},
};
use crate::run_id;

/// Half of etcd's default storage quota.
const MAX_TOTAL_BYTES: u64 = 1 << 30;
/// API servers accept 3 MiB by default.
const MAX_OBJECT_BYTES: u64 = 16 << 20;
/// Maximum number of steps that the plan lists.
const MAX_PLAN_STEPS: usize = 50;
/// A dry run checks whether this many objects exist, and at most `MAX_CHECKED_COPIES` of each manifest.
const MAX_CHECKED_OBJECTS: usize = 200;
const MAX_CHECKED_COPIES: u64 = 10;
/// Maximum number of copies of a manifest whose names are compared with those of existing objects.
const MAX_COMPARED_COPIES: u64 = 1000;
pub(super) const EXISTING_OBJECT_HINT: &str = "the set-up never changes an existing object: delete the object, remove it from the file, or put `$run` into its name";

/// A validated set-up. The default does nothing.
#[derive(Clone, Debug, Default)]
pub struct Setup {
    scope: RunScope,
    /// Whether the user provided the namespace. Otherwise, the run creates it.
    namespace_exists: bool,
    /// Whether new namespaces get the Pod Security level `baseline`.
    enforces_baseline: bool,
    defaults_to_baseline: bool,
    options: SetupOptions,
    seed: u64,
    variables: Map<String, Value>,
    /// The source of the steps.
    entries: Vec<(SetupEntry, Vec<Arc<Document>>)>,
    steps: Vec<Step>,
    defined_kinds: Vec<Resource>,
    total_bytes: u64,
}

#[derive(Clone, Debug)]
enum Step {
    Create {
        entry: usize,
        template: Arc<ObjectTemplate>,
    },
    /// Waits for the objects of earlier steps.
    WaitUntilReady {
        steps: Range<usize>,
        readiness: Readiness,
        timeout: Duration,
    },
    Wait(Duration),
    Start(Box<ProgramSpec>),
}

impl Step {
    fn template(&self) -> Option<&ObjectTemplate> {
        match self {
            Self::Create { template, .. } => Some(template),
            Self::WaitUntilReady { .. } | Self::Wait(_) | Self::Start(_) => None,
        }
    }
}

impl Setup {
    /// Reads and validates the manifests of a profile's `setup`. Needs no cluster.
    pub fn from_profile(profile: &Profile, loader: &PluginLoader) -> Result<Self, ExitError> {
        let setup = Self {
            scope: profile.resolved_scope(),
            ..Self::in_namespace(profile.scope.namespace.clone())
        };
        setup
            .read(&profile.common, &profile.files(loader))
            .or_exit(Exit::Usage)
    }

    /// Like [`Self::from_profile`], for a file of `plugin`. `namespace` is the value of `--namespace`.
    pub fn for_benchmark(
        plugin: &Plugin,
        common: &CommonKeys,
        files: &FileAccess,
        namespace: Option<String>,
    ) -> Result<Self, ExitError> {
        let mut setup = Self::in_namespace(namespace);
        let declarations = &plugin.manifest().declarations;
        if declarations.common_keys.is_none() {
            return Ok(setup);
        }
        setup.options.clone_from(&declarations.setup);
        let id = setup.scope.run.insert(run_id::generate());
        setup
            .scope
            .namespace
            .get_or_insert(setup.options.namespace(id));
        setup.read(common, &files.for_host()).or_exit(Exit::Usage)
    }

    fn read(mut self, common: &CommonKeys, files: &FileAccess) -> anyhow::Result<Self> {
        self.variables.clone_from(&common.variables);
        for entry in &common.setup {
            let documents = match entry {
                SetupEntry::Objects(objects) => documents::read(objects, common, files)?,
                SetupEntry::Wait(_) | SetupEntry::Program(_) => Vec::new(),
            };
            self.entries
                .push((entry.clone(), documents.into_iter().map(Arc::new).collect()));
        }
        self.build_steps()?;
        Ok(self)
    }

    /// Is equal for two set-ups that differ only in variables that their manifests do not use.
    pub fn canonical_form(&self) -> String {
        let mut parts = Vec::new();
        for (entry, documents) in &self.entries {
            parts.push(format!("{entry:?}"));
            for document in documents {
                let manifest = document.manifest.to_string();
                let names = used_in(&manifest, &self.variables).into_iter();
                let values = Vec::from_iter(names.map(|name| self.variables.get(name)));
                parts.push(format!("{manifest} {values:?}"));
            }
        }
        parts.join("\n")
    }

    fn build_steps(&mut self) -> anyhow::Result<()> {
        let namespace = self.scope.namespace.as_deref().unwrap_or_default();
        let variables = Arc::new(Variables::new(
            self.variables.clone(),
            namespace,
            self.scope.run(),
        ));
        self.total_bytes = self.check_size(&variables)?;
        self.steps.clear();
        let mut names = BTreeMap::new();
        for (entry, (source, documents)) in self.entries.iter().enumerate() {
            let objects = match source {
                SetupEntry::Objects(objects) => objects,
                SetupEntry::Wait(duration) => {
                    self.steps.push(Step::Wait(*duration));
                    continue;
                }
                SetupEntry::Program(program) => {
                    self.steps.push(Step::Start(program.clone()));
                    continue;
                }
            };
            let first_step = self.steps.len();
            for (seed, document) in (self.seed..).zip(documents) {
                let renderer = Renderer::new(objects, seed, document, &variables);
                let template = Arc::new(ObjectTemplate::new(objects, renderer, namespace)?);
                template.check_names(&mut names)?;
                if objects.count > 0 {
                    self.steps.push(Step::Create { entry, template });
                }
            }
            if let Some((readiness, timeout)) = objects.ready.clone() {
                let steps = first_step..self.steps.len();
                self.steps.push(Step::WaitUntilReady {
                    steps,
                    readiness,
                    timeout,
                });
            }
        }
        self.defined_kinds = self
            .templates()
            .flat_map(ObjectTemplate::defined_kinds)
            .collect();
        Ok(())
    }

    /// Rejects oversized objects before any is built. Returns the size of all objects.
    fn check_size(&self, variables: &Arc<Variables>) -> anyhow::Result<u64> {
        let (mut total_bytes, mut limited_bytes) = (0_u64, 0_u64);
        for (entry, documents) in &self.entries {
            let SetupEntry::Objects(objects) = entry else {
                continue;
            };
            // One copy of each manifest stays in memory.
            let limited_copies = if self.options.unlimited {
                1
            } else {
                objects.count
            };
            for document in documents {
                let bytes = Renderer::new(objects, 0, document, variables).object_bytes();
                let location = &document.location;
                if bytes > MAX_OBJECT_BYTES {
                    bail!(
                        "{location}: the object exceeds the limit of {} MiB",
                        MAX_OBJECT_BYTES >> 20
                    );
                }
                total_bytes += bytes * objects.count;
                limited_bytes += bytes * limited_copies;
                if limited_bytes > MAX_TOTAL_BYTES {
                    bail!(
                        "{location}: the objects of the set-up exceed the limit of {} GiB; reduce `count` or `payload`",
                        MAX_TOTAL_BYTES >> 30
                    );
                }
            }
        }
        Ok(total_bytes)
    }

    /// A set-up that only selects an existing namespace, if any.
    pub fn in_namespace(namespace: Option<String>) -> Self {
        Self {
            namespace_exists: namespace.is_some(),
            scope: RunScope {
                run: None,
                namespace,
            },
            ..Self::default()
        }
    }

    /// Replaces the provisional run ID with which the set-up was validated.
    pub fn set_run_id(&mut self, id: &str) -> Result<(), ExitError> {
        self.scope.run = Some(id.to_owned());
        if self.namespace().is_some() && !self.namespace_exists {
            self.scope.namespace = Some(self.options.namespace(id));
        }
        self.build_steps().or_exit(Exit::Usage)
    }

    /// Without `--seed`, `$random` has the same values in every run.
    pub fn set_seed(&mut self, seed: Option<u64>) -> Result<(), ExitError> {
        let Some(seed) = seed else { return Ok(()) };
        self.seed = seed;
        self.build_steps().or_exit(Exit::Usage)
    }

    /// Adopts the Pod Security setting of the run.
    pub fn set_pod_security(&mut self, policy: &Policy) -> Result<(), ExitError> {
        self.enforces_baseline = policy.enforces_baseline;
        // The set-up of a runner group already has the setting of its group, whose job does not know the generators.
        self.defaults_to_baseline |= policy.defaults_to_baseline;
        if self.enforces_baseline && self.namespace_exists {
            return Err(Exit::Usage.with_error(anyhow::anyhow!(
                "--pod-security-baseline does not change the existing namespace of --namespace; give that namespace the label \
                 pod-security.kubernetes.io/enforce=baseline instead"
            )));
        }
        Ok(())
    }

    /// The ID that the run must have, because manifests and configurations already contain it.
    pub fn run_id(&self) -> Option<&str> {
        self.scope.run.as_deref()
    }

    /// The run's namespace. Without one, there is nothing to create or delete.
    pub fn namespace(&self) -> Option<&str> {
        self.scope.namespace.as_deref()
    }

    /// The namespace of `--namespace`, which the run neither creates nor deletes.
    pub fn existing_namespace(&self) -> Option<&str> {
        self.namespace().filter(|_| self.namespace_exists)
    }

    /// Whether a template is the namespace of `--namespace`, for which the set-up sends no request.
    fn is_existing_namespace(&self, template: &ObjectTemplate) -> bool {
        let manifest = template.first();
        template.count == 1
            && manifest.kind == "Namespace"
            && self.existing_namespace() == Some(&manifest.name)
    }

    /// The kinds that the set-up's CRDs define, once for each served version.
    pub fn defined_kinds(&self) -> &[Resource] {
        &self.defined_kinds
    }

    pub fn options(&self) -> &SetupOptions {
        &self.options
    }

    pub fn total_bytes(&self) -> u64 {
        self.total_bytes
    }

    pub fn crd_names(&self) -> Vec<String> {
        self.templates()
            .filter(|template| template.first().kind == CRD_KIND)
            .flat_map(|template| (0..template.count).map(|index| template.render(index)))
            .map(|manifest| apply::name(&manifest).to_owned())
            .collect()
    }

    /// The manifests as written, each with its entry.
    pub fn manifests(&self) -> impl Iterator<Item = (&SetupObjects, &Value)> {
        self.entries.iter().flat_map(|(entry, documents)| {
            documents.iter().filter_map(move |document| match entry {
                SetupEntry::Objects(objects) => Some((&**objects, &document.manifest)),
                SetupEntry::Wait(_) | SetupEntry::Program(_) => None,
            })
        })
    }

    /// The programs to start, in order.
    pub fn programs(&self) -> impl Iterator<Item = &ProgramSpec> {
        self.entries.iter().filter_map(|(entry, _)| entry.program())
    }

    pub fn starts_programs(&self) -> bool {
        self.programs().next().is_some()
    }

    /// Counts the objects that a program finds at its start: the copies of earlier entries with a `count`, and their custom
    /// resources. Other single objects, such as a CRD or a role, only install the program.
    fn existing_objects(&self, program: &ProgramSpec) -> u64 {
        let is_earlier =
            |step: &&Step| !matches!(step, Step::Start(other) if other.name == program.name);
        let templates = self
            .steps
            .iter()
            .take_while(is_earlier)
            .filter_map(Step::template);
        let objects = templates.filter(|template| {
            let mut defined = self.defined_kinds.iter();
            template.count > 1 || defined.any(|defined| defined.kind == template.first().kind)
        });
        objects.map(|template| template.count).sum()
    }

    fn templates(&self) -> impl Iterator<Item = &ObjectTemplate> {
        self.steps.iter().filter_map(Step::template)
    }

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
    pub(super) async fn find_reused_objects(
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
    pub(super) async fn find_conflicts(&self, inspector: &mut Inspector) -> Vec<String> {
        let mut objects = self.unshared_copies(MAX_CHECKED_COPIES);
        objects.truncate(MAX_CHECKED_OBJECTS);
        self.find_existing(objects, inspector).await
    }

    /// Like [`Self::find_conflicts`], for the objects of the set-up that have one of these names.
    pub(super) async fn find_conflicts_among(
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
    pub(super) fn required_intents(&self, reused: &BTreeMap<usize, u64>) -> Intents {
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

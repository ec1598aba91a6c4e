//! The set-up of every kind of run: the run's namespace, and the objects and programs of the key `setup`.
//!
//! ```text
//! entries → documents (files read) → object templates (validated) → apply → measurement → cleanup of the session
//! ```

mod apply;
mod documents;
mod object_template;
mod preview;
mod programs;
mod readiness;
mod stage;
mod warnings;

use std::{collections::BTreeMap, ops::Range, sync::Arc, time::Duration};

use anyhow::bail;
use kperf_cluster::{access::policy::Policy, api::Resource};
use kperf_input::{
    common_keys::{CommonKeys, ProgramSpec, Readiness, SetupEntry, SetupObjects},
    plugins::{PluginLoader, file_access::FileAccess},
    profile::{Profile, RunScope},
};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};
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
}

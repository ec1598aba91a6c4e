//! The set-up of a load: the run's namespace, and the objects of the profile's `setup`.
//!
//! ```text
//! profile → Setup (files read, manifests validated) → apply → load → cleanup of the session
//! ```

mod apply;
mod object_template;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use kperf_cluster::{
    access::{grant::Verb, policy::Policy},
    api::Resource,
    run_preview::Intents,
};

use self::object_template::ObjectTemplate;
use crate::{
    input::profile::{Profile, RunScope, SetupEntry},
    process::exit_code::{Exit, ExitError, OrExit as _},
    terminal::print_message,
};

/// Half of etcd's default storage quota.
const MAX_TOTAL_BYTES: u64 = 1 << 30;
/// Maximum number of steps that the plan lists.
const MAX_PLAN_STEPS: usize = 50;

/// A validated set-up. The default does nothing.
#[derive(Clone, Debug, Default)]
pub struct Setup {
    scope: RunScope,
    /// Whether the user provided the namespace. Otherwise, the run creates it.
    namespace_exists: bool,
    /// Whether new namespaces get the Pod Security level `baseline`.
    enforces_baseline: bool,
    steps: Vec<Step>,
    defined_kinds: Vec<Resource>,
    /// The source of the steps.
    profile: Option<Arc<Profile>>,
}

#[derive(Clone, Debug)]
enum Step {
    Create(Box<ObjectTemplate>),
    Wait(Duration),
}

impl Setup {
    /// Reads and validates the manifests of a profile's `setup`. Needs no cluster.
    pub fn from_profile(profile: &Profile) -> Result<Self, ExitError> {
        let mut setup = Self {
            scope: profile.resolved_scope(),
            namespace_exists: profile.scope.namespace.is_some(),
            profile: (!profile.common.setup.is_empty()).then(|| Arc::new(profile.clone())),
            ..Self::default()
        };
        let (mut names, mut total_bytes) = (BTreeMap::new(), 0_u64);
        for entry in &profile.common.setup {
            let objects = match entry {
                SetupEntry::Objects(objects) => objects,
                SetupEntry::Wait(duration) => {
                    setup.steps.push(Step::Wait(*duration));
                    continue;
                }
            };
            let invalid = |message: String| {
                let problem = profile.problem(&objects.path, message);
                Exit::Usage.with_error(anyhow::anyhow!("{problem}"))
            };
            let templates = ObjectTemplate::read(profile, objects, &setup.scope);
            for template in templates.or_exit(Exit::Usage)? {
                total_bytes = total_bytes.saturating_add(template.total_bytes());
                if total_bytes > MAX_TOTAL_BYTES {
                    return Err(invalid(format!(
                        "the objects of the set-up exceed the limit of {} GiB; reduce `count` or `payload`",
                        MAX_TOTAL_BYTES >> 30
                    )));
                }
                template.check_names(&mut names).or_exit(Exit::Usage)?;
                setup.defined_kinds.extend(template.defined_kinds());
                setup.steps.push(Step::Create(Box::new(template)));
            }
        }
        Ok(setup)
    }

    /// The set-up of a benchmark, which only selects an existing namespace, if any.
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
        self.scope.set_run(id);
        if let Some(mut profile) = self.profile.take().map(Arc::unwrap_or_clone) {
            profile.scope.set_run(id);
            *self = Self::from_profile(&profile)?;
        }
        Ok(())
    }

    /// Adopts the Pod Security setting of the run.
    pub fn set_pod_security(&mut self, policy: &Policy) -> Result<(), ExitError> {
        self.enforces_baseline = policy.enforces_baseline;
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

    /// The kinds that the set-up's CRDs define, once for each served version.
    pub fn defined_kinds(&self) -> &[Resource] {
        &self.defined_kinds
    }

    fn templates(&self) -> impl Iterator<Item = &ObjectTemplate> {
        self.steps.iter().filter_map(|step| match step {
            Step::Create(template) => Some(&**template),
            Step::Wait(_) => None,
        })
    }

    /// Prints the steps, for a dry run or the confirmation.
    pub fn print_plan(&self) {
        let Some(namespace) = self.namespace() else {
            return;
        };
        let mut lines = vec![if self.namespace_exists {
            format!("use the existing namespace {namespace}")
        } else {
            format!("create namespace {namespace}")
        }];
        let steps = self.steps.iter().take(MAX_PLAN_STEPS);
        lines.extend(steps.map(|step| match step {
            Step::Create(template) => format!("create {}", template.describe()),
            Step::Wait(duration) => format!("wait {}", kperf_text::seconds(duration.as_secs_f64())),
        }));
        let omitted = self.steps.len().saturating_sub(MAX_PLAN_STEPS);
        lines.extend((omitted > 0).then(|| format!("and {omitted} more")));
        let lines: Vec<String> = lines.iter().map(|line| kperf_text::line(line)).collect();
        print_message(format_args!("setup:\n  {}", lines.join("\n  ")));
    }

    /// Adds the requests of the set-up and of its cleanup, for the check of permissions.
    pub fn add_intents(&self, intents: &mut Intents) {
        if self.namespace().is_some() && !self.namespace_exists {
            for verb in [Verb::Create, Verb::Get, Verb::Delete] {
                intents.add_access(verb, "v1", "Namespace", "");
            }
        }
        for manifest in self.templates().map(ObjectTemplate::first) {
            let namespace = match manifest.namespace.as_str() {
                "" => self.namespace().unwrap_or_default(),
                namespace => namespace,
            };
            for verb in [Verb::Create, Verb::List, Verb::Delete] {
                intents.add_access(verb, &manifest.api_version, &manifest.kind, namespace);
            }
        }
    }
}

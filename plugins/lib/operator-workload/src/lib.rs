//! Measures how fast a controller reconciles the objects of an operator file. Used by `operator` and `search`.
//!
//! ```text
//! file → template (validated) → lifecycle (create, update, delete; each is a stage) → report
//!                               controller_metrics (observed meanwhile) ────────────┘
//! ```
//!
//! Each latency starts when the object's own request is sent, and ends when the watch event arrives.
//!
//! | result | meaning |
//! | --- | --- |
//! | `create_to_ready`, `update_to_reconciled`, `delete_to_gone` | the latency distribution of each stage |
//! | `reconcile_throughput` | objects per second, from the first request of a stage to its last event; label `operation` |
//! | `idle_…` | the work while nothing changes; see [`idle`] |
//! | `controller_…` | the controller's own metrics; see [`controller_metrics`] |

mod backlog;
mod controller_metrics;
mod descriptors;
mod file;
mod idle;
mod lifecycle;
pub mod names;
mod object_counts;
mod stage;
mod template;
mod watch;

use std::cell::Cell;

use kperf_sdk::benchmark::prelude::*;
use kperf_variables::Variables;
use workload::{dry_run_preview, namespaces};

pub use backlog::added_delay_seconds;
use controller_metrics::Controller;
pub use descriptors::metric_descriptors;
use file::Goal;
pub use file::OperatorFile;
use idle::IdlePeriod;
pub use lifecycle::Measurement;
pub use stage::StageResult;
use template::{Renderer, Template};

use crate::names::{code, metric};

/// A validated operator file.
pub struct OperatorWorkload {
    run_id: String,
    start_unix_us: u64,
    objects: Template,
    ready: Goal,
    idle: Option<IdlePeriod>,
    updated: Option<Goal>,
    update: Option<Template>,
    observed_generation_path: Option<String>,
    timeout_ns: u64,
    controller: Option<Controller>,
    /// The `$index` of the next object. Each measurement has new names, because objects of an earlier one may remain.
    next_index: Cell<u64>,
}

impl OperatorWorkload {
    /// Validates the file. Changes nothing in the cluster.
    pub fn new(context: &RunContext, file: &OperatorFile) -> Result<Self, Failure> {
        let namespace = namespaces::for_run(context);
        let renderer = Renderer {
            variables: Variables::new(file.variables.clone(), &namespace, &context.run_id),
            seed: context.seed,
        };
        let objects = Template::load(file.manifest.as_ref(), file.file.as_deref(), &renderer)?;
        let update = file.update.clone();
        let update = update
            .map(|patch| Template::new("update", patch.into(), &renderer))
            .transpose()?;
        let mut workload = Self {
            run_id: context.run_id.clone(),
            start_unix_us: context.start_unix_us,
            objects,
            ready: file.ready.resolve("ready")?,
            idle: (file.idle.as_deref())
                .map(|duration| IdlePeriod::new(duration, file.metrics.as_ref()))
                .transpose()?,
            updated: file.update_goal()?,
            update,
            observed_generation_path: file.observed_generation_path()?,
            timeout_ns: file::parse_duration("timeout", &file.timeout)?,
            controller: file.metrics.as_ref().map(Controller::new).transpose()?,
            next_index: Cell::new(0),
        };
        workload.objects.resolve_kind(&namespace, context.dry_run)?;
        for (key, child) in workload.children() {
            template::discover_namespaced(key, &child.kind(), context.dry_run)?;
        }
        workload.declare_changes(context, file.count);
        workload.warn_about_ignored_aborts(|name| {
            let mut thresholds = run::thresholds().into_iter();
            thresholds
                .any(|threshold| threshold.can_abort && threshold.metric.as_deref() == Some(name))
        });
        Ok(workload)
    }

    /// The host times an object from the run's own request, which a child lacks. `aborts` takes the name of a distribution.
    pub fn warn_about_ignored_aborts(&self, aborts: impl Fn(&str) -> bool) {
        for (name, goal) in [
            (metric::CREATE_TO_READY, Some(&self.ready)),
            (metric::UPDATE_TO_RECONCILED, self.updated.as_ref()),
        ] {
            if goal.is_some_and(|goal| goal.child.is_some()) && aborts(name.as_str()) {
                let message = format!(
                    "`{name}` ends at a child, so its thresholds are evaluated at the end and cannot abort; set `timeout` to limit the wait"
                );
                findings::warning(code::ABORT_IGNORED, &message);
            }
        }
    }

    /// The time that each measurement spends without writes.
    pub fn idle_seconds(&self) -> f64 {
        self.idle
            .as_ref()
            .map_or(0.0, |idle| idle.duration_ns as f64 / 1e9)
    }

    fn children(&self) -> impl Iterator<Item = (&str, &file::Child)> {
        [
            ("ready.child", Some(&self.ready)),
            ("updated.child", self.updated.as_ref()),
        ]
        .into_iter()
        .filter_map(|(key, goal)| Some((key, goal?.child.as_ref()?)))
    }

    /// Describes a run and declares its watches, for a dry run. `amount` describes the objects that the run creates.
    pub fn preview(&self, amount: &str) {
        let kind = self.objects.kind();
        let mut lines = vec![format!(
            "{}: creates {amount}, and waits until {}",
            kind.kind, self.ready
        )];
        lines.extend(self.idle.iter().map(|idle| {
            let duration = kperf_text::time(idle.duration_ns);
            format!("{}: changes nothing for {duration}", kind.kind)
        }));
        if let Some(goal) = &self.updated {
            lines.push(format!(
                "{}: updates each object, and waits until {goal}",
                kind.kind
            ));
        } else if self.update.is_some() {
            lines.push(format!(
                "{}: updates each object, and waits for its observedGeneration and until it is ready",
                kind.kind
            ));
        }
        lines.push(format!(
            "{}: deletes each object, and waits until it is gone",
            kind.kind
        ));
        lines.extend(self.controller.iter().map(|controller| {
            format!(
                "scrapes the controller's metrics from {}",
                controller.address
            )
        }));
        for line in lines {
            findings::info(code::DRY_RUN, &line);
        }

        let namespace = self.objects.namespace().unwrap_or_default();
        for (_, child) in self.children() {
            Tracker::start(
                &child
                    .tracker_options(&namespace)
                    .milestone(Milestone::new("seen")),
            )
            .ok();
        }
        let scope =
            Scope::namespace(namespace).labels(format!("{}={}", lifecycle::RUN_LABEL, self.run_id));
        Tracker::start(
            &TrackerOptions::new("dry run", kind, scope).milestone(Milestone::new("seen")),
        )
        .ok();
    }

    /// Lets the host check the grants and, in a dry run, the permissions and the quotas.
    fn declare_changes(&self, context: &RunContext, count: u64) {
        let kind = self.objects.kind();
        if let Ok(manifest) = self.objects.render(0) {
            let namespace = manifest["metadata"]["namespace"].as_str();
            dry_run_preview::declare_creations(&manifest, namespace.unwrap_or_default(), count);
        }
        let mut operations = Vec::new();
        // The run changes only objects that it created, so a placeholder name declares the permissions.
        let (namespace, name) = (
            self.objects.namespace().unwrap_or_default(),
            context.name("object"),
        );
        if self.update.is_some() {
            operations.push(Operation::merge_patch(
                kind.clone(),
                &namespace,
                &name,
                &json!({}),
            ));
        }
        operations.push(Operation::delete(kind, &namespace, &name));
        dry_run_preview::declare(operations);
    }

    /// Takes `count` new objects through their lifecycle at `rate` objects per second (0 for no limit), and reports the
    /// results. A search passes the name of its step as `part`.
    pub fn measure(
        &self,
        count: u64,
        rate: f64,
        part: Option<&str>,
    ) -> Result<Measurement, Failure> {
        let first_index = self.next_index.replace(self.next_index.get() + count);
        lifecycle::run(self, first_index..first_index + count, rate, part)
    }
}

//! Create jobs: runs the iterations in order, creates their namespaces, and waits for the objects as configured.
//!
//! An *entry* is one YAML document of the job's templates ([`ObjectEntry`]). A *bulk* is a batch of requests that the host
//! sends and times. A group ID is the `group.id` of the file, which orders the creation of entries. The field `group` of
//! an entry is unrelated: it tracks the entry's objects until they are ready.

use std::collections::BTreeSet;

use kperf_formats::missing_samples::Creations;
use kperf_sdk::benchmark::prelude::*;
use workload::{Problems, label, planned_objects::PlannedObjects};

use crate::{
    config_file::Hook,
    execute::{Execution, JobPlan, pause},
    health_check,
    job_objects::ObjectEntry,
    measure::JobMeasurements,
    names::{code, metric},
    namespaces,
    object_selector::{Pacing, Selection},
    rate_limiter::PacedBulk,
};

/// Selects the entries of every group ID.
const ALL_GROUPS: Option<i64> = None;
/// Waits for the objects in every namespace of the job.
const ALL_NAMESPACES: Option<&str> = None;

pub(crate) struct CreateJob<'a> {
    pub(crate) plan: JobPlan<'a>,
    pub(crate) entries: Vec<ObjectEntry<'a>>,
    pub(crate) is_churning: bool,
    /// When the last bulk operation finished.
    created_ns: u64,
    /// Indexes of entries whose objects did not become ready in time. Their current state is not waited for again.
    timed_out: BTreeSet<usize>,
}

/// Runs a job with `incrementalLoad`. Each step creates all objects from scratch and then deletes them.
pub(crate) fn run_incremental(
    execution: &mut Execution<'_>,
    plan: JobPlan<'_>,
) -> Result<(), Failure> {
    let Some(steps) = &plan.job.incremental_load else {
        return Ok(());
    };
    for iterations in steps.iterations(plan.job.job_iterations) {
        let problems_before = execution.problems.0.len();
        let mut creation = CreateJob::start(execution, plan)?;
        let measurements = JobMeasurements::start(execution, plan, Some(iterations))?;
        let start_ns = run::now_ns();
        let mut result = creation.run(execution, iterations, Some(iterations));
        if result.is_ok() {
            result = creation.verify(&mut execution.problems, execution.run_id, iterations);
        }
        measurements.report(execution, Some(&creation), result.is_ok())?;
        if result.is_ok() {
            result = check_health(execution, &steps.health_check_script);
        }
        let has_failed = result.is_err() || execution.problems.0.len() > problems_before;
        if !has_failed {
            result = creation.delete_all(execution);
        }
        creation.finish()?;
        result?;
        if has_failed {
            break;
        }
        report_step(&plan.job.name, iterations, start_ns);
        pause("pause between incremental load steps", steps.step_delay.ns)?;
    }
    Ok(())
}

/// Reports the start and duration of a step. The duration includes the deletion of its objects.
fn report_step(job: &str, iterations: u64, start_ns: u64) {
    let labels = [
        label("job", job),
        label("iterations", iterations.to_string()),
    ];
    let elapsed_ns = run::now_ns().saturating_sub(start_ns);
    for (name, ns) in [
        (metric::STEP_START, start_ns),
        (metric::STEP_ELAPSED, elapsed_ns),
    ] {
        run::report_metric(name, ns as f64 / 1e9, "seconds", &labels);
    }
}

/// Runs `healthCheckScript`, or the built-in cluster health check if the script is empty.
fn check_health(execution: &mut Execution<'_>, script: &str) -> Result<(), Failure> {
    if script.is_empty() {
        return health_check::check(&mut execution.problems);
    }
    let words = std::iter::once("sh").chain(script.split_whitespace());
    let hook = Hook {
        cmd: words.map(str::to_owned).collect(),
        ..Hook::default()
    };
    execution.run_hook(&hook)
}

impl<'a> CreateJob<'a> {
    pub(crate) fn start(execution: &Execution<'_>, plan: JobPlan<'a>) -> Result<Self, Failure> {
        Ok(Self {
            plan,
            entries: ObjectEntry::start_all(plan, execution.run_id)?,
            is_churning: false,
            created_ns: 0,
            timed_out: BTreeSet::new(),
        })
    }

    /// Creates the objects of iterations `0..iterations` and reports the creation rate.
    pub(crate) fn run(
        &mut self,
        execution: &mut Execution<'_>,
        iterations: u64,
        step: Option<u64>,
    ) -> Result<(), Failure> {
        let (start_ns, created_before) = (run::now_ns(), execution.created);
        let iterations: Vec<u64> = (0..iterations).collect();
        let is_recreation = false;
        self.create(execution, &iterations, is_recreation)?;
        let created = execution.created - created_before;
        let elapsed_ns = self.created_ns.saturating_sub(start_ns).max(1);
        let mut labels = vec![label("job", &self.plan.job.name)];
        labels.extend(step.map(|step| label("step", step.to_string())));
        // The elapsed time includes pauses between iterations. Objects that churn recreates are not counted.
        run::report_metric(
            metric::CREATION_RATE,
            created as f64 * 1e9 / elapsed_ns as f64,
            "objects-per-second",
            &labels,
        );
        Ok(())
    }

    /// Creates the objects of the given iterations. `is_recreation` means that churn has deleted them.
    pub(crate) fn create(
        &mut self,
        execution: &mut Execution<'_>,
        iterations: &[u64],
        is_recreation: bool,
    ) -> Result<(), Failure> {
        let job = self.plan.job;
        let groups: BTreeSet<i64> = self.entries.iter().map(ObjectEntry::group_id).collect();
        let is_grouped = groups.iter().any(|id| *id > 0);
        if self.needs_namespaces() && (is_grouped || job.pre_create_namespaces) {
            for iteration in iterations {
                execution.ensure_namespace(
                    self.plan,
                    &namespaces::name_for_iteration(self.plan, *iteration),
                )?;
            }
        }
        if !is_grouped {
            self.create_group(execution, iterations, is_recreation, ALL_GROUPS)?;
            return if job.wait_when_finished {
                self.wait(execution, ALL_GROUPS, ALL_NAMESPACES)
            } else {
                Ok(())
            };
        }
        for id in groups {
            self.create_group(execution, iterations, is_recreation, Some(id))?;
            if job.wait_when_finished || job.pod_wait {
                self.wait(execution, Some(id), ALL_NAMESPACES)?;
            }
            self.finish_group(execution, id)?;
        }
        Ok(())
    }

    fn needs_namespaces(&self) -> bool {
        self.entries.iter().any(ObjectEntry::is_in_job_namespaces)
    }

    fn entries_in_group(
        &mut self,
        group: Option<i64>,
    ) -> impl Iterator<Item = &mut ObjectEntry<'a>> {
        self.entries
            .iter_mut()
            .filter(move |entry| entry.is_in_group(group))
    }

    fn create_group(
        &mut self,
        execution: &mut Execution<'_>,
        iterations: &[u64],
        is_recreation: bool,
        group: Option<i64>,
    ) -> Result<(), Failure> {
        let (plan, job) = (self.plan, self.plan.job);
        let name = format!("create {}", job.name);
        let has_hook = job.hooks.iter().any(|hook| hook.when == "onEachIteration");
        if self.entries.is_empty() && !has_hook {
            return Ok(());
        }
        let waits_per_iteration = group.is_none() && job.pod_wait && !job.wait_when_finished;
        // Churn does not delete objects whose template sets a namespace, so their names are still in use.
        let should_create = |entry: &ObjectEntry<'_>| {
            let is_deleted = !entry.is_namespaced || entry.is_in_job_namespaces();
            !is_recreation || is_deleted || entry.has_generated_names
        };
        let pending = self
            .entries_in_group(group)
            .filter(|entry| should_create(entry));
        let total = pending.map(|entry| entry.object.count(iterations)).sum();
        let mut bulk = PacedBulk::new(name.clone(), total);
        let mut waited_namespaces = BTreeSet::new();
        for &iteration in iterations {
            if has_hook {
                bulk.wait_until_dispatched(&mut execution.limiter)?;
                execution.run_hooks(plan, "onEachIteration")?;
            }
            let namespace = namespaces::name_for_iteration(plan, iteration);
            if self.needs_namespaces() && !execution.namespaces.contains(&namespace) {
                bulk.wait_until_dispatched(&mut execution.limiter)?;
                execution.ensure_namespace(plan, &namespace)?;
            }
            for index in 0..self.entries.len() {
                let is_in_iteration = |entry: &&ObjectEntry<'_>| {
                    entry.is_in_group(group)
                        && should_create(entry)
                        && entry.object.is_created_in(iteration)
                };
                let Some(entry) = self.entries.get(index).filter(is_in_iteration) else {
                    continue;
                };
                if !entry.is_kind_known {
                    self.finish_bulk(execution, bulk)?;
                    self.start_deferred(execution, index, &namespace)?;
                    bulk = PacedBulk::new(name.clone(), total);
                }
                self.push(execution, &mut bulk, index, (iteration, &namespace))?;
            }
            // As in kube-burner, only the first iteration of a namespace is waited for.
            if waits_per_iteration
                && (!job.namespaced_iterations || waited_namespaces.insert(namespace.clone()))
            {
                self.finish_bulk(execution, bulk)?;
                self.wait(execution, ALL_GROUPS, Some(&namespace))?;
                bulk = PacedBulk::new(name.clone(), total);
            }
            if job.job_iteration_delay.ns > 0 {
                bulk.wait_until_dispatched(&mut execution.limiter)?;
                pause("wait between iterations", job.job_iteration_delay.ns)?;
            }
        }
        self.finish_bulk(execution, bulk)
    }

    /// Starts an entry whose kind was unknown to the server when the job started.
    fn start_deferred(
        &mut self,
        execution: &mut Execution<'_>,
        index: usize,
        namespace: &str,
    ) -> Result<(), Failure> {
        let mut kinds = self.entries.iter().map(|entry| &entry.kind.kind);
        let has_crd = kinds.any(|kind| kind == "CustomResourceDefinition");
        if let Some(entry) = self.entries.get_mut(index) {
            entry.start_deferred(self.plan, execution.run_id, has_crd)?;
        }
        if self.needs_namespaces() {
            execution.ensure_namespace(self.plan, namespace)?;
        }
        Ok(())
    }

    /// Queues the creation of an entry's replicas for one iteration.
    fn push(
        &mut self,
        execution: &mut Execution<'_>,
        bulk: &mut PacedBulk,
        index: usize,
        (iteration, namespace): (u64, &str),
    ) -> Result<(), Failure> {
        let Some(entry) = self.entries.get_mut(index) else {
            return Ok(());
        };
        execution.namespaces.has_templated_namespaces |= entry.kind.kind == "Namespace";
        let is_first = entry.iterations == 0;
        entry.iterations = entry.iterations.max(iteration + 1);
        for replica in 1..=entry.object.replicas {
            let position = (iteration, replica);
            let start_ns = run::now_ns();
            let object = entry.manifest(self.plan, execution.run_id, position, namespace)?;
            let operation = Operation::create(&object);
            bulk.rendering_ns += run::now_ns() - start_ns;
            bulk.push(&mut execution.limiter, operation)?;
            entry.pushed += 1;
            entry.planned.add(&object, &execution.measurement_selector);
            if is_first && replica == 1 {
                execution.first_objects.push(object);
            }
        }
        Ok(())
    }

    /// Waits for all queued creations to finish, and records the results of each entry for the measurements.
    pub(crate) fn finish_bulk(
        &mut self,
        execution: &mut Execution<'_>,
        bulk: PacedBulk,
    ) -> Result<(), Failure> {
        let (outcome, failures) = bulk.finish(&mut execution.limiter)?;
        self.created_ns = run::now_ns();
        execution.created += outcome.succeeded;
        let is_complete = failures.is_none();
        let total_failed = failures.map_or(0, |message| {
            execution.report_failed_creations(&outcome, message)
        });
        for entry in &mut self.entries {
            let pushed = std::mem::take(&mut entry.pushed);
            let mut failed = total_failed.min(pushed);
            // The outcome does not record to which entries the failures belong.
            if failed > 0 && pushed < outcome.actions {
                failed = failed.min(entry.count_absent(self.plan, execution.run_id));
            }
            let succeeded = pushed - failed;
            let mut planned = std::mem::take(&mut entry.planned);
            // `planned` counts the pods and VMIs that the new owners, such as Deployments, should create. An owner that
            // was rejected or existed before need not create them. Churn may delete an owner that the job has not waited
            // for, so only the replacements of the last cycle are counted.
            let is_awaited = self.plan.job.wait_when_finished && entry.group.is_some();
            if !is_complete {
                planned = PlannedObjects::default();
            } else if self.is_churning && !is_awaited {
                let replacements = std::mem::take(&mut planned);
                let (_, last_cycle_plans) = &mut execution.last_churn_cycle;
                last_cycle_plans.push(replacements);
            }
            let creations = Creations { succeeded, failed };
            execution
                .creations
                .push((entry.kind.clone(), creations, planned));
            if let Some(group) = &mut entry.group {
                group.created += pushed;
                group.failed += failed;
                if !is_complete {
                    group.exclude_missing()?;
                }
            }
        }
        Ok(())
    }

    /// Waits until the objects are ready, one kind at a time. Each kind gets the full `maxWaitTimeout`. If the job
    /// waits after each iteration, `namespace` is the namespace of the iteration that just finished.
    pub(crate) fn wait(
        &mut self,
        execution: &mut Execution<'_>,
        group: Option<i64>,
        namespace: Option<&str>,
    ) -> Result<(), Failure> {
        let (plan, job) = (self.plan, self.plan.job);
        let max_wait_ns = job.max_wait_ns();
        // Entries of the same kind wait for the same objects. Skip duplicates, because each wait starts with a list.
        let mut finished_waits = Vec::new();
        let mut timed_out = std::mem::take(&mut self.timed_out);
        for entry in self.entries_in_group(group) {
            let problems_before = execution.problems.0.len();
            let deadline = run::now_ns().saturating_add(max_wait_ns);
            if let Some(tracked) = &entry.group {
                tracked.wait_running(deadline, max_wait_ns, &mut execution.problems)?;
            }
            let is_in_time =
                execution.problems.0.len() == problems_before && !timed_out.contains(&entry.index);
            let awaited = entry.wait_target(plan, namespace);
            if let Some(awaited) =
                awaited.filter(|target| is_in_time && !finished_waits.contains(target))
            {
                awaited.wait_until(deadline, job, execution)?;
                finished_waits.push(awaited);
            }
            if let Some(tracked) = entry
                .group
                .as_mut()
                .filter(|_| execution.problems.0.len() > problems_before)
            {
                tracked.abandon_pending();
                timed_out.insert(entry.index);
            }
        }
        self.timed_out = timed_out;
        Ok(())
    }

    /// Deletes a group's objects that have `gc` set, with the configured pauses before and after.
    fn finish_group(&mut self, execution: &mut Execution<'_>, id: i64) -> Result<(), Failure> {
        let groups = || {
            let entries = self.entries.iter().filter(|entry| entry.group_id() == id);
            entries.map(|entry| &entry.object.group)
        };
        let before_ns = groups().map(|group| group.pause_before_gc.ns).max();
        let after_ns = groups().map(|group| group.pause_after_gc.ns).max();
        pause(
            "pause before deleting an object group",
            before_ns.unwrap_or(0),
        )?;
        if groups().any(|group| group.gc) {
            let should_delete =
                |entry: &ObjectEntry<'_>| entry.group_id() == id && entry.object.group.gc;
            self.delete(execution, should_delete, self.plan.job.wait_for_deletion)?;
            pause(
                "pause after deleting an object group",
                after_ns.unwrap_or(0),
            )?;
        }
        Ok(())
    }

    fn delete(
        &mut self,
        execution: &mut Execution<'_>,
        should_delete: impl Fn(&ObjectEntry<'_>) -> bool,
        should_wait: bool,
    ) -> Result<(), Failure> {
        let (plan, problems) = (self.plan, &mut execution.problems);
        let mut terminating = Vec::new();
        for entry in self.entries.iter_mut().filter(|entry| should_delete(entry)) {
            let selection = Selection::new(&entry.kind, &entry.selector(plan, execution.run_id))?;
            let name = format!("delete {} of {}", entry.kind.kind, plan.job.name);
            let count = selection.delete_in_foreground(&name, Pacing::Cleanup, problems)?;
            if let Some(group) = &mut entry.group {
                group.record_deletions(count)?;
            }
            terminating.push((selection, count));
        }
        for (selection, count) in terminating.iter().filter(|_| should_wait) {
            selection.wait_for_deletions(*count, plan.job, problems)?;
        }
        Ok(())
    }

    pub(crate) fn delete_all(&mut self, execution: &mut Execution<'_>) -> Result<(), Failure> {
        // Namespaces are deleted without a bulk, but the report must still note the unmeasured work.
        run::start_setup();
        let plan = self.plan;
        let is_by_kind = execution.source.file.global.deletion_strategy == "gvr";
        let deletes_every_kind = is_by_kind || execution.namespaces.has_preexisting();
        let should_delete =
            |entry: &ObjectEntry<'_>| deletes_every_kind || !entry.is_in_job_namespaces();
        let should_wait = true;
        self.delete(execution, should_delete, should_wait)?;
        let names = execution.namespaces.created_by(plan);
        execution
            .namespaces
            .delete(&names, plan, &mut execution.problems)
    }

    /// Counts the objects at the end of the job: some may have existed before, or been deleted since.
    pub(crate) fn verify(
        &self,
        problems: &mut Problems,
        run_id: &str,
        iterations: u64,
    ) -> Result<(), Failure> {
        let job = self.plan.job;
        let iterations: Vec<u64> = (0..iterations).collect();
        let retained = self.entries.iter().filter(|entry| !entry.object.group.gc);
        for entry in retained.filter(|_| job.verify_objects) {
            let kind = &entry.kind.kind;
            let expected = entry.object.count(&iterations);
            let mismatch = match entry.count_present(self.plan, run_id) {
                Ok(present) if present == expected => continue,
                Ok(present) => format!(
                    "expected {expected} {kind} objects at the end of the job, found {present}"
                ),
                Err(failure) if failure.code == "interrupted" => return Err(failure),
                // Creating the objects has already failed for the same reason.
                Err(failure) if failure.code == "no-such-kind" => continue,
                Err(failure) => format!(
                    "cannot count {kind} objects at the end of the job: {}",
                    failure.message
                ),
            };
            let message = format!("job {}: {mismatch}", job.name);
            if job.error_on_verify {
                problems.add(code::VERIFICATION_FAILED, message);
            } else {
                findings::warning(code::VERIFICATION_FAILED, &message);
            }
        }
        Ok(())
    }

    /// Reports the creation latencies and stops the watches.
    pub(crate) fn finish(&self) -> Result<(), Failure> {
        for group in self.entries.iter().filter_map(|entry| entry.group.as_ref()) {
            group.report_creation()?;
            group.finish();
        }
        Ok(())
    }
}

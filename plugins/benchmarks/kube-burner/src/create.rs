//! Create jobs: runs the iterations in order, creates their namespaces, and waits for the objects as configured.

use std::collections::BTreeSet;

use kperf_sdk::benchmark::prelude::*;
use workload::{Problems, label};

use crate::{
    entry::Entry,
    execute::{Execution, Work, pause},
    file::Hook,
    found::Found,
    health,
    measure::Measured,
    namespaces,
    pace::PacedBulk,
};

pub(crate) struct Creation<'a> {
    pub(crate) work: Work<'a>,
    pub(crate) entries: Vec<Entry<'a>>,
    /// When the last bulk operation finished.
    created_ns: u64,
    /// Indexes of entries whose objects did not become ready in time. Their current state is not waited for again.
    late: BTreeSet<usize>,
}

/// Runs a job with `incrementalLoad`. Each step creates all objects from scratch and then deletes them.
pub(crate) fn in_steps(execution: &mut Execution<'_>, work: Work<'_>) -> Result<(), Failure> {
    let Some(steps) = &work.job.incremental_load else {
        return Ok(());
    };
    for iterations in steps.iterations(work.job.job_iterations) {
        let problems = execution.problems.0.len();
        let mut creation = Creation::start(execution, work)?;
        let measured = Measured::start(execution, work, Some(iterations))?;
        let began_ns = run::now_ns();
        let mut done = creation.run(execution, iterations, Some(iterations));
        if done.is_ok() {
            done = creation.verify(&mut execution.problems, execution.run_id, iterations);
        }
        measured.report(execution, Some(&creation), done.is_ok())?;
        if done.is_ok() {
            done = check_health(execution, &steps.health_check_script);
        }
        let is_last = done.is_err() || execution.problems.0.len() > problems;
        if !is_last {
            done = creation.delete_all(execution);
        }
        creation.finish()?;
        done?;
        if is_last {
            break;
        }
        report_step(&work.job.name, iterations, began_ns);
        pause("pause between steps", steps.step_delay.ns)?;
    }
    Ok(())
}

/// Reports the start and duration of a step. The duration includes the deletion of its objects.
fn report_step(job: &str, iterations: u64, began_ns: u64) {
    let labels = [
        label("job", job),
        label("iterations", iterations.to_string()),
    ];
    let elapsed_ns = run::now_ns().saturating_sub(began_ns);
    for (name, ns) in [("step_start", began_ns), ("step_elapsed", elapsed_ns)] {
        run::report_metric(name, ns as f64 / 1e9, "seconds", &labels);
    }
}

/// Runs `healthCheckScript`, or the built-in cluster health check if the script is empty.
fn check_health(execution: &mut Execution<'_>, script: &str) -> Result<(), Failure> {
    if script.is_empty() {
        return health::check(&mut execution.problems);
    }
    let words = std::iter::once("sh").chain(script.split_whitespace());
    let hook = Hook {
        cmd: words.map(str::to_owned).collect(),
        ..Hook::default()
    };
    execution.run_hook(&hook)
}

impl<'a> Creation<'a> {
    pub(crate) fn start(execution: &Execution<'_>, work: Work<'a>) -> Result<Self, Failure> {
        Ok(Self {
            work,
            entries: Entry::start_all(work, execution.run_id)?,
            created_ns: 0,
            late: BTreeSet::new(),
        })
    }

    /// Creates the objects of iterations `0..iterations` and reports the creation rate.
    pub(crate) fn run(
        &mut self,
        execution: &mut Execution<'_>,
        iterations: u64,
        step: Option<u64>,
    ) -> Result<(), Failure> {
        let (began_ns, created_before) = (run::now_ns(), execution.created);
        let iterations: Vec<u64> = (0..iterations).collect();
        self.create(execution, &iterations, false)?;
        let created = execution.created - created_before;
        let elapsed_ns = self.created_ns.saturating_sub(began_ns).max(1);
        let mut labels = vec![label("job", &self.work.job.name)];
        labels.extend(step.map(|step| label("step", step.to_string())));
        // The elapsed time includes pauses between iterations. Objects that churn recreates are not counted.
        run::report_metric(
            "creation_rate",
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
        is_again: bool,
    ) -> Result<(), Failure> {
        let job = self.work.job;
        let groups: BTreeSet<i64> = self.entries.iter().map(Entry::group_id).collect();
        let is_grouped = groups.iter().any(|id| *id > 0);
        if self.needs_namespaces() && (is_grouped || job.pre_create_namespaces) {
            for iteration in iterations {
                execution
                    .ensure_namespace(self.work, &namespaces::name_of(self.work, *iteration))?;
            }
        }
        if !is_grouped {
            self.create_group(execution, iterations, is_again, None)?;
            return if job.wait_when_finished {
                self.wait(execution, None, None)
            } else {
                Ok(())
            };
        }
        for id in groups {
            self.create_group(execution, iterations, is_again, Some(id))?;
            if job.wait_when_finished || job.pod_wait {
                self.wait(execution, Some(id), None)?;
            }
            self.end_group(execution, id)?;
        }
        Ok(())
    }

    fn needs_namespaces(&self) -> bool {
        self.entries.iter().any(Entry::is_in_job_namespaces)
    }

    fn of_group(&mut self, group: Option<i64>) -> impl Iterator<Item = &mut Entry<'a>> {
        let entries = self.entries.iter_mut();
        entries.filter(move |entry| entry.is_of_group(group))
    }

    fn create_group(
        &mut self,
        execution: &mut Execution<'_>,
        iterations: &[u64],
        is_again: bool,
        group: Option<i64>,
    ) -> Result<(), Failure> {
        let (work, job) = (self.work, self.work.job);
        let name = format!("create {}", job.name);
        let has_hook = job.hooks.iter().any(|hook| hook.when == "onEachIteration");
        if self.entries.is_empty() && !has_hook {
            return Ok(());
        }
        let waits_each = group.is_none() && job.pod_wait && !job.wait_when_finished;
        // Churn does not delete objects whose template sets a namespace, so their names are still in use.
        let is_due = |entry: &Entry<'_>| {
            let is_deleted = !entry.is_namespaced || entry.is_in_job_namespaces();
            !is_again || is_deleted || entry.has_generated_names
        };
        let due = self.of_group(group).filter(|entry| is_due(entry));
        let total = due.map(|entry| entry.object.count(iterations)).sum();
        let mut bulk = PacedBulk::new(name.clone(), total);
        let mut waited = BTreeSet::new();
        for &iteration in iterations {
            if has_hook {
                bulk.wait_begun(&mut execution.limiter)?;
                execution.hooks(work, "onEachIteration")?;
            }
            let namespace = namespaces::name_of(work, iteration);
            if self.needs_namespaces() && !execution.namespaces.has(&namespace) {
                bulk.wait_begun(&mut execution.limiter)?;
                execution.ensure_namespace(work, &namespace)?;
            }
            for at in 0..self.entries.len() {
                let is_next = |entry: &&Entry<'_>| {
                    entry.is_of_group(group) && is_due(entry) && entry.object.is_of(iteration)
                };
                let Some(entry) = self.entries.get(at).filter(is_next) else {
                    continue;
                };
                if !entry.is_known {
                    self.finish_bulk(execution, bulk)?;
                    self.start_late(execution, at, &namespace)?;
                    bulk = PacedBulk::new(name.clone(), total);
                }
                self.push(execution, &mut bulk, at, (iteration, &namespace))?;
            }
            // As in kube-burner, only the first iteration of a namespace is waited for.
            if waits_each && (!job.namespaced_iterations || waited.insert(namespace.clone())) {
                self.finish_bulk(execution, bulk)?;
                self.wait(execution, None, Some(&namespace))?;
                bulk = PacedBulk::new(name.clone(), total);
            }
            if job.job_iteration_delay.ns > 0 {
                bulk.wait_begun(&mut execution.limiter)?;
                pause("wait between iterations", job.job_iteration_delay.ns)?;
            }
        }
        self.finish_bulk(execution, bulk)
    }

    /// Starts an entry whose kind was unknown to the server when the job started.
    fn start_late(
        &mut self,
        execution: &mut Execution<'_>,
        at: usize,
        namespace: &str,
    ) -> Result<(), Failure> {
        let mut kinds = self.entries.iter().map(|entry| &entry.kind.kind);
        let has_definition = kinds.any(|kind| kind == "CustomResourceDefinition");
        if let Some(entry) = self.entries.get_mut(at) {
            entry.start_late(self.work, execution.run_id, has_definition)?;
        }
        if self.needs_namespaces() {
            execution.ensure_namespace(self.work, namespace)?;
        }
        Ok(())
    }

    /// Queues the creation of an entry's replicas for one iteration.
    fn push(
        &mut self,
        execution: &mut Execution<'_>,
        bulk: &mut PacedBulk,
        at: usize,
        (iteration, namespace): (u64, &str),
    ) -> Result<(), Failure> {
        let Some(entry) = self.entries.get_mut(at) else {
            return Ok(());
        };
        execution.namespaces.may_be_of_template |= entry.kind.kind == "Namespace";
        for replica in 1..=entry.object.replicas {
            let place = (iteration, replica);
            let object = entry.manifest(self.work, execution.run_id, place, namespace)?;
            bulk.push(&mut execution.limiter, Operation::create(&object))?;
            entry.pushed += 1;
        }
        Ok(())
    }

    /// Waits for all queued creations to finish.
    pub(crate) fn finish_bulk(
        &mut self,
        execution: &mut Execution<'_>,
        bulk: PacedBulk,
    ) -> Result<(), Failure> {
        let (outcome, failures) = bulk.finish(&mut execution.limiter)?;
        self.created_ns = run::now_ns();
        execution.created += outcome.succeeded;
        let is_complete = failures.is_none();
        if let Some(message) = failures {
            execution.note_failed_creations(&outcome, message);
        }
        for entry in &mut self.entries {
            let pushed = std::mem::take(&mut entry.pushed);
            if let Some(group) = &mut entry.group {
                group.created += pushed;
                if !is_complete {
                    group.forget_missing()?;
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
        let (work, job) = (self.work, self.work.job);
        let max_wait_ns = job.max_wait_ns();
        // Entries of the same kind wait for the same objects. Skip duplicates, because each wait starts with a list.
        let mut done = Vec::new();
        let mut late = std::mem::take(&mut self.late);
        for entry in self.of_group(group) {
            let problems = &mut execution.problems;
            let (before, deadline) = (problems.0.len(), run::now_ns().saturating_add(max_wait_ns));
            if let Some(own) = &entry.group {
                own.wait_running(deadline, max_wait_ns, problems)?;
            }
            let is_in_time = problems.0.len() == before && !late.contains(&entry.index);
            let awaited = entry.awaited(work, namespace);
            if let Some(awaited) = awaited.filter(|one| is_in_time && !done.contains(one)) {
                awaited.wait_until(deadline, job, problems)?;
                done.push(awaited);
            }
            if let Some(own) = entry.group.as_mut().filter(|_| problems.0.len() > before) {
                own.give_up();
                late.insert(entry.index);
            }
        }
        self.late = late;
        Ok(())
    }

    /// Deletes a group's objects that have `gc` set, with the configured pauses before and after.
    fn end_group(&mut self, execution: &mut Execution<'_>, id: i64) -> Result<(), Failure> {
        let groups = || {
            let entries = self.entries.iter().filter(|entry| entry.group_id() == id);
            entries.map(|entry| &entry.object.group)
        };
        let before_ns = groups().map(|group| group.pause_before_gc.ns).max();
        let after_ns = groups().map(|group| group.pause_after_gc.ns).max();
        pause("pause before deleting a group", before_ns.unwrap_or(0))?;
        if groups().any(|group| group.gc) {
            let is_to_go = |entry: &Entry<'_>| entry.group_id() == id && entry.object.group.gc;
            self.delete(execution, is_to_go, self.work.job.wait_for_deletion)?;
            pause("pause after deleting a group", after_ns.unwrap_or(0))?;
        }
        Ok(())
    }

    fn delete(
        &mut self,
        execution: &mut Execution<'_>,
        is_to_go: impl Fn(&Entry<'_>) -> bool,
        waits: bool,
    ) -> Result<(), Failure> {
        let (work, problems) = (self.work, &mut execution.problems);
        let mut leaving = Vec::new();
        for entry in self.entries.iter_mut().filter(|entry| is_to_go(entry)) {
            let found = Found::by(&entry.kind, &entry.selector(work, execution.run_id))?;
            let name = format!("delete {} of {}", entry.kind.kind, work.job.name);
            let count = found.delete_in_foreground(&name, None, problems)?;
            if let Some(group) = &mut entry.group {
                group.forget(count)?;
            }
            leaving.push((found, count));
        }
        for (found, count) in leaving.iter().filter(|_| waits) {
            found.wait_gone(*count, work.job, problems)?;
        }
        Ok(())
    }

    pub(crate) fn delete_all(&mut self, execution: &mut Execution<'_>) -> Result<(), Failure> {
        let work = self.work;
        let is_by_kind = execution.source.file.global.deletion_strategy == "gvr";
        let takes_all = is_by_kind || execution.namespaces.has_found();
        let is_to_go = |entry: &Entry<'_>| takes_all || !entry.is_in_job_namespaces();
        self.delete(execution, is_to_go, true)?;
        let names = execution.namespaces.of_job(work);
        execution
            .namespaces
            .delete(&names, work, &mut execution.problems)
    }

    /// Counts the objects at the end of the job: some may have existed before, or been deleted since.
    pub(crate) fn verify(
        &self,
        problems: &mut Problems,
        run_id: &str,
        iterations: u64,
    ) -> Result<(), Failure> {
        let job = self.work.job;
        let iterations: Vec<u64> = (0..iterations).collect();
        let kept = self.entries.iter().filter(|entry| !entry.object.group.gc);
        for entry in kept.filter(|_| job.verify_objects) {
            let kind = &entry.kind.kind;
            let name = format!("{kind}s of {} at its end", job.name);
            let within = Scope::everywhere().labels(entry.selector(self.work, run_id));
            let options = TrackerOptions::new(name, Kind::from(&entry.kind), within);
            let wanted = entry.object.count(&iterations);
            let found = match Tracker::start(&options.milestone(Milestone::new("created"))) {
                Ok(objects) => match objects.counts().present {
                    present if present == wanted => continue,
                    present => {
                        format!(
                            "expected {wanted} {kind} objects at the end of the job, found {present}"
                        )
                    }
                },
                Err(failure) if failure.code == "interrupted" => return Err(failure),
                // Creating the objects has already failed for the same reason.
                Err(failure) if failure.code == "no-such-kind" => continue,
                Err(failure) => format!(
                    "cannot count {kind} objects at the end of the job: {}",
                    failure.message
                ),
            };
            let message = format!("job {}: {found}", job.name);
            if job.error_on_verify {
                problems.add("verification-failed", message);
            } else {
                findings::warning("verification-failed", &message);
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

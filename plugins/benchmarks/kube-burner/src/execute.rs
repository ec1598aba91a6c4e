//! Runs the jobs in order. A problem in one job does not stop later jobs.
//!
//! An *entry* is one YAML document of a job's object templates. A *problem* is an error that fails the run at its end.

use std::{cell::Cell, collections::BTreeSet};

use kperf_formats::{missing_samples::Creations, report_names::FindingCode};
use kperf_sdk::{benchmark::prelude::*, random::Random};
use workload::{Problems, bulk_operations, manifest, ms, planned_objects::PlannedObjects};

use crate::{
    churn,
    config_file::{Hook, Job, Object},
    config_loader::LoadedConfig,
    create_job::{self, CreateJob},
    earlier_runs, existing_object_jobs, health_check,
    hooks_and_watchers::{Hooks, Watchers},
    job_summary,
    measure::{self, JobMeasurements},
    names::{code, metric},
    namespaces::Namespaces,
    object_template::ObjectTemplate,
    preload_images,
    prometheus_profiles::{JobWindow, Profiles},
    rate_limiter::RateLimiter,
    readiness_wait::WaitTarget,
    standalone_measurement,
};

/// Labels set on all objects that jobs create, and on their pods.
pub(crate) const UUID_LABEL: &str = "kube-burner.io/uuid";
pub(crate) const RUN_LABEL: &str = "kube-burner.io/runid";
pub(crate) const JOB_LABEL: &str = "kube-burner.io/job";

pub(crate) struct Execution<'a> {
    pub(crate) run_id: &'a str,
    /// Label selector of the objects that are measured.
    pub(crate) measurement_selector: String,
    pub(crate) source: &'a LoadedConfig,
    pub(crate) start_unix_us: u64,
    pub(crate) random: Random,
    pub(crate) problems: Problems,
    pub(crate) namespaces: Namespaces,
    pub(crate) created: u64,
    /// The kind, the results and the planned objects of each entry in each bulk operation.
    pub(crate) creations: Vec<(manifest::Kind, Creations, PlannedObjects)>,
    /// The start of the last churn cycle, and the objects that it planned without a wait. No later cycle deletes their owners.
    pub(crate) last_churn_cycle: (u64, Vec<PlannedObjects>),
    /// Number of objects that jobs patched, read, deleted or ran a KubeVirt operation on.
    pub(crate) changed: u64,
    /// Rate limiter of the current job.
    pub(crate) limiter: RateLimiter,
    /// Rate limiter for namespace creation. kube-burner uses a second client for this, with its own limit.
    namespace_limiter: RateLimiter,
    /// Start and end of the current job's churn.
    pub(crate) churn_ns: Option<(u64, u64)>,
    /// True once the pods have received the connections to probe for `netpolLatency`.
    pub(crate) has_probed: Cell<bool>,
    /// The job and the name of each measurement that had at least one object.
    pub(crate) measured: BTreeSet<(String, String)>,
    /// The first object of each entry that the jobs have created.
    pub(crate) first_objects: Vec<Value>,
    /// The jobs, waits and thresholds that have been reported for their lack of objects.
    pub(crate) without_objects: BTreeSet<String>,
    hooks: Hooks,
    /// Warnings already reported, so that they are not repeated in each iteration.
    reported_warnings: BTreeSet<String>,
    /// Running measurements of the current job, and of preceding jobs that set `metricsAggregate`.
    measurements: Option<JobMeasurements>,
    /// Objects that the global `waitWhenFinished` waits for.
    final_waits: Vec<(&'a Job, WaitTarget)>,
}

/// A job with its templates.
#[derive(Clone, Copy)]
pub(crate) struct JobPlan<'a> {
    pub(crate) job: &'a Job,
    pub(crate) templates: &'a [Option<ObjectTemplate>],
}

impl<'a> JobPlan<'a> {
    /// Renders the first object of each manifest that the job creates. Returns it with its entry and its explicit namespace.
    pub(crate) fn first_objects(
        self,
        run_id: &str,
    ) -> Result<Vec<(&'a Object, String, Value)>, Failure> {
        let mut objects = Vec::new();
        for (object, template) in self.job.objects.iter().zip(self.templates) {
            let Some(template) = template.as_ref().filter(|_| object.replicas > 0) else {
                continue;
            };
            let (iteration, replica) = (0, 1);
            for (document, first) in template
                .objects(run_id, iteration, replica)?
                .into_iter()
                .enumerate()
            {
                objects.push((object, template.explicit_namespace(document, &first), first));
            }
        }
        Ok(objects)
    }
}

pub(crate) fn run(
    context: &RunContext,
    source: &LoadedConfig,
    profiles: &Profiles,
) -> Result<Verdict, Failure> {
    measure::pending_thresholds::announce_all(&source.file);
    Watchers::prepare(&source.file.jobs)?;
    let default_job = Job::default();
    let mut execution = Execution {
        run_id: &context.run_id,
        measurement_selector: match &source.file.measure {
            Some(options) => options.selector.clone(),
            None if source.file.jobs.is_empty() => String::new(),
            None => format!("{RUN_LABEL}={}", context.run_id),
        },
        source,
        start_unix_us: context.start_unix_us,
        random: Random::new(context.seed),
        problems: Problems::default(),
        namespaces: Namespaces::new(context),
        created: 0,
        creations: Vec::new(),
        last_churn_cycle: Default::default(),
        changed: 0,
        limiter: RateLimiter::for_job(&default_job),
        namespace_limiter: RateLimiter::for_job(&default_job),
        churn_ns: None,
        has_probed: Cell::new(false),
        measured: BTreeSet::new(),
        first_objects: Vec::new(),
        without_objects: BTreeSet::new(),
        hooks: Hooks::default(),
        reported_warnings: BTreeSet::new(),
        measurements: None,
        final_waits: Vec::new(),
    };
    let jobs = source.file.jobs.iter().zip(&source.templates);
    let plans: Vec<JobPlan<'_>> = jobs
        .map(|(job, templates)| JobPlan { job, templates })
        .collect();
    // The health check and the hooks before the first job are an unmeasured set-up. Excluding a set-up costs another scrape
    // of the API servers, so a set-up is started only if needed.
    let global_hooks = &source.file.global.hooks;
    let has_hooks = !global_hooks.is_empty() || plans.iter().any(|plan| !plan.job.hooks.is_empty());
    if source.file.global.cluster_health || has_hooks {
        run::start_setup();
    }
    if source.file.global.cluster_health {
        health_check::check(&mut execution.problems)?;
        if let Some(problem) = execution.problems.0.first() {
            return Ok(Verdict::failed(problem.clone()));
        }
    }
    // As in kube-burner, nothing waits for the global background commands. They end with the run.
    let mut hooks = Hooks::default();
    hooks.run(global_hooks, "beforeAllJobs", &mut execution.problems)?;
    let result = run_jobs(context, &mut execution, &plans, profiles);
    if global_hooks.iter().any(|hook| hook.when == "afterAllJobs") {
        run::start_cleanup();
    }
    // These hooks may undo a set-up, so they also run after an error.
    let hooks_result = hooks.run(global_hooks, "afterAllJobs", &mut execution.problems);
    result.and(hooks_result)?;
    Ok(execution.verdict())
}

/// Runs all jobs, or the measurements of a file without jobs, and evaluates the thresholds and alerts.
fn run_jobs<'a>(
    context: &RunContext,
    execution: &mut Execution<'a>,
    plans: &[JobPlan<'a>],
    profiles: &Profiles,
) -> Result<(), Failure> {
    preload_images::pull(plans, context)?;
    let has_cleanup = |plan: &&JobPlan<'_>| plan.job.job_type == "create" && plan.job.cleanup;
    for plan in plans.iter().filter(has_cleanup) {
        execution.run_hooks(*plan, "beforeGC")?;
        earlier_runs::delete_objects(
            context,
            &execution.source.file.global,
            *plan,
            &mut execution.problems,
        )?;
        execution.run_hooks(*plan, "afterGC")?;
    }
    report_nodes();
    run::start_measurement();
    let mut windows = Vec::new();
    for (index, plan) in plans.iter().enumerate() {
        let start_ns = run::now_ns();
        let is_last = index + 1 == plans.len();
        let window = execution.run_job(*plan, is_last);
        if window.is_err() {
            // The error counts as the job's only problem.
            let problems = 1;
            report_job(plan.job, start_ns, run::now_ns(), problems);
            job_summary::report(plan.job);
        }
        windows.push(window?);
    }
    if windows.is_empty() {
        standalone_measurement::run(execution)?;
    }
    if let Some(measurements) = execution.measurements.take() {
        let (creation, is_complete) = (None, true);
        measurements.report(execution, creation, is_complete)?;
    }
    for (job, target) in std::mem::take(&mut execution.final_waits) {
        target.wait(job, execution)?;
    }
    measure::report_unevaluated_thresholds(execution);
    profiles.evaluate(&windows, &mut execution.problems)
}

/// Reports the node count for kube-burner's documents, unless the user lacks the permission to list nodes.
fn report_nodes() {
    let nodes = Kind::new("v1", "Node");
    let options = TrackerOptions::new("nodes", nodes, Scope::everywhere());
    if let Ok(nodes) = Tracker::start(&options.milestone(Milestone::new("created"))) {
        run::report_fact("totalNodes", &nodes.counts().seen.to_string());
    }
}

/// Sleeps, unless `ns` is 0.
pub(crate) fn pause(activity: &str, ns: i64) -> Result<(), Failure> {
    let ns = u64::try_from(ns).unwrap_or(0);
    if ns > 0 {
        run::progress(activity, 0, 0);
        workload::background_task::sleep(ms(ns))?;
    }
    Ok(())
}

impl<'a> Execution<'a> {
    fn verdict(&self) -> Verdict {
        let file = &self.source.file;
        if let Some(problem) = self.problems.0.first() {
            return Verdict::failed(problem.clone());
        }
        if file.jobs.is_empty() {
            return Verdict::passed(format!("done: {}", standalone_measurement::describe(file)));
        }
        let summary = format!(
            "{} completed, {} created",
            kperf_text::count(file.jobs.len(), "job"),
            kperf_text::count(self.created, "object")
        );
        match self.source.missing_patches.first() {
            Some(missing) => Verdict::failed(format!("{summary}, but {missing}")),
            None => Verdict::passed(summary),
        }
    }

    fn run_job(&mut self, plan: JobPlan<'a>, is_last: bool) -> Result<JobWindow, Failure> {
        let job = plan.job;
        run::progress(&format!("job {}", job.name), 0, 0);
        let (start_ns, problems_before) = (run::now_ns(), self.problems.0.len());
        self.churn_ns = None;
        self.limiter = RateLimiter::for_job(job);
        self.namespace_limiter = RateLimiter::for_job(job);
        let watchers = Watchers::start(job, self.start_unix_us)?;
        let has_steps = job.incremental_load.is_some() && job.job_type == "create";
        if self.measurements.is_none() && !has_steps {
            self.measurements = Some(JobMeasurements::start(self, plan, None)?);
        }
        // The hook may install the kinds that the job creates.
        self.run_hooks(plan, "beforeJobExecution")?;
        let mut creation = if job.job_type == "create" && !has_steps {
            Some(CreateJob::start(self, plan)?)
        } else {
            None
        };
        let result = self.run_job_body(plan, creation.as_mut());
        // Measurements are reported even after an interruption.
        let is_complete = result.is_ok();
        if (!job.metrics_aggregate || !is_complete)
            && let Some(measurements) = self.measurements.take()
        {
            measurements.report(self, creation.as_ref(), is_complete)?;
        }
        let mut cleanup_result = Ok(());
        if let Some(creation) = &mut creation {
            if self.source.file.global.wait_when_finished {
                let targets = creation
                    .entries
                    .iter()
                    .filter_map(|entry| Some((job, entry.wait_target(plan, None)?)));
                self.final_waits.extend(targets);
            }
            if is_complete && job.gc {
                let is_measuring_over =
                    is_last && self.final_waits.is_empty() && self.measurements.is_none();
                if is_measuring_over {
                    run::start_cleanup();
                }
                cleanup_result = creation.delete_all(self);
            }
            creation.finish()?;
        }
        let mut end_ns = result?;
        cleanup_result?;
        if job.metrics_closing == "afterMeasurements" {
            end_ns = run::now_ns();
        }
        watchers.stop(job)?;
        if job.gc {
            self.run_hooks(plan, "afterCleanup")?;
        }
        self.hooks.finish(&mut self.problems)?;
        report_job(
            job,
            start_ns,
            end_ns,
            self.problems.0.len() - problems_before,
        );
        job_summary::report(job);
        Ok(JobWindow {
            job: job.name.clone(),
            has_metrics: !job.skip_indexing,
            start_ns,
            end_ns,
        })
    }

    /// Runs the job with its remaining hooks and its pause. Returns the job's end time according to `metricsClosing`.
    fn run_job_body(
        &mut self,
        plan: JobPlan<'a>,
        creation: Option<&mut CreateJob<'a>>,
    ) -> Result<u64, Failure> {
        let job = plan.job;
        match creation {
            Some(creation) => {
                creation.run(self, job.job_iterations, None)?;
                self.run_hooks(plan, "afterJobExecution")?;
                if let Some(churn) = job.churn() {
                    self.run_hooks(plan, "beforeChurn")?;
                    churn::run(self, creation, churn)?;
                    self.run_hooks(plan, "afterChurn")?;
                }
                creation.verify(&mut self.problems, self.run_id, job.job_iterations)?;
            }
            None => {
                match &*job.job_type {
                    "create" => create_job::run_incremental(self, plan)?,
                    _ => existing_object_jobs::run(self, plan)?,
                }
                self.run_hooks(plan, "afterJobExecution")?;
            }
        }
        self.run_hooks(plan, "beforeCleanup")?;
        let done_ns = run::now_ns();
        pause("pause after the job", job.job_pause.ns)?;
        Ok(match &*job.metrics_closing {
            "afterJob" => done_ns,
            _ => run::now_ns(),
        })
    }

    /// Runs the job's hooks for a stage.
    pub(crate) fn run_hooks(&mut self, plan: JobPlan<'_>, stage: &str) -> Result<(), Failure> {
        self.hooks.run(&plan.job.hooks, stage, &mut self.problems)
    }

    pub(crate) fn run_hook(&mut self, hook: &Hook) -> Result<(), Failure> {
        self.hooks.run_one(hook, &mut self.problems).map(drop)
    }

    pub(crate) fn ensure_namespace(
        &mut self,
        plan: JobPlan<'_>,
        name: &str,
    ) -> Result<(), Failure> {
        let limiter = &mut self.namespace_limiter;
        self.namespaces.ensure(name, plan, self.run_id, limiter)
    }

    /// Reports failed creations. Objects that already exist cause only a warning; the count at the end of the job
    /// decides. Returns the number of the other failures.
    pub(crate) fn report_failed_creations(
        &mut self,
        outcome: &BulkOutcome,
        message: String,
    ) -> u64 {
        // Other conflicts, such as quota update conflicts, have the same HTTP status as AlreadyExists.
        let existing = bulk_operations::error_count(outcome, "already-exists");
        if existing < outcome.failed {
            self.problems.add(code::CREATION_FAILED, message);
        } else {
            self.warn_once(code::ALREADY_THERE, message);
        }
        outcome.failed.saturating_sub(existing)
    }

    /// Makes the run inconclusive, because a job, a wait or a threshold had no objects.
    pub(crate) fn report_no_objects(&mut self, subject: String, message: &str) {
        if !self.without_objects.contains(&subject) {
            self.problems
                .add_threshold(&subject, ThresholdStatus::NoSamples, message);
            self.without_objects.insert(subject);
        }
    }

    pub(crate) fn warn_once(&mut self, code: &FindingCode, message: String) {
        if !self.reported_warnings.contains(&message) {
            findings::warning(code, &message);
            self.reported_warnings.insert(message);
        }
    }
}

/// Reports the start, duration and number of problems of a job.
fn report_job(job: &Job, start_ns: u64, end_ns: u64, problems: usize) {
    let labels = [
        workload::label("job", &job.name),
        workload::label("type", &job.job_type),
        workload::label("iterations", job.job_iterations.to_string()),
        workload::label("qps", job.qps.to_string()),
        workload::label("burst", job.burst.to_string()),
    ];
    let elapsed_ns = end_ns.saturating_sub(start_ns);
    for (name, value, unit) in [
        (metric::JOB_START, start_ns as f64 / 1e9, "seconds"),
        (metric::JOB_ELAPSED, elapsed_ns as f64 / 1e9, "seconds"),
        (metric::JOB_PROBLEMS, problems as f64, "problems"),
    ] {
        run::report_metric(name, value, unit, &labels);
    }
}

//! Runs the jobs in order. A problem in one job does not stop later jobs.

use std::{cell::Cell, collections::BTreeSet};

use kperf_sdk::{benchmark::prelude::*, random::Random};
use workload::{Problems, changes, ms};

use crate::{
    beside::{Hooks, Watchers},
    churn,
    create::{self, Creation},
    file::{Hook, Job},
    health,
    measure::{self, Measured},
    namespaces::Namespaces,
    observe, others,
    pace::Limiter,
    preload,
    profiles::{Profiles, Window},
    source::Source,
    summary,
    template::ObjectTemplate,
    wait::Awaited,
};

/// Labels set on all objects that jobs create, and on their pods.
pub(crate) const UUID_LABEL: &str = "kube-burner.io/uuid";
pub(crate) const RUN_LABEL: &str = "kube-burner.io/runid";
pub(crate) const JOB_LABEL: &str = "kube-burner.io/job";

pub(crate) struct Execution<'a> {
    pub(crate) run_id: &'a str,
    /// Label selector of the objects that are measured.
    pub(crate) measured_objects: String,
    pub(crate) source: &'a Source,
    pub(crate) start_unix_us: u64,
    pub(crate) random: Random,
    pub(crate) problems: Problems,
    pub(crate) namespaces: Namespaces,
    pub(crate) created: u64,
    /// Number of objects that jobs patched, read, deleted or ran a KubeVirt operation on.
    pub(crate) changed: u64,
    /// Rate limiter of the current job.
    pub(crate) limiter: Limiter,
    /// Rate limiter for namespace creation. kube-burner uses a second client for this, with its own limit.
    namespace_limiter: Limiter,
    /// Start and end of the current job's churn.
    pub(crate) churn_ns: Option<(u64, u64)>,
    /// True once the pods have received the connections to probe for `netpolLatency`.
    pub(crate) has_probed: Cell<bool>,
    /// Names of the measurements that measured at least one object.
    pub(crate) measured_names: BTreeSet<&'static str>,
    hooks: Hooks,
    /// Warnings already reported, so that they are not repeated in each iteration.
    told: BTreeSet<String>,
    /// Running measurements of the current job, and of preceding jobs that set `metricsAggregate`.
    measured: Option<Measured>,
    /// Objects that the global `waitWhenFinished` waits for.
    awaited_at_end: Vec<(&'a Job, Awaited)>,
}

/// A job with its templates.
#[derive(Clone, Copy)]
pub(crate) struct Work<'a> {
    pub(crate) job: &'a Job,
    pub(crate) templates: &'a [Option<ObjectTemplate>],
}

pub(crate) fn run(
    context: &RunContext,
    source: &Source,
    profiles: &Profiles,
) -> Result<Verdict, Failure> {
    let none = Job::default();
    let mut execution = Execution {
        run_id: &context.run_id,
        measured_objects: match &source.file.measure {
            Some(observe) => observe.selector.clone(),
            None if source.file.jobs.is_empty() => String::new(),
            None => format!("{RUN_LABEL}={}", context.run_id),
        },
        source,
        start_unix_us: context.start_unix_us,
        random: Random::new(context.seed),
        problems: Problems::default(),
        namespaces: Namespaces::default(),
        created: 0,
        changed: 0,
        limiter: Limiter::of(&none),
        namespace_limiter: Limiter::of(&none),
        churn_ns: None,
        has_probed: Cell::new(false),
        measured_names: BTreeSet::new(),
        hooks: Hooks::default(),
        told: BTreeSet::new(),
        measured: None,
        awaited_at_end: Vec::new(),
    };
    let jobs = source.file.jobs.iter().zip(&source.templates);
    let works: Vec<Work<'_>> = jobs
        .map(|(job, templates)| Work { job, templates })
        .collect();
    if source.file.global.cluster_health {
        health::check(&mut execution.problems)?;
        if let Some(why) = execution.problems.0.first() {
            return Ok(Verdict::failed(why.clone()));
        }
    }
    preload::pull(&works, context)?;
    // Between these two hooks, kube-burner deletes the objects of earlier runs. This plugin keeps them, because they
    // may belong to another user.
    let cleaned = |work: &&Work<'_>| work.job.job_type == "create" && work.job.cleanup;
    for work in works.iter().filter(cleaned) {
        execution.hooks(*work, "beforeGC")?;
        execution.hooks(*work, "afterGC")?;
    }
    report_nodes();
    let mut windows = Vec::new();
    for work in works {
        windows.push(execution.run_job(work)?);
    }
    if windows.is_empty() {
        observe::run(&mut execution)?;
    }
    if let Some(measured) = execution.measured.take() {
        measured.report(&mut execution, None, true)?;
    }
    for (job, awaited) in std::mem::take(&mut execution.awaited_at_end) {
        awaited.wait(job, &mut execution.problems)?;
    }
    measure::note_unjudged(&execution);
    profiles.judge(&windows, &mut execution.problems)?;
    Ok(match execution.problems.0.first() {
        Some(first) => Verdict::failed(first.clone()),
        None if windows.is_empty() => {
            Verdict::passed(format!("done: {}", observe::described(&source.file)))
        }
        None => {
            let (jobs, objects) = (windows.len(), execution.created);
            let done = format!(
                "{} completed, {} created",
                kperf_text::count(jobs, "job"),
                kperf_text::count(objects, "object")
            );
            match source.missing.first() {
                Some(missing) => Verdict::failed(format!("{done}, but {missing}")),
                None => Verdict::passed(done),
            }
        }
    })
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
pub(crate) fn pause(what: &str, ns: i64) -> Result<(), Failure> {
    let ns = u64::try_from(ns).unwrap_or(0);
    if ns > 0 {
        run::progress(what, 0, 0);
        workload::meanwhile::sleep(ms(ns))?;
    }
    Ok(())
}

impl<'a> Execution<'a> {
    fn run_job(&mut self, work: Work<'a>) -> Result<Window, Failure> {
        let job = work.job;
        run::progress(&format!("job {}", job.name), 0, 0);
        let (start_ns, problems) = (run::now_ns(), self.problems.0.len());
        self.churn_ns = None;
        self.limiter = Limiter::of(job);
        self.namespace_limiter = Limiter::of(job);
        let watchers = Watchers::start(job, self.start_unix_us)?;
        let has_steps = job.incremental_load.is_some() && job.job_type == "create";
        if self.measured.is_none() && !has_steps {
            self.measured = Some(Measured::start(self, work, None)?);
        }
        // The hook may install the kinds that the job creates.
        self.hooks(work, "beforeJobExecution")?;
        let mut creation = if job.job_type == "create" && !has_steps {
            Some(Creation::start(self, work)?)
        } else {
            None
        };
        let ended = self.work(work, creation.as_mut());
        // Measurements are reported even after an interruption.
        let is_whole = ended.is_ok();
        if (!job.metrics_aggregate || !is_whole)
            && let Some(measured) = self.measured.take()
        {
            measured.report(self, creation.as_ref(), is_whole)?;
        }
        let mut cleaned = Ok(());
        if let Some(creation) = &mut creation {
            if self.source.file.global.wait_when_finished {
                let entries = creation.entries.iter();
                let awaited = entries.filter_map(|entry| Some((job, entry.awaited(work, None)?)));
                self.awaited_at_end.extend(awaited);
            }
            if is_whole && job.gc {
                cleaned = creation.delete_all(self);
            }
            creation.finish()?;
        }
        let mut end_ns = ended?;
        cleaned?;
        if job.metrics_closing == "afterMeasurements" {
            end_ns = run::now_ns();
        }
        watchers.stop(job)?;
        if job.gc {
            self.hooks(work, "afterCleanup")?;
        }
        self.hooks.finish(&mut self.problems)?;
        report_job(job, start_ns, end_ns, self.problems.0.len() - problems);
        summary::report(job);
        Ok(Window {
            job: job.name.clone(),
            has_metrics: !job.skip_indexing,
            start_ns,
            end_ns,
        })
    }

    /// Runs the job with its remaining hooks and its pause. Returns the job's end time according to `metricsClosing`.
    fn work(
        &mut self,
        work: Work<'a>,
        creation: Option<&mut Creation<'a>>,
    ) -> Result<u64, Failure> {
        let job = work.job;
        match creation {
            Some(creation) => {
                creation.run(self, job.job_iterations, None)?;
                self.hooks(work, "afterJobExecution")?;
                if let Some(churn) = job.churn() {
                    self.hooks(work, "beforeChurn")?;
                    churn::run(self, creation, churn)?;
                    self.hooks(work, "afterChurn")?;
                }
                creation.verify(&mut self.problems, self.run_id, job.job_iterations)?;
            }
            None => {
                match &*job.job_type {
                    "create" => create::in_steps(self, work)?,
                    _ => others::run(self, work)?,
                }
                self.hooks(work, "afterJobExecution")?;
            }
        }
        self.hooks(work, "beforeCleanup")?;
        let done_ns = run::now_ns();
        pause("pause after the job", job.job_pause.ns)?;
        Ok(match &*job.metrics_closing {
            "afterJob" => done_ns,
            _ => run::now_ns(),
        })
    }

    /// Runs the job's hooks for a stage.
    pub(crate) fn hooks(&mut self, work: Work<'_>, moment: &str) -> Result<(), Failure> {
        self.hooks.run(work, moment, &mut self.problems)
    }

    pub(crate) fn run_hook(&mut self, hook: &Hook) -> Result<(), Failure> {
        self.hooks.run_one(hook, &mut self.problems).map(drop)
    }

    pub(crate) fn ensure_namespace(&mut self, work: Work<'_>, name: &str) -> Result<(), Failure> {
        let limiter = &mut self.namespace_limiter;
        self.namespaces.ensure(name, work, self.run_id, limiter)
    }

    /// Reports failed creations. Objects that already exist cause only a warning; the count at the end of the job
    /// decides.
    pub(crate) fn note_failed_creations(&mut self, outcome: &BulkOutcome, message: String) {
        // Other conflicts, such as quota update conflicts, have the same HTTP status as AlreadyExists.
        if changes::errors_of(outcome, "already-exists") < outcome.failed {
            self.problems.add("creation-failed", message);
        } else {
            self.warn_once("already-there", message);
        }
    }

    pub(crate) fn warn_once(&mut self, code: &str, message: String) {
        if !self.told.contains(&message) {
            findings::warning(code, &message);
            self.told.insert(message);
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
        ("job_start", start_ns as f64 / 1e9, "seconds"),
        ("job_elapsed", elapsed_ns as f64 / 1e9, "seconds"),
        ("job_problems", problems as f64, "problems"),
    ] {
        run::report_metric(name, value, unit, &labels);
    }
}

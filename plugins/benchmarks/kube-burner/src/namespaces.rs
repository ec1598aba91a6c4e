//! The namespaces of jobs. A namespace that existed before the run is reused, but neither the namespace nor its earlier
//! objects are ever deleted.

use std::collections::{BTreeMap, BTreeSet};

use kperf_sdk::benchmark::prelude::*;
use workload::{Problems, label, manifest, ms, namespaces};

use crate::{
    config_file::{Job, label_text},
    config_loader::LoadedConfig,
    execute::{JOB_LABEL, JobPlan, RUN_LABEL, UUID_LABEL},
    names::code,
    rate_limiter::RateLimiter,
};

/// The namespaces that jobs use.
pub(crate) struct Namespaces {
    /// The job that created each namespace; `None` if it existed before the run.
    creators: BTreeMap<String, Option<String>>,
    /// True once a template has created a namespace, which a later job may then use as its job namespace.
    pub(crate) has_templated_namespaces: bool,
}

/// With `--namespace`, rejects a file whose jobs need other namespaces, before any job or hook has run.
pub(crate) fn check_existing(context: &RunContext, source: &LoadedConfig) -> Result<(), Failure> {
    let jobs = source.file.jobs.iter().zip(&source.templates);
    for (job, templates) in
        jobs.filter(|(job, _)| job.job_type == "create" && job.max_iterations() > 0)
    {
        let plan = JobPlan { job, templates };
        let needs_namespaces =
            plan.first_objects(&context.run_id)?
                .iter()
                .any(|(_, namespace, first)| {
                    let kind = Kind::from(&manifest::Kind::from_manifest(first));
                    namespace.is_empty()
                        && cluster::discover(&kind).is_ok_and(|resource| resource.namespaced)
                });
        if needs_namespaces {
            // The host creates nothing: it accepts the namespace of `--namespace`, and rejects every other.
            names_for_job(plan)
                .iter()
                .try_for_each(|name| cluster::create_namespace(name, &[]))?;
        }
    }
    Ok(())
}

/// Returns the namespaces of all iterations, including those of the last `incrementalLoad` step.
pub(crate) fn names_for_job(plan: JobPlan<'_>) -> BTreeSet<String> {
    let last = plan.job.max_iterations().saturating_sub(1);
    let step = plan.job.iterations_per_namespace.max(1);
    let first_iterations = (0..=index_for_iteration(plan, last)).map(|number| number * step);
    first_iterations
        .map(|iteration| name_for_iteration(plan, iteration))
        .collect()
}

pub(crate) fn name_for_iteration(plan: JobPlan<'_>, iteration: u64) -> String {
    let prefix = plan.job.namespace_prefix();
    if plan.job.namespaced_iterations {
        format!("{prefix}-{}", index_for_iteration(plan, iteration))
    } else {
        prefix.to_owned()
    }
}

/// Returns the index of an iteration's namespace.
pub(crate) fn index_for_iteration(plan: JobPlan<'_>, iteration: u64) -> u64 {
    if plan.job.namespaced_iterations {
        iteration / plan.job.iterations_per_namespace.max(1)
    } else {
        0
    }
}

/// True if the namespace belongs to one of the job's iterations.
pub(crate) fn belongs_to_job(job: &Job, namespace: &str) -> bool {
    let Some(number) = namespace.strip_prefix(job.namespace_prefix()) else {
        return false;
    };
    if job.namespaced_iterations {
        let number = number
            .strip_prefix('-')
            .and_then(|number| number.parse().ok());
        let count = job
            .max_iterations()
            .div_ceil(job.iterations_per_namespace.max(1));
        number.is_some_and(|number: u64| number < count)
    } else {
        number.is_empty()
    }
}

impl Namespaces {
    pub(crate) fn new(context: &RunContext) -> Self {
        let existing = namespaces::existing(context).map(|name| (name.to_owned(), None));
        Self {
            creators: existing.into_iter().collect(),
            has_templated_namespaces: false,
        }
    }

    pub(crate) fn contains(&self, name: &str) -> bool {
        self.creators.contains_key(name)
    }

    /// True if a job uses a namespace that existed before the run.
    pub(crate) fn has_preexisting(&self) -> bool {
        self.creators.values().any(Option::is_none)
    }

    pub(crate) fn is_created_by(&self, name: &str, plan: JobPlan<'_>) -> bool {
        let creator = self.creators.get(name).and_then(Option::as_ref);
        creator == Some(&plan.job.name)
    }

    pub(crate) fn created_by(&self, plan: JobPlan<'_>) -> Vec<String> {
        self.creators
            .keys()
            .filter(|name| self.is_created_by(name, plan))
            .cloned()
            .collect()
    }

    /// Creates a namespace unless it exists, subject to the rate limiter.
    pub(crate) fn ensure(
        &mut self,
        name: &str,
        plan: JobPlan<'_>,
        run_id: &str,
        limiter: &mut RateLimiter,
    ) -> Result<(), Failure> {
        if self.contains(name) {
            return Ok(());
        }
        limiter.wait()?;
        let job = plan.job;
        let mut labels = vec![
            label(UUID_LABEL, run_id),
            label(RUN_LABEL, run_id),
            label(JOB_LABEL, &job.name),
        ];
        let job_labels = job.namespace_labels.iter();
        labels.extend(job_labels.map(|(key, value)| label(key, label_text(value))));
        let creator = loop {
            match create(name, &labels, job) {
                // The host reports success for a namespace that this run has already created.
                Ok(()) if self.has_templated_namespaces => {
                    let creator = &get_namespace(name)?["metadata"]["labels"][JOB_LABEL];
                    break Some(creator.as_str().unwrap_or(&job.name).to_owned());
                }
                Ok(()) => break Some(job.name.clone()),
                Err(failure) if matches!(&*failure.code, "already-exists" | "conflict") => {
                    if !is_terminating(name)? {
                        warn_preexisting(name, plan)?;
                        break None;
                    }
                    run::progress(&format!("wait for namespace {name} to terminate"), 0, 0);
                    let timeout_ms = ms(job.max_wait_ns());
                    cluster::wait_namespaces_gone(&[name.to_owned()], timeout_ms)?;
                }
                Err(failure) => return Err(failure),
            }
        };
        self.creators.insert(name.to_owned(), creator);
        Ok(())
    }

    /// Deletes namespaces that jobs created, and waits until they are gone.
    pub(crate) fn delete(
        &mut self,
        names: &[String],
        plan: JobPlan<'_>,
        problems: &mut Problems,
    ) -> Result<(), Failure> {
        for name in names {
            cluster::delete_namespace(name)?;
            self.creators.remove(name);
        }
        let deadline = run::now_ns().saturating_add(plan.job.max_wait_ns());
        namespaces::wait_deleted(names, deadline, problems)
    }

    /// Forgets a namespace that a `delete` job has deleted.
    pub(crate) fn forget(&mut self, name: &str) {
        self.creators.remove(name);
    }
}

fn create(name: &str, labels: &[Label], job: &Job) -> Result<(), Failure> {
    if job.namespace_annotations.is_empty() {
        return cluster::create_namespace(name, labels);
    }
    let annotations = job
        .namespace_annotations
        .iter()
        .map(|(key, value)| (key.clone(), label_text(value).into()));
    let labels = labels
        .iter()
        .map(|label| (label.key.clone(), label.value.clone().into()));
    let metadata = json!({
        "name": name,
        "labels": labels.collect::<serde_json::Map<_, _>>(),
        "annotations": annotations.collect::<serde_json::Map<_, _>>(),
    });
    let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata});
    cluster::create(&namespace.to_string()).map(drop)
}

fn get_namespace(name: &str) -> Result<Value, Failure> {
    match cluster::get(&Kind::new("v1", "Namespace"), "", name) {
        Ok(namespace) => Ok(serde_json::from_str(&namespace).unwrap_or_default()),
        // The namespace was deleted after the create request reported a conflict.
        Err(failure) if failure.code == "not-found" => {
            Ok(json!({"metadata": {"deletionTimestamp": ""}}))
        }
        Err(failure) => Err(failure),
    }
}

fn is_terminating(name: &str) -> Result<bool, Failure> {
    Ok(!get_namespace(name)?["metadata"]["deletionTimestamp"].is_null())
}

fn warn_preexisting(name: &str, plan: JobPlan<'_>) -> Result<(), Failure> {
    let job = &*plan.job.name;
    let is_from_earlier_run = get_namespace(name)?["metadata"]["labels"][JOB_LABEL] == job;
    let detail = if is_from_earlier_run {
        format!(
            "; the namespace is left over from an earlier run of job {job} (kube-burner would delete it before starting the job)"
        )
    } else {
        String::new()
    };
    let message = format!(
        "namespace {name} already exists: it is reused, and the run will not delete the namespace or its existing objects{detail}"
    );
    findings::warning(code::NAMESPACE_FOUND, &message);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn iterations_that_share_a_namespace_claim_no_other_namespace() {
        let job = Job {
            namespace: "app".to_owned(),
            job_iterations: 11,
            iterations_per_namespace: 10,
            ..Job::default()
        };
        assert!(belongs_to_job(&job, "app-1"));
        assert!(!belongs_to_job(&job, "app-2"));
    }
}

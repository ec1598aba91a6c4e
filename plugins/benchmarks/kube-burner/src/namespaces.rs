//! The namespaces of jobs. A namespace that existed before the run is reused, but neither the namespace nor its earlier
//! objects are ever deleted.

use std::collections::{BTreeMap, BTreeSet};

use kperf_sdk::benchmark::prelude::*;
use workload::{Problems, label, ms, namespaces};

use crate::{
    execute::{JOB_LABEL, RUN_LABEL, UUID_LABEL, Work},
    file::{Job, text},
    pace::Limiter,
};

/// The namespaces that jobs use.
#[derive(Default)]
pub(crate) struct Namespaces {
    /// The job that created each namespace; `None` if it existed before the run.
    creators: BTreeMap<String, Option<String>>,
    /// True once a template has created a namespace, which a later job may then use as its job namespace.
    pub(crate) may_be_of_template: bool,
}

/// Returns the namespaces of all iterations, including those of the last `incrementalLoad` step.
pub(crate) fn all_of(work: Work<'_>) -> BTreeSet<String> {
    let last = work.job.most_iterations().saturating_sub(1);
    let step = work.job.iterations_per_namespace.max(1);
    let firsts = (0..=number_of(work, last)).map(|number| number * step);
    firsts.map(|iteration| name_of(work, iteration)).collect()
}

pub(crate) fn name_of(work: Work<'_>, iteration: u64) -> String {
    let prefix = work.job.namespace_prefix();
    if work.job.namespaced_iterations {
        format!("{prefix}-{}", number_of(work, iteration))
    } else {
        prefix.to_owned()
    }
}

/// Returns the index of an iteration's namespace.
pub(crate) fn number_of(work: Work<'_>, iteration: u64) -> u64 {
    if work.job.namespaced_iterations {
        iteration / work.job.iterations_per_namespace.max(1)
    } else {
        0
    }
}

/// True if the namespace belongs to one of the job's iterations.
pub(crate) fn is_of(job: &Job, namespace: &str) -> bool {
    let Some(number) = namespace.strip_prefix(job.namespace_prefix()) else {
        return false;
    };
    if job.namespaced_iterations {
        let number = number
            .strip_prefix('-')
            .and_then(|number| number.parse().ok());
        number.is_some_and(|number: u64| number < job.job_iterations)
    } else {
        number.is_empty()
    }
}

impl Namespaces {
    pub(crate) fn has(&self, name: &str) -> bool {
        self.creators.contains_key(name)
    }

    /// True if a job uses a namespace that existed before the run.
    pub(crate) fn has_found(&self) -> bool {
        self.creators.values().any(Option::is_none)
    }

    pub(crate) fn is_of_job(&self, name: &str, work: Work<'_>) -> bool {
        let creator = self.creators.get(name).and_then(Option::as_ref);
        creator == Some(&work.job.name)
    }

    pub(crate) fn of_job(&self, work: Work<'_>) -> Vec<String> {
        let names = self.creators.keys();
        names
            .filter(|name| self.is_of_job(name, work))
            .cloned()
            .collect()
    }

    /// Creates a namespace unless it exists, subject to the rate limiter.
    pub(crate) fn ensure(
        &mut self,
        name: &str,
        work: Work<'_>,
        run_id: &str,
        limiter: &mut Limiter,
    ) -> Result<(), Failure> {
        if self.has(name) {
            return Ok(());
        }
        limiter.wait()?;
        let job = work.job;
        let mut labels = vec![
            label(UUID_LABEL, run_id),
            label(RUN_LABEL, run_id),
            label(JOB_LABEL, &job.name),
        ];
        let own = job.namespace_labels.iter();
        labels.extend(own.map(|(key, value)| label(key, text(value))));
        let creator = loop {
            match create(name, &labels, job) {
                // The host reports success for a namespace that this run has already created.
                Ok(()) if self.may_be_of_template => {
                    let creator = &stored(name)?["metadata"]["labels"][JOB_LABEL];
                    break Some(creator.as_str().unwrap_or(&job.name).to_owned());
                }
                Ok(()) => break Some(job.name.clone()),
                Err(failure) if matches!(&*failure.code, "already-exists" | "conflict") => {
                    if !is_leaving(name)? {
                        report_found(name, work)?;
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
        work: Work<'_>,
        problems: &mut Problems,
    ) -> Result<(), Failure> {
        for name in names {
            cluster::delete_namespace(name)?;
            self.creators.remove(name);
        }
        let deadline = run::now_ns().saturating_add(work.job.max_wait_ns());
        namespaces::wait_gone(names, deadline, problems)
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
    let annotations = job.namespace_annotations.iter();
    let annotations = annotations.map(|(key, value)| (key.clone(), text(value).into()));
    let labels = labels.iter();
    let labels = labels.map(|label| (label.key.clone(), label.value.clone().into()));
    let metadata = json!({
        "name": name,
        "labels": labels.collect::<serde_json::Map<_, _>>(),
        "annotations": annotations.collect::<serde_json::Map<_, _>>(),
    });
    let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata});
    cluster::create(&namespace.to_string()).map(drop)
}

fn stored(name: &str) -> Result<Value, Failure> {
    match cluster::get(&Kind::new("v1", "Namespace"), "", name) {
        Ok(namespace) => Ok(serde_json::from_str(&namespace).unwrap_or_default()),
        // The namespace was deleted after the create request reported a conflict.
        Err(failure) if failure.code == "not-found" => {
            Ok(json!({"metadata": {"deletionTimestamp": ""}}))
        }
        Err(failure) => Err(failure),
    }
}

fn is_leaving(name: &str) -> Result<bool, Failure> {
    Ok(!stored(name)?["metadata"]["deletionTimestamp"].is_null())
}

fn report_found(name: &str, work: Work<'_>) -> Result<(), Failure> {
    let job = &*work.job.name;
    let is_of_earlier_run = stored(name)?["metadata"]["labels"][JOB_LABEL] == job;
    let more = if is_of_earlier_run {
        format!(
            "; it is left over from an earlier run of job {job}, and kube-burner would delete it first"
        )
    } else {
        String::new()
    };
    let message = format!(
        "namespace {name} already exists: it is reused, and neither it nor its existing objects will be deleted{more}"
    );
    findings::warning("namespace-found", &message);
    Ok(())
}

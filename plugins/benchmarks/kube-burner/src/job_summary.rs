//! The job configuration as kube-burner writes it in its `jobSummary` document.

use kperf_sdk::benchmark::prelude::*;

use crate::{config_file::Job, duration::Duration, incremental_load::IncrementalLoad};

/// Reports `jobConfig` with the names and defaults of kube-burner's `config.Job`. As in kube-burner, unset fields are
/// omitted and durations are in nanoseconds.
pub(crate) fn report(job: &Job) {
    let churn = job.churn_config.as_ref();
    let churn = churn.map_or_else(|| json!({}), |churn| {
        omit_empty(json!({
            "cycles": churn.cycles, "percent": churn.percent, "duration": ns(churn.duration), "delay": ns(churn.delay),
            "deleteDelay": ns(churn.delete_delay), "mode": churn.mode,
        }))
    });
    let hooks = job.hooks.iter().map(|hook| {
        omit_empty(json!({"cmd": hook.cmd, "when": hook.when, "background": hook.background}))
    });
    let is_delete = job.job_type == "delete";
    let mode = match &*job.job_type {
        "create" => &job.execution_mode,
        _ if job.is_sequential() => "sequential",
        _ => "parallel",
    };
    let mut config = omit_empty(json!({
        "jobIterations": if is_delete { 1 } else { job.job_iterations },
        "jobIterationDelay": ns(job.job_iteration_delay),
        "jobPause": ns(job.job_pause),
        "name": job.name,
        "jobType": job.job_type,
        "qps": job.effective_qps(),
        "burst": job.effective_burst(),
        "namespace": job.namespace,
        "maxWaitTimeout": job.max_wait_ns(),
        "waitForDeletion": job.wait_for_deletion,
        "podWait": job.pod_wait,
        "waitWhenFinished": job.wait_when_finished && !is_delete,
        "cleanup": job.cleanup,
        "namespacedIterations": job.namespaced_iterations,
        "preCreateNamespaces": job.pre_create_namespaces,
        "iterationsPerNamespace": job.iterations_per_namespace,
        "verifyObjects": job.verify_objects,
        "errorOnVerify": job.error_on_verify,
        "preLoadImages": job.pre_load_images && !is_delete,
        "preLoadPeriod": ns(job.pre_load_period),
        "skipIndexing": job.skip_indexing,
        "incrementalLoad": job.incremental_load.as_ref().map(IncrementalLoad::to_document),
        "defaultMissingKeysWithZero": job.default_missing_keys_with_zero,
        "executionMode": mode,
        "objectDelay": ns(job.object_delay),
        "objectWait": job.object_wait,
        "metricsAggregate": job.metrics_aggregate,
        "metricsClosing": job.metrics_closing,
        "hooks": hooks.collect::<Vec<_>>(),
    }));
    config["churnConfig"] = churn;
    config["gc"] = job.gc.into();
    let labels = [workload::label("job", &job.name)];
    run::report_document("jobConfig", &labels, &config.to_string());
}

fn ns(duration: Duration) -> Value {
    duration.ns.into()
}

/// Removes the fields that Go's `omitempty` would omit.
pub(crate) fn omit_empty(mut fields: Value) -> Value {
    let is_set = |value: &Value| match value {
        Value::Null => false,
        Value::Bool(value) => *value,
        Value::Number(value) => value.as_f64() != Some(0.0),
        Value::String(value) => !value.is_empty(),
        Value::Array(value) => !value.is_empty(),
        Value::Object(_) => true,
    };
    if let Some(fields) = fields.as_object_mut() {
        fields.retain(|_, value| is_set(value));
    }
    fields
}

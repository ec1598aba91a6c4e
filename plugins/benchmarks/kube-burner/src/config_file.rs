//! kube-burner's configuration file, with its defaults.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Map, Value};

use crate::{
    duration::Duration, incremental_load::IncrementalLoad, standalone_measurement::MeasureOptions,
};

/// The default of kube-burner's `--timeout`. It applies to hooks and to every wait that has no timeout of its own.
pub(crate) const DEFAULT_TIMEOUT_NS: u64 = 4 * 60 * 60 * 1_000_000_000;

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ConfigFile {
    pub global: Global,
    /// The jobs, which run in order.
    pub jobs: Vec<Job>,
    /// Options for measuring without jobs. Only `--set` provides them, because kube-burner takes them as flags.
    pub(crate) measure: Option<MeasureOptions>,
    /// `None` if a template left the key without a value.
    pub metrics_endpoints: Option<Vec<MetricsEndpoint>>,
    #[serde(flatten)]
    pub(crate) other_keys: Map<String, Value>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Global {
    /// Measurements that apply to every job.
    pub measurements: Vec<Measurement>,
    /// Files with named templates that all object templates can call.
    pub function_templates: Vec<String>,
    /// Wait for objects only after the last job.
    pub wait_when_finished: bool,
    /// Run the jobs only if the cluster is healthy.
    pub cluster_health: bool,
    /// With `gvr`, a job deletes its objects kind by kind before its namespaces.
    pub deletion_strategy: String,
    /// An explicit `false` keeps the objects of the run.
    pub gc: Option<bool>,
    /// Commands that run before the first job or after the last job.
    pub hooks: Vec<Hook>,
    #[serde(flatten)]
    pub(crate) other_keys: Map<String, Value>,
}

/// A Prometheus endpoint and the query files for it. `--output` determines where the results are written.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MetricsEndpoint {
    pub endpoint: String,
    /// Alert profile files.
    pub alerts: Vec<String>,
    /// Metrics profile files.
    pub metrics: Vec<String>,
    /// Step of range queries; 0 = 30 seconds.
    pub step: Duration,
    #[serde(flatten)]
    pub(crate) other_keys: Map<String, Value>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Job {
    pub name: String,
    /// `create`, `delete`, `patch`, `read` or `kubevirt`.
    pub job_type: String,
    pub job_iterations: u64,
    pub job_iteration_delay: Duration,
    /// Pause after the job.
    pub job_pause: Duration,
    /// Objects per second; see [`Job::effective_qps`].
    pub qps: f64,
    /// See [`Job::effective_burst`].
    pub burst: i64,
    /// The namespace, or the prefix of the namespace names if `namespacedIterations` is set.
    pub namespace: String,
    pub namespaced_iterations: bool,
    pub iterations_per_namespace: u64,
    /// Create all namespaces before the first object.
    pub pre_create_namespaces: bool,
    pub namespace_labels: Map<String, Value>,
    pub namespace_annotations: Map<String, Value>,
    /// Wait after each iteration, if `waitWhenFinished` is false.
    pub pod_wait: bool,
    /// Wait after the last iteration. Jobs that change or read objects wait after each iteration.
    pub wait_when_finished: bool,
    /// Timeout of each wait; 0 = four hours.
    pub max_wait_timeout: Duration,
    /// Count the objects at the end of the job.
    pub verify_objects: bool,
    pub error_on_verify: bool,
    /// After deleting objects, wait until all are gone.
    pub wait_for_deletion: bool,
    /// `sequential`: each iteration handles all kinds before the next iteration starts. `parallel`: all iterations
    /// handle one kind before the next kind.
    pub execution_mode: String,
    /// Pause between kinds in sequential mode.
    pub object_delay: Duration,
    /// Wait after each kind in sequential mode.
    pub object_wait: bool,
    /// Delete the job's objects before the next job starts.
    pub gc: bool,
    /// Run the hooks `beforeGC` and `afterGC`.
    pub cleanup: bool,
    pub churn_config: Option<Churn>,
    pub incremental_load: Option<IncrementalLoad>,
    /// Added to the global measurements. Thresholds here replace those of the global measurement with the same name.
    pub measurements: Vec<Measurement>,
    /// Measure the next job together with this one.
    pub metrics_aggregate: bool,
    /// Export no documents for this job.
    pub skip_indexing: bool,
    /// When the job's metrics window ends: `afterJob`, `afterJobPause` or `afterMeasurements`.
    pub metrics_closing: String,
    /// Pull the images of this create job before the first job starts.
    pub pre_load_images: bool,
    /// Timeout for pulling the images.
    pub pre_load_period: Duration,
    /// Labels of the nodes that pull the images.
    pub pre_load_node_labels: Map<String, Value>,
    /// Render undefined variables as empty strings.
    pub default_missing_keys_with_zero: bool,
    pub objects: Vec<Object>,
    pub hooks: Vec<Hook>,
    pub watchers: Vec<Watcher>,
    #[serde(flatten)]
    pub(crate) other_keys: Map<String, Value>,
}

impl Default for Job {
    fn default() -> Self {
        Self {
            name: String::new(),
            job_type: "create".to_owned(),
            job_iterations: 1,
            job_iteration_delay: Duration::default(),
            job_pause: Duration::default(),
            qps: 0.0,
            burst: 0,
            namespace: String::new(),
            namespaced_iterations: true,
            iterations_per_namespace: 1,
            pre_create_namespaces: false,
            namespace_labels: Map::new(),
            namespace_annotations: Map::new(),
            pod_wait: false,
            wait_when_finished: true,
            max_wait_timeout: Duration::default(),
            verify_objects: true,
            error_on_verify: true,
            wait_for_deletion: true,
            execution_mode: String::new(),
            object_delay: Duration::default(),
            object_wait: false,
            gc: false,
            cleanup: true,
            churn_config: None,
            incremental_load: None,
            measurements: Vec::new(),
            metrics_aggregate: false,
            skip_indexing: false,
            metrics_closing: "afterJobPause".to_owned(),
            pre_load_images: true,
            pre_load_period: Duration::from_minutes(10),
            pre_load_node_labels: Map::new(),
            default_missing_keys_with_zero: false,
            objects: Vec::new(),
            hooks: Vec::new(),
            watchers: Vec::new(),
            other_keys: Map::new(),
        }
    }
}

impl Job {
    /// Objects per second; client-go's default if the job does not set `qps`.
    pub(crate) fn effective_qps(&self) -> f64 {
        if self.qps > 0.0 { self.qps } else { 5.0 }
    }

    /// Size of the token bucket; client-go's default if the job does not set `burst`.
    pub(crate) fn effective_burst(&self) -> u64 {
        if self.burst > 0 {
            self.burst.unsigned_abs()
        } else {
            10
        }
    }

    pub(crate) fn max_wait_ns(&self) -> u64 {
        match u64::try_from(self.max_wait_timeout.ns) {
            Ok(ns) if ns > 0 => ns,
            _ => DEFAULT_TIMEOUT_NS,
        }
    }

    /// Number of iterations of the job, or of its last incremental step.
    pub(crate) fn max_iterations(&self) -> u64 {
        let steps = self.incremental_load.as_ref();
        let last = steps.and_then(|steps| steps.iterations(self.job_iterations).pop());
        last.unwrap_or(self.job_iterations)
    }

    /// True if each iteration handles all kinds before the next iteration starts.
    pub(crate) fn is_sequential(&self) -> bool {
        match &*self.job_type {
            "patch" => self.execution_mode == "sequential",
            "kubevirt" => self.execution_mode != "parallel",
            _ => true,
        }
    }

    /// Returns `None` also if neither `cycles` nor `duration` is set, which kube-burner treats as no churn.
    pub(crate) fn churn(&self) -> Option<&Churn> {
        let churn = self.churn_config.as_ref();
        churn.filter(|churn| churn.cycles > 0 || churn.duration.ns > 0)
    }

    /// The namespace, truncated to kube-burner's maximum length.
    pub(crate) fn namespace_prefix(&self) -> &str {
        let truncated = self
            .namespace
            .get(..57)
            .filter(|_| self.namespace.len() > 62);
        truncated.unwrap_or(&self.namespace)
    }
}

/// A command that runs on the local host.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct Hook {
    /// Program and arguments.
    pub cmd: Vec<String>,
    /// When the command runs: one of [`HOOK_STAGES`] or [`GLOBAL_HOOK_STAGES`].
    pub when: String,
    /// Run the command in the background, concurrently with the job.
    pub background: bool,
    /// Has no effect, because plugins cannot write files.
    pub output_file: String,
}

/// The stages of a run at which the hooks of `global` can run.
pub(crate) const GLOBAL_HOOK_STAGES: [&str; 2] = ["beforeAllJobs", "afterAllJobs"];

/// The stages of a job at which hooks can run.
pub(crate) const HOOK_STAGES: [&str; 9] = [
    "beforeGC",
    "afterGC",
    "beforeJobExecution",
    "onEachIteration",
    "afterJobExecution",
    "beforeChurn",
    "afterChurn",
    "beforeCleanup",
    "afterCleanup",
];

/// Clients that watch objects while the job runs.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct Watcher {
    pub kind: String,
    pub api_version: String,
    /// Labels of the watched objects; empty = all objects.
    pub label_selector: BTreeMap<String, String>,
    /// Number of clients.
    pub replicas: u32,
}

impl Default for Watcher {
    fn default() -> Self {
        Self {
            kind: String::new(),
            api_version: String::new(),
            label_selector: BTreeMap::new(),
            replicas: 1,
        }
    }
}

/// Deletes and recreates objects in cycles.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct Churn {
    /// Number of cycles; 0 = until `duration` has elapsed.
    pub cycles: u64,
    /// No cycle starts after this time; 0 = until `cycles` cycles have run.
    pub duration: Duration,
    /// Percentage of the namespaces, or of the objects of each kind, that a cycle replaces. At least one is replaced.
    pub percent: u64,
    /// Pause after each cycle.
    pub delay: Duration,
    /// Pause between deletion and creation.
    pub delete_delay: Duration,
    /// The unit of replacement: `namespaces` or `objects`.
    pub mode: String,
}

impl Default for Churn {
    fn default() -> Self {
        Self {
            cycles: 0,
            duration: Duration::default(),
            percent: 0,
            delay: Duration::default(),
            delete_delay: Duration::default(),
            mode: "namespaces".to_owned(),
        }
    }
}

/// An item of a job's `objects` list.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Object {
    /// Path of a Go template, relative to the directory of the configuration file.
    pub object_template: String,
    /// Number of objects in each iteration.
    pub replicas: u64,
    /// Template variables. They take precedence over kube-burner's built-in variables.
    pub input_vars: Map<String, Value>,
    pub wait: bool,
    pub wait_options: WaitOptions,
    /// Create the object in the first iteration only.
    pub run_once: bool,
    /// Create the object only in every nth iteration. The template's iteration number counts only these iterations.
    pub repeat_every_n_iterations: u64,
    /// Include this object in churn with `mode: objects`.
    pub churn: bool,
    pub group: ObjectGroup,
    pub kind: String,
    pub api_version: String,
    /// Labels of the objects to delete, patch, read or run a KubeVirt operation on.
    pub label_selector: Map<String, Value>,
    /// Media type of the patch.
    pub patch_type: String,
    pub kube_virt_op: String,
    #[serde(flatten)]
    pub(crate) other_keys: Map<String, Value>,
}

/// Defines when objects are ready, for kinds without a built-in readiness rule.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct WaitOptions {
    /// Wait for objects of this kind instead.
    pub kind: String,
    pub api_version: String,
    pub label_selector: Map<String, Value>,
    pub custom_status_paths: Vec<StatusPath>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct StatusPath {
    /// A jq filter that is applied to the object's status.
    pub key: String,
    /// The expected output of the filter.
    pub value: String,
}

/// The objects of a group are created after the objects of all groups with lower IDs.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct ObjectGroup {
    pub id: i64,
    /// Delete the objects of this group before the next group.
    pub gc: bool,
    #[serde(rename = "pauseBeforeGC")]
    pub pause_before_gc: Duration,
    #[serde(rename = "pauseAfterGC")]
    pub pause_after_gc: Duration,
}

impl Default for Object {
    fn default() -> Self {
        Self {
            object_template: String::new(),
            replicas: 1,
            input_vars: Map::new(),
            wait: true,
            wait_options: WaitOptions::default(),
            run_once: false,
            repeat_every_n_iterations: 1,
            churn: true,
            group: ObjectGroup::default(),
            kind: String::new(),
            api_version: String::new(),
            label_selector: Map::new(),
            patch_type: String::new(),
            kube_virt_op: String::new(),
            other_keys: Map::new(),
        }
    }
}

impl Object {
    /// The label selector in the syntax of kubectl's `--selector`.
    pub fn selector(&self) -> String {
        format_selector(&self.label_selector)
    }

    /// Number of objects to create in the given iterations.
    pub(crate) fn count(&self, iterations: &[u64]) -> u64 {
        let active = iterations
            .iter()
            .filter(|iteration| self.is_created_in(**iteration));
        active.count() as u64 * self.replicas
    }

    /// True if the object is created in this iteration. Iterations count from 0.
    pub fn is_created_in(&self, iteration: u64) -> bool {
        if self.run_once {
            iteration == 0
        } else {
            iteration.is_multiple_of(self.repeat_every_n_iterations.max(1))
        }
    }
}

pub(crate) fn format_selector(labels: &Map<String, Value>) -> String {
    let terms = labels
        .iter()
        .map(|(key, value)| format!("{key}={}", label_text(value)));
    terms.collect::<Vec<_>>().join(",")
}

/// Converts a label value to a string. Files may write label values as numbers.
pub(crate) fn label_text(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Measurement {
    /// Name, such as `podLatency`.
    pub name: String,
    pub thresholds: Vec<Threshold>,
    /// With `vmiPending`, `vmiLatency` starts at the VMI instead of its VM.
    pub(crate) baseline_phase: String,
    /// How long to probe a Service before giving up.
    pub(crate) svc_timeout: Duration,
    pub(crate) pprof_targets: Vec<PprofTarget>,
    /// 0 = collect profiles only at the start and the end of a job.
    pub(crate) pprof_interval: Duration,
    /// Labels of the nodes whose processes are profiled.
    pub(crate) node_affinity: BTreeMap<String, String>,
    #[serde(flatten)]
    pub(crate) other_keys: Map<String, Value>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct PprofTarget {
    pub(crate) name: String,
    pub(crate) namespace: String,
    /// `None` for a process that runs directly on the nodes.
    pub(crate) label_selector: Option<BTreeMap<String, String>>,
    pub(crate) url: String,
    pub(crate) bearer_token: String,
    pub(crate) unix_socket_path: String,
    pub(crate) cert_file: String,
    pub(crate) cert: String,
    /// Number of pods or nodes to profile; 0 = all.
    pub(crate) replicas: usize,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct Threshold {
    /// Condition, such as `Ready`.
    pub condition_type: String,
    /// `P99`, `P95`, `P50`, `Min`, `Max` or `Avg`.
    pub metric: String,
    /// The maximum allowed latency.
    pub threshold: Duration,
}

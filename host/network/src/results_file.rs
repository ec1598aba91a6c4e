//! The results file. It has the usual fields of network performance suites, plus kperf-host's own fields, marked as
//! extensions. Files without the extensions can be read too.

use std::{
    fs::{self, File},
    io::Write,
    path::Path,
};

use kperf_text::file::{self, Kind};
use serde::{Deserialize, Serialize};

use crate::{
    benchmark_tool::{Output, Reading, ToolError},
    error::NetworkError,
    finished_run::{NetworkRun, RunEnd, StoredCriteria, Summary},
    task::{TaskRecord, TaskState},
    task_order::WorkerInfo,
    worker_pairs::Placement,
};

/// File name of the results in the run's directory.
pub const RESULTS_FILE: &str = "results.json";

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ResultsFile {
    /// One result per task, in the order in which the tasks ended.
    pub results: Vec<TaskResult>,
    /// Extension: name of the benchmark.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub benchmark: Option<String>,
    /// Extension: name of the reading to show in tables.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub main_metric: String,
    /// Extension: the workers of the run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub workers: Vec<WorkerInfo>,
    /// Extension: names of workers that disconnected and did not reconnect.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost: Vec<String>,
    /// Extension: why the run ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<RunEnd>,
    /// Extension: mean and 95 % confidence interval of the samples.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub summaries: Vec<Summary>,
    /// Extension: the thresholds and tolerances of the run.
    #[serde(default, skip_serializing_if = "StoredCriteria::is_empty")]
    pub criteria: StoredCriteria,
}

/// A task with the output of its client.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct TaskResult {
    /// Standard output. If a file has no `stderr`, this contains both streams.
    pub output: String,
    pub task: Task,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stderr: Option<String>,
    /// Extension: exit code of the client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exit_code: Option<i32>,
    /// Extension: signal that terminated the client.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub signal: String,
    /// Extension: whether the output was truncated.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub clipped: bool,
    /// Extension: when the task was assigned, in Unix milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_unix_ms: Option<u64>,
    /// Extension: when the task ended, in Unix milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_unix_ms: Option<u64>,
    /// Extension: timeout of the client, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit_ms: Option<u64>,
    /// Extension: how long the client ran, in nanoseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub elapsed_ns: Option<u64>,
    /// Extension: the network path, such as `pod` or `service`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub path: String,
    /// Extension: the name or address that the client used for the server.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub server_host: String,
    /// Extension: whether both workers run on the same node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub same_node: Option<bool>,
    /// Extension: where the two workers run relative to each other; see [`Placement`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub placement: Option<Placement>,
    /// Extension: name of the tool's parameter set.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub variant: String,
    /// Extension: number of the sample, counted from 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sample: Option<u32>,
    /// Extension: the server's exit status, if it exited during the task.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub server_ended: String,
    /// Extension: the measured values.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub readings: Vec<Reading>,
    /// Extension: why nothing was measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<ToolError>,
}

/// A task as the orchestrator assigned it to the workers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Task {
    pub command: String,
    /// Arguments of the client. Other programs write null if there are none.
    #[serde(deserialize_with = "null_is_default")]
    pub args: Vec<String>,
    pub task_options: TaskOptions,
    /// The task's state as a number; see [`TaskState`].
    pub status: i64,
    pub client: TaskEndpoint,
    pub server: TaskEndpoint,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskOptions {
    /// Timeout of the client in seconds, rounded up.
    pub timeout_seconds: u64,
}

/// The client or the server worker of a task.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskEndpoint {
    pub worker: String,
    pub ip: String,
    pub vm: Vm,
    /// Whether the worker was idle when the file was written. False for lost workers.
    pub idle: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vm {
    pub hostname: String,
    /// Zone of the node; empty if unknown.
    pub availability_zone: String,
}

fn null_is_default<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: serde::Deserializer<'de>,
    T: Default + Deserialize<'de>,
{
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

impl ResultsFile {
    pub fn from_run(run: &NetworkRun) -> Self {
        Self {
            results: run
                .tasks
                .iter()
                .map(|task| to_task_result(run, task))
                .collect(),
            benchmark: Some(run.benchmark.clone()),
            main_metric: run.main_metric.clone(),
            workers: run.workers.clone(),
            lost: run.lost.clone(),
            end: Some(run.end),
            summaries: run.summaries(),
            criteria: run.criteria.clone(),
        }
    }

    /// Reads a results file, with or without the extensions.
    pub fn read(path: &Path) -> Result<Self, NetworkError> {
        let text = file::read(path, Kind::NETWORK_RESULTS)
            .map_err(|error| NetworkError::file(path, error.problem))?;
        serde_json::from_str(&text)
            .map_err(|error| NetworkError::file(path, format!("invalid results file: {error}")))
    }

    pub fn to_bytes(&self) -> Vec<u8> {
        // This cannot fail, because all fields are strings, numbers or lists.
        let mut text = serde_json::to_vec_pretty(self).unwrap_or_default();
        text.push(b'\n');
        text
    }

    /// Removes the raw outputs of tasks that have readings: the readings suffice to evaluate, display and export a run.
    pub fn without_parsed_outputs(mut self) -> Self {
        for result in &mut self.results {
            if !result.readings.is_empty() {
                result.output.clear();
                result.stderr = Some(String::new());
                result.clipped = true;
            }
        }
        self
    }

    /// Parses a results file, with or without the extensions.
    pub fn parse(text: &[u8]) -> Result<Self, serde_json::Error> {
        serde_json::from_slice(text)
    }

    /// Writes the file atomically.
    pub fn write(&self, path: &Path) -> Result<(), NetworkError> {
        let file_error = |error: std::io::Error| NetworkError::file(path, error);
        let text = self.to_bytes();
        let mut name = path.file_name().unwrap_or_default().to_owned();
        name.push(".tmp");
        let temporary = path.with_file_name(name);
        let mut file = File::create(&temporary).map_err(file_error)?;
        file.write_all(&text)
            .and_then(|()| file.sync_all())
            .and_then(|()| fs::rename(&temporary, path))
            .map_err(file_error)
    }
}

impl TaskResult {
    /// Returns the client's output as input for the tool's parser.
    pub fn tool_output(&self) -> Output {
        Output {
            arguments: self.task.args.clone(),
            stdout: self.output.clone(),
            stderr: self.stderr.clone().unwrap_or_default(),
            exit_code: self.exit_code,
            signal: self.signal.clone(),
            timed_out: TaskState::from_number(self.task.status) == TaskState::TimedOut,
            clipped: self.clipped,
        }
    }
}

fn to_task_result(run: &NetworkRun, record: &TaskRecord) -> TaskResult {
    let key = &record.key;
    let placement = run.placement(&key.client, &key.server);
    TaskResult {
        output: record.stdout.clone(),
        task: Task {
            command: record.program.clone(),
            args: record.arguments.clone(),
            task_options: TaskOptions {
                timeout_seconds: record.limit_ms.div_ceil(1_000),
            },
            status: record.state.number(),
            client: task_endpoint(run, &key.client),
            server: task_endpoint(run, &key.server),
        },
        stderr: Some(record.stderr.clone()),
        exit_code: record.exit_code,
        signal: record.signal.clone(),
        clipped: record.clipped,
        started_unix_ms: record.started_unix_ms,
        ended_unix_ms: record.ended_unix_ms,
        elapsed_ns: record.elapsed_ns,
        limit_ms: Some(record.limit_ms),
        path: key.path.clone(),
        server_host: record.server_host.clone(),
        same_node: placement.map(|placement| placement == Placement::SameNode),
        placement,
        variant: key.variant.clone(),
        sample: Some(key.sample),
        server_ended: record.server_ended.clone(),
        readings: record.readings.clone(),
        error: record.error.clone(),
    }
}

fn task_endpoint(run: &NetworkRun, name: &str) -> TaskEndpoint {
    let worker = run.worker(name);
    TaskEndpoint {
        worker: name.to_owned(),
        ip: worker
            .and_then(|worker| worker.addresses.first())
            .map(|address| address.host.clone())
            .unwrap_or_default(),
        vm: worker.map_or_else(Vm::default, |worker| Vm {
            hostname: worker.hostname.clone(),
            availability_zone: worker.zone.clone(),
        }),
        idle: !run.lost.iter().any(|lost| lost == name),
    }
}

#[cfg(test)]
pub(crate) mod tests;

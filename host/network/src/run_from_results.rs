//! Restores a run from its results file, so that the file alone is enough to evaluate, display and export the run.

use std::collections::HashMap;

use crate::{
    finished_run::{NetworkRun, RunEnd},
    results_file::{ResultsFile, TaskEndpoint, TaskResult},
    task::{TaskKey, TaskRecord, TaskState},
    task_order::{Address, WorkerInfo},
};

impl ResultsFile {
    /// Returns whether another program wrote the file. Such a file lacks kperf-host's extension fields, and its outputs
    /// must still be parsed.
    pub fn is_foreign(&self) -> bool {
        self.end.is_none()
            && self.results.iter().all(|result| {
                result.sample.is_none() && result.readings.is_empty() && result.error.is_none()
            })
    }

    /// Converts the file to a run. Without kperf-host's extension fields, the workers are derived from the tasks, the
    /// path is empty, and tasks with the same two workers count as consecutive samples.
    pub fn to_run(&self) -> NetworkRun {
        let mut workers = self.workers.clone();
        for result in &self.results {
            for endpoint in [&result.task.client, &result.task.server] {
                if workers.iter().all(|worker| worker.name != endpoint.worker) {
                    workers.push(to_worker_info(endpoint, &result.path));
                }
            }
        }
        let mut samples: HashMap<TaskKey, u32> = HashMap::new();
        let mut tasks: Vec<TaskRecord> = self.results.iter().map(to_task_record).collect();
        for task in tasks.iter_mut().filter(|task| task.key.sample == 0) {
            let sample = samples.entry(task.key.clone()).or_default();
            *sample = sample.saturating_add(1);
            task.key.sample = *sample;
        }
        NetworkRun {
            benchmark: self.benchmark.clone().unwrap_or_default(),
            main_metric: self.main_metric.clone(),
            workers,
            lost: self.lost.clone(),
            tasks,
            end: self.end.unwrap_or(RunEnd::Complete),
            restored_tasks: 0,
            criteria: self.criteria.clone(),
        }
    }
}

fn to_worker_info(endpoint: &TaskEndpoint, path: &str) -> WorkerInfo {
    let address = Address {
        path: path.to_owned(),
        host: endpoint.ip.clone(),
    };
    WorkerInfo {
        name: endpoint.worker.clone(),
        addresses: if endpoint.ip.is_empty() {
            Vec::new()
        } else {
            vec![address]
        },
        hostname: endpoint.vm.hostname.clone(),
        zone: endpoint.vm.availability_zone.clone(),
        network_namespace: String::new(),
    }
}

fn to_task_record(result: &TaskResult) -> TaskRecord {
    let task = &result.task;
    TaskRecord {
        key: TaskKey {
            client: task.client.worker.clone(),
            server: task.server.worker.clone(),
            path: result.path.clone(),
            variant: result.variant.clone(),
            sample: result.sample.unwrap_or_default(),
        },
        state: TaskState::from_number(task.status),
        server_host: result.server_host.clone(),
        program: task.command.clone(),
        arguments: task.args.clone(),
        limit_ms: result
            .limit_ms
            .unwrap_or_else(|| task.task_options.timeout_seconds.saturating_mul(1_000)),
        started_unix_ms: result.started_unix_ms,
        ended_unix_ms: result.ended_unix_ms,
        elapsed_ns: result.elapsed_ns,
        exit_code: result.exit_code,
        signal: result.signal.clone(),
        clipped: result.clipped,
        stdout: result.output.clone(),
        stderr: result.stderr.clone().unwrap_or_default(),
        server_ended: result.server_ended.clone(),
        readings: result.readings.clone(),
        error: result.error.clone(),
    }
}

#[cfg(test)]
mod tests;

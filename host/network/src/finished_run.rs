//! A finished run, with statistics over its samples.

use std::collections::{BTreeMap, HashMap};

use kperf_results::statistics::{SampleMean, estimate};
use serde::{Deserialize, Serialize};

use crate::{
    path_tolerance::Tolerance,
    task::{TaskRecord, TaskState},
    task_order::WorkerInfo,
    worker_pairs::Placement,
};

#[derive(Clone, Debug, PartialEq)]
pub struct NetworkRun {
    pub benchmark: String,
    /// Name of the reading to show in tables; empty if unknown.
    pub main_metric: String,
    pub workers: Vec<WorkerInfo>,
    /// Names of the workers that disconnected and did not reconnect.
    pub lost: Vec<String>,
    /// All tasks, in the order in which they ended. Tasks that never started are cancelled and come last.
    pub tasks: Vec<TaskRecord>,
    pub end: RunEnd,
    /// Number of tasks that an earlier process had finished.
    pub restored_tasks: usize,
    pub criteria: StoredCriteria,
}

/// The pass/fail criteria of a run, which its results file keeps.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct StoredCriteria {
    pub thresholds: Vec<String>,
    pub tolerances: Vec<Tolerance>,
    /// Whether a tolerance passes only if the samples rule out a larger difference.
    pub fail_on_inconclusive: bool,
}

impl StoredCriteria {
    pub fn is_empty(&self) -> bool {
        self.thresholds.is_empty() && self.tolerances.is_empty()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RunEnd {
    /// All tasks were run.
    Complete,
    /// The run exceeded its deadline.
    Deadline,
    Stopped,
}

/// Statistics of one metric for one pair of workers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Summary {
    /// Worker that ran the client.
    pub client: String,
    /// Worker that ran the server.
    pub server: String,
    /// The network path, such as `pod` or `service`.
    pub path: String,
    pub variant: String,
    pub metric: String,
    pub unit: String,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    #[serde(flatten)]
    pub estimate: SampleMean,
}

impl NetworkRun {
    pub fn worker(&self, name: &str) -> Option<&WorkerInfo> {
        self.workers.iter().find(|worker| worker.name == name)
    }

    /// Returns where the two workers of a pair run, relative to each other; `None` if a node is unknown.
    pub fn placement(&self, client: &str, server: &str) -> Option<Placement> {
        Placement::between(self.worker(client)?, self.worker(server)?)
    }

    pub fn count_tasks(&self, state: TaskState) -> usize {
        self.tasks.iter().filter(|task| task.state == state).count()
    }

    /// Returns the mean and 95 % confidence interval of each metric, per pair, path and variant, in order of first
    /// occurrence.
    pub fn summaries(&self) -> Vec<Summary> {
        let mut order = Vec::new();
        let mut samples: HashMap<_, Vec<f64>> = HashMap::new();
        for task in &self.tasks {
            let key = &task.key;
            for reading in &task.readings {
                let series = (
                    (&key.client, &key.server, &key.path, &key.variant),
                    (&reading.name, &reading.unit, &reading.labels),
                );
                let values = samples.entry(series).or_insert_with(|| {
                    order.push(series);
                    Vec::new()
                });
                values.push(reading.value);
            }
        }
        let summary = |series @ ((client, server, path, variant), (metric, unit, labels))| {
            Some(Summary {
                client: String::clone(client),
                server: String::clone(server),
                path: String::clone(path),
                variant: String::clone(variant),
                metric: String::clone(metric),
                unit: String::clone(unit),
                labels: BTreeMap::clone(labels),
                estimate: estimate(samples.get(&series)?)?,
            })
        };
        order.into_iter().filter_map(summary).collect()
    }
}

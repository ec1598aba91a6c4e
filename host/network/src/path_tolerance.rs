//! Compares network paths: `pod within 10% of host`.
//!
//! ```text
//! TOLERANCE = PATH [METRIC] within NUMBER% of PATH
//! ```
//!
//! For each pair and each parameter set, the mean of the first path may be worse than the mean of the second by this
//! percentage. Better results always pass. Higher is better for rates and bandwidths; lower is better for durations,
//! counts and ratios.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    str::FromStr,
};

use kperf_report::more_is_better;
use kperf_results::statistics::{MeanDifference, estimate, mean_difference};
use serde::{Deserialize, Serialize};

use crate::{finished_run::NetworkRun, task::TaskRecord};

/// How much worse one path may be than another.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Tolerance {
    /// The path to evaluate.
    pub path: String,
    /// The metric to compare; `None` selects the tool's main metric.
    pub metric: Option<String>,
    /// How much worse the path may be, relative to the reference: 0.1 is 10 %.
    pub ratio: f64,
    /// The path to compare with.
    pub reference: String,
}

/// An error parsing a tolerance.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid tolerance `{text}`: {reason}; expected PATH [METRIC] within N% of PATH, for example `pod within 10% of host`"
)]
pub struct ToleranceError {
    pub text: String,
    pub reason: String,
}

impl FromStr for Tolerance {
    type Err = ToleranceError;

    fn from_str(text: &str) -> Result<Self, ToleranceError> {
        let error = |reason: String| ToleranceError {
            text: text.chars().take(200).collect(),
            reason,
        };
        let words: Vec<&str> = text.split_whitespace().collect();
        let (path, metric, percent, reference) = match words.as_slice() {
            [path, "within", percent, "of", reference] => (path, None, percent, reference),
            [path, metric, "within", percent, "of", reference] => {
                (path, Some(metric), percent, reference)
            }
            _ if !words.contains(&"within") => {
                return Err(error("the word `within` is missing".to_owned()));
            }
            _ if !words.contains(&"of") => {
                return Err(error("the word `of` is missing".to_owned()));
            }
            _ => return Err(error("unexpected syntax".to_owned())),
        };
        let number = percent
            .strip_suffix('%')
            .ok_or_else(|| error(format!("`{percent}` is not a percentage such as 10%")))?;
        let ratio = number
            .parse::<f64>()
            .ok()
            .filter(|number| number.is_finite() && *number >= 0.0)
            .ok_or_else(|| error(format!("`{number}` is not a non-negative number")))?
            / 100.0;
        if path == reference {
            return Err(error(format!(
                "network path `{path}` is compared with itself"
            )));
        }
        Ok(Self {
            path: (*path).to_owned(),
            metric: metric.map(|metric| (*metric).to_owned()),
            ratio,
            reference: (*reference).to_owned(),
        })
    }
}

impl TryFrom<String> for Tolerance {
    type Error = ToleranceError;

    fn try_from(text: String) -> Result<Self, ToleranceError> {
        text.parse()
    }
}

impl From<Tolerance> for String {
    fn from(tolerance: Tolerance) -> Self {
        tolerance.to_string()
    }
}

impl fmt::Display for Tolerance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.path)?;
        if let Some(metric) = &self.metric {
            write!(f, " {metric}")?;
        }
        // Round the percentage, which could otherwise be shown as 10.000000000000002.
        let percent = (self.ratio * 1e8).round() / 1e6;
        write!(f, " within {percent}% of {}", self.reference)
    }
}

/// The result of evaluating a tolerance for one pair and one parameter set.
#[derive(Clone, Debug, PartialEq)]
pub struct ToleranceCheck {
    pub tolerance: String,
    /// The client worker, or its node if the two paths use different workers. Empty if nothing was measured.
    pub client: String,
    /// The server worker or its node, likewise.
    pub server: String,
    pub variant: String,
    /// Threshold for the ratio of the two paths: for 10 %, at least 0.9 if higher is better, and at most 1.1 if lower
    /// is better.
    pub threshold: f64,
    pub outcome: ToleranceOutcome,
}

#[derive(Clone, Debug, PartialEq)]
pub enum ToleranceOutcome {
    /// Both paths were measured.
    Compared {
        /// Mean of the evaluated path.
        mean: f64,
        /// Mean of the reference path.
        reference: f64,
        unit: String,
        /// The evaluated path's mean minus the threshold, in the same unit, with a confidence interval.
        difference: MeanDifference,
        /// Whether the evaluated path is within the tolerance.
        passed: bool,
    },
    /// At least one of the paths was not measured.
    NotMeasured { reason: String },
}

impl ToleranceCheck {
    /// Returns whether the path is within the tolerance. A path that was not measured fails.
    pub fn passed(&self) -> bool {
        matches!(
            self.outcome,
            ToleranceOutcome::Compared { passed: true, .. }
        )
    }

    /// Returns whether the samples allow a difference on either side of the limit.
    pub fn is_inconclusive(&self) -> bool {
        match &self.outcome {
            ToleranceOutcome::Compared { difference, .. } => difference
                .ci95
                .is_none_or(|margin| margin > difference.value.abs()),
            ToleranceOutcome::NotMeasured { .. } => false,
        }
    }

    /// Returns the ratio of the evaluated path's mean to the reference mean.
    pub fn measured_ratio(&self) -> Option<f64> {
        match &self.outcome {
            ToleranceOutcome::Compared {
                mean, reference, ..
            } => Some(mean / reference).filter(|ratio| ratio.is_finite()),
            ToleranceOutcome::NotMeasured { .. } => None,
        }
    }
}

/// Client, server and variant name.
type PairKey<'a> = (&'a str, &'a str, &'a str);

/// The tasks of one network path, by client, server and variant.
type TasksByPair<'a> = BTreeMap<PairKey<'a>, Vec<&'a TaskRecord>>;

/// The values of a metric in several tasks.
struct Samples<'a> {
    unit: &'a str,
    values: Vec<f64>,
}

impl Tolerance {
    /// Evaluates each pair that was measured on at least one of the two paths. If no pair of workers has both paths,
    /// workers are matched by node: a host network worker is compared with a pod network worker on the same node.
    pub fn evaluate(&self, run: &NetworkRun) -> Vec<ToleranceCheck> {
        let tasks_by_worker =
            [&self.path, &self.reference].map(|path| group_tasks_by_pair(run, path, by_worker));
        let [candidate, reference] = &tasks_by_worker;
        let unmeasured: Vec<_> = [(&self.path, candidate), (&self.reference, reference)]
            .into_iter()
            .filter(|(_, tasks)| tasks.is_empty())
            .map(|(path, _)| format!("no samples for network path `{path}`"))
            .collect();
        if !unmeasured.is_empty() {
            return vec![self.not_measured(run, ("", "", ""), unmeasured.join(", and "))];
        }
        let [candidate, reference] = if candidate.keys().any(|pair| reference.contains_key(pair)) {
            tasks_by_worker
        } else {
            [&self.path, &self.reference].map(|path| group_tasks_by_pair(run, path, by_node))
        };
        let pairs: BTreeSet<&PairKey<'_>> = candidate.keys().chain(reference.keys()).collect();
        pairs
            .into_iter()
            .map(|pair| self.evaluate_pair(run, *pair, candidate.get(pair), reference.get(pair)))
            .collect()
    }

    fn evaluate_pair(
        &self,
        run: &NetworkRun,
        pair: PairKey<'_>,
        candidate: Option<&Vec<&TaskRecord>>,
        reference: Option<&Vec<&TaskRecord>>,
    ) -> ToleranceCheck {
        let metric = self.metric(run);
        let samples = |tasks, path| collect_samples(tasks, path, metric);
        let (candidate, reference) = match (
            samples(candidate, &self.path),
            samples(reference, &self.reference),
        ) {
            (Ok(candidate), Ok(reference)) => (candidate, reference),
            (Err(reason), Ok(_)) | (Ok(_), Err(reason)) => {
                return self.not_measured(run, pair, reason);
            }
            (Err(candidate_reason), Err(reference_reason)) => {
                return self.not_measured(
                    run,
                    pair,
                    format!("{candidate_reason}; {reference_reason}"),
                );
            }
        };
        let higher_is_better = more_is_better(candidate.unit);
        // With a tolerance of 100 % or more, every result would pass.
        if higher_is_better && self.ratio >= 1.0 {
            let reason = format!(
                "higher is better for {metric}, so a tolerance of 100 % or more would always pass; use a smaller tolerance"
            );
            return self.not_measured(run, pair, reason);
        }
        let threshold = self.threshold(higher_is_better);
        let means = estimate(&candidate.values).zip(estimate(&reference.values));
        let margin = mean_difference(&candidate.values, &reference.values, threshold);
        let (Some((mean, reference_estimate)), Some(margin)) = (means, margin) else {
            // Unreachable: both paths have samples.
            return self.not_measured(run, pair, "there are no samples".to_owned());
        };
        let passed = if higher_is_better {
            margin.value >= 0.0
        } else {
            margin.value <= 0.0
        };
        self.outcome(
            pair,
            threshold,
            ToleranceOutcome::Compared {
                mean: mean.mean,
                reference: reference_estimate.mean,
                unit: candidate.unit.to_owned(),
                difference: margin,
                passed,
            },
        )
    }

    fn metric<'a>(&'a self, run: &'a NetworkRun) -> &'a str {
        self.metric.as_deref().unwrap_or(&run.main_metric)
    }

    fn threshold(&self, higher_is_better: bool) -> f64 {
        if higher_is_better {
            1.0 - self.ratio
        } else {
            1.0 + self.ratio
        }
    }

    fn not_measured(&self, run: &NetworkRun, pair: PairKey<'_>, reason: String) -> ToleranceCheck {
        let metric = self.metric(run);
        let unit = run
            .tasks
            .iter()
            .flat_map(|task| &task.readings)
            .find(|reading| reading.name == metric)
            .map_or("", |reading| &reading.unit);
        let threshold = self.threshold(more_is_better(unit));
        self.outcome(pair, threshold, ToleranceOutcome::NotMeasured { reason })
    }

    fn outcome(
        &self,
        (client, server, variant): PairKey<'_>,
        threshold: f64,
        outcome: ToleranceOutcome,
    ) -> ToleranceCheck {
        ToleranceCheck {
            tolerance: self.to_string(),
            client: client.to_owned(),
            server: server.to_owned(),
            variant: variant.to_owned(),
            threshold,
            outcome,
        }
    }
}

fn group_tasks_by_pair<'a>(
    run: &'a NetworkRun,
    path: &str,
    endpoints: impl Fn(&'a NetworkRun, &'a TaskRecord) -> (&'a str, &'a str),
) -> TasksByPair<'a> {
    let mut groups = TasksByPair::new();
    for task in run.tasks.iter().filter(|task| task.key.path == path) {
        let (client, server) = endpoints(run, task);
        let pair = (client, server, &*task.key.variant);
        groups.entry(pair).or_default().push(task);
    }
    groups
}

fn by_worker<'a>(_: &'a NetworkRun, task: &'a TaskRecord) -> (&'a str, &'a str) {
    (&task.key.client, &task.key.server)
}

/// Returns the nodes of a task's workers. If a node is unknown, the worker's name is used instead.
fn by_node<'a>(run: &'a NetworkRun, task: &'a TaskRecord) -> (&'a str, &'a str) {
    let node = |name: &'a String| {
        run.worker(name)
            .map(|worker| &*worker.hostname)
            .filter(|node| !node.is_empty())
            .unwrap_or(name)
    };
    (node(&task.key.client), node(&task.key.server))
}

/// Returns the values of a metric, or the reason why there are none.
fn collect_samples<'a>(
    tasks: Option<&Vec<&'a TaskRecord>>,
    path: &str,
    metric: &str,
) -> Result<Samples<'a>, String> {
    let Some(tasks) = tasks else {
        return Err(format!("no samples for this pair on network path `{path}`"));
    };
    if metric.is_empty() {
        return Err(
            "the benchmark's main metric is unknown; specify one: PATH METRIC within N% of PATH"
                .to_owned(),
        );
    }
    let readings: Vec<_> = tasks
        .iter()
        .filter_map(|task| task.readings.iter().find(|reading| reading.name == metric))
        .collect();
    let error = || tasks.iter().find_map(|task| task.error.as_ref());
    match (readings.first(), error()) {
        (Some(first), _) => Ok(Samples {
            unit: &first.unit,
            values: readings.iter().map(|reading| reading.value).collect(),
        }),
        (None, Some(error)) => Err(format!(
            "network path {path}: {}: {}",
            error.class, error.message
        )),
        (None, None) => Err(format!(
            "the benchmark reports no {metric} on network path `{path}`"
        )),
    }
}

#[cfg(test)]
mod tests;

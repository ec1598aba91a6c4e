//! `netpolLatency`: the time from the creation of a NetworkPolicy until the pods that it allows can connect.
//!
//! The pods of an earlier job run kube-burner's `netpolvalidator`. Before the job, kube-burner's `netpolproxy` sends
//! each pod the addresses to probe. After the job, it collects the time of the first response from each address.

mod connection_probes;
mod proxy_client;

use std::collections::BTreeMap;

use kperf_formats::rfc3339;
use kperf_sdk::benchmark::prelude::*;
use workload::dry_run_preview::Need;
use workload::label;

use self::{
    connection_probes::{Pair, PolicyKey, Probes},
    proxy_client::Proxy,
};
use super::{JobMeasurements, latency_documents, latency_report};
use crate::{
    config_file::{Threshold, label_text},
    execute::{Execution, JobPlan},
    names::{code, metric},
};

pub(super) const NAME: &str = "netpolLatency";
/// The latencies until the last and the first of a policy's connections succeed.
pub(super) const CONDITIONS: [&str; 2] = ["Ready", "MinReady"];
const SKIP_LABEL: &str = "kube-burner.io/skip-networkpolicy-latency";

pub(super) struct NetworkPolicyLatency {
    tracker: Tracker,
    probes: Probes,
    proxy: Proxy,
    thresholds: Vec<Threshold>,
}

pub(super) fn declare_requests() {
    let need = Need::Required;
    super::exec_pod::declare_requests(need, proxy_client::NAME);
    need.declare(&["list"], &Kind::new("v1", "Pod"), "");
    need.declare_watch(&Kind::new("networking.k8s.io/v1", "NetworkPolicy"), "");
}

impl NetworkPolicyLatency {
    /// Returns `None` if the job creates no policies or has the skip label.
    pub(super) fn start(
        execution: &Execution<'_>,
        plan: JobPlan<'_>,
        step: Option<u64>,
        thresholds: &[Threshold],
    ) -> Result<Option<Self>, Failure> {
        let job = plan.job;
        let skip = job.namespace_labels.get(SKIP_LABEL);
        let probes =
            if job.job_type == "create" && skip.is_none_or(|value| label_text(value) != "true") {
                Probes::for_job(plan, execution.run_id, step.unwrap_or(job.job_iterations))?
            } else {
                None
            };
        let Some(probes) = probes else {
            return Ok(None);
        };
        if execution.has_probed.replace(true) {
            let message = format!(
                "network policy latency can be measured in only one job per run; job {} cannot measure it because an earlier job already did",
                job.name
            );
            return Err(Failure::new("invalid", message));
        }
        let proxy = Proxy::start(&probes.plan())?;
        let kind = Kind::new("networking.k8s.io/v1", "NetworkPolicy");
        let scope = Scope::everywhere().labels(&execution.measurement_selector);
        let options = TrackerOptions::new(format!("{NAME} of {}", plan.job.name), kind, scope);
        let created = Milestone::new("created").api_time("/metadata/creationTimestamp");
        Ok(Some(Self {
            tracker: Tracker::start(&options.milestone(created))?,
            probes,
            proxy,
            thresholds: thresholds.to_vec(),
        }))
    }

    pub(super) fn has_thresholds(&self) -> bool {
        !self.thresholds.is_empty()
    }

    /// Reports the latencies. Returns the results of the thresholds.
    pub(super) fn finish(
        self,
        execution: &Execution<'_>,
        measurements: &JobMeasurements,
    ) -> Result<Vec<tracking::ThresholdResult>, Failure> {
        let opened = self.probes.parse_results(&self.proxy.finish()?)?;
        let mut created = BTreeMap::<PolicyKey, u64>::new();
        for policy in self.tracker.all_records() {
            let created_ns = policy
                .timestamps
                .first()
                .map_or(0, |stamp| stamp.api_unix_us * 1000);
            // A connection opens only once, so a policy that churn recreated is measured from its first creation.
            let key = (policy.namespace, policy.name);
            created.entry(key).or_insert(created_ns);
        }
        check_enforced(&self.probes, &created, &opened)?;
        let (mut last_ns, mut first_ns, mut policy_documents) =
            (Vec::new(), Vec::new(), Vec::new());
        for (policy, pairs) in &self.probes.by_policy {
            let Some(&created_ns) = created.get(policy) else {
                continue;
            };
            let open_ns = pairs.iter().filter_map(|pair| opened.get(pair));
            let samples_ns: Vec<u64> = open_ns.map(|ns| ns.saturating_sub(created_ns)).collect();
            let (Some(&first), Some(&last)) = (samples_ns.iter().min(), samples_ns.iter().max())
            else {
                continue;
            };
            first_ns.push(first);
            if samples_ns.len() == pairs.len() {
                last_ns.push(last);
                let (namespace, name) = policy;
                policy_documents.push(json!({
                    "metricName": "netpolLatencyMeasurement",
                    "uuid": execution.run_id,
                    "jobName": measurements.job,
                    "timestamp": rfc3339::format_nanos(created_ns.into()),
                    "namespace": namespace,
                    "netpol": name,
                    "minReady": first / 1_000_000,
                    "ready": last / 1_000_000,
                }));
            }
        }
        if execution.source.report_objects {
            for batch in policy_documents.chunks(latency_documents::MAX_DOCUMENTS_PER_BATCH) {
                let text = json!(batch).to_string();
                run::report_document("netpolLatencyMeasurement", &measurements.labels(), &text);
            }
        }
        let total = self.probes.by_policy.len();
        if let missing @ 1.. = total - last_ns.len() {
            let message = format!(
                "{NAME}: {missing} of {total} policies had connections that were still blocked at the end of the job; increase jobPause"
            );
            // The subject is the name of the JUnit case, by which CI systems track its history.
            workload::warn_not_measured(&format!("{NAME}:"), &message);
        }
        let mut results = Vec::new();
        for (condition, samples_ns) in CONDITIONS.into_iter().zip([last_ns, first_ns]) {
            let labels = [measurements.labels(), vec![label("condition", condition)]].concat();
            let samples = LatencySamples::from_iter(samples_ns).padded_to(total as u64);
            tracking::report_latencies(metric::NETPOL_LATENCY, &labels, &samples);
            let thresholds = self.thresholds.iter();
            let thresholds = thresholds.filter(|threshold| threshold.condition_type == condition);
            results.extend(latency_report::evaluate(thresholds, &samples));
        }
        Ok(results)
    }
}

/// Warns about connections that were open before any policy allowed them, and fails if this applies to all connections.
fn check_enforced(
    probes: &Probes,
    created: &BTreeMap<PolicyKey, u64>,
    opened: &BTreeMap<Pair, u64>,
) -> Result<(), Failure> {
    let mut early = opened.clone();
    for (policy, pairs) in &probes.by_policy {
        let opened_after_policy = |pair: &&Pair| {
            created
                .get(policy)
                .is_some_and(|ns| Some(ns) <= opened.get(pair))
        };
        for pair in pairs.iter().filter(opened_after_policy) {
            early.remove(pair);
        }
    }
    let message = format!(
        "{} of {} connections were open before their policies were created: check that the CNI plugin enforces \
         policies, that a default-deny policy exists, and that the node clocks are in sync",
        early.len(),
        opened.len()
    );
    match early.len() {
        0 => {}
        count if count == opened.len() => return Err(Failure::new("invalid", message)),
        _ => findings::warning(code::NOT_ENFORCED, &format!("{NAME}: {message}")),
    }
    Ok(())
}

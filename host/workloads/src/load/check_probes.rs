//! The requests that `check` sends between its set-up and its load. They find the operations that the cluster denies
//! in the run's namespace, measure the round trip of the network, and find a replica that is slow to reach.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use bytes::Bytes;
use http::Method;
use kperf_cluster::{
    api::{ApiFailure, Cluster, Code, PreparedRequest, try_once},
    server_metrics::connection_times,
};
use kperf_generator::SharedInstances;
use kperf_monitoring::server_metrics::ServerMetrics;
use kperf_process::exit_code::ExitError;
use kperf_report::{ConditionKind, Facts, Finding, Metric, Report};
use kperf_results::names::{code, metric};
use kperf_run::{Run, output::live_progress::LiveView};
use kperf_runtime::OpenContext;
use run_result::{CHECK_KEY, READ_ONLY_SUFFIX};
use serde_json::{Value, json};

use super::{
    check_operations::{LIFECYCLE, POD_ADMISSION, WATCH, describe_skipped_writes, read_only_path},
    generator_request_source::{WeightedGenerator, paced_shares},
    phases::PreparedPhase,
    workflow_sampling::request_path,
};

/// An operation that takes longer was not denied, so the load measures it.
const TIMEOUT: Duration = Duration::from_secs(5);
const ROUND_TRIPS: usize = 10;
const MAX_VERSION_BYTES: usize = 1 << 16;
/// A replica is slow if its median time exceeds that of the fastest replica by both of these.
const MIN_REPLICA_RATIO: u32 = 2;
const MIN_REPLICA_DIFFERENCE: Duration = Duration::from_millis(25);
const MIN_REPLICA_SAMPLES: usize = 5;

#[derive(Default)]
pub struct Probes {
    /// Why the check's profile has no writes. Has been printed already.
    skipped_writes: Option<String>,
    /// Why the cluster has denied the objects of the set-up.
    setup_denial: Option<String>,
    findings: Vec<Finding>,
    round_trip: Option<Duration>,
    is_everything_denied: bool,
}

impl Probes {
    pub fn new(skipped_writes: Option<String>) -> Self {
        Self {
            skipped_writes,
            ..Self::default()
        }
    }

    /// Makes the check read-only if the cluster has denied the objects in its namespace. Returns any other error.
    pub(super) fn tolerate_setup_error(
        &mut self,
        error: ExitError,
        run: &Run,
    ) -> Result<(), ExitError> {
        // The policies of a new namespace cannot be tested in advance.
        let has_namespace = run.session()?.first_owned_namespace().is_some();
        let failure = error.error.downcast_ref::<ApiFailure>();
        let Some(denial) = failure.filter(|failure| failure.is_denial() && has_namespace) else {
            return Err(error);
        };
        self.setup_denial = Some(denial.message.clone());
        Ok(())
    }

    /// Removes the denied operations from the phase. The others keep their rates.
    pub(super) fn send(
        &mut self,
        phase: &mut PreparedPhase,
        run: &Run,
        live: &LiveView,
    ) -> Result<(), ExitError> {
        let (runtime, cluster) = (run.runtime()?, run.session()?.cluster());
        let namespace = run.job.setup.namespace().unwrap_or_default();
        let mut entries = phase.generators.clone();
        let skipped_writes = self.skipped_writes.clone();
        self.findings
            .extend(skipped_writes.map(|message| Finding::warning(code::CHECK_SKIPPED, message)));
        if let Some(reason) = &self.setup_denial {
            self.skip(describe_skipped_writes(reason), live);
            entries.retain_mut(|entry| make_read_only(entry, namespace));
        }
        let is_read_only = self.setup_denial.is_some() || self.skipped_writes.is_some();
        let mut allowed = entries.clone();
        let probe_all = async {
            for entry in &entries {
                let is_same = |other: &WeightedGenerator| name(other) == name(entry);
                match probe(cluster, entry, is_read_only, run).await {
                    Err(denial) => {
                        let operation = name(entry).replace(LIFECYCLE, "create and delete");
                        self.skip(format!("skipped {operation}: {denial}"), live);
                        allowed.retain(|other| !is_same(other));
                    }
                    Ok(events) if name(entry) == WATCH => {
                        if let Some(watch) = allowed.iter_mut().find(|other| is_same(other)) {
                            fall_back_to_list(watch, &events, cluster, namespace, live).await;
                        }
                    }
                    Ok(_) => {}
                }
            }
            self.round_trip = round_trip(cluster).await;
            if run.job.server != ServerMetrics::Off && !run.has_own_simulator() {
                self.findings
                    .extend(slow_replicas(connection_times(&run.target.server).await));
            }
        };
        runtime.block_on(async {
            tokio::select! {
                () = probe_all => {}
                () = run.job.stop.stopped() => {}
            }
        });
        let allowed_ratio = paced_shares(&allowed) / paced_shares(&phase.generators);
        self.is_everything_denied = allowed_ratio == 0.0;
        if self.is_everything_denied {
            // One denied request gives the run a report.
            let message = "the cluster denies every operation of the check, so nothing was measured; use --namespace to \
                           select a namespace in which you have the role `edit`";
            self.findings
                .push(Finding::error(code::CHECK_DENIED, message));
            phase.generators.truncate(1);
            (phase.config.total, phase.warm_up) = (Some(1), None);
        } else {
            phase.config.pacing = phase.config.pacing.scaled(allowed_ratio);
            phase.generators = allowed;
        }
        Ok(())
    }

    fn skip(&mut self, message: String, live: &LiveView) {
        live.warn(&message);
        self.findings
            .push(Finding::warning(code::CHECK_SKIPPED, message));
    }

    pub(super) fn add_to(&self, report: &mut Report, run: &mut Run) {
        report
            .environment
            .insert(CHECK_KEY.to_owned(), true.to_string());
        if self.setup_denial.is_some() {
            report.description.push_str(READ_ONLY_SUFFIX);
        }
        report.findings.extend_from_slice(&self.findings);
        report.metrics.extend(self.round_trip.map(|time| Metric {
            name: metric::ROUND_TRIP.to_string(),
            value: time.as_secs_f64(),
            unit: "seconds".to_owned(),
            ..Metric::default()
        }));
        if self.is_everything_denied {
            run.job.thresholds.clear();
            // The other facts and findings describe the one denied request.
            report.facts = Facts::default();
            report.facts.record(ConditionKind::AllDenied);
            report.findings.clone_from(&self.findings);
        }
    }
}

fn name(entry: &WeightedGenerator) -> &str {
    let name = entry.name.as_deref().or(entry.config["name"].as_str());
    name.unwrap_or_default()
}

/// Changes a read so that it needs no objects of the run. Returns false if the operation cannot do without them.
fn make_read_only(entry: &mut WeightedGenerator, namespace: &str) -> bool {
    let Some(path) = read_only_path(name(entry), namespace) else {
        return name(entry) == POD_ADMISSION;
    };
    entry.name = Some(format!("{}{READ_ONLY_SUFFIX}", name(entry)));
    entry.config = json!({ "path": path });
    true
}

/// Sends harmless copies of an operation's requests. Fails only if the check must skip the operation. Otherwise
/// returns the body of the last response, which is empty if that request has failed.
async fn probe(
    cluster: &Cluster,
    entry: &WeightedGenerator,
    is_read_only: bool,
    run: &Run,
) -> Result<Bytes, ApiFailure> {
    let mut requests = Vec::from_iter(harmless_request(entry));
    if let (LIFECYCLE, Some(namespace)) = (name(entry), run.job.setup.namespace()) {
        // An object of the set-up stands in for the one that the second step deletes.
        let path = format!("/api/v1/namespaces/{namespace}/configmaps/{}-0", run.id);
        requests.push(PreparedRequest::probe(Method::DELETE, &path, Vec::new()));
    }
    // Some control planes, such as kcp, have no pods. A 404 for an object of the set-up is a real error, which the load measures.
    let skips_if_not_found = name(entry) == POD_ADMISSION || is_read_only;
    // A retry would wait for a service account that no controller creates.
    let skips_retries = name(entry) == POD_ADMISSION
        && try_once(TIMEOUT, cluster.has_controller_manager()).await == Ok(Some(false));
    let mut response = Bytes::new();
    for request in requests {
        let send = async {
            match skips_retries {
                true => cluster.send_once(&request).await,
                false => cluster.send(&request).await,
            }
        };
        response = match tokio::time::timeout(TIMEOUT, send).await {
            Ok(Err(failure))
                if failure.is_denial() || failure.code == Code::NotFound && skips_if_not_found =>
            {
                return Err(failure);
            }
            Ok(Ok(response)) => response,
            _ => Bytes::new(),
        };
    }
    Ok(response)
}

/// Starts the watches from the version of a list, as a reflector does, if the probe's first event is an error. A server
/// whose store lacks watch progress rejects only a watch that asks for the existing objects.
async fn fall_back_to_list(
    watch: &mut WeightedGenerator,
    events: &[u8],
    cluster: &Cluster,
    namespace: &str,
    live: &LiveView,
) {
    let first = serde_json::Deserializer::from_slice(events)
        .into_iter::<Value>()
        .next();
    let Some(error) = first
        .and_then(Result::ok)
        .filter(|event| event["type"] == "ERROR")
    else {
        return;
    };
    let path = read_only_path("list", namespace).unwrap_or_default();
    if let Ok(list) = cluster.get_json(&path).await
        && let Some(version) = list["metadata"]["resourceVersion"].as_str()
    {
        watch.config["resourceVersion"] = version.into();
        live.print_message(&format!(
            "check: the watches start from the version of a list, because the server rejects watches with initial events: {}",
            kperf_text::line(error["object"]["message"].as_str().unwrap_or_default())
        ));
    }
}

/// Returns the entry's first request. A write becomes a dry run, and a watch ends after a second.
fn harmless_request(entry: &WeightedGenerator) -> Option<PreparedRequest> {
    let context = OpenContext {
        shards: 1,
        ..OpenContext::default()
    };
    let mut source = entry.open(context, &mut SharedInstances::default()).ok()?;
    let batch = source.next(1).ok()?;
    let row = batch.rows().next()?;
    let template = source.templates().get(row.template as usize)?;
    let uri = request_path(&batch, &row, template);
    Some(PreparedRequest::probe(
        template.method.clone(),
        &uri,
        batch.bytes(&row.body).to_vec(),
    ))
}

/// The server does almost no work for `/version`, and the fastest response has waited for no CPU.
async fn round_trip(cluster: &Cluster) -> Option<Duration> {
    let mut times = Vec::new();
    let measure = async {
        for _ in 0..ROUND_TRIPS {
            let start = Instant::now();
            if cluster
                .get_path("/version", MAX_VERSION_BYTES)
                .await
                .is_ok()
            {
                times.push(start.elapsed());
            }
        }
    };
    tokio::time::timeout(TIMEOUT, measure).await.ok();
    times.into_iter().min()
}

fn slow_replicas(times: BTreeMap<String, Vec<Duration>>) -> Vec<Finding> {
    let medians: Vec<(String, Duration)> = times
        .into_iter()
        .filter(|(_, times)| times.len() >= MIN_REPLICA_SAMPLES)
        .filter_map(|(instance, mut times)| {
            times.sort_unstable();
            Some((instance, *times.get(times.len() / 2)?))
        })
        .collect();
    let fastest = medians
        .iter()
        .map(|(_, time)| *time)
        .min()
        .unwrap_or_default();
    let limit = (fastest * MIN_REPLICA_RATIO).max(fastest + MIN_REPLICA_DIFFERENCE);
    let describe = |(instance, time): &(String, Duration)| {
        let [time, fastest] = [*time, fastest].map(|time| kperf_text::seconds(time.as_secs_f64()));
        let message = format!(
            "the API server {instance} is slow: a new connection and a trivial request took {time} (fastest server: {fastest}); \
             check its CPU and its network path"
        );
        Finding::warning(code::DIAGNOSIS_INSTANCE, message)
    };
    medians
        .iter()
        .filter(|(_, time)| *time > limit)
        .map(describe)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_only_a_consistently_slow_replica() {
        let replicas = [
            ("healthy", [4, 5, 5, 6, 7]),
            ("noisy", [5, 9, 20, 900, 900]),
            ("slow", [5, 90, 95, 99, 99]),
        ];
        let times =
            replicas.map(|(name, ms)| (name.to_owned(), ms.map(Duration::from_millis).to_vec()));
        let findings = slow_replicas(times.into());
        assert_eq!(findings.len(), 1);
        assert!(findings[0].message.starts_with("the API server slow "));
    }
}

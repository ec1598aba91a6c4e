//! The requests that `check` sends between its set-up and its load. They find the operations that the cluster denies
//! in the run's namespace, and measure the round trip of the network.

use std::time::{Duration, Instant};

use kperf_cluster::api::{ApiFailure, Cluster, Code, PreparedRequest};
use kperf_generator::SharedInstances;
use kperf_report::{Finding, Metric, Report};
use kperf_results::names::{code, metric};
use kperf_runtime::OpenContext;

use super::{
    generator_request_source::WeightedGenerator, phases::PreparedPhase,
    workflow_sampling::request_path,
};
use crate::{output::live_progress::LiveView, process::exit_code::ExitError, run::Run};

/// An operation that takes longer was not denied, so the load measures it.
const TIMEOUT: Duration = Duration::from_secs(5);
const ROUND_TRIPS: usize = 10;
const MAX_VERSION_BYTES: usize = 1 << 16;

#[derive(Default)]
pub(super) struct Probes {
    skipped: Vec<String>,
    round_trip: Option<Duration>,
    is_everything_denied: bool,
}

impl Probes {
    /// Removes the denied operations from the phase. The others keep their rates.
    pub(super) fn send(
        phase: &mut PreparedPhase,
        run: &Run,
        live: &LiveView,
    ) -> Result<Self, ExitError> {
        let (runtime, cluster) = (run.runtime()?, run.session()?.cluster());
        let probes = async {
            let mut denials = Vec::new();
            for entry in &phase.generators {
                denials.push(denial(cluster, entry).await);
            }
            (denials, round_trip(cluster).await)
        };
        let (denials, round_trip) = runtime.block_on(async {
            tokio::select! {
                results = probes => results,
                () = run.job.stop.stopped() => (vec![None; phase.generators.len()], None),
            }
        });
        let (mut allowed, mut skipped) = (Vec::new(), Vec::new());
        for (entry, denial) in phase.generators.iter().zip(denials) {
            match denial {
                Some(denial) => skipped.push(format!("skipped {}: {denial}", name(entry))),
                None => allowed.push(entry.clone()),
            }
        }
        live.warn_all(&skipped);
        let allowed_ratio = total_shares(&allowed) / total_shares(&phase.generators);
        let is_everything_denied = allowed_ratio == 0.0;
        if is_everything_denied {
            // One denied request gives the run a report, whose result is inconclusive.
            phase.generators.truncate(1);
            (phase.config.total, phase.warm_up) = (Some(1), None);
        } else {
            phase.config.pacing = phase.config.pacing.scaled(allowed_ratio);
            phase.generators = allowed;
        }
        Ok(Self {
            skipped,
            round_trip,
            is_everything_denied,
        })
    }

    pub(super) fn add_to(&self, report: &mut Report, run: &mut Run) {
        let skipped = self.skipped.iter().cloned();
        report
            .findings
            .extend(skipped.map(|message| Finding::warning(code::CHECK_SKIPPED, message)));
        report.metrics.extend(self.round_trip.map(|time| Metric {
            name: metric::ROUND_TRIP.to_string(),
            value: time.as_secs_f64(),
            unit: "seconds".to_owned(),
            ..Metric::default()
        }));
        if self.is_everything_denied {
            run.job.thresholds.clear();
        }
    }
}

fn name(entry: &WeightedGenerator) -> &str {
    let name = entry.name.as_deref().or(entry.config["name"].as_str());
    name.unwrap_or_default()
}

fn total_shares(entries: &[WeightedGenerator]) -> f64 {
    let paced = entries.iter().filter(|entry| !entry.only_holds_watches);
    paced.map(|entry| f64::from(entry.shares)).sum()
}

/// Some control planes, such as kcp, have no pods, so a missing resource counts as denied.
async fn denial(cluster: &Cluster, entry: &WeightedGenerator) -> Option<ApiFailure> {
    let request = harmless_request(entry)?;
    let failure = tokio::time::timeout(TIMEOUT, cluster.send(&request))
        .await
        .ok()?
        .err()?;
    (failure.is_denial() || failure.code == Code::NotFound).then_some(failure)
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

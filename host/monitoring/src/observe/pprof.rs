//! Saves the Go profiles of a component's replicas during the measured period.
//!
//! A CPU profile needs its length in advance, and an unfinished request returns nothing. The period is therefore recorded
//! in short segments, which `go tool pprof` merges. Other profiles are saved at the start and at the end.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context as _, anyhow, ensure};
use http_body_util::{BodyExt as _, Limited};
use kperf_cluster::{
    api::Cluster,
    observe::{
        ComponentSpec, EndpointClient, EndpointSpec, PlannedRestart, Replica, RestartStage, Source,
    },
};
use kperf_engine::StopSignal;
use kperf_process::{atomic_file, shutdown::Shutdown};
use kperf_report::Finding;
use kperf_results::names::code;
use parking_lot::Mutex;
use tokio::{
    task::JoinSet,
    time::{timeout, timeout_at},
};

/// The length of one CPU profile. It is also the time by which the last segment can delay the report.
const SEGMENT: Duration = Duration::from_secs(2);
const TIMEOUT: Duration = Duration::from_secs(15);
const MAX_REPLICAS: usize = 16;
const MAX_FILE_BYTES: usize = 8 << 20;
const MAX_SEGMENTS: usize = 150;
const MAX_CPU_BYTES: usize = 256 << 20;
/// controller-runtime serves its profiles at a port of their own, over plain HTTP and without authentication.
const PORT_NAME: &str = "pprof";
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

struct Profiler {
    client: EndpointClient,
    /// For the port [`PORT_NAME`].
    plain_client: EndpointClient,
    restart: Option<PlannedRestart>,
    directory: PathBuf,
    end: StopSignal,
    /// For each saved profile, the name of one replica, for the command that a finding suggests.
    saved: Mutex<BTreeMap<String, String>>,
    first_error: Mutex<Option<String>>,
}

/// Saves profiles in a subdirectory of `directory` until `end`.
pub(super) async fn record(
    cluster: Cluster,
    spec: Arc<ComponentSpec>,
    restart: Option<PlannedRestart>,
    directory: PathBuf,
    end: StopSignal,
    shutdown: Shutdown,
) -> Vec<Finding> {
    let endpoint = match &spec.source {
        Source::Endpoint(endpoint) if !endpoint.pprof.is_empty() => endpoint,
        _ => return Vec::new(),
    };
    let plain_endpoint = EndpointSpec {
        tls: None,
        service_account: None,
        ..(**endpoint).clone()
    };
    let profiler = Arc::new(Profiler {
        client: EndpointClient::new(&cluster, endpoint),
        plain_client: EndpointClient::new(&cluster, &plain_endpoint),
        restart,
        directory: directory.join(&spec.name),
        saved: Mutex::default(),
        first_error: Mutex::default(),
        end,
    });
    let recordings: JoinSet<()> = endpoint
        .pprof
        .iter()
        .map(|profile| Arc::clone(&profiler).record(profile.clone()))
        .collect();
    profiler.end.stopped().await;
    if shutdown
        .with_grace(2 * SEGMENT, recordings.join_all())
        .await
        .is_none()
    {
        profiler.add_error("the run was interrupted".to_owned());
    }
    profiler.findings(&spec.name)
}

impl Profiler {
    async fn record(self: Arc<Self>, profile: String) {
        if profile == "cpu" {
            return self.record_cpu().await;
        }
        self.save(&profile, &profile, "start").await;
        // The suggested command needs the file of the end, so the profile counts as saved only after that download.
        self.saved.lock().remove(&profile);
        self.end.stopped().await;
        self.save(&profile, &profile, "end").await;
    }

    async fn record_cpu(self: Arc<Self>) {
        let (start, resource) = (
            Instant::now(),
            format!("profile?seconds={}", SEGMENT.as_secs()),
        );
        let mut segments = Segments {
            files: Vec::new(),
            interval: SEGMENT,
        };
        loop {
            let offset = start.elapsed();
            segments.push(
                self.save("cpu", &resource, &format!("{:05}s", offset.as_secs()))
                    .await,
            );
            if timeout_at(
                (start + offset + segments.interval).into(),
                self.end.stopped(),
            )
            .await
            .is_ok()
            {
                return;
            }
        }
    }

    /// Returns the path and size of each replica's file.
    async fn save(
        self: &Arc<Self>,
        profile: &str,
        resource: &str,
        suffix: &str,
    ) -> Vec<(PathBuf, usize)> {
        let replicas = timeout(TIMEOUT, self.client.instances())
            .await
            .unwrap_or_else(|_| Err("timed out".to_owned()));
        let replicas = replicas
            .map_err(|error| self.add_error(error))
            .unwrap_or_default();
        if replicas.len() > MAX_REPLICAS {
            self.add_error(format!(
                "only the first {MAX_REPLICAS} replicas are profiled"
            ));
        }
        let stage = || self.restart.as_ref().map(PlannedRestart::stage);
        let precedes_restart_end = stage() < Some(RestartStage::Over);
        let mut downloads = JoinSet::new();
        for replica in replicas.into_iter().take(MAX_REPLICAS) {
            let name = replica
                .name
                .replace(|c: char| !c.is_ascii_alphanumeric(), "-");
            let path = self
                .directory
                .join(format!("{profile}-{name}-{suffix}.pb.gz"));
            let (profiler, resource) = (Arc::clone(self), format!("/debug/pprof/{resource}"));
            downloads.spawn(async move {
                let result = timeout(TIMEOUT, profiler.download(&replica, &resource, &path)).await;
                (name, path, result.context("timed out").flatten())
            });
        }
        let mut files = Vec::new();
        for (name, path, result) in downloads.join_all().await {
            match result {
                Ok(bytes) => {
                    self.saved.lock().insert(profile.to_owned(), name);
                    files.push((path, bytes));
                }
                // A planned restart has interrupted the download.
                Err(_) if precedes_restart_end && stage() > Some(RestartStage::Announced) => {}
                Err(error) => self.add_error(format!("{profile} of {name}: {error:#}")),
            }
        }
        files
    }

    async fn download(
        &self,
        replica: &Replica,
        resource: &str,
        path: &Path,
    ) -> anyhow::Result<usize> {
        let response = match replica.at_other_port(PORT_NAME) {
            Some(replica) => self.plain_client.get(&replica, resource).await,
            None => self.client.get(replica, resource).await,
        };
        let response = response.map_err(|failure| match failure.status {
            404 => anyhow!("{failure}; if a pod serves its profiles at another port, name that container port `{PORT_NAME}`"),
            _ => anyhow!(failure),
        })?;
        let body = Limited::new(response.into_body(), MAX_FILE_BYTES)
            .collect()
            .await;
        let body = body.map_err(|error| anyhow!(error))?.to_bytes();
        ensure!(
            body.starts_with(&GZIP_MAGIC),
            "the response is not a Go profile"
        );
        // A sync of the file would delay the scrapes, which share this thread.
        atomic_file::create_parent_dirs(path)
            .and_then(|()| std::fs::write(path, &body))
            .with_context(|| format!("cannot write {}", path.display()))?;
        Ok(body.len())
    }

    fn add_error(&self, error: String) {
        self.first_error.lock().get_or_insert(error);
    }

    fn findings(&self, component: &str) -> Vec<Finding> {
        let directory = self.directory.to_string_lossy();
        let directory = kperf_text::shell_quote(&directory);
        let saved = self.saved.lock().clone().into_iter().map(|(profile, replica)| {
            let prefix = format!("{directory}/{profile}");
            let arguments = match &*profile {
                "cpu" => format!("{prefix}-*.pb.gz"),
                "heap" | "goroutine" => format!("{prefix}-*-end.pb.gz"),
                // The other profiles count from the start of the process.
                _ => format!("-base {prefix}-{replica}-start.pb.gz {prefix}-{replica}-end.pb.gz"),
            };
            let message = format!("component {component}: view the {profile} profile with `go tool pprof {arguments}`");
            Finding::info(code::OBSERVE_PROFILE, message)
        });
        let failure = self.first_error.lock().take().map(|error| {
            Finding::warning(
                code::OBSERVE_MISSING_PROFILE,
                format!("component {component}: profiles are missing: {error}"),
            )
        });
        saved.chain(failure).collect()
    }
}

/// The segments of the CPU profile. Above the limits, they become an evenly spaced sample of the period.
struct Segments {
    /// For each segment, the path and the size in bytes of each replica's file.
    files: Vec<Vec<(PathBuf, usize)>>,
    /// The time between the starts of two segments.
    interval: Duration,
}

impl Segments {
    fn total_bytes(&self) -> usize {
        self.files.iter().flatten().map(|(_, bytes)| bytes).sum()
    }

    fn push(&mut self, files: Vec<(PathBuf, usize)>) {
        self.files.push(files);
        while self.files.len() > MAX_SEGMENTS || self.total_bytes() > MAX_CPU_BYTES {
            // Delete every second segment, and record half as often from now on.
            for (path, _) in self.files.iter().skip(1).step_by(2).flatten() {
                std::fs::remove_file(path).ok();
            }
            self.files = self.files.drain(..).step_by(2).collect();
            self.interval *= 2;
        }
    }
}

#[cfg(test)]
mod tests;

//! Stores an output in an existing ConfigMap, so that a Job's report outlives its pod.
//!
//! A pod's log is no place for a report: it merges standard output with standard error, is rotated, and may lack what was
//! written just before the exit. Requests always use the pod's service account and namespace, whatever the run's target.

use std::{fmt, io::Write as _, sync::Arc, thread};

use anyhow::anyhow;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use flate2::{Compression, write::GzEncoder};
use kperf_cluster::{
    TargetSource,
    api::{Cluster, PatchType, retry_idempotent},
};
use kperf_engine::{StopSignal, warning_header::SharedWarnings};
use kperf_process::blocking_runtime::BlockingRuntime;
use kperf_runtime::{Failure, OpenFile, failure};
use serde_json::{Value, json};

use super::write_policy::WritePolicy;

/// The API server's limit on the total size of a ConfigMap's values.
const MAX_BYTES: usize = 1 << 20;

/// A key of a ConfigMap's `binaryData`, written as `configmap://NAME/KEY.gz`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigMapKey {
    pub name: String,
    pub key: String,
}

impl ConfigMapKey {
    /// Parses `NAME/KEY.gz`. The API server validates the details.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (name, key) = text.split_once('/')?;
        let is_valid = |part: &str| {
            let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
            part.starts_with(|c: char| c.is_ascii_alphanumeric()) && part.chars().all(is_allowed)
        };
        (is_valid(name) && is_valid(key) && key.ends_with(".gz")).then(|| Self {
            name: name.to_owned(),
            key: key.to_owned(),
        })
    }

    /// Removes the output of an earlier run, which could be mistaken for the output of a run that is killed. This also
    /// checks that the ConfigMap can be patched.
    pub fn clear(&self, warnings: &SharedWarnings) -> Result<(), Failure> {
        self.patch(&json!({"binaryData": {&self.key: null}}), warnings)
    }

    fn patch(&self, patch: &Value, warnings: &SharedWarnings) -> Result<(), Failure> {
        let send = async || -> anyhow::Result<()> {
            let resolved = kperf_cluster::resolve(&TargetSource::InCluster).await;
            let mut resolved =
                resolved.map_err(|error| match std::env::var_os("KUBERNETES_SERVICE_HOST") {
                    Some(_) => error.into(),
                    None => anyhow!("this process is not running in a pod"),
                })?;
            resolved.target.warnings = warnings.clone();
            let cluster = Cluster::new(&resolved.target)?;
            let (namespace, name) = (&resolved.namespace, &self.name);
            retry_idempotent(&StopSignal::new(), || async {
                let config_maps = cluster.resolve_kind("v1", "ConfigMap").await?;
                let patch = patch.to_string();
                cluster
                    .patch(&config_maps, namespace, name, "", PatchType::Merge, patch)
                    .await
            })
            .await?;
            Ok(())
        };
        // Files are written by synchronous calls from within the exporters' runtime, and runtimes cannot be nested.
        let joined = thread::scope(|scope| {
            let request = scope.spawn(|| BlockingRuntime::new()?.block_on(send()));
            request.join()
        });
        joined
            .unwrap_or_else(|_| Err(anyhow!("the thread panicked")))
            .map_err(|error| self.write_failure(&error))
    }

    fn write_failure(&self, reason: &dyn fmt::Display) -> Failure {
        failure("io", format!("cannot write {self}: {reason:#}"))
    }
}

impl fmt::Display for ConfigMapKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "configmap://{}/{}", self.name, self.key)
    }
}

/// An output that is compressed in memory, and stored by a single request in `finish`.
pub(super) struct ConfigMapFile {
    destination: ConfigMapKey,
    encoder: GzEncoder<Vec<u8>>,
    policy: Arc<WritePolicy>,
    warnings: SharedWarnings,
}

impl ConfigMapFile {
    pub(super) fn new(
        destination: &ConfigMapKey,
        policy: &Arc<WritePolicy>,
        warnings: &SharedWarnings,
    ) -> Self {
        Self {
            destination: destination.clone(),
            encoder: GzEncoder::new(Vec::new(), Compression::default()),
            policy: Arc::clone(policy),
            warnings: warnings.clone(),
        }
    }

    fn check_size(&self) -> Result<(), Failure> {
        if self.encoder.get_ref().len() <= MAX_BYTES {
            return Ok(());
        }
        Err(self.destination.write_failure(
            &"the compressed output exceeds the limit of 1 MiB for a ConfigMap; write it to a file on a volume instead",
        ))
    }
}

impl OpenFile for ConfigMapFile {
    fn write(&mut self, chunk: &[u8]) -> Result<(), Failure> {
        self.policy.consume(chunk)?;
        self.check_size()?;
        self.encoder
            .write_all(chunk)
            .map_err(|error| self.destination.write_failure(&error))
    }

    fn finish(mut self: Box<Self>) -> Result<(), Failure> {
        self.encoder
            .try_finish()
            .map_err(|error| self.destination.write_failure(&error))?;
        self.check_size()?;
        let value = STANDARD.encode(self.encoder.get_ref());
        let patch = json!({"binaryData": {&self.destination.key: value}});
        self.destination.patch(&patch, &self.warnings)
    }
}

#[cfg(test)]
mod tests {
    use std::hash::{BuildHasher as _, RandomState};

    use super::*;

    #[test]
    fn requires_name_and_key_of_compressed_file() {
        let parsed = ConfigMapKey::parse("results/report.json.gz").unwrap();
        assert_eq!(parsed.to_string(), "configmap://results/report.json.gz");
        for text in [
            "results",
            "results/",
            "results/a.json",
            "/a.gz",
            "../a.gz",
            "ns/results/a.gz",
        ] {
            assert_eq!(ConfigMapKey::parse(text), None, "{text}");
        }
    }

    #[test]
    fn rejects_output_that_is_too_large_after_compression() {
        let destination = ConfigMapKey::parse("results/a.gz").unwrap();
        let mut file = Box::new(ConfigMapFile::new(
            &destination,
            &Arc::default(),
            &SharedWarnings::default(),
        ));
        for _ in 0..2 {
            file.write(&vec![b' '; MAX_BYTES + 1]).unwrap();
        }
        let hasher = RandomState::new();
        let incompressible: Vec<u8> = (0..MAX_BYTES / 8)
            .flat_map(|index| hasher.hash_one(index).to_le_bytes())
            .collect();
        file.write(&incompressible).unwrap();
        let message = file.finish().unwrap_err().message;
        assert!(message.contains("exceeds the limit of 1 MiB"), "{message}");
    }
}

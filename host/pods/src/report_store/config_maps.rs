//! A store backed by ConfigMaps, which are created before the pods. The pods' service account may get and patch them by
//! name, but may not create, list or delete ConfigMaps.
//!
//! | ConfigMap | holds |
//! | --- | --- |
//! | `STORE.report-N` | the latest status of pod N (key `mail`), and the first part of its report (key `gz`) |
//! | `STORE.report-N.P` | the remaining parts of its report |
//! | `STORE.start` | the start time that the runners agreed on, and the launcher's latest command |
//! | `STORE.queue-N` | the messages of runner N that the launcher has not acknowledged, by number |
//!
//! Store names contain no dot, so the ConfigMaps of two stores never have the same name.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use kperf_cluster::api::{
    ApiFailure, Cluster, Code, PatchType, Resource,
    chunked_payload::{self, ChunkedPayload},
    retry_idempotent, try_once,
};
use kperf_engine::StopSignal;
use serde_json::{Value, json};

use super::{ProposalOutcome, StoreError, to_json};
use crate::status_messages::{AgreedStart, Command, StatusMessage};

/// Label with the state from a pod's latest status; set on the pod's first ConfigMap.
pub(crate) const STATE_LABEL: &str = "kperf-host.io/state";

/// The clocks are only compared if the response arrives within this time; otherwise the offset would be too inaccurate.
const CLOCK_CHECK_TIMEOUT: Duration = Duration::from_secs(2);

const WATCH_RETRY_DELAY: Duration = Duration::from_secs(2);

/// Name of the ConfigMap for one part of a pod's report.
pub(crate) fn report_config_map_name(store: &str, pod_index: u32, part: usize) -> String {
    match part {
        0 => format!("{store}.report-{pod_index}"),
        part => format!("{store}.report-{pod_index}.{part}"),
    }
}

/// Returns the index of the pod whose first ConfigMap has this name; `None` for other names.
pub(crate) fn parse_pod_index(store: &str, name: &str) -> Option<u32> {
    let rest = name.strip_prefix(store)?;
    rest.strip_prefix(".report-")?.parse().ok()
}

pub(crate) fn queue_config_map_name(store: &str, runner: u32) -> String {
    format!("{store}.queue-{runner}")
}

pub(crate) fn start_config_map_name(store: &str) -> String {
    format!("{store}.start")
}

#[derive(Clone, Debug)]
pub struct ClusterStore {
    cluster: Cluster,
    namespace: String,
    group: String,
    stop: StopSignal,
}

impl ClusterStore {
    /// Creates a store. After `stop`, failed requests are not retried.
    pub fn new(cluster: Cluster, namespace: &str, group: &str, stop: StopSignal) -> Self {
        Self {
            cluster,
            namespace: namespace.to_owned(),
            group: group.to_owned(),
            stop,
        }
    }

    pub(super) async fn clock_ahead_ms(&self) -> Option<i64> {
        match try_once(CLOCK_CHECK_TIMEOUT, self.cluster.clock_skew_ms()).await {
            Ok(offset) => offset.flatten(),
            Err(failure) => {
                tracing::debug!("cannot read the API server's clock: {failure}");
                None
            }
        }
    }

    async fn kind(&self, api_version: &str, kind: &str) -> Result<Arc<Resource>, ApiFailure> {
        retry_idempotent(&self.stop, || self.cluster.resolve_kind(api_version, kind)).await
    }

    async fn get_object(
        &self,
        api_version: &str,
        kind: &str,
        name: &str,
    ) -> Result<Value, StoreError> {
        let read = async {
            let resource = self.kind(api_version, kind).await?;
            retry_idempotent(&self.stop, || {
                self.cluster.get(&resource, &self.namespace, name)
            })
            .await
        };
        read.await
            .map_err(StoreError::api(format!("cannot read {kind} {name}")))
    }

    async fn get(&self, name: &str) -> Result<Value, StoreError> {
        self.get_object("v1", "ConfigMap", name).await
    }

    async fn patch(&self, name: &str, patch: &Value) -> Result<Value, StoreError> {
        let write_error = || StoreError::api(format!("cannot write ConfigMap {name}"));
        let config_maps = self.kind("v1", "ConfigMap").await.map_err(write_error())?;
        let (cluster, namespace) = (&self.cluster, &self.namespace);
        let patched = retry_idempotent(&self.stop, || {
            let patch = patch.to_string();
            cluster.patch(&config_maps, namespace, name, "", PatchType::Merge, patch)
        });
        patched.await.map_err(write_error())
    }

    pub(super) async fn post_status(
        &self,
        runner: u32,
        status: &StatusMessage,
        first_part: Option<&[u8]>,
    ) -> Result<(), StoreError> {
        let name = report_config_map_name(&self.group, runner, 0);
        let mut patch = json!({
            "metadata": {"labels": {STATE_LABEL: status.state.as_str()}},
            "data": {"mail": to_json(status)},
        });
        if let Some(part) = first_part {
            patch["binaryData"] = json!({"gz": STANDARD.encode(part)});
        }
        self.patch(&name, &patch).await.map(drop)
    }

    pub(super) async fn read_status(
        &self,
        runner: u32,
    ) -> Result<Option<StatusMessage>, StoreError> {
        let name = report_config_map_name(&self.group, runner, 0);
        parse_json_value(&name, &self.get(&name).await?["data"]["mail"])
    }

    /// Reads a status, with the part of the report from the same ConfigMap, if there is one.
    pub(super) async fn read_status_and_first_part(
        &self,
        runner: u32,
    ) -> Result<Option<(StatusMessage, Option<Vec<u8>>)>, StoreError> {
        let name = report_config_map_name(&self.group, runner, 0);
        let object = self.get(&name).await?;
        let Some(status) = parse_json_value(&name, &object["data"]["mail"])? else {
            return Ok(None);
        };
        let part = match &object["binaryData"]["gz"] {
            Value::Null => None,
            _ => Some(decode_part(&name, &object)?),
        };
        Ok(Some((status, part)))
    }

    pub(crate) async fn read_start(&self) -> Result<Option<AgreedStart>, StoreError> {
        let name = start_config_map_name(&self.group);
        parse_json_value(&name, &self.get(&name).await?["data"]["start"])
    }

    pub(super) async fn propose_start(
        &self,
        start: &AgreedStart,
        timeout: Duration,
    ) -> Result<ProposalOutcome, StoreError> {
        let name = start_config_map_name(&self.group);
        let (cluster, namespace) = (&self.cluster, &self.namespace);
        let proposal = async {
            let config_maps = cluster.resolve_kind("v1", "ConfigMap").await?;
            let object = cluster.get(&config_maps, namespace, &name).await?;
            if !object["data"]["start"].is_null() {
                return Ok(ProposalOutcome::Conflict);
            }
            // The patch includes the resourceVersion, so it fails if another runner has already written a start time.
            let patch = json!({
                "metadata": {"resourceVersion": object["metadata"]["resourceVersion"]},
                "data": {"start": to_json(start)},
            });
            let patch = patch.to_string();
            let patched =
                cluster.patch(&config_maps, namespace, &name, "", PatchType::Merge, patch);
            match patched.await {
                Ok(_) => Ok(ProposalOutcome::Accepted),
                Err(failure) if failure.code == Code::Conflict => Ok(ProposalOutcome::Conflict),
                Err(failure) => Err(failure),
            }
        };
        match try_once(timeout, proposal).await {
            Ok(outcome) => Ok(outcome.unwrap_or(ProposalOutcome::Unconfirmed)),
            Err(failure) => Err(StoreError::api(format!("cannot write ConfigMap {name}"))(
                failure,
            )),
        }
    }

    pub(super) async fn send_command(&self, command: Command) -> Result<(), StoreError> {
        let patch = json!({"data": {"command": to_json(&command)}});
        self.patch(&start_config_map_name(&self.group), &patch)
            .await
            .map(drop)
    }

    /// Stores the launcher's own results next to the start time.
    pub async fn write_launcher_results(&self, bytes: &[u8]) -> Result<(), StoreError> {
        let name = start_config_map_name(&self.group);
        let payload = ChunkedPayload::pack(bytes);
        let [part] = payload.parts.as_slice() else {
            return Err(StoreError::new(
                format!("cannot write ConfigMap {name}"),
                "the results are too large",
            ));
        };
        let patch = json!({
            "data": {"results": to_json(&(payload.length, &payload.sha256))},
            "binaryData": {"gz": STANDARD.encode(part)},
        });
        self.patch(&name, &patch).await.map(drop)
    }

    pub async fn read_launcher_results(&self) -> Result<Option<Vec<u8>>, StoreError> {
        let name = start_config_map_name(&self.group);
        let object = self.get(&name).await?;
        let Some((length, sha256)) =
            parse_json_value::<(u64, String)>(&name, &object["data"]["results"])?
        else {
            return Ok(None);
        };
        chunked_payload::unpack(&decode_part(&name, &object)?, length, &sha256)
            .map(Some)
            .map_err(|error| StoreError::for_entry(format!("cannot read ConfigMap {name}"), error))
    }

    /// Returns when the watch ends.
    pub(super) async fn watch_commands(&self, on_command: &(dyn Fn(Command) + Sync)) {
        let name = start_config_map_name(&self.group);
        let path = format!("/api/v1/namespaces/{}/configmaps", self.namespace);
        let on_change = |object: &Value| {
            if let Ok(Some(command)) = parse_json_value(&name, &object["data"]["command"]) {
                on_command(command);
            }
        };
        if let Err(error) = self.cluster.watch_object(&path, &name, &on_change).await {
            tracing::warn!("cannot watch ConfigMap {name}: {error}");
            tokio::time::sleep(WATCH_RETRY_DELAY).await;
        }
    }

    pub(super) async fn enqueue(
        &self,
        runner: u32,
        number: u64,
        message: &[u8],
    ) -> Result<usize, StoreError> {
        let name = queue_config_map_name(&self.group, runner);
        let patch = json!({"binaryData": {number.to_string(): STANDARD.encode(message)}});
        let queue = self.patch(&name, &patch).await?;
        Ok(queue["binaryData"]
            .as_object()
            .map_or(0, serde_json::Map::len))
    }

    /// Needs one request, because the response to a patch contains the object.
    pub(super) async fn read_queue(
        &self,
        runner: u32,
        acknowledged: &[u64],
    ) -> Result<BTreeMap<u64, Vec<u8>>, StoreError> {
        let name = queue_config_map_name(&self.group, runner);
        let removals: Value = acknowledged
            .iter()
            .map(|number| (number.to_string(), Value::Null))
            .collect();
        let object = match acknowledged {
            [] => self.get(&name).await?,
            _ => self.patch(&name, &json!({"binaryData": removals})).await?,
        };
        let messages = object["binaryData"].as_object().into_iter().flatten();
        Ok(messages
            .filter_map(|(key, text)| {
                Some((key.parse().ok()?, STANDARD.decode(text.as_str()?).ok()?))
            })
            .collect())
    }

    pub(super) async fn dead_runners(&self) -> Result<BTreeSet<u32>, StoreError> {
        let job = self.get_object("batch/v1", "Job", &self.group).await?;
        Ok(parse_job_indexes(
            job["status"]["failedIndexes"].as_str().unwrap_or_default(),
        ))
    }

    pub(super) async fn deliver(
        &self,
        runner: u32,
        status: &StatusMessage,
        parts: &[Vec<u8>],
    ) -> Result<(), StoreError> {
        // Write the first part last, together with the status, so that all other parts exist when readers see the
        // status.
        for (part, bytes) in parts.iter().enumerate().skip(1) {
            let name = report_config_map_name(&self.group, runner, part);
            let patch = json!({"binaryData": {"gz": STANDARD.encode(bytes)}});
            self.patch(&name, &patch).await?;
        }
        self.post_status(runner, status, parts.first().map(Vec::as_slice))
            .await
    }

    /// Reads and concatenates all parts. The first part can be passed in if it has already been read.
    pub(super) async fn read_parts(
        &self,
        runner: u32,
        parts: u32,
        first_part: Option<Vec<u8>>,
    ) -> Result<Vec<u8>, StoreError> {
        let parts_read = usize::from(first_part.is_some());
        let mut packed = first_part.unwrap_or_default();
        for number in parts_read..parts as usize {
            let name = report_config_map_name(&self.group, runner, number);
            packed.extend(decode_part(&name, &self.get(&name).await?)?);
        }
        Ok(packed)
    }
}

/// Parses a list of indexes from the status of a Job, such as `0,2-4`.
pub(crate) fn parse_job_indexes(text: &str) -> BTreeSet<u32> {
    text.split(',')
        .filter_map(|part| {
            let (first, last) = part.split_once('-').unwrap_or((part, part));
            let first: u32 = first.trim().parse().ok()?;
            let last: u32 = last.trim().parse().ok()?;
            // A Job with a per-index backoff limit has at most 100 000 indexes.
            Some(first..=last.min(first.saturating_add(100_000)))
        })
        .flatten()
        .collect()
}

fn decode_part(name: &str, object: &Value) -> Result<Vec<u8>, StoreError> {
    let text = object["binaryData"]["gz"].as_str().unwrap_or_default();
    STANDARD
        .decode(text)
        .map_err(|error| StoreError::for_entry(format!("cannot read ConfigMap {name}"), error))
}

fn parse_json_value<T: serde::de::DeserializeOwned>(
    name: &str,
    value: &Value,
) -> Result<Option<T>, StoreError> {
    value
        .as_str()
        .map(serde_json::from_str)
        .transpose()
        .map_err(|error| StoreError::for_entry(format!("cannot read ConfigMap {name}"), error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_job_index_ranges() {
        assert_eq!(parse_job_indexes("0,2-4,7"), [0, 2, 3, 4, 7].into());
        assert_eq!(parse_job_indexes(""), [].into());
        assert_eq!(parse_job_indexes("x,5"), [5].into());
    }

    #[test]
    fn parses_pod_index_from_config_map_name() {
        assert_eq!(
            parse_pod_index("g", &report_config_map_name("g", 12, 0)),
            Some(12)
        );
        assert_eq!(
            parse_pod_index("g", &report_config_map_name("g", 12, 1)),
            None
        );
        assert_eq!(parse_pod_index("g", &start_config_map_name("g")), None);
    }
}

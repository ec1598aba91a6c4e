//! The file `group.json`, which each runner of a group receives.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use kperf_cluster::access::{authorization_gate::Access, grant::Grant, load_objects::Containers};
use kperf_splitmix::{GOLDEN_GAMMA, mix64};
use serde::{Deserialize, Serialize};

use super::engine_settings::EngineSettings;

/// Name and version of the file's format. Runners accept only this version. `rg` also reads the plans of version 3, which
/// groups have left in clusters, so later fields have defaults.
pub(crate) const SCHEMA: &str = "kperf-host/runner-group/v4";
/// Twice the default of `--max-outage`, because heartbeats pass through the API server under test.
const STANDBY_TIMEOUT_MS: u64 = 10 * 60 * 1000;

/// Everything that runners, and readers of their results, need to know in addition to the profile.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    pub(crate) schema: String,
    pub name: String,
    pub run: String,
    pub count: u32,
    /// Base seed, from which each runner derives its own.
    pub seed: u64,
    pub description: String,
    /// Thresholds for the merged result, as written by the user.
    pub thresholds: Vec<String>,
    /// Thresholds whose results the runners measure for the columns of a table. They are never evaluated.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub measured: Vec<String>,
    /// Labels of the merged report.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub labels: Vec<(String, String)>,
    /// Additional facts of the merged report, such as the values of variables.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub environment: Vec<(String, String)>,
    /// Warnings about the input, which become findings of the merged report.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub input_warnings: Vec<String>,
    /// The runners together send this multiple of the profile's load. With `None`, each runner sends the whole load.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub total_load: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub engine: Option<EngineSettings>,
    /// Whether the runners send their intervals to the launcher during the load.
    #[serde(default)]
    pub streams_intervals: bool,
    /// The run's thresholds, if any of them can abort the load.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub abort_thresholds: Vec<String>,
    /// The name of each phase in the launcher's report, to which thresholds refer, if the profile has another name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub phase_names: BTreeMap<String, String>,
    /// Whether the runners wait for [`Command::Start`](crate::Command::Start) once they are all ready.
    #[serde(default)]
    pub is_on_standby: bool,
    /// How long runners on standby wait for the next [`Command::Heartbeat`](crate::Command::Heartbeat), in milliseconds.
    /// `None` if the launcher sends none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standby_timeout_ms: Option<u64>,
    /// Whether reports include raw per-request data.
    pub raw_data: bool,
    /// Maximum number of parts of a runner's report.
    pub report_parts: u32,
    /// How long runners that are ready wait for the others, in milliseconds.
    pub ready_timeout_ms: u64,
    /// The requests that plugins may send to the API server. Each runner checks every request against this.
    pub access: Access,
    /// The value of `$run`: the run that applied the set-up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner_run: Option<String>,
    /// The value of `$namespace`. The launcher has created the namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// The namespaces and CRDs that the launcher has created, and deletes with their objects.
    #[serde(default, skip_serializing_if = "Containers::is_empty")]
    pub containers: Containers,
    pub(crate) profile_sha256: String,
    /// Plugin components that are not built in, and data files.
    pub components: Vec<PackedComponent>,
    /// The files that generators read: maps each path, as written in the profile, to a file of `components`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub data_files: BTreeMap<String, String>,
    /// The scope of the runners' RBAC permissions for the load. These permissions are deleted with the group.
    #[serde(default)]
    #[serde(rename = "reach")]
    pub(crate) permission_scope: PermissionScope,
    /// False for a stored group whose files are in ConfigMaps. Deleting such a group needs no permission for Secrets.
    #[serde(default)]
    pub(crate) has_secrets: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PermissionScope {
    pub(crate) namespaces: BTreeSet<String>,
    /// Whether the permissions are cluster-wide.
    #[serde(rename = "everywhere")]
    pub(crate) cluster_wide: bool,
}

impl PermissionScope {
    pub(crate) fn from_grants(grants: &[Grant]) -> Self {
        let namespaces = grants.iter().filter_map(Grant::namespace);
        Self {
            namespaces: namespaces.map(str::to_owned).collect(),
            cluster_wide: grants.iter().any(|grant| grant.namespace().is_none()),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PackedComponent {
    /// The file name used in the profile.
    pub file: String,
    /// SHA-256 of the component in lower-case hexadecimal.
    pub sha256: String,
    pub bytes: u64,
    /// Number of files into which the component was split.
    pub parts: u32,
}

impl Plan {
    pub fn new(name: impl Into<String>, run: impl Into<String>, count: u32, seed: u64) -> Self {
        Self {
            schema: SCHEMA.to_owned(),
            name: name.into(),
            run: run.into(),
            count,
            seed,
            description: String::new(),
            thresholds: Vec::new(),
            measured: Vec::new(),
            labels: Vec::new(),
            environment: Vec::new(),
            input_warnings: Vec::new(),
            total_load: None,
            engine: None,
            streams_intervals: false,
            abort_thresholds: Vec::new(),
            phase_names: BTreeMap::new(),
            is_on_standby: false,
            standby_timeout_ms: None,
            raw_data: false,
            report_parts: 1,
            access: Access::default(),
            ready_timeout_ms: 60_000,
            owner_run: None,
            namespace: None,
            containers: Containers::default(),
            profile_sha256: String::new(),
            components: Vec::new(),
            data_files: BTreeMap::new(),
            permission_scope: PermissionScope::default(),
            has_secrets: false,
        }
    }

    pub fn put_on_standby(&mut self) {
        self.is_on_standby = true;
        self.standby_timeout_ms = Some(STANDBY_TIMEOUT_MS);
    }

    pub fn standby_timeout(&self) -> Option<Duration> {
        self.standby_timeout_ms.map(Duration::from_millis)
    }

    /// Returns whether the runners watch for commands of the launcher.
    pub fn accepts_commands(&self) -> bool {
        self.is_on_standby || !self.abort_thresholds.is_empty()
    }

    pub fn to_json(&self) -> String {
        // This cannot fail, because all fields are strings, numbers or lists.
        serde_json::to_string_pretty(self).unwrap_or_default()
    }

    pub fn ready_timeout(&self) -> Duration {
        Duration::from_millis(self.ready_timeout_ms)
    }

    /// Returns the seed of one runner. It is unique per runner, reproducible, and below 2^53.
    pub fn runner_seed(&self, runner: u32) -> u64 {
        // One step of SplitMix64, so that neighbouring runners have unrelated seeds.
        let offset = u64::from(runner).wrapping_mul(GOLDEN_GAMMA);
        mix64(self.seed.wrapping_add(offset)) & ((1 << 53) - 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runner_seeds_are_unique_and_deterministic() {
        let plan = Plan::new("g", "r", 1000, 7);
        let mut seeds: Vec<u64> = (0..1000).map(|runner| plan.runner_seed(runner)).collect();
        assert_eq!(plan.runner_seed(3), seeds[3]);
        assert_eq!(seeds[3], 6_826_321_073_220_098);
        assert!(seeds.iter().all(|seed| *seed < 1 << 53));
        seeds.sort_unstable();
        seeds.dedup();
        assert_eq!(seeds.len(), 1000);
    }
}

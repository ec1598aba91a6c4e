//! Where the runners of a benchmark's load run.

use std::sync::Arc;

use kperf_cluster::api::Cluster;
use kperf_engine::StopSignal;
use kperf_pods::runner_group::{FlowControl, check_permissions};
use kperf_process::exit_code::ExitError;

use super::{
    Group, GroupOptions, LocalTarget, ResourceOverrides, RunningGroup, start_in_cluster,
    start_locally,
};

#[derive(Clone)]
pub enum Placement {
    /// Local processes.
    Local(Arc<LocalTarget>),
    /// Pods in the target cluster.
    Cluster {
        /// Must contain `kperf-host`.
        image: String,
        /// The APF settings for the runners' requests.
        flow: FlowControl,
        /// Required node labels, each with its allowed values.
        affinity: Vec<(String, Vec<String>)>,
        resources: ResourceOverrides,
        /// The namespace for the group's objects. Created if it is missing.
        namespace: String,
    },
}

impl Placement {
    pub fn options(&self) -> GroupOptions {
        match self {
            Self::Local(_) => GroupOptions::default(),
            Self::Cluster {
                image,
                flow,
                affinity,
                resources,
                ..
            } => GroupOptions {
                image: Some(image.clone()),
                flow: flow.clone(),
                affinity: affinity.clone(),
                resources: resources.clone(),
                // The default of `--runner-verbosity`.
                verbosity: 2,
                ..GroupOptions::default()
            },
        }
    }

    /// Returns whether the runners target a simulator that was started for them.
    pub fn is_simulator(&self) -> bool {
        matches!(self, Self::Local(target) if target.is_simulator())
    }

    /// The value that appears in reports.
    pub fn as_str(&self) -> &'static str {
        match self {
            Self::Local(_) => "local",
            Self::Cluster { .. } => "cluster",
        }
    }

    /// Starts the group. On failure, its objects are deleted, and the error names any leftover objects.
    pub async fn start(
        &self,
        group: &Group,
        cluster: &Cluster,
        stop: &StopSignal,
    ) -> Result<RunningGroup, ExitError> {
        let namespace = match self {
            Self::Local(target) => return start_locally(group, target),
            Self::Cluster { namespace, .. } => namespace,
        };
        let is_cluster_wide = group.grants.iter().any(|grant| grant.namespace().is_none());
        check_permissions(cluster, namespace, is_cluster_wide).await?;
        start_in_cluster(group, cluster, namespace, stop).await
    }
}

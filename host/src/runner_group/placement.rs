//! Where the runners of a benchmark's load run.

use std::sync::Arc;

use kperf_cluster::api::Cluster;
use kperf_load::Stop;
use kperf_pods::group::{FlowControl, check_rights};

use super::{Group, GroupOptions, LocalTarget, Running, start_in_cluster, start_locally};
use crate::process::exit::Failed;

#[derive(Clone)]
pub enum Placement {
    /// As processes of this machine.
    Locally(Arc<LocalTarget>),
    /// As pods of the cluster under load.
    Cluster {
        /// Must contain `kperf-host`.
        image: String,
        /// Priority of the runners' requests.
        flow: FlowControl,
        /// Labels of nodes, each with its allowed values.
        affinity: Vec<(String, Vec<String>)>,
        /// For the objects of the group; created if need be.
        namespace: String,
    },
}

impl Placement {
    pub fn options(&self) -> GroupOptions {
        match self {
            Self::Locally(_) => GroupOptions::default(),
            Self::Cluster {
                image,
                flow,
                affinity,
                ..
            } => GroupOptions {
                image: Some(image.clone()),
                flow: flow.clone(),
                affinity: affinity.clone(),
                // The default of `--runner-verbosity`.
                verbosity: 2,
                ..GroupOptions::default()
            },
        }
    }

    /// True if the runners load a simulator that was started for them.
    pub fn is_simulator(&self) -> bool {
        matches!(self, Self::Locally(target) if target.is_simulator())
    }

    /// For reports.
    pub fn as_str(&self) -> &'static str {
        match self {
            Self::Locally(_) => "local",
            Self::Cluster { .. } => "cluster",
        }
    }

    /// If the group cannot be started, its objects are deleted; the error names those that are left.
    pub async fn start(
        &self,
        group: &Group,
        cluster: &Cluster,
        stop: &Stop,
    ) -> Result<Running, Failed> {
        let namespace = match self {
            Self::Locally(target) => return start_locally(group, target),
            Self::Cluster { namespace, .. } => namespace,
        };
        let everywhere = group.grants.iter().any(|grant| grant.namespace().is_none());
        check_rights(cluster, namespace, everywhere).await?;
        start_in_cluster(group, cluster, namespace, stop).await
    }
}

//! Files and servers of other tools behave as they do with the original tool.

pub(crate) mod http_mock;
mod kube_burner_paths;
mod kubevirt_operations;
mod prometheus_versions;
mod prometheus_warnings;
mod pushgateway_grouping;
mod retries;
mod wait_controlled_pods;

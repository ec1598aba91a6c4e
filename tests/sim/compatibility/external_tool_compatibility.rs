//! Files and servers of other tools behave as they do with the original tool.

mod exec_plugin_prompt;
pub(crate) mod http_mock;
mod kube_burner_global_hooks;
mod kube_burner_paths;
mod kubevirt_operations;
mod perfscale;
mod prometheus_versions;
mod prometheus_warnings;
mod pushgateway_grouping;
mod retries;
mod secret_line_breaks;
mod wait_controlled_pods;

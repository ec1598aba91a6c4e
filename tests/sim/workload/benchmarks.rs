//! Benchmarks against the simulator: their measurements, their permissions, and cleanup however they end.

mod capacity_search;
mod clocks;
mod clusterloader2;
mod environment_facts;
mod file_access;
mod incident_fork;
mod incident_impact;
mod incident_keys;
mod kperf_scenarios;
mod kube_burner;
mod kubevirt_density;
mod operator_benchmark;
mod operator_conditions;
mod operator_diagnostics;
mod operator_experiments;
mod operator_flow_files;
mod operator_flows;
mod operator_idle;
mod operator_overload;
mod pod_startup;
mod tenant_isolation;
mod termination;
mod third_party_plugins;
mod warmup;
mod webhook_listener;

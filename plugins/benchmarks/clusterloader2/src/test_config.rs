//! The supported subset of the ClusterLoader2 test config format. This module does not access the cluster.

pub mod decode;
pub mod file_loader;
pub mod model;
pub mod object_templates;
pub mod reconcile_replicas;
pub mod resolved;
pub mod tuning_sets;

#[cfg(test)]
mod tests;

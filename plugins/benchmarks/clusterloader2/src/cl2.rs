//! The supported subset of the ClusterLoader2 test config format. This module does not access the cluster.

pub mod config_files;
pub mod decode;
pub mod loaded_test;
pub mod model;
pub mod object_templates;
pub mod reconcile;
pub mod tuning_sets;

//! The supported subset of the ClusterLoader2 test config format. This module does not access the cluster.

pub mod decode;
pub mod model;
pub mod objects;
pub mod reconcile;
pub mod source;
pub mod test;
pub mod tuning;

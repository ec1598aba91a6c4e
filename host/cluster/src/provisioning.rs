//! Virtual nodes and test data. They do not belong to a run, and persist until they are deleted.

pub mod dataset;
pub mod nodepool;

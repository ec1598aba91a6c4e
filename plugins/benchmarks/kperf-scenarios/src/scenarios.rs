//! One module per scenario. Scenarios that differ only in their parameters share a module.

pub(crate) mod cilium_cr_list;
pub(crate) mod list_configmaps;
pub(crate) mod node100_job10_pod10k;
pub(crate) mod node100_pod10k;
pub(crate) mod read_update;
pub(crate) mod single_job_churn;
pub(crate) mod timeseries_replay;

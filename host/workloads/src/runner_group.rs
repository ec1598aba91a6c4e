//! Runner groups: many pods of a cluster, or many local processes, run the same profile. They start together, and their
//! reports are merged.
//!
//! ```text
//! SpecUri → GroupFile (profile) → prepare (validate, bundle, derive permissions) → Group
//! Group → start_in_cluster | start_locally → RunningGroup → wait → GroupResult (one merged report)
//! in each pod or process: pod (unpack, connect, wait for the others, run, deliver the report)
//! ```
//!
//! `kperf_pods` defines the messages between runners and their Kubernetes objects. A [`Launcher`] makes a group the
//! workload of a run. A benchmark starts its groups itself. In both cases, a [`Supervisor`] follows the runners.

mod coordination;
mod deletion;
mod disposal;
mod existing_group;
mod launch_task;
mod launcher;
mod launcher_results;
mod load_split;
mod local_processes;
mod lookup;
mod measurement;
mod placement;
mod prepare_group;
mod report;
mod resources;
mod result;
pub mod runner_process;
mod running_group;
mod service_account;
mod spec_uri;
mod supervisor;
mod tombstone;

pub use coordination::{LOST_INTERVALS, MAX_PROMPT_PODS, PhaseEvent, StreamSummary};
pub use deletion::{delete_empty_namespace, delete_groups, dispose};
pub use existing_group::report_results;
pub use launcher::{Launcher, MAX_LOCAL_RUNNERS, Site, Supervision, run_distributed};
pub use load_split::{check_split, split_warnings};
pub use local_processes::{LocalTarget, start_locally};
pub use lookup::{connect, find_groups};
pub use placement::Placement;
pub use prepare_group::{Group, GroupOptions, KindSource, prepare};
pub use resources::{ResourceList, ResourceOverrides};
pub use result::{GroupResult, RunnerStatus};
pub use running_group::{RunningGroup, start_in_cluster};
pub use service_account::service_account_grants;
pub use spec_uri::{SpecUri, SpecUriError};
pub use supervisor::{Callbacks, Collected, Ending, OnInterrupt, START_TIMEOUT, Supervisor};

/// A group name has at most 40 bytes. The remaining bytes identify the run and the load.
const MAX_NAME_PREFIX_BYTES: usize = 26;

/// Returns a group name that is unique across loads and runs.
pub(crate) fn unique_name(load: &str, run: &str, index: u32) -> String {
    let run_suffix = run.rsplit('-').next().unwrap_or_default();
    let run_suffix: String = run_suffix.chars().take(6).collect();
    let name = format!(
        "{}-{run_suffix}",
        to_name_prefix(load, MAX_NAME_PREFIX_BYTES, "load")
    );
    match index {
        0 => name,
        index => format!("{name}-{index}"),
    }
}

/// Converts text to a valid prefix of a Kubernetes name. Returns `fallback` if the text has no letter.
fn to_name_prefix(text: &str, max_bytes: usize, fallback: &str) -> String {
    let text = text.to_lowercase();
    let name: String = text
        .chars()
        .map(|c| if c.is_ascii_alphanumeric() { c } else { '-' })
        .skip_while(|c| !c.is_ascii_alphabetic())
        .take(max_bytes)
        .collect();
    match name.as_str() {
        "" => fallback.to_owned(),
        _ => name,
    }
}

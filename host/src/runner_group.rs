//! Runner groups: many pods of a cluster, or many local processes, run the same profile. They start together, and their
//! reports are merged.
//!
//! ```text
//! SpecUri → GroupFile (profile) → prepare (validate, bundle, derive permissions) → Group
//! Group → start_in_cluster | start_locally → RunningGroup → wait → GroupResult (one merged report)
//! in each pod or process: pod (unpack, connect, wait for the others, run, deliver the report)
//! ```
//!
//! `kperf_pods` defines the messages between runners and their Kubernetes objects. All functions here may be called
//! from async code, except [`prepare`], which compiles plugins, and [`runner_process`], which is a separate process.

mod local_processes;
mod placement;
mod prepare_group;
mod resources;
mod result;
pub mod runner_process;
mod running_group;
mod spec_uri;

pub use local_processes::{LocalTarget, start_locally};
pub use placement::Placement;
pub use prepare_group::{Group, GroupOptions, KindSource, prepare};
pub use resources::{ResourceList, ResourceOverrides};
pub use result::{GroupResult, RunnerStatus};
pub use running_group::{RunningGroup, delete_group, start_in_cluster};
pub use spec_uri::{SpecUri, SpecUriError};

/// Converts text to a valid prefix of a Kubernetes name. Returns `fallback` if the text has no letter.
pub(crate) fn to_name_prefix(text: &str, max_bytes: usize, fallback: &str) -> String {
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

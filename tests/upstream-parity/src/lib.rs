//! Compares how kperf-host runs a file with how the original tool (kube-burner, kperf or ClusterLoader2) runs it.
//!
//! An API server's audit log is normalised into a [`Trace`], and [`differences`] compares two traces. Recorded traces
//! of the original tools are stored in `tests/data/originals`, in the format that the `replay` generator reads.

mod accepted_differences;
mod normalise;
mod request_trace;
mod trace_builder;
mod trace_diff;
mod upstream_tool;

use std::path::PathBuf;

use anyhow::Context as _;

pub use accepted_differences::AcceptedDifferences;
pub use request_trace::{Request, Trace};
pub use trace_builder::observe;
pub use trace_diff::{Timing, differences};
pub use upstream_tool::Tool;

/// The directory of the test files, with a subdirectory for each tool.
pub fn data_directory() -> PathBuf {
    kperf_test_support::dirs::repo_root().join("tests/data/originals")
}

/// The test files of all tools.
pub fn files() -> anyhow::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for tool in ["kube-burner", "kperf", "clusterloader2"] {
        let directory = data_directory().join(tool);
        for entry in directory
            .read_dir()
            .with_context(|| directory.display().to_string())?
        {
            let path = entry?.path();
            if path.extension().is_some_and(|extension| extension == "yml") {
                files.push(path);
            }
        }
    }
    files.sort();
    Ok(files)
}

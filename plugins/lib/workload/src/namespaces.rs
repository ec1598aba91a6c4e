//! Namespaces that a workload creates and deletes.

use kperf_sdk::benchmark::prelude::*;

use crate::{Problems, ms, names::code};

/// The label of the run context that names the namespace of `--namespace`.
const EXISTING_NAMESPACE_LABEL: &str = "kperf-host.io/namespace";
const RUN_NAMESPACE_LABEL: &str = "kperf-host.io/run-namespace";

/// Returns the namespace of `--namespace`. It may contain objects of other users. Creating or deleting it does nothing.
pub fn existing(context: &RunContext) -> Option<&str> {
    context.label(EXISTING_NAMESPACE_LABEL)
}

/// Returns the value of `$namespace` in a benchmark with `x-common-keys`. The host provides this namespace.
pub fn for_run(context: &RunContext) -> String {
    context
        .label(RUN_NAMESPACE_LABEL)
        .unwrap_or_default()
        .to_owned()
}

/// Creates a namespace that the run then owns. `name_setting` tells the user where to choose a different name.
pub fn create(name: &str, labels: &[Label], name_setting: &str) -> Result<(), Failure> {
    cluster::create_namespace(name, labels).map_err(|failure| {
        if failure.code == "already-exists" {
            let message = format!(
                "namespace {name} already exists and does not belong to this run; delete it, or change {name_setting}"
            );
            return Failure::new("already-exists", message);
        }
        failure
    })
}

/// Waits until deleted namespaces are gone. Namespaces that remain at the deadline are added to `problems`; they do not
/// cause an error.
pub fn wait_deleted(
    names: &[String],
    deadline: u64,
    problems: &mut Problems,
) -> Result<(), Failure> {
    run::progress("wait for namespaces to be deleted", 0, names.len() as u64);
    let remaining_ms = ms(deadline.saturating_sub(run::now_ns()));
    match cluster::wait_namespaces_gone(names, remaining_ms) {
        Err(failure) if failure.code == "timeout" => {
            problems.add(code::DELETION_TIMEOUT, failure.message);
            Ok(())
        }
        result => result,
    }
}

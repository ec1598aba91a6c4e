//! Declares changes in a dry run. The host denies each change, and records it for its preview of the affected objects and
//! the required permissions.

use kperf_formats::report_names::DECLARATION;
use kperf_sdk::benchmark::prelude::*;

use crate::names::code;

/// Number of operations passed to the host in one call.
const BATCH_SIZE: usize = 100;

/// In a real run, `run::apply_setup` rejects the run if these operations lack grants.
pub fn declare(operations: impl IntoIterator<Item = Operation>) {
    let bulk = Bulk::new(&BulkOptions::unpaced(DECLARATION, 1));
    let mut actions = operations.into_iter().map(Action::of).peekable();
    while actions.peek().is_some() {
        let chunk: Vec<Action> = actions.by_ref().take(BATCH_SIZE).collect();
        // The denial is expected.
        bulk.push(&chunk).ok();
    }
}

/// Declares the list and the watch of a wait or a measurement. An empty namespace stands for the whole cluster.
pub fn declare_watch(kind: Kind, namespace: &str) {
    Tracker::start(&TrackerOptions::new(
        DECLARATION,
        kind,
        Scope::namespace(namespace),
    ))
    .ok();
}

/// Returns a create operation for [`declare`], which does not need a complete manifest.
pub fn creation(kind: &Kind, namespace: &str) -> Operation {
    Operation::create(&json!({
        "apiVersion": kind.api_version,
        "kind": kind.kind,
        "metadata": {"generateName": "dry-run-", "namespace": namespace},
    }))
}

pub fn namespace_creation() -> Operation {
    creation(&Kind::new("v1", "Namespace"), "")
}

/// Warns that the preview is missing objects. The dry run continues, because a missing permission must not fail it.
pub fn warn_incomplete(location: &str, failure: &Failure) {
    let reason = &failure.message;
    let message =
        format!("{location}: cannot list the objects that the run would change: {reason}");
    findings::warning(code::PREVIEW_INCOMPLETE, &message);
}

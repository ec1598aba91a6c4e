//! Decides whether a wait without a desired count may match nothing.
//!
//! ClusterLoader2's own tests wait for kinds of which a small cluster gets no objects. So a wait expects objects only if the
//! test has created objects of its kind, or custom resources, whose operator may create them.

use kperf_formats::missing_samples::is_built_in_group;
use kperf_sdk::benchmark::prelude::*;
use workload::{manifest, planned_objects};

use super::Selector;
use crate::execute::Execution;

const POLL_INTERVAL_MS: u64 = 100;

/// What the objects that the test has created since `start` imply for a wait.
#[derive(Clone)]
pub(crate) struct ExpectedObjects {
    kind: String,
    pub(super) selector: Selector,
    has_candidates: bool,
    /// True if the selector may match a created object. If the wait misses such an object, it has been deleted.
    has_match: bool,
}

impl ExpectedObjects {
    pub(super) fn new(kind: &str, selector: &Selector) -> Self {
        Self {
            kind: kind.to_owned(),
            selector: selector.clone(),
            has_candidates: false,
            has_match: false,
        }
    }

    pub(super) fn on_create(&mut self, manifest: &Value) {
        let kind = manifest::Kind::from_manifest(manifest);
        let is_awaited_kind = kind.kind == self.kind;
        let Selector {
            namespace, labels, ..
        } = &self.selector;
        self.has_candidates |= is_awaited_kind || !is_built_in_group(kind.group());
        self.has_match |= is_awaited_kind
            && (namespace.is_empty() || manifest["metadata"]["namespace"] == **namespace)
            && planned_objects::may_match(manifest, labels);
    }

    /// Makes the run inconclusive if objects are expected, but none appears in time.
    pub(super) async fn wait_for_first(
        &self,
        count: impl Fn() -> u64,
        timeout_ns: u64,
        execution: &mut Execution<'_>,
    ) -> Result<(), Failure> {
        if !self.has_candidates || self.has_match {
            return Ok(());
        }
        let deadline_ns = run::now_ns() + timeout_ns.min(planned_objects::MAX_WAIT_NS);
        while count() == 0 {
            if run::now_ns() >= deadline_ns {
                execution
                    .report_no_samples(&format!("matched no {}; check its selectors", self.kind));
                break;
            }
            execution.sleep(POLL_INTERVAL_MS).await?;
        }
        Ok(())
    }
}

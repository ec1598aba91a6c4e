//! The counters and results of a load whose label `name` selects a series or a workflow.

use kperf_engine::phase_result::counter;

use crate::descriptor::host_metrics::{Kind, is_kind};

/// The HTTP status of a counter such as `status_409`.
pub(super) fn status_of(name: &str) -> Option<u16> {
    counter::parse_status(&name.replace('-', "_"))
}

/// True for a counter whose label `name` selects a series.
pub fn is_series_counter(name: &str) -> bool {
    status_of(name).is_some() || is_kind(Kind::SeriesCounter, name)
}

/// True for a metric or distribution whose label `name` selects a workflow.
pub fn is_workflow_result(name: &str) -> bool {
    is_kind(Kind::Workflow, name)
}

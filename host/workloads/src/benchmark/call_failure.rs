//! The failures that the calls of all interfaces return to a plugin.

use kperf_cluster::api::ApiFailure;
use kperf_engine::StopSignal;
use kperf_runtime::{Failure, failure};

/// Awaits `work`, unless the run is stopped first.
pub(super) async fn unless_stopped<T>(
    stop: &StopSignal,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    tokio::select! {
        biased;
        () = stop.stopped() => Err(interrupted()),
        result = work => result,
    }
}

pub(super) fn interrupted() -> Failure {
    failure("interrupted", "the run is being stopped")
}

pub(super) fn to_plugin_failure(error: ApiFailure) -> Failure {
    failure(error.code.as_str(), error.to_string())
}

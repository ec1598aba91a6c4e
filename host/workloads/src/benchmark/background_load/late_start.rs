//! Warns about a load that waited for the compiler.
//!
//! The host learns a benchmark's generators only from its loads. `load.validate` compiles them in advance. Without that
//! call, a load starts late while the benchmark's other loads and trackers continue.

use std::time::Duration;

use kperf_engine::config::EngineConfig;
use kperf_report::Severity;
use kperf_results::names::code;
use kperf_runtime::Failure;

use super::LoadRequest;
use crate::{benchmark::host_state::Host, load::phases::PreparedPhase};

const MAX_DELAY: Duration = Duration::from_secs(1);

impl Host {
    pub(super) fn prepare_to_start(
        &self,
        request: &LoadRequest,
    ) -> Result<(Vec<PreparedPhase>, EngineConfig), Failure> {
        let loading_time = || self.loads.plugins.lock().loading_time();
        let before = loading_time();
        let prepared = self.loads.prepare(request)?;
        let delay = loading_time().saturating_sub(before);
        if delay >= MAX_DELAY {
            let message = format!(
                "load `{}` started {} late, because its generators were compiled during the run; run \
                 `kperf-host plugin compile` first, or call `load.validate` at the start of the benchmark",
                request.name,
                kperf_text::seconds(delay.as_secs_f64())
            );
            self.recorder
                .add_finding(Severity::Warning, code::LOAD_LATE_START, message);
        }
        Ok(prepared)
    }
}

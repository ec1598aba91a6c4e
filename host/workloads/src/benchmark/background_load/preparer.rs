//! Turns the request for a load into phases, and holds what all loads of a run share: generators, seeds and limits.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use kperf_engine::config::{EngineConfig, Growth, PhaseConfig};
use kperf_input::plugins::Plugins;
use kperf_report::Severity;
use kperf_results::names::code;
use kperf_run::Run;
use kperf_runtime::Failure;
use parking_lot::Mutex;

use super::{
    limits::LoadLimits,
    load_request::{LoadRequest, invalid_load, phase_name},
};
use crate::{
    benchmark::{result_recorder::Recorder, shared::Shared},
    load::{
        phases::{LoadSettings, PreparedPhase},
        prepare_phases::prepare_phases,
    },
};

/// A load that waits this long for the compiler starts late.
const MAX_DELAY: Duration = Duration::from_secs(1);

pub(super) struct LoadPreparer {
    recorder: Arc<Recorder>,
    pub(super) engine: LoadSettings,
    pub(super) plugins: Arc<Mutex<Plugins>>,
    pub(super) limits: LoadLimits,
    /// The number of loads started so far.
    started: AtomicU32,
}

impl LoadPreparer {
    pub(super) fn new(run: &Run, shared: &Shared, plugins: Plugins) -> Self {
        Self {
            recorder: Arc::clone(&shared.recorder),
            engine: LoadSettings::from_run(run),
            plugins: Arc::new(Mutex::new(plugins)),
            limits: LoadLimits::default(),
            started: AtomicU32::new(0),
        }
    }

    pub(super) fn has_started_any(&self) -> bool {
        self.started.load(Ordering::Relaxed) > 0
    }

    /// Returns the index and seed of the run's next load.
    pub(super) fn next_seed(&self) -> (u32, u64) {
        let index = self.started.fetch_add(1, Ordering::Relaxed);
        (index, self.engine.for_load(index).seed)
    }

    pub(super) fn prepare(
        &self,
        request: &LoadRequest,
    ) -> Result<(Vec<PreparedPhase>, EngineConfig), Failure> {
        let LoadRequest { name, runners, .. } = request;
        let specs = prepare_phases(
            &request.profile,
            &request.resolved,
            &mut self.plugins.lock(),
        );
        let mut specs = specs.map_err(|failed| invalid_load(name, failed))?;
        let is_multi_phase = specs.len() > 1;
        for (index, spec) in specs.iter_mut().enumerate() {
            let declared = request.profile.specs.get(index);
            let declared = declared.and_then(|declared| declared.name.as_deref());
            spec.config.name = phase_name(name, declared, index, is_multi_phase);
            scale_by_runners(&mut spec.config, *runners);
        }
        let mut config = self.engine.config.clone();
        request.resolved.configure(&mut config);
        config.conns = config.conns.saturating_mul(*runners);
        Ok((specs, config))
    }

    /// Like [`Self::prepare`], and warns if the load has waited for the compiler.
    ///
    /// The host learns a benchmark's generators only from its loads. `load.validate` compiles them in advance. Without that
    /// call, a load starts late while the benchmark's other loads and trackers continue.
    pub(super) fn prepare_to_start(
        &self,
        request: &LoadRequest,
    ) -> Result<(Vec<PreparedPhase>, EngineConfig), Failure> {
        let loading_time = || self.plugins.lock().loading_time();
        let before = loading_time();
        let prepared = self.prepare(request)?;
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

/// Scales a phase so that this process alone sends the combined load of `runners` runners.
fn scale_by_runners(plan: &mut PhaseConfig, runners: u32) {
    plan.pacing = plan.pacing.scaled(f64::from(runners));
    plan.total = plan.total.map(|total| total.saturating_mul(runners.into()));
    // The limit for clients on demand applies to the process.
    if plan.growth == Growth::Fixed {
        plan.clients = plan.clients.saturating_mul(runners);
    }
}

#[cfg(test)]
mod tests {
    use kperf_engine::config::Pacing;

    use super::*;

    #[test]
    fn in_process_load_scales_with_runner_count() {
        let mut plan = PhaseConfig {
            name: "load".to_owned(),
            pacing: Pacing::new(2.5),
            total: Some(1000),
            duration: None,
            clients: 4,
            max_retries: 1,
            arrivals: Default::default(),
            growth: Default::default(),
        };
        scale_by_runners(&mut plan, 10);
        assert_eq!(plan.pacing, Pacing::new(25.0));
        assert_eq!((plan.total, plan.clients), (Some(10_000), 40));
        assert_eq!(plan.max_retries, 1);
    }
}

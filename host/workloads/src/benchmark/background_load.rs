//! `kperf:benchmark/load`: background loads that run while the benchmark continues. A load is sent either by a thread
//! of this process or by a runner group.

mod foreign_objects;
mod handle;
mod in_process;
mod late_start;
mod limits;
mod load_request;
mod runner_groups;
mod standby;

use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    thread::JoinHandle,
    time::Instant,
};

use kperf_engine::{
    StopSignal,
    config::{EngineConfig, Growth, PhaseConfig},
    histogram::TimeHistogram,
    phase_result::{Interval, counter},
};
use kperf_input::plugins::Plugins;
use kperf_monitoring::{diagnosis::StageTimes, server_metrics::request_labels::SeriesClasses};
use kperf_process::blocking_runtime::BlockingRuntime;
use kperf_run::{LiveThresholds, Run, consent::Consent, output::run_exporters::IntervalSender};
use kperf_runtime::{
    Failure, async_trait,
    benchmark::{LoadHandle, LoadHost, Second},
};
use parking_lot::Mutex;

use self::{
    limits::{LoadLimits, Senders},
    load_request::{LoadRequest, invalid_load, phase_name},
    runner_groups::GroupTask,
    standby::StandbyLoads,
};
use super::{checkpoints::RequestLog, host_state::Host};
use crate::{
    load::{
        default_account, object_hints,
        phases::{LoadSettings, PreparedPhase, shards_warning},
        prepare_phases::prepare_phases,
    },
    runner_group::{check_split, split_warnings},
};

pub(super) struct BackgroundLoads {
    engine: LoadSettings,
    pub(super) feed: IntervalSender,
    plugins: Arc<Mutex<Plugins>>,
    limits: LoadLimits,
    pub(super) classes: Arc<SeriesClasses>,
    pub(super) thresholds: LiveThresholds,
    pub(super) request_log: Arc<RequestLog>,
    /// The details of the latest diagnoses, each with its added times. The record that a plugin passes back to
    /// `report-diagnosis` has no field for them.
    pub(super) diagnosed_stages: Mutex<VecDeque<(Vec<f64>, StageTimes)>>,
    needs_default_account: bool,
    consent: Consent,
    /// The number of loads started so far.
    started: AtomicU32,
    threads: Mutex<Vec<(StopSignal, JoinHandle<()>)>>,
    standby: Mutex<StandbyLoads>,
    groups: Mutex<Vec<GroupTask>>,
}

#[async_trait]
impl LoadHost for Host {
    async fn validate(&self, name: String, profile: String, runners: u32) -> Result<(), Failure> {
        let request = self.parse_load_request(name, profile, runners.max(1))?;
        let (specs, config) = self.loads.prepare(&request)?;
        if let Some(mut warning) = shards_warning(config.shards, config.conns, &specs) {
            if self.benchmark.has_user_profile && config.shards > Some(config.conns) {
                warning.push_str("; without --conns, steps at higher rates have more threads");
            }
            self.warn_about_load(warning);
        }
        self.review_profile(&request.name, object_hints::warnings(&specs, false))?;
        self.check_load_grants(&request.name, &request.profile, &specs)?;
        let senders = self.benchmark.runners.as_ref().map_or_else(
            || Senders::in_process(&specs, &config),
            Senders::for_placement,
        );
        // Use fresh limits, so that running loads are not counted and this load reserves nothing.
        let runners = self.benchmark.split_between.unwrap_or(request.runners);
        LoadLimits::default().acquire(&request.name, runners, senders)?;
        if self.benchmark.split_between.is_some() {
            check_split(&specs, runners).map_err(|error| invalid_load(&request.name, error))?;
            for warning in split_warnings(&request.profile, &specs, request.runners, runners) {
                self.warn_about_load(warning);
            }
            self.loads.standby.lock().announce(&request);
            self.warn_about_late_intervals(runners);
        }
        self.declare_load(request.name, specs);
        Ok(())
    }

    async fn load(
        &self,
        name: String,
        profile: String,
        runners: u32,
    ) -> Result<Box<dyn LoadHandle>, Failure> {
        self.check_can_modify()?;
        tracing::debug!("starting load {name}");
        let start = async {
            let request = self.parse_load_request(name, profile, runners.max(1))?;
            self.check_spares_foreign_objects(&request).await?;
            self.provide_namespace(&request.profile).await?;
            for threshold in &request.thresholds {
                self.loads.thresholds.add(threshold.clone());
            }
            let work = self
                .start_load_work(request.profile.warm_up.is_some())
                .await;
            match &self.benchmark.runners {
                Some(placement) => self.start_group(placement, request, work).await,
                None => self.start_thread(&request, work).await,
            }
        };
        self.unless_stopped(start).await
    }
}

impl Host {
    /// Stops the loads that are still running, and waits for their results.
    pub(super) fn stop_loads(&self, runtime: &BlockingRuntime) {
        let threads = std::mem::take(&mut *self.loads.threads.lock());
        for (stop, _) in &threads {
            handle::cancel(stop, self.session.stop());
        }
        for (_, thread) in threads {
            // If the thread panicked, the panic was already printed and its phase is lost.
            thread.join().ok();
        }
        runtime.block_on(self.stop_groups());
    }
}

impl BackgroundLoads {
    pub(super) fn new(run: &Run, plugins: Plugins) -> Self {
        Self {
            engine: LoadSettings::from_run(run),
            feed: run.exporters.interval_sender(),
            plugins: Arc::new(Mutex::new(plugins)),
            limits: LoadLimits::default(),
            thresholds: run.thresholds.clone(),
            classes: Arc::clone(&run.classes),
            request_log: Arc::default(),
            diagnosed_stages: Mutex::default(),
            needs_default_account: default_account::is_needed(run),
            consent: run.job.target.consent(),
            started: AtomicU32::new(0),
            threads: Mutex::default(),
            groups: Mutex::default(),
            standby: Mutex::default(),
        }
    }

    pub(super) fn has_started_any(&self) -> bool {
        self.started.load(Ordering::Relaxed) > 0
    }

    /// Returns the index and seed of the run's next load.
    fn next_seed(&self) -> (u32, u64) {
        let index = self.started.fetch_add(1, Ordering::Relaxed);
        (index, self.engine.for_load(index).seed)
    }

    fn prepare(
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

/// Converts an interval to the record that the plugin sees.
fn to_second(interval: &Interval, epoch: Instant) -> Second {
    let mut response_time = TimeHistogram::default();
    let (mut succeeded, mut failed) = (0, 0);
    for series in &interval.series {
        response_time.add(&series.response_time);
        succeeded += series.succeeded;
        failed += series.failed;
    }
    let age = interval.start.elapsed().unwrap_or_default();
    let start = epoch.elapsed().saturating_sub(age);
    let sent = interval.counters.get(counter::SENT);
    Second {
        begin_ns: u64::try_from(start.as_nanos()).unwrap_or(u64::MAX),
        sent: sent.copied().unwrap_or(0),
        succeeded,
        failed,
        response_p50_ns: response_time.quantile(0.5).unwrap_or(0),
        response_p99_ns: response_time.quantile(0.99).unwrap_or(0),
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

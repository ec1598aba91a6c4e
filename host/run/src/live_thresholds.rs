//! Connects the thresholds that are evaluated during a run to its loads, its stop signal and its report.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use kperf_engine::{StopSignal, phase_result::Interval};
use kperf_monitoring::server_metrics::request_labels::SeriesClasses;
use kperf_report::{EndState, Labels, Metric, Report};
use kperf_results::{
    report_builder::MeasuredPhase,
    threshold::{self, LoadId, Monitor, ObjectProgress, ObjectWindow, ThresholdSpec},
};
use parking_lot::Mutex;

/// The thresholds of a run. Its clones share their state.
#[derive(Clone, Debug)]
pub struct LiveThresholds {
    state: Arc<Mutex<State>>,
    interval: Duration,
    classes: Arc<SeriesClasses>,
    stop: StopSignal,
}

#[derive(Debug)]
struct State {
    monitor: Monitor,
    /// The parts of a benchmark, such as the steps of a search, whose thresholds do not affect the rest of the run.
    parts: BTreeMap<String, Monitor>,
}

impl LiveThresholds {
    /// `stop` ends the run.
    #[must_use]
    pub fn new(
        specs: &[ThresholdSpec],
        interval: Duration,
        classes: Arc<SeriesClasses>,
        stop: &StopSignal,
    ) -> Self {
        let state = State {
            monitor: Monitor::new(specs, interval),
            parts: BTreeMap::new(),
        };
        Self {
            state: Arc::new(Mutex::new(state)),
            interval,
            classes,
            stop: stop.clone(),
        }
    }

    /// Adds a threshold to the run, unless the run already has it.
    pub fn add(&self, spec: ThresholdSpec) {
        let monitor = &mut self.state.lock().monitor;
        let mut known = monitor.specs().iter();
        if known.all(|known| known.expression() != spec.expression()) {
            monitor.add(spec);
        }
    }

    /// Monitors a part of the run. An abort ends only that part.
    pub fn add_part(&self, part: String, specs: &[ThresholdSpec]) {
        let monitor = Monitor::new(specs, self.interval);
        self.state.lock().parts.insert(part, monitor);
    }

    /// The thresholds that decide the result of the run.
    #[must_use]
    pub fn run_specs(&self) -> Vec<ThresholdSpec> {
        self.state.lock().monitor.specs().to_vec()
    }

    /// The thresholds of the run, and those of its parts, each restricted to its part.
    #[must_use]
    pub fn specs(&self) -> Vec<ThresholdSpec> {
        let state = self.state.lock();
        let mut specs = state.monitor.specs().to_vec();
        for (name, part) in &state.parts {
            specs.extend(part.specs().iter().flat_map(|spec| spec.in_load(name)));
        }
        specs
    }

    /// The planned length of an interval.
    #[must_use]
    pub fn interval(&self) -> Duration {
        self.interval
    }

    /// True if a threshold needs the intervals of the loads.
    #[must_use]
    pub fn is_live(&self) -> bool {
        self.specs().iter().any(|spec| !spec.options().is_empty())
    }

    /// True if the requests of the loads must be classified.
    #[must_use]
    pub fn needs_classes(&self) -> bool {
        self.is_live() || self.specs().iter().any(ThresholdSpec::needs_api_calls)
    }

    /// True once a signal, the timeout or a threshold has stopped the run.
    pub fn is_run_stopped(&self) -> bool {
        self.stop.is_stopped()
    }

    /// Announces a load that starts to send. `stop` ends that load.
    #[must_use]
    pub fn feed(&self, stop: &StopSignal) -> LoadFeed {
        LoadFeed {
            id: self.state.lock().monitor.start_load(),
            phases: BTreeMap::new(),
            thresholds: self.clone(),
            stop: stop.clone(),
        }
    }

    /// True if a threshold of the run or of the part needs [`Self::observe_objects`] for this distribution.
    #[must_use]
    pub fn monitors(&self, distribution: &str, part: Option<&str>) -> bool {
        let state = self.state.lock();
        let part = part.and_then(|part| state.parts.get(part));
        part.into_iter()
            .chain([&state.monitor])
            .any(|monitor| monitor.monitors(distribution))
    }

    /// Evaluates an incomplete distribution. Returns true if a threshold has aborted the part.
    #[must_use]
    pub fn observe_objects(
        &self,
        progress: &ObjectProgress<'_>,
        part: Option<&str>,
        elapsed: Duration,
    ) -> bool {
        let mut state = self.state.lock();
        if !self.stop.is_stopped() && state.monitor.observe_objects(progress, elapsed) {
            self.stop.stop();
        }
        part.and_then(|part| state.parts.get_mut(part))
            .is_some_and(|part| part.observe_objects(progress, elapsed) || part.has_aborted())
    }

    /// Returns the lengths of the windows that the thresholds of the run and of the distribution's part have.
    #[must_use]
    pub fn object_windows(&self, distribution: &str, labels: &Labels) -> BTreeSet<Duration> {
        let state = self.state.lock();
        let part = labels.get("part").and_then(|part| state.parts.get(part));
        let monitors = part.into_iter().chain([&state.monitor]);
        monitors
            .flat_map(|monitor| monitor.object_windows(distribution, labels))
            .collect()
    }

    /// See [`Monitor::observe_object_window`]. [`Self::observe_objects`] tells whether the part has been aborted.
    pub fn observe_object_window(&self, window: &ObjectWindow, live: Option<(Duration, Duration)>) {
        let live = live.filter(|_| !self.stop.is_stopped());
        let mut state = self.state.lock();
        if state.monitor.observe_object_window(window, live) {
            self.stop.stop();
        }
        if let Some(part) = window
            .description
            .labels
            .get("part")
            .and_then(|part| state.parts.get_mut(part))
        {
            part.observe_object_window(window, live);
        }
    }

    /// Evaluates the metrics that the components have so far in a part or, with `None`, in the whole run. Returns true if
    /// a threshold has just aborted that part or the run.
    pub fn observe_components(
        &self,
        metrics: &[Metric],
        part: Option<&str>,
        elapsed: Duration,
    ) -> bool {
        let mut state = self.state.lock();
        if let Some(part) = part {
            let part = state.parts.get_mut(part);
            return part.is_some_and(|part| part.observe_components(metrics, elapsed));
        }
        let aborts = !self.stop.is_stopped() && state.monitor.observe_components(metrics, elapsed);
        if aborts {
            self.stop.stop();
        }
        aborts
    }

    /// True if a threshold has aborted the run.
    #[must_use]
    pub fn has_aborted(&self) -> bool {
        self.state.lock().monitor.has_aborted()
    }

    /// Adds the results from during the run. Every [`LoadFeed`] must have been dropped.
    pub fn add_results(&self, report: &mut Report) {
        self.state.lock().monitor.clone().finish(report);
    }

    /// Adds the classes of the series, and the distributions that `specs` need.
    pub fn add_distributions(
        &self,
        report: &mut Report,
        phases: &[MeasuredPhase],
        specs: &[ThresholdSpec],
    ) {
        self.classes.add_to(report);
        let kind_of = |series: &str| self.classes.kind(series);
        if specs.iter().any(ThresholdSpec::needs_api_calls) {
            threshold::add_api_calls(report, &kind_of);
        }
        threshold::add_load_distributions(report, phases, specs, &kind_of);
    }

    /// Adds the results from during a part to a report of that part. Returns the thresholds that were monitored.
    pub fn add_part_results(&self, part: &str, report: &mut Report) -> Vec<ThresholdSpec> {
        let state = self.state.lock();
        let Some(part) = state.parts.get(part) else {
            return Vec::new();
        };
        if part.has_aborted() {
            report.ended = EndState::Interrupted.to_string();
        }
        part.clone().finish(report);
        part.specs().to_vec()
    }
}

/// Passes the intervals of one load to the thresholds. Drop it when the load ends.
#[derive(Debug)]
pub struct LoadFeed {
    thresholds: LiveThresholds,
    /// Sequential phases share this ID, so that the other loads wait for them between two phases.
    id: LoadId,
    /// The running phases.
    phases: BTreeMap<String, LoadId>,
    stop: StopSignal,
}

impl LoadFeed {
    pub fn start_phase(&mut self, name: &str) {
        let id = if self.phases.is_empty() {
            self.id
        } else {
            self.thresholds.state.lock().monitor.start_load()
        };
        self.phases.insert(name.to_owned(), id);
    }

    pub fn end_phase(&mut self, name: &str) {
        match self.phases.remove(name) {
            Some(id) if self.phases.is_empty() => self.id = id,
            Some(id) => self.end_load(id),
            None => {}
        }
    }

    fn end_load(&self, id: LoadId) {
        let run = &self.thresholds;
        let kind_of = |series: &str| run.classes.kind(series);
        let mut state = run.state.lock();
        if state.monitor.end_load(id, &kind_of, !run.stop.is_stopped()) {
            run.stop.stop();
        }
    }

    /// Evaluates an interval. Returns true if a threshold has just aborted the run or this load.
    pub fn observe(&self, interval: &Interval) -> bool {
        let run = &self.thresholds;
        let kind_of = |series: &str| run.classes.kind(series);
        let mut state = run.state.lock();
        let id = *self.phases.get(&interval.phase).unwrap_or(&self.id);
        let aborts_run = state
            .monitor
            .observe_load(id, interval, &kind_of, !run.stop.is_stopped());
        if aborts_run {
            run.stop.stop();
        }
        // The later stages of a step count in its windows, but cannot be cut short.
        let step = interval.phase.rsplit_once(": ").map(|(step, _)| step);
        if let Some(part) = step.and_then(|step| state.parts.get_mut(step)) {
            part.observe(interval, &kind_of, false);
        }
        let part = state.parts.get_mut(&interval.phase);
        let can_abort = !self.stop.is_stopped();
        let aborts_part = part.is_some_and(|part| {
            part.observe(interval, &kind_of, can_abort) || can_abort && part.has_aborted()
        });
        if aborts_part {
            self.stop.stop();
        }
        aborts_run || aborts_part
    }
}

impl Drop for LoadFeed {
    fn drop(&mut self) {
        for id in self.phases.values().chain([&self.id]) {
            self.end_load(*id);
        }
    }
}

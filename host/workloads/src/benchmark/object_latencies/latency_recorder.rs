//! Reports a distribution together with its latencies by arrival, and passes it to the thresholds with a window or an abort.

use std::{
    sync::Arc,
    time::{Instant, SystemTime, UNIX_EPOCH},
};

use kperf_engine::histogram::TimeHistogram;
use kperf_formats::missing_samples::MissingSamples;
use kperf_report::Labels;
use kperf_results::threshold::ObjectProgress;
use kperf_run::LiveThresholds;
use kperf_runtime::{
    Failure, Label,
    benchmark::{Latency, LatencyRecorderHandle, LatencySample, LatencySamples, ObjectLatency},
    failure,
};
use run_result::latency_by_arrival::LatencyByArrival;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::{
    ObjectLatencies,
    arrivals::{Arrivals, earliest_ns},
};
use crate::benchmark::result_recorder::Recorder;

const MAX_OPEN_RECORDERS: usize = 1000;

/// The destinations of a run's latencies.
#[derive(Clone)]
pub(in crate::benchmark) struct LatencyReporter {
    recorder: Arc<Recorder>,
    thresholds: LiveThresholds,
    /// The origin of the plugin's timestamps.
    run_start: SystemTime,
    /// Each open [`LatencyRecorder`] holds a permit.
    permits: Arc<Semaphore>,
}

impl LatencyReporter {
    pub(in crate::benchmark) fn new(
        recorder: Arc<Recorder>,
        thresholds: LiveThresholds,
        run_start: SystemTime,
    ) -> Self {
        Self {
            recorder,
            thresholds,
            run_start,
            permits: Arc::new(Semaphore::new(MAX_OPEN_RECORDERS)),
        }
    }

    /// Reports a complete distribution. `arrivals_ns` belongs to `samples.objects`, and may be shorter.
    pub(in crate::benchmark) fn report(
        &self,
        name: String,
        labels: Vec<Label>,
        samples: LatencySamples,
        arrivals_ns: &[u64],
    ) -> Latency {
        let objects = arrivals_ns.iter().zip(&samples.objects);
        let objects = Vec::from_iter(
            objects.map(|(&arrival_ns, &sample)| ObjectLatency { arrival_ns, sample }),
        );
        let mut recorder = self.new_recorder(name, labels, None);
        recorder.arrivals.add(&objects, &[]);
        recorder.report(ObjectLatencies::new(
            samples,
            &self.recorder,
            self.run_start,
        ))
    }

    pub(in crate::benchmark) fn start(
        &self,
        name: String,
        labels: Vec<Label>,
    ) -> Result<LatencyRecorder, Failure> {
        let permit = Arc::clone(&self.permits).try_acquire_owned().map_err(|_| {
            failure(
                "too-many",
                format!("at most {MAX_OPEN_RECORDERS} latency recorders may be open"),
            )
        })?;
        Ok(self.new_recorder(name, labels, Some(permit)))
    }

    fn new_recorder(
        &self,
        name: String,
        labels: Vec<Label>,
        permit: Option<OwnedSemaphorePermit>,
    ) -> LatencyRecorder {
        let (name, labels) = Recorder::stored_identity(name, labels.into_iter().map(Into::into));
        LatencyRecorder {
            arrivals: Arrivals::new(self.thresholds.object_windows(&name, &labels)),
            latencies: Some(ObjectLatencies::default()),
            pending: Vec::new(),
            unstarted: 0,
            started: Instant::now(),
            start_time: SystemTime::now(),
            name,
            labels,
            reporter: self.clone(),
            _permit: permit,
        }
    }
}

pub(in crate::benchmark) struct LatencyRecorder {
    name: String,
    labels: Labels,
    /// The objects that have ended. `None` once they are in the report.
    latencies: Option<ObjectLatencies>,
    arrivals: Arrivals,
    pending: Vec<ObjectLatency>,
    /// The planned objects that are neither ended nor pending.
    unstarted: u64,
    started: Instant,
    /// The same instant on the clock of the pause detector.
    start_time: SystemTime,
    reporter: LatencyReporter,
    _permit: Option<OwnedSemaphorePermit>,
}

impl LatencyRecorder {
    /// `oldest_pending_ns` is `None` at the end, when a window no longer aborts.
    fn evaluate_windows(&mut self, oldest_pending_ns: Option<u64>) {
        while let Some(mut window) = self.arrivals.pop_window(oldest_pending_ns) {
            window.description = MissingSamples {
                distribution: self.name.clone(),
                labels: self.labels.clone(),
                ..window.description
            };
            let pause = self.reporter.recorder.pauses.max_since(self.start_time);
            let live = oldest_pending_ns.map(|_| (self.started.elapsed(), pause));
            self.reporter
                .thresholds
                .observe_object_window(&window, live);
        }
    }

    /// Returns true if a threshold has aborted the part.
    fn evaluate_aborts(&self, latencies: &ObjectLatencies, planned: u64) -> bool {
        let LatencyReporter {
            recorder,
            thresholds,
            ..
        } = &self.reporter;
        let part = self.labels.get("part").map(String::as_str);
        let mut progress = ObjectProgress {
            name: &self.name,
            labels: &self.labels,
            times: TimeHistogram::default(),
            unfinished: latencies.absent.unfinished,
            planned,
            pause: recorder.pauses.max_since(self.start_time),
        };
        if thresholds.monitors(&self.name, part) {
            progress.times = latencies.to_histogram();
            progress.times.extend(
                self.pending
                    .iter()
                    .filter_map(|object| match object.sample {
                        LatencySample::Pending(age_ns) => Some(age_ns),
                        _ => None,
                    }),
            );
        }
        thresholds.observe_objects(&progress, part, self.started.elapsed())
    }

    fn report(&mut self, latencies: ObjectLatencies) -> Latency {
        self.evaluate_windows(None);
        let LatencyReporter {
            recorder,
            run_start,
            ..
        } = &self.reporter;
        let run_start = run_start.duration_since(UNIX_EPOCH).unwrap_or_default();
        recorder.add_latency_by_arrival(LatencyByArrival {
            distribution: self.name.clone(),
            labels: self.labels.clone(),
            periods: self.arrivals.periods(run_start.as_secs_f64()),
        });
        latencies.report(recorder, self.name.clone(), self.labels.clone())
    }
}

impl LatencyRecorderHandle for LatencyRecorder {
    fn update(
        &mut self,
        ended: Vec<ObjectLatency>,
        pending: Vec<ObjectLatency>,
        planned: u64,
    ) -> Result<(), Failure> {
        let mut latencies = self.latencies.take().ok_or_else(closed)?;
        ended
            .iter()
            .for_each(|object| latencies.add_in_bounded_memory(object.sample));
        self.unstarted = planned.saturating_sub(latencies.count() + pending.len() as u64);
        self.arrivals.add(&ended, &pending);
        self.pending = pending;
        // Without pending objects, only the window of the last arrival can still gain objects.
        let latest_ns = ended.iter().map(|object| object.arrival_ns).max();
        if let Some(oldest_ns) = earliest_ns(&self.pending).or(latest_ns) {
            self.evaluate_windows(Some(oldest_ns));
        }
        let is_aborted = self.evaluate_aborts(&latencies, planned);
        self.latencies = Some(latencies);
        match is_aborted {
            true => Err(failure(
                "aborted",
                "a threshold aborted this part of the run",
            )),
            false => Ok(()),
        }
    }

    fn finish(&mut self) -> Result<Latency, Failure> {
        let mut latencies = self.latencies.take().ok_or_else(closed)?;
        self.arrivals.add(&self.pending, &[]);
        self.pending
            .iter()
            .for_each(|object| latencies.add(object.sample));
        // A stopped run has not created the remaining objects, so they are not missing.
        let count = match self.reporter.thresholds.is_run_stopped() {
            true => &mut latencies.absent.uncreated,
            false => &mut latencies.absent.unfinished,
        };
        *count = count.saturating_add(self.unstarted.min(1 << 53));
        Ok(self.report(latencies))
    }
}

fn closed() -> Failure {
    failure("closed", "the latency recorder has already finished")
}

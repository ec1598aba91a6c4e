//! Observes the components of a run during its measurement.

use std::{
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Instant,
};

use kperf_monitoring::{
    observe::{MachineCpu, Observer, Period, Profiles, Work},
    server_metrics::request_labels::SeriesClasses,
};
use kperf_process::terminal;
use kperf_report::{Report, Series};
use parking_lot::Mutex;
use run_result::rates::measured;

use super::{LiveThresholds, Run, job::Job};
use crate::output::sink::Destination;

pub struct Observation {
    pub observer: Observer,
    period: Mutex<Option<Period>>,
    /// Replaces `period` and `unmeasured` if only unmeasured work has followed.
    provisional: Mutex<Option<(Period, Option<Work>)>>,
    pub(super) profiles: Profiles,
    /// `None` unless the run starts processes on this machine.
    machine: Option<MachineCpu>,
    /// False during a benchmark's set-up and cleanup.
    can_abort: Arc<AtomicBool>,
    /// The number of objects that a benchmark has stated. By default, the successful creates count.
    pub objects: Mutex<Option<u64>>,
    /// The requests within the period that the totals omit. `None` if their number is unknown.
    pub unmeasured: Mutex<Option<Work>>,
}

impl Observation {
    pub(super) fn new(observer: Observer, job: &Job, run_id: &str) -> Self {
        let directory = job
            .outputs
            .iter()
            .find_map(|output| match &output.destination {
                Destination::File(file) if !file.starts_with("/dev") => file.parent(),
                Destination::Directory(directory) => Some(directory.as_path()),
                _ => None,
            });
        let directory = directory
            .unwrap_or(Path::new(""))
            .join(format!("pprof-{run_id}"));
        let has_processes = job.observe.iter().any(|spec| spec.process().is_some());
        Self {
            machine: has_processes.then(|| MachineCpu::start(observer.runtime())),
            profiles: Profiles::new(observer.clone(), directory),
            observer,
            period: Mutex::default(),
            provisional: Mutex::default(),
            can_abort: Arc::default(),
            objects: Mutex::default(),
            unmeasured: Mutex::default(),
        }
    }

    /// Starts the observation. Work with a `scheduled` start does not wait for this call, and may even end first.
    pub(super) async fn begin(&self, scheduled: Option<Instant>) {
        let is_first = self.period.lock().is_none();
        self.can_abort.store(false, Relaxed);
        let period = match scheduled {
            Some(at) => {
                self.profiles.start();
                self.observer.start_period(at)
            }
            None => self.observer.open().await,
        };
        *self.period.lock() = Some(period.clone());
        *self.unmeasured.lock() = Some(Work::default());
        period.wait_for_baseline().await;
        // The user may prefer to stop a long run now.
        for (name, failure) in period.failures().into_iter().filter(|_| is_first) {
            terminal::print_message(format!(
                "cannot observe component {name} yet: {}",
                kperf_text::line(&failure)
            ));
        }
    }

    /// Starts the profiles, and evaluates the aborting thresholds on the values since the last call of [`Self::begin`].
    pub(super) fn confirm_start(&self, thresholds: &LiveThresholds) {
        let Some(period) = self.period.lock().clone() else {
            return;
        };
        // The start has already been confirmed.
        if self.can_abort.swap(true, Relaxed) {
            return;
        }
        self.profiles.start();
        let can_abort = Arc::clone(&self.can_abort);
        let (thresholds, start) = (thresholds.clone(), Instant::now());
        let mut not_yet_warned = thresholds.run_specs();
        period.on_round(move |metrics| {
            if !can_abort.load(Relaxed) {
                return;
            }
            not_yet_warned.retain(|spec| {
                let problem = spec.type_problem(metrics);
                problem
                    .inspect(|problem| tracing::warn!("a threshold cannot be evaluated: {problem}"))
                    .is_none()
            });
            let _ = thresholds.observe_components(metrics, None, start.elapsed());
        });
    }

    pub(super) async fn cancel_start(&self) {
        self.can_abort.store(false, Relaxed);
        self.profiles.discard().await;
    }

    /// The costs are divided by these requests too, because the components have served them within the period.
    pub fn add_unmeasured(&self, added: Work) {
        if let Some(work) = &mut *self.unmeasured.lock() {
            *work = *work + added;
        }
    }

    pub(super) async fn end_provisionally(&self) {
        let period = self.period.lock().clone();
        if let Some(period) = period {
            let copy = period.stopped_copy().await;
            *self.provisional.lock() = Some((copy, *self.unmeasured.lock()));
        }
        self.can_abort.store(false, Relaxed);
    }

    pub(super) fn resume(&self) {
        *self.provisional.lock() = None;
        self.can_abort.store(true, Relaxed);
        self.profiles.start();
    }

    /// Ends the observation, without waiting for its last values.
    pub(super) fn end(&self) {
        self.profiles.stop();
        self.period.lock().iter().for_each(Period::stop);
    }
}

impl Run {
    /// Waits for the last values. The cleanup must follow later, because it may delete the components.
    pub(super) fn add_observation(&self, report: &mut Report) {
        let Some(observation) = &self.observation else {
            return;
        };
        let Some(period) = observation.period.lock().take() else {
            return;
        };
        self.checkpoint(report, "the last values of the observed components");
        let provisional = observation.provisional.lock().take();
        let (period, unmeasured) = provisional.unwrap_or((period, *observation.unmeasured.lock()));
        let mut work = unmeasured.map_or_else(Work::default, |work| {
            work + count_work(measured::series(report), &self.classes)
        });
        work.objects = observation.objects.lock().unwrap_or(work.objects);
        let runtime = observation.observer.runtime();
        runtime.block_on(period.results(work)).add_to(report);
        if let Some(machine) = &observation.machine {
            let (start, end) = self.period.bounds();
            machine.add_to(report, start, end);
        }
        runtime.block_on(observation.profiles.finish());
        report.findings.extend(observation.profiles.take_findings());
    }
}

/// Counts the successful requests, and the creates among them.
pub fn count_work<'a>(
    all_series: impl IntoIterator<Item = &'a Series>,
    classes: &SeriesClasses,
) -> Work {
    let mut work = Work::default();
    for series in all_series {
        work.requests += series.succeeded;
        let key = classes.key(&series.name);
        if key.is_some_and(|key| key.verb == "POST" && key.subresource.is_empty()) {
            work.objects += series.succeeded;
        }
    }
    work
}

//! Observes the components of a run during its measurement.

use std::{
    path::{Path, PathBuf},
    time::Instant,
};

use kperf_engine::StopSignal;
use kperf_report::{Finding, Report, Series};
use parking_lot::Mutex;
use run_result::rates::measured;
use tokio::task::JoinSet;

use super::{LiveThresholds, Run};
use crate::{
    monitoring::{
        observe::{Observer, Period, Work},
        server_metrics::request_labels::SeriesClasses,
    },
    output::{run_exporters::ExportTarget, sink::Destination},
    terminal,
};

pub struct Observation {
    pub observer: Observer,
    period: Mutex<Option<Period>>,
    /// Replaces `period` and `unmeasured` if only unmeasured work has followed.
    provisional: Mutex<Option<(Period, Option<Work>)>>,
    pprof_directory: PathBuf,
    profilers: Mutex<JoinSet<Vec<Finding>>>,
    end: StopSignal,
    /// The number of objects that a benchmark has stated. By default, the successful creates count.
    pub objects: Mutex<Option<u64>>,
    /// The warm-ups and deletions within the period, which the totals omit. `None` if it is unknown.
    pub unmeasured: Mutex<Option<Work>>,
}

impl Observation {
    pub(super) fn new(observer: Observer, outputs: &[ExportTarget], run_id: &str) -> Self {
        let directory = outputs.iter().find_map(|output| match &output.destination {
            Destination::File(file) if !file.starts_with("/dev") => file.parent(),
            Destination::Directory(directory) => Some(directory.as_path()),
            _ => None,
        });
        Self {
            observer,
            period: Mutex::default(),
            provisional: Mutex::default(),
            pprof_directory: directory
                .unwrap_or(Path::new(""))
                .join(format!("pprof-{run_id}")),
            profilers: Mutex::default(),
            end: StopSignal::new(),
            objects: Mutex::default(),
            unmeasured: Mutex::default(),
        }
    }

    /// Starts the observation. Work with a `scheduled` start does not wait for this call, and may even end first.
    pub(super) async fn begin(&self, thresholds: &LiveThresholds, scheduled: Option<Instant>) {
        // A process serves only one CPU profile at a time, so a second call keeps the profilers.
        let is_first = self.period.lock().is_none();
        if is_first {
            *self.profilers.lock() = self.observer.profile(&self.pprof_directory, &self.end);
        }
        let period = match scheduled {
            Some(at) => self.observer.start_period(at),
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
        let (thresholds, start) = (thresholds.clone(), Instant::now());
        let mut unchecked = thresholds.run_specs();
        period.on_round(move |metrics| {
            unchecked.retain(|spec| {
                let problem = spec.type_problem(metrics);
                problem
                    .inspect(|problem| tracing::warn!("a threshold cannot be evaluated: {problem}"))
                    .is_none()
            });
            let _ = thresholds.observe_components(metrics, None, start.elapsed());
        });
    }

    /// The costs are divided by these requests too, because the components have served them within the period.
    pub fn add_unmeasured(&self, series: &[Series], classes: &SeriesClasses) {
        if let Some(work) = &mut *self.unmeasured.lock() {
            *work = add_work(*work, series, classes);
        }
    }

    pub(super) async fn end_provisionally(&self) {
        let period = self.period.lock().clone();
        if let Some(period) = period {
            let copy = period.stopped_copy().await;
            *self.provisional.lock() = Some((copy, *self.unmeasured.lock()));
        }
    }

    pub(super) fn resume(&self) {
        *self.provisional.lock() = None;
    }

    /// Ends the observation, without waiting for its last values.
    pub(super) fn end(&self) {
        self.end.stop();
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
            add_work(work, measured::series(report), &self.classes)
        });
        work.objects = observation.objects.lock().unwrap_or(work.objects);
        let runtime = observation.observer.runtime();
        runtime.block_on(period.results(work)).add_to(report);
        let profilers = std::mem::take(&mut *observation.profilers.lock());
        report
            .findings
            .extend(runtime.block_on(profilers.join_all()).concat());
    }
}

/// Adds the successful requests, and the creates among them.
pub fn add_work<'a>(
    mut work: Work,
    all_series: impl IntoIterator<Item = &'a Series>,
    classes: &SeriesClasses,
) -> Work {
    for series in all_series {
        work.requests += series.succeeded;
        let key = classes.key(&series.name);
        if key.is_some_and(|key| key.verb == "POST" && key.subresource.is_empty()) {
            work.objects += series.succeeded;
        }
    }
    work
}

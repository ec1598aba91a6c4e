//! Observes the components of a run during its measurement.

use std::{
    path::{Path, PathBuf},
    time::Instant,
};

use kperf_engine::StopSignal;
use kperf_report::{Finding, Report, Series};
use parking_lot::Mutex;
use tokio::task::JoinSet;

use super::{LiveThresholds, Run};
use crate::{
    observe::{Observer, Period, Snapshot, Work},
    output::{run_exporters::ExportTarget, sink::Destination},
    server_metrics::request_labels::SeriesClasses,
    terminal,
};

pub struct Observation {
    pub observer: Observer,
    period: Mutex<Option<Period>>,
    snapshot: Mutex<Option<Snapshot>>,
    pprof_directory: PathBuf,
    profilers: Mutex<JoinSet<Vec<Finding>>>,
    end: StopSignal,
    /// The number of objects that a benchmark has stated. By default, the successful creates count.
    pub objects: Mutex<Option<u64>>,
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
            snapshot: Mutex::default(),
            pprof_directory: directory
                .unwrap_or(Path::new(""))
                .join(format!("pprof-{run_id}")),
            profilers: Mutex::default(),
            end: StopSignal::new(),
            objects: Mutex::default(),
        }
    }

    /// Starts the measured period.
    pub async fn begin(&self, thresholds: &LiveThresholds) {
        *self.profilers.lock() = self.observer.profile(&self.pprof_directory, &self.end);
        let period = self.observer.start_period();
        // Runners do not wait for the baseline, so their run may end first.
        *self.period.lock() = Some(period.clone());
        period.wait_for_baseline().await;
        // The user may prefer to stop a long run now.
        for failure in period.failures() {
            terminal::print_message(format!(
                "cannot observe a component yet: {}",
                kperf_text::line(&failure)
            ));
        }
        let (thresholds, start) = (thresholds.clone(), Instant::now());
        period.on_round(move |metrics| {
            let _ = thresholds.observe_components(metrics, None, start.elapsed());
        });
    }
}

impl Run {
    /// Ends the measured period, without waiting for its last values.
    pub fn end_observation(&self) {
        if let Some(observation) = &self.observation {
            observation.end.stop();
            *observation.snapshot.lock() = observation
                .period
                .lock()
                .take()
                .map(|period| period.snapshot());
        }
    }

    /// Waits for the last values. The cleanup must follow later, because it may delete the components.
    pub fn add_observation(&self, report: &mut Report, classes: &SeriesClasses) {
        let Some(observation) = &self.observation else {
            return;
        };
        let Some(snapshot) = observation.snapshot.lock().take() else {
            return;
        };
        self.checkpoint(report, "the last values of the observed components");
        let work = Work {
            requests: report.overall.succeeded,
            objects: observation
                .objects
                .lock()
                .unwrap_or_else(|| count_creates(report.series.iter(), classes)),
        };
        let runtime = observation.observer.runtime();
        runtime.block_on(snapshot.results(work)).add_to(report);
        let profilers = std::mem::take(&mut *observation.profilers.lock());
        report
            .findings
            .extend(runtime.block_on(profilers.join_all()).concat());
    }
}

pub fn count_creates<'a>(series: impl Iterator<Item = &'a Series>, classes: &SeriesClasses) -> u64 {
    let creates = series.filter(|series| {
        classes
            .key(&series.name)
            .is_some_and(|key| key.verb == "POST" && key.subresource.is_empty())
    });
    creates.map(|series| series.succeeded).sum()
}

//! Fits the run's [`Period`] to a benchmark's loads and bulks.
//!
//! The host does not know a plugin's plan. It therefore opens the period again if the first measured work follows a set-up,
//! and closes the period provisionally when the plugin announces its cleanup.

use std::{mem, sync::Arc};

use kperf_report::Severity;
use kperf_results::names::code;
use parking_lot::Mutex;

use super::host_state::Host;
use crate::run::Period;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Starting,
    SettingUp,
    Measuring,
    /// The period has ended, unless more measured work follows.
    CleaningUp,
}

#[derive(Default)]
pub(super) struct WorkState {
    stage: Mutex<Stage>,
    /// Each [`MeasuredWork`] has a clone.
    running: Arc<()>,
}

/// Keeps the period open while a load or a bulk runs.
pub(super) struct MeasuredWork {
    /// Set if the work must open the period again just before it starts.
    pub(super) period_to_open: Option<Period>,
    _running: Arc<()>,
}

impl Host {
    /// `follows_setup` is true if the plugin's earlier activity is set-up, whether or not the plugin has marked it.
    pub(super) fn start_measured_work(&self, follows_setup: bool) -> MeasuredWork {
        let previous = mem::replace(&mut *self.work.stage.lock(), Stage::Measuring);
        if previous == Stage::CleaningUp {
            self.period.resume();
            self.report_unmeasured_work();
        }
        let opens = previous == Stage::SettingUp || previous == Stage::Starting && follows_setup;
        MeasuredWork {
            period_to_open: opens.then(|| self.period.clone()),
            _running: Arc::clone(&self.work.running),
        }
    }

    /// One unmeasured bulk does not end the period, because waits and pauses that count may follow it.
    pub(super) async fn start_unmeasured_work(&self, is_one_bulk: bool) {
        let stage = *self.work.stage.lock();
        match stage {
            Stage::Starting => *self.work.stage.lock() = Stage::SettingUp,
            Stage::Measuring if is_one_bulk || Arc::strong_count(&self.work.running) > 1 => {
                self.report_unmeasured_work();
            }
            Stage::Measuring => {
                *self.work.stage.lock() = Stage::CleaningUp;
                self.period.close_provisionally().await;
            }
            Stage::SettingUp | Stage::CleaningUp => {}
        }
    }

    pub(super) fn report_unmeasured_work(&self) {
        if self.period.is_monitored() {
            let message = "the server and component metrics of the whole run include the warm-ups and deletions between its first and \
                           its last measured request";
            self.recorder.add_finding_once(
                Severity::Info,
                code::SERVER_WINDOW_BEGINS_EARLY,
                message,
            );
        }
    }
}

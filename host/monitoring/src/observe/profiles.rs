//! Starts and stops the Go profiles of all components with the measured period.
//!
//! If measured work follows the end of a recording, as after a benchmark's cleanup, its profiles are saved in `part-2`, and
//! so on.

use std::path::PathBuf;

use kperf_engine::StopSignal;
use kperf_report::Finding;
use parking_lot::Mutex;
use tokio::task::JoinSet;

use super::Observer;

pub struct Profiles {
    observer: Observer,
    directory: PathBuf,
    running: Mutex<Option<(StopSignal, JoinSet<Vec<Finding>>)>>,
    /// The findings of each finished recording.
    finished: Mutex<Vec<Vec<Finding>>>,
}

impl Profiles {
    pub fn new(observer: Observer, directory: PathBuf) -> Self {
        Self {
            observer,
            directory,
            running: Mutex::default(),
            finished: Mutex::default(),
        }
    }

    /// Keeps a running recording, because a process serves only one CPU profile at a time.
    pub fn start(&self) {
        let directory = match self.finished.lock().len() {
            0 => self.directory.clone(),
            earlier => self.directory.join(format!("part-{}", earlier + 1)),
        };
        self.running.lock().get_or_insert_with(|| {
            let end = StopSignal::new();
            let tasks = self.observer.profile(&directory, &end);
            (end, tasks)
        });
    }

    /// Does not wait for the last files.
    pub fn stop(&self) {
        if let Some((end, _)) = &*self.running.lock() {
            end.stop();
        }
    }

    /// Stops the recording, and waits for its last files.
    pub async fn finish(&self) {
        self.stop();
        let running = self.running.lock().take();
        if let Some((_, tasks)) = running {
            let findings = tasks.join_all().await.concat();
            self.finished.lock().push(findings);
        }
    }

    /// Cancels the recording, and deletes its files.
    pub async fn discard(&self) {
        let running = self.running.lock().take();
        if let Some((_, mut tasks)) = running {
            tasks.shutdown().await;
            std::fs::remove_dir_all(&self.directory).ok();
        }
    }

    pub fn take_findings(&self) -> Vec<Finding> {
        std::mem::take(&mut *self.finished.lock()).concat()
    }
}

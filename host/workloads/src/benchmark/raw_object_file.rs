//! The file of `--raw-data` with one line of JSON for each measured object.
//!
//! Records are written as they arrive and without a buffer, so memory stays constant and a killed run keeps them.

use std::{
    collections::HashSet,
    fs::{self, File},
    io::{self, Write as _},
    path::PathBuf,
    sync::Arc,
    time::{SystemTime, UNIX_EPOCH},
};

use kperf_formats::rfc3339;
use kperf_process::exit_code::Exit;
use kperf_run::Run;
use kperf_runtime::benchmark::{LatencySample, ObjectResult};
use parking_lot::Mutex;
use serde_json::{Map, Value, json};

use super::{Benchmark, progress::ProgressDisplay};

const EXTENSION: &str = "objects.jsonl";
const MAX_LATENCIES: usize = 32;
/// A third-party benchmark must not fill the disk.
const MAX_UNTRUSTED_BYTES: u64 = 1 << 30;

pub(super) struct RawObjectFile {
    path: PathBuf,
    run_id: String,
    /// The origin of the plugin's timestamps.
    run_start: SystemTime,
    max_bytes: u64,
    progress: Arc<ProgressDisplay>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The first record creates the file.
    file: Option<File>,
    bytes: u64,
    has_failed: bool,
    /// The objects that trackers have supplied, which already hold them in memory.
    tracked_uids: HashSet<String>,
}

impl RawObjectFile {
    /// Returns `None` without `--raw-data`, and for kperf's scenarios, where the flag has kperf's meaning.
    pub(super) fn new(
        run: &Run,
        benchmark: &Benchmark,
        progress: &Arc<ProgressDisplay>,
    ) -> Option<Self> {
        if !run.job.load.raw || benchmark.kperf.is_some() || benchmark.is_dry_run() {
            return None;
        }
        Some(Self {
            path: match run.exporters.first_file() {
                Some(output) => output.with_extension(EXTENSION),
                None => format!("kperf-host-{}.{EXTENSION}", run.id).into(),
            },
            run_id: run.id.clone(),
            run_start: run.start,
            max_bytes: if benchmark.plugin.is_trusted() {
                u64::MAX
            } else {
                MAX_UNTRUSTED_BYTES
            },
            progress: Arc::clone(progress),
            state: Mutex::default(),
        })
    }

    /// Returns false if another tracker has supplied the object.
    pub(super) fn admit_tracked(&self, uid: &str) -> bool {
        self.state.lock().tracked_uids.insert(uid.to_owned())
    }

    pub(super) fn append(&self, objects: &[ObjectResult]) {
        let mut state = self.state.lock();
        if state.has_failed || objects.is_empty() {
            return;
        }
        let lines = String::from_iter(
            objects
                .iter()
                .map(|object| self.to_record(object).to_string() + "\n"),
        );
        if let Err(error) = self.write(&mut state, &lines) {
            state.has_failed = true;
            self.progress.warn(&format!(
                "--raw-data: cannot write {}: {error}; the file is next to the first --output, so choose another directory",
                self.path.display()
            ));
        }
    }

    fn write(&self, state: &mut State, lines: &str) -> io::Result<()> {
        state.bytes += lines.len() as u64;
        if state.bytes > self.max_bytes {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        let file = match state.file.take() {
            Some(file) => file,
            None => self.create()?,
        };
        state.file.insert(file).write_all(lines.as_bytes())
    }

    /// The user has not named this path, so a symlink is replaced instead of followed.
    fn create(&self) -> io::Result<File> {
        self.path.parent().map_or(Ok(()), fs::create_dir_all)?;
        match fs::remove_file(&self.path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => File::create_new(&self.path),
        }
    }

    fn to_record(&self, object: &ObjectResult) -> Value {
        let labels = object.labels.iter();
        let labels = labels.map(|label| (label.key.clone(), json!(label.value)));
        let latencies = object.latencies.iter().take(MAX_LATENCIES).map(|latency| {
            let seconds = measured_ns(latency.sample).map(|ns| ns as f64 / 1e9);
            (latency.name.clone(), json!(seconds))
        });
        json!({
            "run": self.run_id,
            "namespace": object.namespace,
            "name": object.name,
            "labels": Map::from_iter(labels),
            "start": timestamp(self.run_start, object.start_ns),
            "outcome": object.outcome,
            "latencies": Map::from_iter(latencies),
        })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.state.lock().bytes == 0
    }

    /// Adds the file to the outputs of the run.
    pub(super) fn finish(&self, run: &mut Run) -> Exit {
        let state = self.state.lock();
        if state.has_failed {
            run.exporters.add_failure("the objects of --raw-data");
            return Exit::Output;
        }
        if state.file.is_some() {
            run.exporters.add_written_path(self.path.clone());
        }
        Exit::Success
    }
}

pub(super) fn measured_ns(sample: LatencySample) -> Option<u64> {
    match sample {
        LatencySample::Exact(ns) => Some(ns),
        LatencySample::Bounded(latency) => Some(latency.value_ns),
        LatencySample::Untimed(_) | LatencySample::Pending(_) | LatencySample::Unfinished => None,
    }
}

/// Formats a timestamp of the plugin as RFC 3339.
pub(super) fn timestamp(run_start: SystemTime, since_start_ns: u64) -> String {
    let start = run_start.duration_since(UNIX_EPOCH).unwrap_or_default();
    rfc3339::format_nanos(start.as_nanos() + u128::from(since_start_ns))
}

//! Selects the directory of an experiment's reports, and starts or resumes its journal.

use std::{
    fs,
    iter::zip,
    path::{Path, PathBuf},
};

use anyhow::ensure;
use kperf_input::report_files::stored_path;
use kperf_plan::Input;
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};
use kperf_results::compare::MAX_REPETITIONS;
use kperf_run::{logs::RESULTS_PARENT, run_id};
use parking_lot::Mutex;

use super::{
    Experiment,
    inputs::Inputs,
    journal::{self, Extension, Header, Journal, PlannedRun, Progress, RunState},
    journal_compatibility::adopt_recorded_levels,
    schedule,
    variants::Variant,
};

const MAX_NAME_CHARS: usize = 100;

pub(super) struct ResultsDirectory {
    pub(super) path: PathBuf,
    journal: Journal,
    pub(super) seed: u64,
    /// The index of each run's variant.
    pub(super) order: Vec<usize>,
    /// Includes the runs that an undecided gate may add.
    pub(super) runs: Vec<PlannedRun>,
    /// One state for each planned run.
    pub(super) states: Mutex<Vec<RunState>>,
    /// The runs that `--resume` or an undecided gate adds. They are saved when the first run starts, so a rejected command changes nothing.
    extension: Mutex<Option<Extension>>,
    /// The targets when a resumed experiment stopped.
    pub(super) recorded_targets: Option<String>,
}

impl ResultsDirectory {
    pub(super) fn open(experiment: &Experiment<'_>, inputs: &Inputs) -> anyhow::Result<Self> {
        let (options, input) = (&experiment.options, &experiment.base.input);
        let default = || default_path(input, options.resumes);
        let path = options.directory.clone().unwrap_or_else(default);
        let name = path.display();
        ensure!(
            options.resumes || !stored_path(path.join(journal::FILE_NAME)).exists(),
            "{name} already has an experiment; continue it with --resume, or choose another --results-dir"
        );
        let mut entries = fs::read_dir(&path).into_iter().flatten().flatten();
        ensure!(
            entries.all(|entry| entry.file_name() == journal::FILE_NAME)
                || Progress::read(&path)?.is_some(),
            "{name} is not empty, and has no intact {}; choose another --results-dir",
            journal::FILE_NAME
        );
        let (journal, progress) = Journal::open(&path)?;
        let seed = match &progress {
            Some(progress) => progress.header.seed,
            None => experiment.base.seed.unwrap_or_else(run_id::random_seed),
        };
        let recorded_runs = progress
            .as_ref()
            .map_or(0, |progress| progress.states.len());
        let variants = experiment.variants.len();
        // A gate that repeats until it has decided keeps its recorded repetitions, and may add more.
        let (repeat, max_repeat) = match experiment.table.is_sequential {
            true => {
                let repeat = experiment.repeat.max(recorded_runs.div_ceil(variants));
                (repeat, repeat.max(MAX_REPETITIONS))
            }
            false => (experiment.repeat, experiment.repeat),
        };
        let planned = variants * repeat;
        let order = schedule::order(variants, max_repeat, seed);
        let mut runs = plan_runs(&experiment.variants, &order);
        let mut extension = None;
        let (states, recorded_targets) = if let Some(mut progress) = progress {
            let mut changed = inputs.differences(&progress.header.inputs);
            adopt_recorded_levels(experiment, &progress.header.factors, &mut runs);
            let recorded = progress.header.runs;
            if zip(&recorded, &runs).any(|(before, now)| before.levels != now.levels) {
                changed.push("the variants".to_owned());
            }
            ensure!(
                changed.is_empty(),
                "cannot resume the experiment in {name}, because its inputs have changed: {}; undo the change, or start a new experiment without --resume",
                changed.join(", ")
            );
            let repetitions = recorded.last().map_or(0, |run| run.repetition);
            ensure!(
                recorded.len() <= planned,
                "the experiment in {name} has {repetitions} repetitions; resume it with --repeat {repetitions} or more"
            );
            // The stored reports keep their names, although more runs may have longer numbers.
            runs.splice(..recorded_runs, recorded);
            extension = extension_by(experiment, &runs[recorded_runs..planned]);
            progress.states.resize(planned, RunState::default());
            (progress.states, progress.targets)
        } else {
            let file = match &options.file {
                Some(separate) if !experiment.outline.has_common_keys => Some(separate.as_path()),
                _ => input.file(),
            };
            journal.append(&Header {
                schema: journal::SCHEMA.to_owned(),
                factors: experiment.factors.clone(),
                seed,
                table: experiment.table.clone(),
                command: experiment.redactor.command_line(),
                file_name: file.map(|path| path.display().to_string()),
                file_text: experiment.redactor.file_text(),
                inputs: inputs.digests.clone(),
                runs: runs[..planned].to_vec(),
            })?;
            journal.sync()?;
            (vec![RunState::default(); planned], None)
        };
        Ok(Self {
            path,
            journal,
            seed,
            order,
            runs,
            states: Mutex::new(states),
            extension: Mutex::new(extension),
            recorded_targets,
        })
    }

    pub(super) fn planned_runs(&self) -> usize {
        self.states.lock().len()
    }

    /// Extends the plan to this total number of repetitions. All planned runs must have ended.
    pub(super) fn extend(&self, experiment: &Experiment<'_>, repetitions: usize) {
        let mut states = self.states.lock();
        let planned = experiment.variants.len() * repetitions;
        *self.extension.lock() = extension_by(experiment, &self.runs[states.len()..planned]);
        states.resize(planned, RunState::default());
    }

    pub(super) fn check_exists(&self) -> anyhow::Result<()> {
        ensure!(
            self.path.join(journal::FILE_NAME).exists(),
            "{} was moved or deleted during the experiment; continue with --resume and its new path in --results-dir",
            self.path.display()
        );
        Ok(())
    }

    pub(super) fn state(&self, index: usize) -> RunState {
        self.states.lock()[index].clone()
    }

    /// Changes the state of a run, and saves it.
    pub(super) fn update(
        &self,
        index: usize,
        change: impl FnOnce(&mut RunState),
    ) -> Result<(), ExitError> {
        self.update_without_sync(index, change)?;
        self.journal.sync().or_exit(Exit::Output)
    }

    /// For changes during a measurement, which must not wait for the disk.
    pub(super) fn update_without_sync(
        &self,
        index: usize,
        change: impl FnOnce(&mut RunState),
    ) -> Result<(), ExitError> {
        let state = &mut self.states.lock()[index];
        change(state);
        if let Some(extension) = self.extension.lock().take() {
            self.journal.append(&extension).or_exit(Exit::Output)?;
        }
        self.journal.append(&(index, state)).or_exit(Exit::Output)
    }
}

fn extension_by(experiment: &Experiment<'_>, added_runs: &[PlannedRun]) -> Option<Extension> {
    (!added_runs.is_empty()).then(|| Extension {
        command: experiment.redactor.command_line(),
        added_runs: added_runs.to_vec(),
        is_sequential: experiment.table.is_sequential,
    })
}

/// Returns `kperf-results/NAME-N` with the highest existing number to resume, or else with the next number.
fn default_path(input: &Input, resumes: bool) -> PathBuf {
    let source = match (input.file(), input) {
        (Some(file), _) => file,
        (None, Input::Plugin { name, .. }) => Path::new(name),
        (None, Input::Check(_)) => Path::new("check"),
        (None, _) => Path::new("experiment"),
    };
    let prefix = to_file_name(&source.file_stem().unwrap_or_default().to_string_lossy()) + "-";
    let entries = fs::read_dir(RESULTS_PARENT).into_iter().flatten().flatten();
    let latest = entries
        .map(|entry| entry.file_name())
        .filter_map(|name| name.to_str()?.strip_prefix(&prefix)?.parse::<u32>().ok())
        .max();
    let number = latest.map_or(1, |latest| u64::from(latest) + u64::from(!resumes));
    Path::new(RESULTS_PARENT).join(format!("{prefix}{number}"))
}

pub(super) fn plan_runs(variants: &[Variant], order: &[usize]) -> Vec<PlannedRun> {
    let width = order.len().to_string().len().max(3);
    let plan = |(position, index): (usize, usize)| {
        let name = format!("{:0width$} {}", position + 1, variants[index].name);
        PlannedRun {
            report: to_file_name(name.trim_end()) + ".json",
            levels: variants[index].levels.clone(),
            repetition: position / variants.len() + 1,
        }
    };
    order.iter().copied().enumerate().map(plan).collect()
}

fn to_file_name(text: &str) -> String {
    let is_safe = |c: char| c.is_ascii_alphanumeric() || "=._".contains(c);
    text.chars()
        .take(MAX_NAME_CHARS)
        .map(|c| if is_safe(c) { c } else { '-' })
        .collect()
}

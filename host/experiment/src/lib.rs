//! Experiments: runs every variant of a test repeatedly, and tabulates the reports.
//!
//! ```text
//! file and flags → variants → validation → for each run: before, ready, ordinary run, after → table of the stored reports
//! ```
//!
//! A *factor* is a varied name, a *level* one of its values, and a *variant* one combination of levels.
#![cfg_attr(not(test), warn(clippy::print_stderr))]
#![warn(clippy::disallowed_methods)]

mod commands;
mod conditions;
mod consent;
mod control_planes;
mod differences;
mod empty_columns;
mod execution;
mod inputs;
pub mod journal;
mod journal_compatibility;
mod leftovers;
mod likely_mistakes;
mod provenance;
mod readiness;
mod replaced_settings;
mod results_directory;
pub mod schedule;
pub mod tabulation;
mod time_estimate;
mod validation;
mod variants;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    time::Duration,
};

use kperf_input::{
    common_keys::experiment::{self, ExperimentFile, ExperimentSpec, FactorSpec},
    format_detection,
    overrides::Overrides,
    plugins::file_access::FileAccess,
    warning::{InputReview, Warning},
    yaml_value::Yaml,
};
use kperf_plan::{Mode, Outline, RunRequest};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _, bail_usage};
use kperf_report::Outcome;
use kperf_results::{
    compare::{MAX_REPETITIONS, MIN_REPETITIONS},
    threshold::ThresholdSpec,
};
use kperf_run::{
    consent::NoConsent,
    earlier_reports::{self, InputLoading},
    output::{
        live_progress::LiveView,
        run_exporters::{
            ExportTarget, Exporters, check_outputs, ignored_settings, prepare_for_table,
        },
    },
};
use kperf_variables::used_in;
use run_result::RunResult;
use serde_json::{Map, Value};

pub use self::journal::find_stored_run;
use self::{
    execution::Execution,
    journal::{Factor, TableOptions},
    provenance::Redactor,
    variants::Variant,
};

const DEFAULT_COMMAND_TIMEOUT: Duration = Duration::from_secs(600);

/// The command that starts an experiment. Flags have their long names, without dashes in front.
pub trait CommandLine {
    /// Returns the request of the command line, with other values for these flags.
    fn request(&self, flags: &[(&str, String)]) -> Result<RunRequest, ExitError>;

    /// Returns the host's flags on the command line, with their values.
    fn given_flags(&self) -> BTreeMap<String, Vec<String>>;
}

/// The experiment flags of a command.
#[derive(Debug, Default, PartialEq)]
pub struct ExperimentRequest {
    /// Overrides the file's experiment.
    pub spec: ExperimentSpec,
    pub table: TableOptions,
    /// A separate file with the key `experiment`.
    pub file: Option<PathBuf>,
    pub directory: Option<PathBuf>,
    pub resumes: bool,
}

pub struct Experiment<'a> {
    command_line: &'a dyn CommandLine,
    /// The request without the settings of a variant.
    base: &'a RunRequest,
    options: ExperimentRequest,
    outline: Outline,
    /// The declared variables.
    variables: Map<String, Value>,
    /// The names that the arguments of the commands refer to.
    command_variables: BTreeSet<String>,
    file_warnings: Vec<Warning>,
    /// The text of `experiment.vary`, before substitution.
    written_levels: String,
    /// As written, in the order of `factors`.
    factor_specs: Vec<FactorSpec>,
    factors: Vec<Factor>,
    variants: Vec<Variant>,
    /// The programs of all commands.
    programs: BTreeSet<String>,
    /// The initial number, if the gate repeats until it has decided.
    repeat: usize,
    command_timeout: Duration,
    table: TableOptions,
    columns: Vec<ThresholdSpec>,
    redactor: Redactor,
}

impl<'a> Experiment<'a> {
    /// Returns `None` for an ordinary run.
    pub fn detect(
        command_line: &'a dyn CommandLine,
        base: &'a RunRequest,
        options: ExperimentRequest,
    ) -> Result<Option<Self>, ExitError> {
        let is_explicit = options != ExperimentRequest::default();
        let path = base.input.file();
        let sets = &base.parameters.sets;
        let has_key = |path: &Path| {
            sets.0.iter().any(|item| item.key() == experiment::KEY)
                || format_detection::has_top_level_key(path, experiment::KEY, base.loader())
        };
        if !is_explicit && !path.is_some_and(|path| path.is_file() && has_key(path)) {
            return Ok(None);
        }
        let outline = Outline::new(base)?;
        let mut file = read_files(base, &outline, &options).or_exit(Exit::Usage)?;
        if file.spec.is_none() && !is_explicit {
            return Ok(None);
        }
        let mut spec = file.spec.take().unwrap_or_default();
        if outline.is_several_runs {
            bail_usage!(
                "an experiment has one input file, and cannot run a suite; start one experiment for each file"
            );
        }
        let given = command_line.given_flags();
        variants::apply_flags(&mut spec, &options.spec, sets, &given).or_exit(Exit::Usage)?;
        let files = FileAccess::new(base.loader(), base.files.as_deref(), path);
        let commands = spec.before.iter().chain(&spec.after);
        let command_variables = commands
            .flat_map(|command| &command.words)
            .flat_map(|word| used_in(word, &file.variables))
            .map(str::to_owned)
            .collect();
        let redactor = Redactor::new(&file, &files).with_command_variables(&command_variables);
        let (factors, variants) =
            variants::expand(&spec, &file.variables, &outline, &redactor).or_exit(Exit::Usage)?;
        let mut file_warnings = Vec::from_iter(file.warnings.iter().cloned().map(Warning::AtKey));
        file_warnings.extend(likely_mistakes::dropped_tolerances(
            &spec.tolerances,
            &options.table.tolerances,
        ));
        let mut table = options.table.clone().or(TableOptions {
            columns: spec.columns,
            baseline: spec.baseline,
            tolerances: spec.tolerances,
            ..TableOptions::default()
        });
        table.is_sequential =
            spec.repeat.is_none() && !table.tolerances.is_empty() && variants.len() > 1;
        let default_repeat = if table.is_sequential {
            MIN_REPETITIONS
        } else {
            1
        };
        Ok(Some(Self {
            columns: tabulation::validate(&table, &factors)?,
            programs: variants
                .iter()
                .flat_map(Variant::commands)
                .map(|command| command.program().to_owned())
                .collect(),
            command_variables,
            variables: file.variables,
            file_warnings,
            written_levels: serde_json::to_string(&file.written[experiment::KEY]["vary"])
                .unwrap_or_default(),
            factor_specs: spec.factors,
            repeat: spec.repeat.unwrap_or(default_repeat),
            command_timeout: spec.command_timeout.unwrap_or(DEFAULT_COMMAND_TIMEOUT),
            command_line,
            base,
            options,
            outline,
            factors,
            variants,
            table,
            redactor,
        }))
    }

    /// Such as `6 variants, 5 repetitions, 30 runs`.
    pub fn describe(&self) -> String {
        let variants = self.variants.len();
        if self.table.is_sequential {
            let [min, max] = [self.repeat, MAX_REPETITIONS];
            return format!(
                "{variants} variants, {min} to {max} repetitions, {} to {} runs",
                variants * min,
                variants * max
            );
        }
        let counts = [
            (variants, "variant"),
            (self.repeat, "repetition"),
            (variants * self.repeat, "run"),
        ];
        counts
            .map(|(count, noun)| kperf_text::count(count, noun))
            .join(", ")
    }

    /// Validates every variant, and then previews or executes the runs. `loading` ends once their outputs are known.
    pub fn run(&self, loading: Option<InputLoading>, live: &LiveView) -> Result<Exit, ExitError> {
        let invocation = &self.base.invocation;
        let outputs = self.base.outputs.prepare(&mut self.base.new_plugins()?)?;
        self.base.protect_inputs(&outputs)?;
        let (run_outputs, mut outputs): (Vec<_>, Vec<_>) = outputs
            .into_iter()
            .partition(ExportTarget::receives_each_run);
        prepare_for_table(&mut outputs)?;
        let print = &mut |warning| live.warn(warning);
        let mut review = InputReview::new(self.base.accepts_ignored_input(), print);
        if !self.base.outputs.settings.is_empty() {
            review.extend(ignored_settings(&outputs)?);
            review.extend(ignored_settings(&run_outputs)?);
        }
        review.finish().or_exit(Exit::Usage)?;
        let output_warnings = [
            check_outputs(&outputs, &invocation.warnings)?,
            check_outputs(&run_outputs, &invocation.warnings)?,
        ]
        .concat();
        let tracked = (self.base.mode == Mode::Execute).then(|| {
            earlier_reports::track(
                invocation,
                loading,
                outputs
                    .iter()
                    .chain(&self.outputs_of_new_runs(&run_outputs)),
            )
        });
        // A part of a split number, such as `000`, may be the invalid value.
        let mut validated = self
            .validate(&mut |warning| live.warn(warning))
            .inspect_err(|_| live.warn_all(&self.split_numbers()))?;
        validated.warnings.extend(output_warnings);
        if self.base.mode == Mode::Preview {
            return self.preview(&validated, live);
        }
        let consent = self.obtain_consent(live)?;
        let mut execution = Execution::open(self, validated, run_outputs, consent, live)?;
        if let Some(tracked) = tracked {
            tracked.replace();
        }
        let _result_line = invocation.require_result_on_exit();
        let stopped = match execution.run_all() {
            Err(error) if error.error.is::<NoConsent>() => return Err(error),
            result => result.err(),
        };
        execution.directory().check_exists().or_exit(Exit::Output)?;
        let directory = &execution.directory().path;
        if let Some(error) = &stopped {
            live.print_message(&format!("error: {error}"));
        }
        live.print_message(&format!("the reports are in {}", directory.display()));
        if execution.is_unfinished() || !execution.has_exported_all_runs() {
            live.print_message("to finish the experiment, repeat the command with --resume");
        }
        let exit = self.export_table(directory, stopped, outputs)?;
        Ok(exit.with_outputs(execution.has_exported_all_runs()))
    }

    /// Returns a copy of the outputs for each run. A resumed experiment has written them before.
    fn outputs_of_new_runs(&self, outputs: &[ExportTarget]) -> Vec<ExportTarget> {
        if self.options.resumes {
            return Vec::new();
        }
        let order = Vec::from_iter(0..self.variants.len()).repeat(self.repeat);
        results_directory::plan_runs(&self.variants, &order)
            .iter()
            .flat_map(|run| self.outputs_of(run, outputs))
            .collect()
    }

    fn outputs_of(&self, run: &journal::PlannedRun, outputs: &[ExportTarget]) -> Vec<ExportTarget> {
        let mut outputs = outputs.to_vec();
        for output in &mut outputs {
            output.facts = run.facts(&self.factors);
        }
        outputs
    }

    fn export_table(
        &self,
        directory: &Path,
        stopped: Option<ExitError>,
        outputs: Vec<ExportTarget>,
    ) -> Result<Exit, ExitError> {
        let invocation = &self.base.invocation;
        let mut report = match tabulation::tabulate(&[directory.to_owned()], &[], &self.table) {
            Ok(report) => report,
            Err(error) => {
                return Err(stopped
                    .map_or(Exit::Failure, |stopped| stopped.exit)
                    .with_error(error.error));
            }
        };
        report.labels.extend(self.base.labels.iter().cloned());
        let mut exit = Exit::from_report(&report);
        if let Some(error) = stopped {
            let outcome = match error.exit {
                Exit::Leftovers => Outcome::Leftovers,
                _ if invocation.shutdown.is_requested() => Outcome::Interrupted,
                exit => exit.to_error_outcome(),
            };
            // Only the error of a run can take precedence: any other result may be due to the missing runs.
            let has_failed_run = RunResult::of(&report) == RunResult::Error;
            if !has_failed_run || exit.combine(outcome.into()) == outcome.into() {
                report.answer.outcome = outcome.to_string();
                report.answer.message = execution::summarise(&error);
                exit = outcome.into();
            }
        }
        let exporters = Exporters::start(outputs, &report.run_id, invocation)?;
        let on_stderr = exporters.uses_stdout();
        Ok(kperf_run::print_and_export(
            report, exit, exporters, on_stderr, invocation,
        ))
    }
}

fn read_files(
    base: &RunRequest,
    outline: &Outline,
    options: &ExperimentRequest,
) -> anyhow::Result<ExperimentFile> {
    let mut file = match base.input.file().filter(|_| outline.has_common_keys) {
        Some(path) => {
            let mut overrides = base.parameters.to_overrides()?;
            // `--set` is the only way to a plugin's own key of this name.
            if outline.plugin_keys.iter().any(|key| key == experiment::KEY) {
                overrides.0.retain(|item| item.key() != experiment::KEY);
            }
            ExperimentFile::read(path, &overrides, base.parameters.is_lenient)?
        }
        None => ExperimentFile::default(),
    };
    if let Some(path) = &options.file {
        let separate = ExperimentFile::read(path, &Overrides::default(), false)?;
        let separate_keys = separate.written.as_mapping().cloned().unwrap_or_default();
        anyhow::ensure!(
            separate.spec.is_some() && separate_keys.len() == 1,
            "{}: the file must have only the key `experiment`",
            kperf_text::flag("--experiment", path.display())
        );
        file.spec = separate.spec;
        file.warnings = separate.warnings;
        let mut keys = file.written.as_mapping().cloned().unwrap_or_default();
        keys.merge(separate_keys);
        file.written = Yaml::Mapping(keys);
    }
    Ok(file)
}

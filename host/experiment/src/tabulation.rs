//! Builds the table of an experiment from stored reports, which it reads one at a time.
//!
//! A *factor* is a varied name, and a *level* one of its values. Each row is a *variant*: one combination of levels. A
//! *gate* is an experiment with a tolerance. `by` has the names of the factors that distinguish the rows.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    slice,
    time::SystemTime,
};

use anyhow::{anyhow, bail, ensure};
use kperf_input::report_files::{expand_paths, read_saved_results, stored_path};
use kperf_plan::Warning;
use kperf_process::exit_code::{Exit, ExitError, OrExit as _, bail_usage};
use kperf_report::{
    Answer, ConditionKind, Document, Finding, Labels, Outcome, Report, SIMULATOR_KEY,
};
use kperf_results::{
    compare::{Stopping, Tolerance, VARIABLE_PREFIX, VERSION_KEY, chosen_settings},
    local_processes,
    names::code,
    report_builder::{self, ExtraResults, RunMetadata},
    run_warnings::RunWarnings,
    stored_report::SavedResults,
    table::{
        ColumnSpec, FinishedTable, TableBuilder,
        factors::{self, LevelSource},
    },
    terminal_summary::UNOPTIMISED_KEY,
    threshold::ThresholdSpec,
};
use kperf_run::run_id;
use run_result::{
    RunResult,
    experiment::{DOCUMENT, Run, RunStatus, Table},
    is_comparison,
};

use super::{
    conditions::{self, Hardware},
    control_planes::ControlPlanes,
    empty_columns::MetricNames,
    journal::{Factor, Header, Progress, RunEnd, TableOptions},
    journal_compatibility::respell_baseline,
};

/// The level of a run that does not record a factor.
const UNSET: &str = "(unset)";

/// Checks the options, and returns the columns that need the same validation as thresholds.
pub fn validate(
    options: &TableOptions,
    planned: &[Factor],
) -> Result<Vec<ThresholdSpec>, ExitError> {
    let (columns, _) = parse(options).or_exit(Exit::Usage)?;
    let resolve = |factor: &Factor| {
        factors::factor(
            &factor.name,
            level_source(factor.has_names),
            &factor.levels,
            Vec::new(),
        )
    };
    let baseline = respell_baseline(options, planned);
    let planned: Vec<_> = planned.iter().map(resolve).collect();
    factors::baseline(&planned, baseline.as_deref()).or_exit(Exit::Usage)?;
    let columns = columns.into_iter();
    Ok(columns.filter_map(ColumnSpec::into_threshold).collect())
}

pub(super) fn tolerance_warnings(options: &TableOptions) -> Vec<Warning> {
    let (columns, tolerances) = parse(options).unwrap_or_default();
    // A tolerance that looks like a ratio takes effect as written.
    let ratios = Vec::from_iter(tolerances.iter().filter_map(Tolerance::ratio_warning));
    let to_warning = |message| {
        if ratios.contains(&message) {
            Warning::General(message)
        } else {
            Warning::Ignored(message)
        }
    };
    let messages = TableBuilder::tolerance_warnings(&columns, &tolerances);
    messages.into_iter().map(to_warning).collect()
}

fn level_source(has_names: bool) -> LevelSource {
    match has_names {
        true => LevelSource::Name,
        false => LevelSource::Setting,
    }
}

fn parse(options: &TableOptions) -> anyhow::Result<(Vec<ColumnSpec>, Vec<Tolerance>)> {
    if options.fail_on_inconclusive == Some(true) && options.tolerances.is_empty() {
        bail!("--fail-on-inconclusive needs a tolerance, such as --tolerance 5%");
    }
    let columns = options.columns.iter().map(|text| ColumnSpec::parse(text));
    let tolerances: Result<_, String> =
        options.tolerances.iter().map(|text| text.parse()).collect();
    let tolerances = tolerances.map_err(|error| anyhow!("invalid tolerance: {error}"))?;
    Ok((columns.collect::<Result<_, _>>()?, tolerances))
}

/// Returns a concluded report. The first journal among the directories supplies the defaults of `by` and `options`.
pub fn tabulate(
    paths: &[PathBuf],
    by: &[String],
    options: &TableOptions,
) -> Result<Report, ExitError> {
    Ok(evaluate(paths, by, options)?.report)
}

/// True if the gate of the experiment in `directory` has not decided, and more repetitions can change that.
pub(super) fn needs_more_runs(directory: &Path, options: &TableOptions) -> bool {
    // The final table reports any error.
    evaluate(&[directory.to_owned()], &[], options)
        .is_ok_and(|evaluation| evaluation.needs_more_runs)
}

struct Evaluation {
    report: Report,
    needs_more_runs: bool,
}

fn evaluate(
    paths: &[PathBuf],
    by: &[String],
    options: &TableOptions,
) -> Result<Evaluation, ExitError> {
    let journals: Result<Vec<_>, _> = paths.iter().map(|path| Progress::read(path)).collect();
    let journals = journals.or_exit(Exit::Usage)?;
    let header = journals.iter().flatten().next().map(|first| &first.header);
    let mut defaults = header.map(|first| first.table.clone()).unwrap_or_default();
    // The journal's baseline does not apply if `by` omits its factor.
    defaults.baseline.take_if(|baseline| {
        !by.is_empty()
            && !by
                .iter()
                .any(|name| baseline.starts_with(&format!("{name}=")))
    });
    let mut options = options.clone().or(defaults);
    if let Some(header) = header {
        options.baseline = respell_baseline(&options, &header.factors);
    }
    let by = match (by, header) {
        ([], Some(header)) => header
            .factors
            .iter()
            .map(|factor| factor.name.clone())
            .collect(),
        ([], None) => bail_usage!(
            "a table needs --by NAME: the variable, label or setting that distinguishes the runs; `kperf-host merge` combines reports into one instead"
        ),
        _ => by.to_vec(),
    };
    let (columns, tolerances) = parse(&options).or_exit(Exit::Usage)?;
    let mut builder = TableBuilder::new(columns, tolerances);
    if options.is_sequential && !options.tolerances.is_empty() {
        builder.set_stopping(Stopping::Sequential);
    }
    // With other factors, a row does not have one run of each repetition.
    builder.set_resumable(
        matches!(&journals[..], [Some(only)] if only.header.factors.len() == by.len()),
    );
    let mut reader = Reader {
        by,
        builder,
        ..Reader::default()
    };
    reader.read(paths, &journals)?;
    // If a later run has added a default column, the earlier runs lack its values, so all runs are read again.
    if reader.builder.clear_if_incomplete() {
        reader.runs.clear();
        reader.unreadable.clear();
        reader.errors.clear();
        reader.warnings = RunWarnings::default();
        reader.read(paths, &journals)?;
    }
    reader.finish(header, &options).or_exit(Exit::Usage)
}

/// Returns `None` for a saved table or comparison, and for network results.
pub fn read_run(path: &Path) -> anyhow::Result<Option<Box<Report>>> {
    let SavedResults::Report(report) = read_saved_results(path)? else {
        return Ok(None);
    };
    Ok(
        Some(report)
            .filter(|report| !is_comparison(report) && Table::from_report(report).is_none()),
    )
}

#[derive(Default)]
struct Reader {
    by: Vec<String>,
    builder: TableBuilder,
    /// The ID and the start time of each run so far, to skip duplicates.
    runs: BTreeSet<(String, u64)>,
    /// The settings of the first run of each variant.
    settings: BTreeMap<Vec<String>, Labels>,
    /// The names of the settings that differ between the runs of one variant.
    mixed_settings: BTreeSet<String>,
    known_names: BTreeSet<String>,
    /// The normalised names of the recorded settings, without labels.
    setting_names: BTreeSet<String>,
    metric_names: MetricNames,
    warnings: RunWarnings,
    versions: BTreeMap<String, Vec<String>>,
    hardware: Hardware,
    control_planes: ControlPlanes,
    servers: BTreeSet<String>,
    descriptions: BTreeSet<String>,
    /// The entries of any run's environment that qualify all results.
    caveats: Labels,
    /// True if all runs belong to one experiment, which alternates between its variants.
    is_interleaved: bool,
    unreadable: Vec<Finding>,
    /// The exit code of each run that ended in an error.
    errors: Vec<Exit>,
}

impl Reader {
    fn read(&mut self, paths: &[PathBuf], journals: &[Option<Progress>]) -> Result<(), ExitError> {
        self.is_interleaved = matches!(journals, [Some(_)]);
        for (path, journal) in paths.iter().zip(journals) {
            match journal {
                Some(journal) => self.read_experiment(path, journal),
                None => self.read_files(&expand_paths(slice::from_ref(path))?),
            }
        }
        Ok(())
    }

    fn read_experiment(&mut self, directory: &Path, Progress { header, states, .. }: &Progress) {
        let mut seen = BTreeSet::new();
        let mut is_new =
            |report: &Report| seen.insert((report.run_id.clone(), report.start_unix_us));
        for (planned, state) in header.runs.iter().zip(states) {
            let report = match &state.end {
                None => Err((RunStatus::Missing, "the run has not finished".to_owned())),
                Some(RunEnd {
                    error: Some(error),
                    outcome,
                    is_invalid_input,
                }) => {
                    let outcome = outcome.as_deref().and_then(Outcome::parse);
                    let usage = is_invalid_input.then_some(Exit::Usage);
                    self.errors.extend(usage.or(outcome.map(Exit::from)));
                    Err((RunStatus::Error, error.clone()))
                }
                Some(_) => read_run(&stored_path(directory.join(&planned.report)))
                    .map(|report| report.filter(|report| is_new(report)))
                    .and_then(|report| report.ok_or_else(|| anyhow!("not the report of this run")))
                    .map_err(|error| (RunStatus::Error, format!("{}: {error:#}", planned.report))),
            };
            let (status, reason) = report.as_ref().err().cloned().unzip();
            let run = Run {
                report: planned.report.clone(),
                repetition: Some(planned.repetition),
                status: status.unwrap_or_default(),
                reason,
            };
            let names = header.factors.iter().map(|factor| factor.name.clone());
            let levels = names.zip(planned.levels.clone()).collect();
            self.add(run, levels, report.ok().as_deref());
        }
    }

    fn read_files(&mut self, paths: &[PathBuf]) {
        for path in paths {
            match read_run(path) {
                Ok(Some(report)) => {
                    let run = Run {
                        report: path.display().to_string(),
                        repetition: report.label("repetition").and_then(|n| n.parse().ok()),
                        ..Run::default()
                    };
                    self.add(run, Labels::new(), Some(&report));
                }
                Ok(None) => {}
                Err(error) => {
                    let message = format!("{} is not in the table: {error:#}", path.display());
                    self.unreadable
                        .push(Finding::warning(code::TABLE_UNREADABLE, message));
                }
            }
        }
    }

    fn add(&mut self, run: Run, planned: Labels, report: Option<&Report>) {
        let mut settings = report.map(chosen_settings).unwrap_or_default();
        self.setting_names
            .extend(settings.keys().map(|name| normalise(name)));
        settings.extend(planned.clone());
        let labels = report.iter().flat_map(|report| &report.labels);
        let entries: Vec<_> = planned.iter().chain(labels).chain(&settings).collect();
        self.known_names
            .extend(entries.iter().map(|(name, _)| (*name).clone()));
        // An exact name takes precedence over another spelling of it.
        let level = |name: &String| {
            let similar = entries
                .iter()
                .filter(|(key, _)| normalise(key) == normalise(name));
            let entry = similar.min_by_key(|(key, _)| *key != name);
            entry.map_or(UNSET, |(_, value)| value).to_owned()
        };
        let levels: Vec<String> = self.by.iter().map(level).collect();
        if let Some(report) = report {
            if !self
                .runs
                .insert((report.run_id.clone(), report.start_unix_us))
            {
                return;
            }
            let exit = Exit::from_report(report);
            // The experiment itself tracks leftover objects, which `--resume` may have deleted since.
            if RunResult::of(report) == RunResult::Error && exit != Exit::Leftovers {
                self.errors.push(exit);
            }
            let pairs = self.by.iter().zip(&levels);
            let variant = Vec::from_iter(pairs.map(|(name, level)| format!("{name}={level}")));
            self.warnings.add(&variant.join(" "), report);
            if !self.may_vary_load(report) {
                self.builder.expect_same_load(report);
            }
            self.record_versions(report);
            self.hardware.add(report);
            self.metric_names.add(report);
            self.control_planes.add(&levels, report);
            settings.extend(local_processes::control_plane_settings(report));
            if !local_processes::has_control_plane(report) {
                self.servers.insert(report.server.clone());
            }
            self.descriptions.insert(report.description.clone());
            if report.is_simulated() {
                self.caveats.insert(SIMULATOR_KEY.into(), true.to_string());
            }
            if let Some(extent) = report.environment.get(UNOPTIMISED_KEY) {
                self.caveats.insert(UNOPTIMISED_KEY.into(), extent.clone());
            }
            // An installed plugin may have been updated before `--resume`.
            for plugin in report.plugins.iter().filter(|plugin| {
                plugin.world != "exporter" && kperf_plugins::find(&plugin.name).is_none()
            }) {
                settings.insert(format!("plugin {}", plugin.name), plugin.sha256.clone());
            }
            let first = self
                .settings
                .entry(levels.clone())
                .or_insert_with(|| settings.clone());
            settings.retain(|name, value| first.get(name).is_some_and(|first| first != value));
            self.mixed_settings.extend(settings.into_keys());
        }
        self.builder.add(levels, run, report);
    }

    /// True if the variants may differ in their rate or clients on purpose.
    fn may_vary_load(&self, report: &Report) -> bool {
        let may_set_load = |name: &String| {
            let variable = format!("{VARIABLE_PREFIX}{name}");
            matches!(normalise(name).as_str(), "rate" | "stage" | "client")
                || report.environment.contains_key(&variable)
        };
        self.is_interleaved || self.by.iter().any(may_set_load)
    }

    fn record_versions(&mut self, report: &Report) {
        let mut versions = vec![("kperf-host".to_owned(), report.host_version.clone())];
        let server = report.environment.get(VERSION_KEY);
        versions.extend(server.map(|version| ("server".to_owned(), version.clone())));
        let components = local_processes::versions(report);
        versions.extend(components.map(|(name, version)| (name.to_owned(), version.to_owned())));
        for plugin in report
            .plugins
            .iter()
            .filter(|plugin| plugin.world != "exporter")
        {
            let version = format!("{} ({:.12})", plugin.version, plugin.sha256);
            versions.push((format!("plugin {}", plugin.name), version));
        }
        for (name, version) in versions {
            let known = self.versions.entry(name).or_default();
            if !known.contains(&version) {
                known.push(version);
            }
        }
    }

    /// Warns if the rows differ in more than their names. An experiment differs only in what it planned.
    fn confounding_finding(&self, header: Option<&Header>) -> Option<Finding> {
        let planned = header.map_or(&[][..], |header| &header.factors);
        let is_planned = |name: &String| planned.iter().any(|factor| factor.name == *name);
        let is_expected = |name: &str| {
            name == VERSION_KEY
                || self.mixed_settings.contains(name)
                || self.by.iter().any(|by| normalise(by) == normalise(name))
        };
        let first = self.settings.values().next()?;
        let differing: BTreeSet<&str> = (self.settings.values().flatten())
            .filter(|(name, value)| first.get(*name).is_some_and(|first| first != *value))
            .map(|(name, _)| name.as_str())
            .filter(|name| !is_expected(name))
            .collect();
        (!differing.is_empty() && !self.by.iter().all(is_planned)).then(|| {
            let names = Vec::from_iter(differing).join(", ");
            let message = format!(
                "the rows also differ in {names}; unless that is the change under test, use the same settings in all runs"
            );
            Finding::warning(code::TABLE_SETTINGS, message)
        })
    }

    fn finish(self, header: Option<&Header>, options: &TableOptions) -> anyhow::Result<Evaluation> {
        let first_read_error = self.unreadable.first().map_or("", |first| &first.message);
        ensure!(
            header.is_some() || !self.runs.is_empty(),
            "no file is the report of a run. {first_read_error}"
        );
        let mut findings = self.unreadable.clone();
        findings.extend(self.builder.unused_tolerance_findings());
        findings.extend(self.confounding_finding(header));
        let mut resolved = Vec::new();
        for (index, name) in self.by.iter().enumerate() {
            let found = self.builder.levels(index);
            if found.iter().all(|level| level == UNSET) {
                let known = Vec::from_iter(self.known_names).join(", ");
                bail!("no report has a variable, label or setting `{name}`; they have: {known}");
            }
            if found.iter().any(|level| level.starts_with("hash ")) {
                let message = format!(
                    "the reports have only hashes of `{name}`, because it may be secret; name the values with --label {name}=VALUE in each run"
                );
                findings.push(Finding::info(code::TABLE_SETTINGS, message));
            }
            let planned =
                header.and_then(|header| header.factors.iter().find(|factor| factor.name == *name));
            // Without a planned order, the levels are sorted: `new` would be the baseline of `old`, and a regression would pass.
            ensure!(
                planned.is_some() || options.baseline.is_some() || options.tolerances.is_empty(),
                "--tolerance needs the variant to compare with: add --baseline {name}=VALUE"
            );
            let is_label = !self.setting_names.contains(&normalise(name));
            let source = level_source(planned.map_or(is_label, |factor| factor.has_names));
            let planned = planned.map_or(&[][..], |factor| &factor.levels);
            resolved.push(factors::factor(name, source, planned, found));
        }
        if !self.mixed_settings.is_empty() {
            let names = Vec::from_iter(self.mixed_settings).join(", ");
            let message = format!("the runs of one row differ in {names}; --by separates them");
            findings.push(Finding::warning(code::TABLE_SETTINGS, message));
        }
        findings.extend(self.warnings.into_findings());
        let baseline = factors::baseline(&resolved, options.baseline.as_deref())?;
        let FinishedTable {
            mut table,
            mut answer,
            mut labels,
            needs_more_runs,
        } = self.builder.finish(
            resolved,
            baseline,
            options.fail_on_inconclusive != Some(false),
        );
        findings.splice(..0, self.metric_names.empty_column_findings(&table));
        if !first_read_error.is_empty() && answer.outcome() != Some(Outcome::Failed) {
            answer = Answer::new(Outcome::Inconclusive, "not every report is readable");
        }
        let error = self.errors.iter().copied().reduce(Exit::combine);
        if let Some(exit) = error {
            if answer.outcome() == Some(Outcome::Failed) {
                let runs = kperf_text::count(self.errors.len(), "run");
                answer.message = format!("{runs} ended in an error; {}", answer.message);
            }
            answer.outcome = exit.to_error_outcome().to_string();
        }
        table.provenance.versions = self.versions;
        if let Some(header) = header {
            table.provenance.command = Some(header.command.clone());
            table.provenance.file_name.clone_from(&header.file_name);
            table.provenance.file_text.clone_from(&header.file_text);
            table.provenance.seed = Some(header.seed.to_string());
        }
        labels.extend(self.hardware.into_labels());
        labels.extend(conditions::named_levels(&table, &self.settings));
        table.notes.extend(self.control_planes.notes(&self.by));
        if !self.is_interleaved {
            let note = "Unless the runs were interleaved, the changes include any drift.";
            table.notes.push(note.to_owned());
        }
        let description = match Vec::from_iter(&self.descriptions)[..] {
            [common] if !common.is_empty() => Some(common),
            _ => table.provenance.file_name.as_ref(),
        };
        let target = self
            .control_planes
            .target()
            .map(|target| ("target".to_owned(), target.to_owned()));
        let start = SystemTime::now();
        let metadata = RunMetadata {
            run_id: run_id::new(start, run_id::random_seed()),
            description: description.map_or("Experiment", String::as_str).to_owned(),
            labels: Vec::new(),
            server: kperf_text::one_line(&Vec::from_iter(self.servers).join(", "), 200),
            environment: self.caveats.into_iter().chain(target).collect(),
            plugins: Vec::new(),
            start,
        };
        let mut results = ExtraResults::default();
        results.documents.push(Document {
            name: DOCUMENT.to_owned(),
            labels,
            text: serde_json::to_string(&table)?,
        });
        let subjects = report_builder::subjects_document(&findings);
        results.documents.extend(subjects);
        let mut report = Report {
            answer,
            findings,
            ..report_builder::build(&metadata, &[], results)
        };
        if error == Some(Exit::Usage) {
            // `Exit::from_report` needs both.
            report.answer.outcome = Outcome::Error.to_string();
            report.facts.record(ConditionKind::InvalidConfig);
        }
        Ok(Evaluation {
            report,
            needs_more_runs,
        })
    }
}

/// Makes `contentType`, `content-type` and `content_type` equal, and `client` and `clients`.
fn normalise(name: &str) -> String {
    let name = name.trim_end_matches("_ns").trim_end_matches('s');
    name.replace(['-', '_'], "").to_lowercase()
}

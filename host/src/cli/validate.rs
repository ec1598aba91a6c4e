//! `kperf-host validate`: validates files without a cluster. The file format is detected automatically.

use std::path::{Path, PathBuf};

use anyhow::anyhow;
use clap::Args;
use kperf_cluster::access::authorization_gate::Access;
use kperf_results::threshold::ThresholdSpec;

use self::file_result::FileResult;
use crate::{
    cli::{
        plugin::{Format, print_json},
        run::dry_run,
    },
    input::{
        format_detection::{FileKind, detect_file_kind, with_article},
        overrides::Overrides,
        profile::{self, LoadSpec, Profile, ResolvedProfile},
    },
    load_driver::required_grants,
    output::live_progress::LiveView,
    plugins::Plugins,
    process::exit_code::{Exit, ExitError, OrExit as _, bail_usage},
    run::{PlannedLoad, prepared_run},
    runner_group::{GroupOptions, prepare},
    server_metrics::prometheus::Queries,
    terminal,
};

mod file_result;

pub fn run(args: &ValidateArgs, live: &LiveView) -> Result<Exit, ExitError> {
    if args.show && args.output == Format::Json {
        bail_usage!("--show and --output json both write to standard output; use only one of them");
    }
    let mut plugins = Plugins::for_validation().or_exit(Exit::Failure)?;
    let mut results = Vec::with_capacity(args.files.len());
    let mut exit = Ok(Exit::Success);
    for file in &args.files {
        let mut result = FileResult::new(file);
        let outcome = validate(file, args, &mut plugins, &mut result, live);
        results.push(result.finish(&outcome));
        match outcome {
            Ok(description) => {
                live.print_message(&format!("{}: valid, {description}", file.display()))
            }
            // Continue with the remaining files after an invalid file.
            Err(error) if args.files.len() > 1 => {
                live.print_message(&format!("{}: {error}", file.display()));
                exit = Ok(error.exit);
            }
            Err(error) => exit = Err(error),
        }
    }
    if args.output == Format::Json {
        print_json(&serde_json::to_value(results).or_exit(Exit::Failure)?)?;
    }
    exit
}

/// Validates a file and returns a short description of it.
fn validate(
    file: &Path,
    args: &ValidateArgs,
    plugins: &mut Plugins,
    result: &mut FileResult,
    live: &LiveView,
) -> Result<String, ExitError> {
    let kind = detect_file_kind(file).or_exit(Exit::Usage)?;
    result.set_kind(&kind);
    let has_templates = matches!(kind, FileKind::Suite { .. } | FileKind::Workload(_));
    let has_variables = !args.sets.is_empty() || !args.variables.is_empty();
    if has_variables && !has_templates {
        return Err(anyhow!(
            "{} has no templates, so --set and --variables do not apply",
            file.display()
        ))
        .or_exit(Exit::Usage);
    }
    match kind {
        FileKind::RunnerGroup => validate_runner_group(file, args.lenient, plugins, result, live),
        FileKind::Rules => validate_queries(file, plugins, result, live),
        FileKind::Suite { tests, .. } => {
            validate_by_dry_run(file, args, "suite", live)?;
            Ok(format!(
                "a suite of {}",
                kperf_text::count(tests.len(), "test")
            ))
        }
        FileKind::Workload(workload) => {
            let name = workload.file_type.name;
            validate_by_dry_run(file, args, &name, live)?;
            Ok(with_article(&name))
        }
        FileKind::Profile => validate_profile(file, args, plugins, result, live),
    }
}

fn validate_runner_group(
    file: &Path,
    lenient: bool,
    plugins: &mut Plugins,
    result: &mut FileResult,
    live: &LiveView,
) -> Result<String, ExitError> {
    let group = profile::read_group(file, lenient, &Overrides::default()).or_exit(Exit::Usage)?;
    result.warn_all(&group.warnings, live);
    // `rg run` flags may supply the image and grants later; `check_profile` warns about missing grants.
    let options = GroupOptions {
        image: Some(group.image.clone().unwrap_or_else(|| "image".to_owned())),
        is_simulator: true,
        ..GroupOptions::default()
    };
    prepare(group.clone(), "group", options, plugins)?.in_namespace("default")?;
    check_profile(&group.profile, true, plugins, result, live)?;
    Ok(format!(
        "a runner group with {}, for `kperf-host rg run --runnergroup`",
        kperf_text::count(group.count, "runner")
    ))
}

fn validate_queries(
    file: &Path,
    plugins: &mut Plugins,
    result: &mut FileResult,
    live: &LiveView,
) -> Result<String, ExitError> {
    let queries = Queries::read(file, plugins).or_exit(Exit::Usage)?;
    for warning in &queries.warnings {
        result.warn(warning, live);
    }
    Ok("Prometheus queries, for `kperf-host audit --queries`".to_owned())
}

fn validate_by_dry_run(
    file: &Path,
    args: &ValidateArgs,
    kind: &str,
    live: &LiveView,
) -> Result<(), ExitError> {
    let summary_on_stderr = args.output == Format::Json;
    match dry_run(file, &args.variables, &args.sets, summary_on_stderr, live)? {
        Exit::Success => Ok(()),
        exit => Err(anyhow!("invalid {kind}: the dry run failed")).or_exit(exit),
    }
}

fn validate_profile(
    file: &Path,
    args: &ValidateArgs,
    plugins: &mut Plugins,
    result: &mut FileResult,
    live: &LiveView,
) -> Result<String, ExitError> {
    let parsed = profile::read(file, args.lenient, &Overrides::default()).or_exit(Exit::Usage)?;
    result.warn_all(&parsed.warnings, live);
    let profile = parsed.profile;
    let resolved = check_profile(&profile, false, plugins, result, live)?;
    if args.show {
        terminal::write_data(&profile.to_yaml(&resolved).or_exit(Exit::Failure)?)?;
    }
    let entries: usize = profile.specs.iter().map(|spec| spec.entries.len()).sum();
    Ok(format!(
        "{}, {}",
        kperf_text::count(profile.specs.len(), "spec"),
        kperf_text::count_as(entries, "request entry", "request entries")
    ))
}

/// Runs the checks that a run performs before connecting. A missing grant is only a warning, because the `run` command
/// line may add grants.
fn check_profile(
    profile: &Profile,
    has_runners: bool,
    plugins: &mut Plugins,
    result: &mut FileResult,
    live: &LiveView,
) -> Result<ResolvedProfile, ExitError> {
    let (resolved, specs) = prepared_run::check_profile(profile, plugins)?;
    result.warn_all(&resolved.warnings, live);
    required_grants::sample_generators(&specs)?;
    let access = Access::for_user_profile(profile.common.grants.clone())
        .with_run_namespace(profile.created_namespace());
    if let Err(missing) = required_grants::check_grants(&specs, &access) {
        result.warn(missing, live);
    }
    let load = PlannedLoad {
        has_runners,
        ..PlannedLoad::new(&specs)
    };
    let thresholds = profile.common.thresholds.clone();
    match load.check_thresholds(&thresholds) {
        Err(error) if only_warns_about(profile, &thresholds) => result.warn(error, live),
        checked => checked.or_exit(Exit::Usage)?,
    }
    Ok(resolved)
}

/// Returns whether a threshold that can never pass is only a warning. Earlier releases accept such a threshold, so the
/// exit code stays 0 for every profile that those releases can read.
fn only_warns_about(profile: &Profile, thresholds: &[ThresholdSpec]) -> bool {
    let has_new_keys = |spec: &LoadSpec| {
        let has_entry_keys = spec
            .entries
            .iter()
            .any(|entry| entry.name.is_some() || !entry.expect.is_empty());
        spec.shapes_arrivals() || spec.uses_iteration_keys() || has_entry_keys
    };
    let has_new_syntax = |threshold: &ThresholdSpec| !threshold.options().is_empty();
    profile.common.setup.is_empty()
        && !profile.specs.iter().any(has_new_keys)
        && !thresholds.iter().any(has_new_syntax)
}

#[derive(Debug, Args)]
#[command(after_long_help = "Examples:
  kperf-host validate examples/profiles/quick-start.yaml --show
  kperf-host validate examples/workloads/clusterloader2/config.yaml \\
    examples/runner-groups/lists.yaml")]
pub struct ValidateArgs {
    /// Files in any format that `run`, `rg run` or `audit` accepts.
    ///
    /// For a workload, the plan is printed too.
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// File with template variables for a workload, as for `run`.
    ///
    /// Repeatable.
    #[arg(long, value_name = "FILE", aliases = ["testoverrides", "user-data"])]
    pub variables: Vec<PathBuf>,
    /// Set a variable or value of a workload, as for `run`. Repeatable.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub sets: Vec<String>,
    /// Warn about unknown keys in profiles instead of failing.
    #[arg(long)]
    pub lenient: bool,
    /// Print each profile in normalised form, with defaults filled in.
    #[arg(long)]
    pub show: bool,
    /// Output format.
    ///
    /// With json, the result of each file is also printed on standard output.
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    pub output: Format,
}

//! `kperf-host validate`: validates files without a cluster. The file format is detected automatically.

use std::path::{Path, PathBuf};

use anyhow::anyhow;
use clap::Args;
use kperf_cluster::access::authorization_gate::Access;

use crate::{
    cli::run::dry_run,
    input::{
        format_detection::{FileKind, detect_file_kind},
        profile::{self, Profile, ResolvedProfile},
    },
    load_driver::required_grants,
    output::live_progress::LiveView,
    plugins::{Plugins, file_access::FileAccess},
    process::exit_code::{Exit, ExitError, OrExit as _},
    run::prepared_run::{self, read_profile},
    runner_group::{GroupOptions, prepare},
    server_metrics::prometheus::Queries,
    terminal,
};

pub fn run(args: &ValidateArgs, live: &LiveView) -> Result<Exit, ExitError> {
    let mut plugins = Plugins::with_memory(256).or_exit(Exit::Failure)?;
    let mut invalid = None;
    for file in &args.files {
        match validate(file, args, &mut plugins, live) {
            Ok(description) => {
                live.print_message(&format!("{}: valid, {description}", file.display()))
            }
            // Continue with the remaining files after an invalid file.
            Err(error) if args.files.len() > 1 => {
                live.print_message(&format!("{}: {error}", file.display()));
                invalid = Some(error.exit);
            }
            Err(error) => return Err(error),
        }
    }
    Ok(invalid.unwrap_or(Exit::Success))
}

/// Validates a file and returns a short description of it.
fn validate(
    file: &Path,
    args: &ValidateArgs,
    plugins: &mut Plugins,
    live: &LiveView,
) -> Result<String, ExitError> {
    let kind = detect_file_kind(file, plugins).or_exit(Exit::Usage)?;
    let has_templates = matches!(kind, FileKind::Suite(_) | FileKind::Workload(_));
    let has_variables = !args.sets.is_empty() || !args.variables.is_empty();
    if has_variables && !has_templates {
        return Err(anyhow!(
            "{} has no templates, so --set and --variables do not apply",
            file.display()
        ))
        .or_exit(Exit::Usage);
    }
    match kind {
        FileKind::RunnerGroup => validate_runner_group(file, args.lenient, plugins, live),
        FileKind::Rules => validate_queries(file, live),
        FileKind::Suite(tests) => {
            validate_by_dry_run(file, args, "suite", live)?;
            Ok(format!(
                "a suite of {}",
                kperf_text::count(tests.len(), "test")
            ))
        }
        FileKind::Workload(workload) => {
            let name = workload.name;
            validate_by_dry_run(file, args, &name, live)?;
            Ok(format!("a {name}"))
        }
        FileKind::Profile => validate_profile(file, args, plugins, live),
    }
}

fn validate_runner_group(
    file: &Path,
    lenient: bool,
    plugins: &mut Plugins,
    live: &LiveView,
) -> Result<String, ExitError> {
    let mut group = profile::read_group(file, lenient).or_exit(Exit::Usage)?;
    live.warn_all(&group.warnings);
    // `rg run` flags may supply the image and grants later; `check_profile` warns about missing grants.
    let options = GroupOptions {
        image: Some(group.image.clone().unwrap_or_else(|| "image".to_owned())),
        is_simulator: true,
        ..GroupOptions::default()
    };
    prepare(group.clone(), "group", options, plugins)?.in_namespace("default")?;
    // Runners cannot access local files.
    group.profile.files = Some(FileAccess::none());
    check_profile(&group.profile, plugins, live)?;
    Ok(format!(
        "a runner group with {}, for `kperf-host rg run --runnergroup`",
        kperf_text::count(group.count, "runner")
    ))
}

fn validate_queries(file: &Path, live: &LiveView) -> Result<String, ExitError> {
    let queries = Queries::read(file).or_exit(Exit::Usage)?;
    live.warn_all(&queries.warnings);
    Ok("Prometheus queries, for `kperf-host audit --queries`".to_owned())
}

fn validate_by_dry_run(
    file: &Path,
    args: &ValidateArgs,
    kind: &str,
    live: &LiveView,
) -> Result<(), ExitError> {
    match dry_run(file, &args.variables, &args.sets, live)? {
        Exit::Success => Ok(()),
        exit => Err(anyhow!("invalid {kind}: the dry run failed")).or_exit(exit),
    }
}

fn validate_profile(
    file: &Path,
    args: &ValidateArgs,
    plugins: &mut Plugins,
    live: &LiveView,
) -> Result<String, ExitError> {
    let profile = read_profile(file, args.lenient, live)?;
    let resolved = check_profile(&profile, plugins, live)?;
    // Only warn, because the `run` command line may add queries.
    if let Err(error) =
        prepared_run::check_threshold_metrics(&prepared_run::parse_thresholds(&profile)?)
    {
        let location = profile.location("thresholds");
        live.warn(format!(
            "{location}: {error}; `kperf-host run` rejects this threshold unless --queries provides the metric"
        ));
    }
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
/// line may add it.
fn check_profile(
    profile: &Profile,
    plugins: &mut Plugins,
    live: &LiveView,
) -> Result<ResolvedProfile, ExitError> {
    let (resolved, specs) = prepared_run::check_profile(profile, plugins)?;
    live.warn_all(&resolved.warnings);
    required_grants::sample_generators(&specs)?;
    if let Err(missing) =
        required_grants::check_grants(&specs, &Access::for_user_profile(profile.grants.clone()))
    {
        live.warn(missing);
    }
    Ok(resolved)
}

#[derive(Debug, Args)]
pub struct ValidateArgs {
    /// Files in any format that `run`, `rg run` or `audit` accepts. For a workload, the plan is printed too.
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// File with template variables for a workload, as for `run`. Repeatable.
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
}

//! `kperf-host validate`: validates files without a cluster. The file format is detected automatically.

use std::path::{Path, PathBuf};

use anyhow::anyhow;
use clap::Args;
use kperf_cluster::access::gate::Access;

use crate::{
    cli::run::dry_run,
    input::{
        profile::{self, Profile, Resolved},
        recognise::{FileKind, recognise},
    },
    load::access,
    output::live::Live,
    plugins::{Plugins, files::Files},
    process::exit::{Exit, Failed, OrExit as _},
    run::job::{self, read_profile},
    runner_group::{GroupOptions, prepare},
    servers::prometheus::Queries,
    terminal,
};

pub fn run(args: &ValidateArgs, live: &Live) -> Result<Exit, Failed> {
    let mut plugins = Plugins::with_memory(256).or_exit(Exit::Failure)?;
    let mut invalid = None;
    for file in &args.files {
        match validate(file, args, &mut plugins, live) {
            Ok(what) => live.say(&format!("{}: valid, {what}", file.display())),
            // Continue with the remaining files after an invalid file.
            Err(failed) if args.files.len() > 1 => {
                live.say(&format!("{}: {failed}", file.display()));
                invalid = Some(failed.exit);
            }
            Err(failed) => return Err(failed),
        }
    }
    Ok(invalid.unwrap_or(Exit::Success))
}

/// Validates a file and returns a short description of it.
fn validate(
    file: &Path,
    args: &ValidateArgs,
    plugins: &mut Plugins,
    live: &Live,
) -> Result<String, Failed> {
    let kind = recognise(file, plugins).or_exit(Exit::Usage)?;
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
        FileKind::RunnerGroup => runner_group(file, args.lenient, plugins, live),
        FileKind::Rules => rules(file, live),
        FileKind::Suite(tests) => {
            try_out(file, args, "suite", live)?;
            Ok(format!(
                "a suite of {}",
                kperf_text::count(tests.len(), "test")
            ))
        }
        FileKind::Workload(workload) => {
            let name = workload.name;
            try_out(file, args, &name, live)?;
            Ok(format!("a {name}"))
        }
        FileKind::Profile => load_profile(file, args, plugins, live),
    }
}

fn runner_group(
    file: &Path,
    lenient: bool,
    plugins: &mut Plugins,
    live: &Live,
) -> Result<String, Failed> {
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
    group.profile.files = Some(Files::none());
    check(&group.profile, plugins, live)?;
    Ok(format!(
        "a runner group with {}, for `kperf-host rg run --runnergroup`",
        kperf_text::count(group.count, "runner")
    ))
}

fn rules(file: &Path, live: &Live) -> Result<String, Failed> {
    let queries = Queries::read(file).or_exit(Exit::Usage)?;
    live.warn_all(&queries.warnings);
    Ok("Prometheus queries, for `kperf-host audit --queries`".to_owned())
}

fn try_out(file: &Path, args: &ValidateArgs, valid: &str, live: &Live) -> Result<(), Failed> {
    match dry_run(file, &args.variables, &args.sets, live)? {
        Exit::Success => Ok(()),
        exit => Err(anyhow!("invalid {valid}: the dry run failed")).or_exit(exit),
    }
}

fn load_profile(
    file: &Path,
    args: &ValidateArgs,
    plugins: &mut Plugins,
    live: &Live,
) -> Result<String, Failed> {
    let profile = read_profile(file, args.lenient, live)?;
    let resolved = check(&profile, plugins, live)?;
    // Only warn, because the `run` command line may add queries.
    if let Err(error) = job::check_measured(&job::thresholds(&profile)?) {
        let place = profile.place("thresholds");
        live.warn(format!(
            "{place}: {error}; `run` rejects this threshold unless --queries provides the metric"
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
fn check(profile: &Profile, plugins: &mut Plugins, live: &Live) -> Result<Resolved, Failed> {
    let (resolved, specs) = job::check_profile(profile, plugins)?;
    live.warn_all(&resolved.warnings);
    access::try_out(&specs)?;
    if let Err(missing) = access::check(&specs, &Access::by_user(profile.grants.clone())) {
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

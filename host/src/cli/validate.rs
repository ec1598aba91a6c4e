//! `kperf-host validate`: checks files without a cluster, each as what it is.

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
            // All files are checked, also after an invalid one.
            Err(failed) if args.files.len() > 1 => {
                live.say(&format!("{}: {failed}", file.display()));
                invalid = Some(failed.exit);
            }
            Err(failed) => return Err(failed),
        }
    }
    Ok(invalid.unwrap_or(Exit::Success))
}

/// Returns what the file is, in words.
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
            "{} has no templates, which --set and --variables are for",
            file.display()
        ))
        .or_exit(Exit::Usage);
    }
    match kind {
        FileKind::RunnerGroup => runner_group(file, args.lenient, plugins, live),
        FileKind::Rules => rules(file, live),
        FileKind::Suite(tests) => {
            try_out(file, args, "suite whose tests can all be run", live)?;
            Ok(format!("a suite of {} tests", tests.len()))
        }
        FileKind::Workload(workload) => {
            let name = workload.name;
            try_out(file, args, &format!("{name} that can be run"), live)?;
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
    // Flags of `rg run` may add the image and grants; `check` warns about missing grants.
    let options = GroupOptions {
        image: Some(group.image.clone().unwrap_or_else(|| "image".to_owned())),
        is_simulator: true,
        ..GroupOptions::default()
    };
    prepare(group.clone(), "group", options, plugins)?.in_namespace("default")?;
    // Runners have none of this machine's files.
    group.profile.files = Some(Files::none());
    check(&group.profile, plugins, live)?;
    Ok(format!(
        "a runner group of {}, for `kperf-host rg run --runnergroup`",
        group.count
    ))
}

fn rules(file: &Path, live: &Live) -> Result<String, Failed> {
    let queries = Queries::read(file).or_exit(Exit::Usage)?;
    live.warn_all(&queries.warnings);
    Ok("rules about metrics, for `kperf-host audit --queries`".to_owned())
}

fn try_out(file: &Path, args: &ValidateArgs, valid: &str, live: &Live) -> Result<(), Failed> {
    match dry_run(file, &args.variables, &args.sets, live)? {
        Exit::Success => Ok(()),
        exit => Err(anyhow!("not a {valid}")).or_exit(exit),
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
    // No error, because the command of the run may have queries.
    if let Err(error) = job::check_measured(&job::thresholds(&profile)?) {
        let place = profile.place("thresholds");
        live.warn(format!(
            "{place}: {error}; `run` refuses it unless --queries brings that number"
        ));
    }
    if args.show {
        terminal::write_data(&profile.to_yaml(&resolved).or_exit(Exit::Failure)?)?;
    }
    let entries: usize = profile.specs.iter().map(|spec| spec.entries.len()).sum();
    Ok(format!(
        "{} spec(s), {entries} request entries",
        profile.specs.len()
    ))
}

/// Checks a profile as a run does before it connects. A missing grant is a warning, as the command of the run may have it.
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
    /// Files of any kind that `run`, `rg run` and `audit` take. Of a workload it is said what it would do.
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Variables for the templates of a workload, as `run` takes them. Repeatable.
    #[arg(long, value_name = "FILE", aliases = ["testoverrides", "user-data"])]
    pub variables: Vec<PathBuf>,
    /// Set a variable or a value of a workload, as `run` does. Repeatable.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub sets: Vec<String>,
    /// Ignore unknown keys of profiles, with a warning.
    #[arg(long)]
    pub lenient: bool,
    /// Print a profile in its normal form, defaults filled in.
    #[arg(long)]
    pub show: bool,
}

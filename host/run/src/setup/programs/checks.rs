//! Finds the reasons why the programs of a set-up must not or cannot start, before the run creates anything.

use std::{
    collections::BTreeMap,
    env,
    io::ErrorKind,
    path::{Path, PathBuf, absolute},
    time::Duration,
};

use anyhow::{anyhow, bail, ensure};
use kperf_input::common_keys::ProgramSpec;
use kperf_launcher::{Component, Port, find_executable};
use kperf_results::{
    descriptor::host_metrics::{self, Source},
    names::metric,
    threshold::ThresholdSpec,
};

use crate::{job::Job, setup::Setup, target::TargetChoice};

/// What a program needs for one of the times of its starts.
struct Requirement {
    metric: &'static str,
    is_met: fn(&Setup, &ProgramSpec) -> bool,
    needs: &'static str,
}

fn requirement(name: &str) -> Option<Requirement> {
    let requirements = [
        Requirement {
            metric: metric::START_TO_DRAINED,
            is_met: |setup, spec| spec.metrics.is_some() && setup.existing_objects(spec) > 0,
            needs: "`metrics`, after an entry with custom resources or a `count`",
        },
        Requirement {
            metric: metric::RESTART_TO_READY,
            is_met: |_, spec| spec.restart_at.is_some() && spec.has_readiness(),
            needs: "`restartAt`, and `ready`, `metrics` or `webhooks`",
        },
        Requirement {
            metric: metric::RESTART_TO_DRAINED,
            is_met: |_, spec| spec.restart_at.is_some() && spec.metrics.is_some(),
            needs: "`restartAt` and `metrics`",
        },
    ];
    requirements.into_iter().find(|row| row.metric == name)
}

/// Checks `--allow` and the target. Reads no file, so a later command may still build the programs.
pub fn check_permitted(job: &Job) -> anyhow::Result<()> {
    job.setup.programs().try_for_each(|spec| {
        check_allowed(spec, &job.allowed_programs)?;
        check_target(spec, &job.target)
    })
}

/// Also checks that the programs exist, and that their ports are free.
pub fn check_startable(job: &Job) -> anyhow::Result<()> {
    check_permitted(job)?;
    job.setup.programs().try_for_each(|spec| {
        find(spec)?;
        claim_ports(spec).map(drop)
    })
}

/// Rejects a `restartAt` that a load would not reach. `seconds` is the planned length of the measurement, or 0 if it depends on the
/// server.
pub fn check_restart(setup: &Setup, seconds: f64) -> anyhow::Result<()> {
    if let Some(spec) = setup.programs().find(|spec| spec.restart_at.is_some()) {
        ensure!(
            seconds > 0.0,
            "{}: `restartAt` needs a run of a known length; set `duration` or `rate`",
            spec.location
        );
    }
    check_restart_before(setup, seconds)
}

/// Rejects a `restartAt` after the end that `--timeout` sets.
pub fn check_restart_timeout(setup: &Setup, timeout: Option<Duration>) -> anyhow::Result<()> {
    timeout.map_or(Ok(()), |timeout| {
        check_restart_before(setup, timeout.as_secs_f64())
    })
}

fn check_restart_before(setup: &Setup, seconds: f64) -> anyhow::Result<()> {
    for spec in setup.programs() {
        if let Some(due) = spec.restart_at {
            ensure!(
                due.as_secs_f64() < seconds,
                "{}: `restartAt` is {}, but the measurement ends after {}; lower it, or lengthen the run",
                spec.location,
                kperf_text::seconds(due.as_secs_f64()),
                kperf_text::seconds(seconds)
            );
        }
    }
    Ok(())
}

/// Rejects a threshold on the time of a start or a restart that the run does not measure.
pub fn check_thresholds(setup: &Setup, thresholds: &[ThresholdSpec]) -> anyhow::Result<()> {
    // A threshold with a statistic is on a latency, whose name may come from a milestone.
    for threshold in thresholds
        .iter()
        .filter(|threshold| !threshold.has_statistic())
    {
        let known = threshold
            .metric_name()
            .and_then(|name| host_metrics::find(Source::Program, name));
        let Some(Requirement {
            metric: name,
            is_met,
            needs,
        }) = known.and_then(|known| requirement(&known.name))
        else {
            continue;
        };
        let wanted = threshold.label("program");
        let is_measured = setup
            .programs()
            .any(|spec| wanted.is_none_or(|wanted| wanted == spec.name) && is_met(setup, spec));
        let problem = if !is_measured {
            Some(format!("`{name}` needs a started program with {needs}"))
        } else if threshold.load().is_some() || !threshold.options().is_empty() {
            Some(format!(
                "`{name}` is a single value of the whole run; write it like `{name} < 10s`"
            ))
        } else {
            let label = threshold
                .required_labels()
                .find(|label| *label != "program");
            label.map(|label| format!("`{name}` has no label `{label}`"))
        };
        if let Some(problem) = problem.or_else(|| threshold.unit_problem()) {
            bail!(threshold.rejection(&problem));
        }
    }
    Ok(())
}

/// A path in `--allow` is relative to the working directory, so a file from elsewhere cannot run its own program of that name.
pub(super) fn check_allowed(spec: &ProgramSpec, allowed: &[String]) -> anyhow::Result<()> {
    let required = spec
        .path
        .as_deref()
        .map_or_else(|| spec.program.clone(), normalise);
    let names_program = |name: &String| match name.contains('/') {
        true => normalise(Path::new(name)) == required,
        false => *name == required,
    };
    ensure!(
        allowed.iter().any(names_program),
        "{}: the program `{}` is not allowed to run; to allow it, add {}",
        spec.location,
        kperf_text::line(&required),
        kperf_text::flag("--allow", &required)
    );
    Ok(())
}

/// Resolves the directory of a path, and makes it relative to the working directory if possible. The file need not exist yet.
fn normalise(path: &Path) -> String {
    let resolve = || Some(path.parent()?.canonicalize().ok()?.join(path.file_name()?));
    let path = resolve()
        .or_else(|| absolute(path).ok())
        .unwrap_or_else(|| path.to_owned());
    match env::current_dir()
        .ok()
        .and_then(|directory| path.strip_prefix(directory).ok())
    {
        Some(relative) => format!("./{}", relative.display()),
        None => path.display().to_string(),
    }
}

/// Returns the absolute path of the program's file.
pub fn find(spec: &ProgramSpec) -> anyhow::Result<PathBuf> {
    let (location, program) = (&spec.location, kperf_text::line(&spec.program));
    match &spec.path {
        Some(path) => find_executable(path).ok_or_else(|| {
            let path = path.display();
            anyhow!("{location}: {path} is not an executable file; build the program, or check its path")
        }),
        None => find_executable(spec.program.as_ref()).ok_or_else(|| {
            anyhow!("{location}: the program `{program}` is not in PATH; install it, or write `./{program}` for a local file")
        }),
    }
}

fn check_target(spec: &ProgramSpec, target: &TargetChoice) -> anyhow::Result<()> {
    let location = &spec.location;
    // kwok may also start during the run.
    let is_taken = |component: Component| {
        let plane = target.control_plane();
        component.program() == spec.name
            && plane.is_some_and(|plane| plane.has(component) || component == Component::Kwok)
    };
    ensure!(
        !Component::ALL.into_iter().any(is_taken),
        "{location}: `{}` is a component of the local control plane; give the program another `name`",
        spec.name
    );
    ensure!(
        spec.webhooks.is_none() || target.control_plane().is_some(),
        "{location}: `webhooks` requires --control-plane, because no other API server can call a webhook on this machine's loopback"
    );
    ensure!(
        spec.service_account.is_none() || !matches!(target, TargetChoice::Sim(_)),
        "{location}: `serviceAccount` has no effect with --sim, which has no RBAC; use --control-plane"
    );
    Ok(())
}

/// Reserves the ports that the file names. Another process there would be probed, measured or called instead of the program.
pub(super) fn claim_ports(spec: &ProgramSpec) -> anyhow::Result<Vec<Port>> {
    let mut claimed = Vec::new();
    for (number, key) in BTreeMap::from_iter(spec.fixed_ports()) {
        match Port::claim(number) {
            Err(error) if error.kind() == ErrorKind::AddrInUse => bail!(
                "{}: the port {number} of `{key}` is in use; stop the process that listens on it, or pass `$port({key})` to the program",
                spec.location
            ),
            // The program may have the permission to bind a port that this process cannot bind.
            port => claimed.extend(port),
        }
    }
    Ok(claimed)
}

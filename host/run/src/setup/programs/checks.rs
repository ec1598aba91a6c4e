//! Finds the reasons why the programs of a set-up must not or cannot start, before the run creates anything.

use std::{
    collections::BTreeMap,
    env,
    io::ErrorKind,
    path::{Path, PathBuf, absolute},
};

use anyhow::{anyhow, bail, ensure};
use kperf_input::common_keys::ProgramSpec;
use kperf_launcher::{Component, Port, find_executable};

use crate::{job::Job, target::TargetChoice};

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

//! Finds the reasons why the programs of a set-up must not or cannot start, before the run creates anything.

use std::{collections::BTreeMap, io::ErrorKind, path::PathBuf};

use anyhow::{anyhow, bail, ensure};
use kperf_input::common_keys::ProgramSpec;
use kperf_launcher::Port;
use kperf_process::programs::find_executable;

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

/// `--allow` names a program as the file does, or by another path to the same file.
pub(super) fn check_allowed(spec: &ProgramSpec, allowed: &[String]) -> anyhow::Result<()> {
    let file = spec.path.as_ref().and_then(|path| path.canonicalize().ok());
    let names_file = |name: &String| {
        name.contains('/') && file.is_some() && PathBuf::from(name).canonicalize().ok() == file
    };
    ensure!(
        allowed.contains(&spec.program) || allowed.iter().any(names_file),
        "{}: the program `{}` is not allowed to run; to allow it, add {}",
        spec.location,
        kperf_text::line(&spec.program),
        kperf_text::flag("--allow", &spec.program)
    );
    Ok(())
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

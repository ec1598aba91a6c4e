//! Makes a process that the run starts the controller of an operator file.

use kperf_cluster::observe::{ComponentSpec, ProcessKind};
use kperf_input::common_keys::{CommonKeys, ProgramSpec};
use kperf_launcher::AuditedUsers;
use kperf_process::exit_code::{ExitError, bail_usage};
use kperf_run::{
    job::Job,
    local_control_plane::{ControlPlaneChoice, USER},
    target::TargetChoice,
};
use serde_json::Value;

const ADDRESS_KEYS: [&str; 4] = ["url", "service", "pod", "pods"];

/// Selects the controller, and makes a local control plane log its requests.
pub(super) fn resolve(
    config: &mut Value,
    common: &CommonKeys,
    job: &mut Job,
) -> Result<(), ExitError> {
    select(config, common, &job.observe)?;
    if let TargetChoice::ControlPlane(plane) = &mut job.target
        && let Some(name) = config["metrics"]["component"].as_str()
    {
        plane.audited = exclusive_users(name, common, plane);
    }
    Ok(())
}

/// Returns the users of a process, unless another client has one of them too.
fn exclusive_users(
    name: &str,
    common: &CommonKeys,
    plane: &ControlPlaneChoice,
) -> Option<AuditedUsers> {
    let programs = (common.programs()).map(|program| (program.name.as_str(), users(program)));
    let mut clients: Vec<(&str, AuditedUsers)> = programs.collect();
    for component in plane.components() {
        let users = AuditedUsers::of_component(component);
        clients.extend(users.map(|users| (component.program(), users)));
    }
    let position = clients.iter().position(|(client, _)| *client == name)?;
    let (_, own) = clients.swap_remove(position);
    let run = AuditedUsers::User(USER.to_owned());
    let mut others = clients.iter().map(|(_, users)| users).chain([&run]);
    (!others.any(|other| other.overlaps(&own))).then_some(own)
}

fn users(program: &ProgramSpec) -> AuditedUsers {
    let Some(account) = &program.service_account else {
        return AuditedUsers::User(program.name.clone());
    };
    match account.split_once('/') {
        Some((namespace, name)) if !account.contains('$') => {
            AuditedUsers::service_account(namespace, name)
        }
        // `$namespace` and `$run` get their values after the control plane has started.
        _ => AuditedUsers::ServiceAccounts,
    }
}

/// Checks `metrics.component`. Without an address, it defaults to the started program that has `metrics`.
fn select(
    config: &mut Value,
    common: &CommonKeys,
    specs: &[ComponentSpec],
) -> Result<(), ExitError> {
    let metrics = &config["metrics"];
    let processes = specs.iter().filter(|spec| spec.process().is_some());
    if let Some(name) = metrics["component"].as_str() {
        let names = Vec::from_iter(processes.map(|spec| spec.name.as_str()));
        if !names.contains(&name) {
            let message = match names.is_empty() {
                true => "the run starts no process; add `start` to `setup`, or `controlPlane` and --control-plane".to_owned(),
                false => format!("the run starts no such process; expected one of {}", names.join(", ")),
            };
            bail_usage!("{}", common.problem("metrics.component", message));
        }
        return Ok(());
    }
    if ADDRESS_KEYS.iter().any(|key| !metrics[key].is_null()) {
        return Ok(());
    }
    let has_endpoint = |name: &&str| {
        specs
            .iter()
            .any(|spec| spec.name == *name && spec.is_local_endpoint())
    };
    let programs = processes
        .filter(|spec| {
            spec.process()
                .is_some_and(|process| process.kind == ProcessKind::Program)
        })
        .map(|spec| spec.name.as_str())
        .filter(has_endpoint);
    match Vec::from_iter(programs)[..] {
        [] => {}
        [name] => config["metrics"]["component"] = Value::from(name),
        ref names => {
            let message = format!(
                "several programs have `metrics`; name the controller with `metrics: {{component: NAME}}`, and one of {}",
                names.join(", ")
            );
            bail_usage!("{}", common.problem("setup", message));
        }
    }
    Ok(())
}

//! Makes a process that the run starts the controller of an operator file.

use kperf_cluster::observe::{ComponentSpec, ProcessKind};
use kperf_input::common_keys::CommonKeys;
use kperf_process::exit_code::{ExitError, bail_usage};
use serde_json::Value;

const ADDRESS_KEYS: [&str; 4] = ["url", "service", "pod", "pods"];

/// Checks `metrics.component`. Without an address, it defaults to the started program that has `metrics`.
pub(super) fn resolve(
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

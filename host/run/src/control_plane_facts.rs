//! Records in a report which components of a local control plane ran, with their versions and flags.

use std::collections::BTreeMap;

use kperf_engine::request::redaction::{names_credential, redact_output};
use kperf_input::variables::fingerprint;
use kperf_launcher::{Component, ControlPlane};
use kperf_report::Report;
use kperf_results::local_processes::{CONTROL_PLANE_TARGET, flag_key, version_key};

use super::setup::Setup;

/// Whether this process deletes the children that a started program leaves to the garbage collector. kube-controller-manager
/// would ignore the resources of a new CRD for up to 30 s.
pub(super) fn collects_garbage(setup: &Setup, plane: &ControlPlane) -> bool {
    setup.starts_programs()
        && !(plane.has(Component::ControllerManager) && setup.crd_names().is_empty())
}

/// Follows the measurement, because a benchmark may start kwok.
pub(super) fn add_to(report: &mut Report, setup: &Setup, plane: &ControlPlane) {
    let mut names = Vec::new();
    for info in plane.components() {
        let program = info.component.program();
        let durability = match (info.component, plane.uses_fsync()) {
            (Component::Etcd, true) => " with fsync",
            (Component::Etcd, false) => " without fsync",
            _ => "",
        };
        names.push(format!("{program} {}{durability}", info.version));
        let flags = flag_values(&info.settings).into_iter();
        report
            .environment
            .extend(flags.map(|(flag, value)| (flag_key(program, flag), value)));
        report
            .environment
            .insert(version_key(program), info.version);
    }
    if collects_garbage(setup, plane) {
        names.push("the garbage collector of kperf-host".to_owned());
    }
    let target = format!("{CONTROL_PLANE_TARGET}: {}", names.join(", "));
    report.environment.insert("target".to_owned(), target);
}

/// Joins the values of a repeated flag, and hides credentials.
fn flag_values(flags: &[String]) -> BTreeMap<&str, String> {
    let mut values: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for flag in flags {
        let (name, value) = flag.split_once('=').unwrap_or((flag, "true"));
        values.entry(name).or_default().push(
            match names_credential(name) && value.parse::<bool>().is_err() {
                true => fingerprint(value),
                false => redact_output(value),
            },
        );
    }
    values
        .into_iter()
        .map(|(name, values)| (name, values.join(",")))
        .collect()
}

//! The entries of a report's `environment` that describe the processes that the run has started.
//!
//! | key | value |
//! | --- | --- |
//! | `controlPlane/etcd` | the component's version |
//! | `controlPlane/etcd/--unsafe-no-fsync` | the value of a flag |
//! | `sameProcess/controller` | the process that a benchmark has observed a second time under this name |
//! | `exitedProgram` | the name of a started program whose early exit has ended the run |
//! | `previewsControlPlane` | `true` if the simulator has stood in for a local control plane in a dry run |
//! | `machineCpuSaturated` | `true` if the processes and the load generator ran out of CPU time |

use kperf_report::{Labels, Report};
use run_result::{
    component::{ALIAS_PREFIX, CONTROL_PLANE_PREFIX},
    rates::measured,
};

use crate::descriptor::is_search;

/// The start of the target's description. The port of the target differs in every run, so it does not identify it.
pub const CONTROL_PLANE_TARGET: &str = "local control plane";

pub const CPU_SATURATED_KEY: &str = "machineCpuSaturated";

pub const EXITED_PROGRAM_KEY: &str = "exitedProgram";

pub const PREVIEW_KEY: &str = "previewsControlPlane";

pub(crate) fn has_exited_program(report: &Report) -> bool {
    report.environment.contains_key(EXITED_PROGRAM_KEY)
}

pub fn version_key(component: &str) -> String {
    format!("{CONTROL_PLANE_PREFIX}{component}")
}

pub fn flag_key(component: &str, flag: &str) -> String {
    format!("{CONTROL_PLANE_PREFIX}{component}/{flag}")
}

pub fn alias_key(component: &str) -> String {
    format!("{ALIAS_PREFIX}{component}")
}

fn entries<'a>(report: &'a Report, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
    let entries = report.environment.iter();
    entries.filter_map(move |(key, value)| Some((key.strip_prefix(prefix)?, value.as_str())))
}

pub fn has_control_plane(report: &Report) -> bool {
    versions(report).next().is_some()
}

/// True if the run has measured a maximum throughput, and the machine's CPU has limited it.
pub(crate) fn is_throughput_limited_by_machine(report: &Report) -> bool {
    let phases = measured::phases(&report.phases).enumerate();
    // A bulk operation after the first may follow the pace of the first, as the deletes of a flow do.
    let mut sources = phases.filter(|(index, phase)| *index == 0 || !phase.is_bulk());
    let is_unpaced = sources
        .any(|(_, phase)| phase.setting("rate") == Some("0") && phase.setting("stages").is_none());
    report.environment.contains_key(CPU_SATURATED_KEY) && (is_unpaced || is_search(report))
}

/// Returns the name and the version of each component of a local control plane.
pub fn versions(report: &Report) -> impl Iterator<Item = (&str, &str)> {
    entries(report, CONTROL_PLANE_PREFIX).filter(|(name, _)| !name.contains('/'))
}

/// Returns the versions and the flags of a local control plane, by names such as `etcd` and `etcd --unsafe-no-fsync`.
pub fn control_plane_settings(report: &Report) -> Labels {
    entries(report, CONTROL_PLANE_PREFIX)
        .map(|(name, value)| (name.replacen('/', " ", 1), value.to_owned()))
        .collect()
}

/// Returns each second name of a process, with its own name.
pub fn aliases(report: &Report) -> impl Iterator<Item = (&str, &str)> {
    entries(report, ALIAS_PREFIX).filter(|(alias, process)| alias != process)
}

/// False for a process whose growth a benchmark has reported, and for the local control plane, which grows with every write.
pub fn needs_own_growth(report: &Report, component: &str) -> bool {
    versions(report).all(|(name, _)| name != component)
        && entries(report, ALIAS_PREFIX).all(|(_, process)| process != component)
}

/// Returns a process whose usage a benchmark has reported under the process's own name.
pub fn observed_by_benchmark(report: &Report) -> Option<&str> {
    entries(report, ALIAS_PREFIX).find_map(|(alias, process)| (alias == process).then_some(process))
}

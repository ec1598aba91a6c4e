//! Reads the usage of processes on Linux.

use std::{fs, io, time::Duration};

use nix::{time::clock_getcpuclockid, unistd::Pid};

use super::{ProcessUsage, select_program};

/// The kernel's `USER_HZ`, which is the same on every architecture.
const TICKS_PER_SECOND: f64 = 100.0;
/// Written to `clear_refs`, this sets `VmHWM` to the current resident memory.
const RESET_PEAK: &str = "5";

/// Returns `None` if the process has exited.
pub(super) fn read_process(id: u32) -> io::Result<Option<ProcessUsage>> {
    Ok(read_stat(id).and_then(with_own_usage))
}

/// Scans all processes, because `/proc/PID/task/TID/children` is an optional feature of the kernel.
pub(super) fn read_program(root: u32, known: &[u32]) -> io::Result<Vec<ProcessUsage>> {
    let table = fs::read_dir("/proc")?
        .flatten()
        .filter_map(|entry| read_stat(entry.file_name().to_str()?.parse().ok()?));
    let processes = select_program(table.collect(), root, known);
    Ok(processes.into_iter().filter_map(with_own_usage).collect())
}

fn read_stat(id: u32) -> Option<ProcessUsage> {
    let text = fs::read_to_string(format!("/proc/{id}/stat")).ok()?;
    // The name may contain spaces and parentheses.
    let fields = Vec::from_iter(text.rsplit_once(") ")?.1.split(' '));
    let ticks = |index: usize| fields.get(index)?.parse::<f64>().ok();
    Some(ProcessUsage {
        id,
        parent: fields.get(1)?.parse().ok()?,
        group: fields.get(2)?.parse().ok()?,
        reaped_cpu_seconds: (ticks(13)? + ticks(14)?) / TICKS_PER_SECOND,
        ..ProcessUsage::default()
    })
}

fn with_own_usage(process: ProcessUsage) -> Option<ProcessUsage> {
    let id = process.id;
    // `stat` has the same time in ticks, which are too coarse for an almost idle process.
    let clock = clock_getcpuclockid(Pid::from_raw(id.try_into().ok()?)).ok()?;
    let status = fs::read_to_string(format!("/proc/{id}/status")).ok()?;
    let is_reset = fs::write(format!("/proc/{id}/clear_refs"), RESET_PEAK).is_ok();
    let bytes = |key: &str| {
        let value = status.lines().find_map(|line| line.strip_prefix(key))?;
        Some(value.strip_suffix("kB")?.trim().parse::<f64>().ok()? * 1024.0)
    };
    // A zombie has no memory, but its CPU time has yet to pass to its parent.
    let (resident, peak) = bytes("VmRSS:").zip(bytes("VmHWM:")).unwrap_or_default();
    Some(ProcessUsage {
        cpu_seconds: Duration::from(clock.now().ok()?).as_secs_f64(),
        resident_bytes: resident,
        peak_bytes: (is_reset || peak == 0.0).then_some(peak),
        ..process
    })
}

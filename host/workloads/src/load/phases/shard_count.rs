//! Chooses the number of sending threads, and checks that their plugin instances can be opened.

use std::{fs, num::NonZero};

use anyhow::anyhow;
use kperf_engine::config::{Growth, Pacing};
use kperf_generator::SharedInstances;
use kperf_process::exit_code::{Exit, ExitError};
use kperf_runtime::{OpenContext, Plugin};
use tracing::subscriber::NoSubscriber;

use super::{PreparedPhase, own_connections, split_into_loads};

/// Returns the number of sending threads, and the reason for that number. The number exceeds `conns` only if all phases
/// open connections on demand.
#[must_use]
pub(super) fn choose_shards(
    requested: Option<u32>,
    conns: u32,
    phases: &[PreparedPhase],
    in_process_server: bool,
) -> (u32, String) {
    /// The request rate per shard, in req/s. A conservative guess, not a measured limit.
    const RATE_PER_SHARD: f64 = 10_000.0;
    /// Limits the threads of a load that sets no number of connections.
    const MAX_AUTO_CONNS: u32 = 256;
    let adds_connections =
        |phase: &PreparedPhase| phase.config.growth == Growth::ClientsAndConnections;
    let conns = if !phases.is_empty() && phases.iter().all(adds_connections) {
        conns.max(MAX_AUTO_CONNS)
    } else {
        conns.max(1)
    };
    let mut entries = phases.iter().flat_map(|phase| &phase.generators);
    if let Some(entry) = entries.find(|entry| !supports_sharding(&entry.plugin)) {
        let reason = format!(
            "{} schedules its own requests",
            entry.plugin.manifest().name
        );
        return (1, reason);
    }
    if let Some(requested) = requested {
        let shards = requested.min(conns);
        let reason = if shards < requested {
            "--shards is capped at --conns: each thread needs its own connection"
        } else {
            "as requested"
        };
        return (shards, reason.to_owned());
    }
    let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
    let usable = if in_process_server {
        (cores / 2).max(1)
    } else {
        cores
    };
    let usable = u32::try_from(usable).unwrap_or(1);
    let rates = phases.iter().map(|phase| phase.config.pacing.peak_rate());
    let max_rate = rates.fold(0.0, f64::max);
    let is_closed = |phase: &PreparedPhase| phase.config.pacing == Pacing::ClosedLoop;
    let by_rate = if phases.iter().any(is_closed) {
        u32::MAX
    } else {
        (max_rate / RATE_PER_SHARD).ceil().max(1.0) as u32
    };
    let shards = usable.min(conns).min(by_rate).max(1);
    let reason = if shards == by_rate {
        format!("enough for {max_rate} req/s")
    } else if shards == conns {
        "one per connection".to_owned()
    } else if in_process_server {
        "half of the cores; the simulator uses the rest".to_owned()
    } else {
        "one per core".to_owned()
    };
    (shards, reason)
}

/// Checks that the plugin instances of each load can be opened on the threads that the load would use.
pub fn check_shards(
    requested: Option<u32>,
    conns: u32,
    phases: &[PreparedPhase],
    in_process_server: bool,
) -> Result<(), ExitError> {
    split_into_loads(phases).try_for_each(|load| {
        let conns = own_connections(load).map_or(conns, |connections| connections.count);
        check_instances(
            load,
            choose_shards(requested, conns, load, in_process_server).0,
        )
    })
}

/// Returns a warning if a load gets fewer threads than `--shards` requests.
pub fn shards_warning(
    requested: Option<u32>,
    conns: u32,
    phases: &[PreparedPhase],
) -> Option<String> {
    split_into_loads(phases).find_map(|load| {
        let conns = own_connections(load).map_or(conns, |connections| connections.count);
        let (shards, reason) = choose_shards(requested, conns, load, false);
        (shards < requested?).then(|| {
            let threads = kperf_text::count(shards, "thread");
            format!("a load has {threads}, which is less than --shards: {reason}")
        })
    })
}

/// Returns false if every thread would send all requests of the plugin. That is the case if the plugin has its own
/// schedule and its schema does not declare that it splits the schedule across shards.
#[must_use]
pub fn supports_sharding(plugin: &Plugin) -> bool {
    !plugin.inspection().arrivals || plugin.manifest().declarations.shares_schedule
}

/// Memory maps per plugin instance: its memory, guard pages and initial data.
const MAPS_PER_INSTANCE: u64 = 4;
/// Memory maps reserved for the rest of the process.
const OTHER_MAPS: u64 = 2_000;

/// Rejects a load whose plugin instances need too many templates, or more memory maps than Linux allows per process.
pub fn check_instances(phases: &[PreparedPhase], shards: u32) -> Result<(), ExitError> {
    check_users_per_shard(phases, shards)?;
    let limit = fs::read_to_string("/proc/sys/vm/max_map_count");
    let limit = limit.ok().and_then(|text| text.trim().parse().ok());
    let entries = phases.iter().map(|phase| {
        let plugins = phase.generators.iter().map(|entry| &entry.plugin);
        plugins.filter(|plugin| !plugin.is_trusted()).count() as u64
    });
    limit.map_or(Ok(()), |limit| {
        check_maps(entries.max().unwrap_or_default(), shards, limit)
    })
}

/// A generator needs templates for each user that it impersonates, so its configuration may need a minimum number of shards.
fn check_users_per_shard(phases: &[PreparedPhase], shards: u32) -> Result<(), ExitError> {
    let entries = phases.iter().flat_map(|phase| &phase.generators);
    for entry in entries.filter(|entry| entry.impersonates) {
        let context = OpenContext {
            shards,
            files: Some(entry.files.clone()),
            ..OpenContext::default()
        };
        // The generator has already printed its warnings.
        let opened = tracing::subscriber::with_default(NoSubscriber::new(), || {
            entry.open(context, &mut SharedInstances::default())
        });
        if let Err(error) = opened
            && error.details().plugin_code.as_deref() == Some("invalid-config")
        {
            return Err(Exit::Usage.with_error(anyhow!("{}: {error}", entry.location)));
        }
    }
    Ok(())
}

fn check_maps(entries: u64, shards: u32, limit: u64) -> Result<(), ExitError> {
    let needed = entries * u64::from(shards) * MAPS_PER_INSTANCE + OTHER_MAPS;
    if entries == 0 || needed <= limit {
        return Ok(());
    }
    let max_entries = limit.saturating_sub(OTHER_MAPS) / MAPS_PER_INSTANCE / u64::from(shards);
    Err(Exit::Usage.with_error(anyhow!(
            "{entries} request entries with third-party plugins exceed the limit of {max_entries}: each entry loads its plugin once per \
             thread (threads: {shards}), and Linux limits the memory maps of a process (vm.max_map_count is {limit}). Let one \
             plugin send several kinds of requests, use fewer threads (--shards), or run `sysctl -w \
             vm.max_map_count={needed}` as root"
        )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_plugin_instance_count_that_exceeds_vm_max_map_count() {
        assert!(check_maps(0, 16, 1).is_ok());
        assert!(check_maps(990, 16, 65_530).is_ok());
        let message = check_maps(1500, 16, 65_530).unwrap_err().to_string();
        for part in [
            "1500 request entries",
            "threads: 16",
            "limit of 992",
            "vm.max_map_count=98000",
        ] {
            assert!(message.contains(part), "{part}: {message}");
        }
    }
}

//! Creates and deletes the objects of a disruption.

use kperf_sdk::benchmark::prelude::*;

use crate::objects_config::Objects;

/// The maximum number of objects and bytes passed to the host in one call, because plugin memory is limited.
const MAX_CHUNK_OBJECTS: u64 = 100;
const MAX_CHUNK_BYTES: u64 = 8 << 20;
/// The concurrency of creates and deletes that have no rate.
const MAX_IN_FLIGHT: u32 = 50;

pub(crate) fn create(name: &str, objects: &Objects, count: u64) -> Result<BulkOutcome, Failure> {
    let options = match objects.rate {
        Some(rate) => BulkOptions::rate(name, rate),
        None => BulkOptions::unpaced(name, MAX_IN_FLIGHT),
    };
    let create = |index| Operation::create(&objects.render(index));
    run_bulk(&options, count, create)
}

/// Deletes the objects that [`create`] created, which ends the incident.
pub(crate) fn delete(name: &str, objects: &Objects, count: u64) -> Result<(), Failure> {
    let options = BulkOptions::unpaced(format!("{name}: delete"), MAX_IN_FLIGHT);
    workload::bulk_operations::exclude_from_totals(&options.name);
    run_bulk(&options, count, |index| deletion(objects, index)).map(|_| ())
}

pub(crate) fn deletion(objects: &Objects, index: u64) -> Operation {
    let manifest = objects.render(index);
    let text = |pointer: &str| {
        let text = manifest.pointer(pointer).and_then(Value::as_str);
        text.unwrap_or_default().to_owned()
    };
    let kind = Kind::new(text("/apiVersion"), text("/kind"));
    Operation::delete(kind, text("/metadata/namespace"), text("/metadata/name")).grace_seconds(0)
}

fn run_bulk(
    options: &BulkOptions,
    count: u64,
    operation: impl Fn(u64) -> Operation,
) -> Result<BulkOutcome, Failure> {
    let bulk = Bulk::new(options);
    let bytes = operation(0).body.len().max(1) as u64;
    let chunk = (MAX_CHUNK_BYTES / bytes).clamp(1, MAX_CHUNK_OBJECTS);
    for first in (0..count).step_by(chunk as usize) {
        let indices = first..count.min(first + chunk);
        let actions: Vec<Action> = indices.map(|index| Action::of(operation(index))).collect();
        bulk.push(&actions)?;
        run::progress(&options.name, count.min(first + chunk), count);
    }
    bulk.finish()
}

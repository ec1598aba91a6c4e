//! Creates and deletes the objects of a disruption.

use kperf_sdk::benchmark::prelude::*;
use workload::bulk_operations::run_all;

use crate::objects_config::Objects;

/// The concurrency of creates and deletes that have no rate.
const MAX_IN_FLIGHT: u32 = 50;

pub(crate) fn create(name: &str, objects: &Objects, count: u64) -> Result<BulkOutcome, Failure> {
    let options = match objects.rate {
        Some(rate) => BulkOptions::rate(name, rate),
        None => BulkOptions::unpaced(name, MAX_IN_FLIGHT),
    };
    let creations = (0..count).map(|index| Ok(Operation::create(&objects.render(index))));
    run_all(&Bulk::new(&options), name, count, creations)
}

/// Deletes the objects that [`create`] created, which ends the incident.
pub(crate) fn delete(name: &str, objects: &Objects, count: u64) -> Result<(), Failure> {
    let options = BulkOptions::unpaced(format!("{name}: delete"), MAX_IN_FLIGHT);
    let deletions = (0..count).map(|index| Ok(deletion(objects, index)));
    run_all(&Bulk::unmeasured(&options), &options.name, count, deletions).map(drop)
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

//! Validates a plugin's tracker options and converts them to a `TrackSpec`.

use kperf_cluster::{
    api::Resource,
    track::{Check, Milestone, TrackSpec},
};
use kperf_runtime::{
    Failure,
    benchmark::{self, TrackerOptions},
    failure,
};
use serde_json::Value;

const MOST_MILESTONES: usize = 32;
const MOST_CAPTURES: usize = 16;
/// These names have a special meaning wherever a milestone name is accepted.
const RESERVED: [&str; 5] = ["", "gone", "present", "sent", "answered"];

pub(super) fn of(options: &TrackerOptions, resource: &Resource) -> Result<TrackSpec, Failure> {
    let milestones = milestones(options)
        .map_err(|why| failure("invalid", format!("tracker `{}`: {why}", options.name)))?;
    let within = &options.within;
    Ok(TrackSpec {
        namespace: (!within.namespace.is_empty()).then(|| within.namespace.clone()),
        label_selector: within.label_selector.clone(),
        field_selector: within.field_selector.clone(),
        milestones,
        capture: options.capture.clone(),
        ..TrackSpec::new(&options.name, resource.api_resource(), resource.namespaced)
    })
}

fn milestones(options: &TrackerOptions) -> Result<Vec<Milestone>, String> {
    let count = options.milestones.len();
    if count == 0 || count > MOST_MILESTONES {
        return Err(format!(
            "expected 1 to {MOST_MILESTONES} milestones, found {count}"
        ));
    }
    if options.capture.len() > MOST_CAPTURES {
        return Err(format!(
            "{} captured fields exceed the limit of {MOST_CAPTURES}",
            options.capture.len()
        ));
    }
    let mut milestones: Vec<Milestone> = Vec::with_capacity(count);
    for milestone in &options.milestones {
        let name = &milestone.name;
        if RESERVED.contains(&name.as_str()) {
            return Err(format!(
                "invalid milestone name `{name}`: the name is empty or reserved"
            ));
        }
        if milestones.iter().any(|known| known.name == *name) {
            return Err(format!("duplicate milestone `{name}`"));
        }
        let checks = milestone.checks.iter().map(|given| {
            check(given).map_err(|why| format!("milestone `{name}`, {}: {why}", given.path))
        });
        milestones.push(Milestone {
            name: name.clone(),
            checks: checks.collect::<Result<_, _>>()?,
            deleted: milestone.on_deletion,
            api_time: (!milestone.api_time.is_empty()).then(|| milestone.api_time.clone()),
        });
    }
    Ok(milestones)
}

fn check(given: &benchmark::Check) -> Result<Check, String> {
    Ok(Check {
        path: given.path.clone(),
        op: given.op.parse()?,
        value: match given.value.as_str() {
            "" => Value::Null,
            json => serde_json::from_str(json)
                .map_err(|error| format!("the value is not valid JSON: {error}"))?,
        },
    })
}

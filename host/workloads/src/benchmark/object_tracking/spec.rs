//! Validates a plugin's tracker options and converts them to a `TrackSpec`.

use kperf_cluster::{
    api::Resource,
    object_tracking::{Check, Milestone, TrackSpec},
};
use kperf_runtime::{
    Failure,
    benchmark::{self, TrackerOptions},
    failure,
};
use serde_json::Value;

const MAX_MILESTONES: usize = 32;
const MAX_CAPTURES: usize = 32;
/// These names have a special meaning wherever a milestone name is accepted.
const RESERVED_NAMES: [&str; 4] = ["gone", "present", "sent", "answered"];

pub(super) fn from_options(
    options: &TrackerOptions,
    resource: &Resource,
) -> Result<TrackSpec, Failure> {
    let milestones = parse_milestones(options)
        .map_err(|reason| failure("invalid", format!("tracker `{}`: {reason}", options.name)))?;
    let scope = &options.within;
    Ok(TrackSpec {
        namespace: (!scope.namespace.is_empty()).then(|| scope.namespace.clone()),
        label_selector: scope.label_selector.clone(),
        field_selector: scope.field_selector.clone(),
        milestones,
        capture: options.capture.clone(),
        ..TrackSpec::new(&options.name, resource.api_resource(), resource.namespaced)
    })
}

fn parse_milestones(options: &TrackerOptions) -> Result<Vec<Milestone>, String> {
    let count = options.milestones.len();
    if count == 0 || count > MAX_MILESTONES {
        return Err(format!(
            "expected 1 to {MAX_MILESTONES} milestones, found {count}"
        ));
    }
    if options.capture.len() > MAX_CAPTURES {
        return Err(format!(
            "too many captured fields: {} (limit: {MAX_CAPTURES})",
            options.capture.len()
        ));
    }
    let mut milestones: Vec<Milestone> = Vec::with_capacity(count);
    for milestone in &options.milestones {
        let name = &milestone.name;
        if name.is_empty() {
            return Err("invalid milestone name: the name is empty".to_owned());
        }
        if RESERVED_NAMES.contains(&name.as_str()) {
            return Err(format!(
                "invalid milestone name `{name}`: the name is reserved"
            ));
        }
        if milestones.iter().any(|other| other.name == *name) {
            return Err(format!("duplicate milestone `{name}`"));
        }
        let checks = milestone.checks.iter().map(|check| {
            parse_check(check)
                .map_err(|reason| format!("milestone `{name}`, {}: {reason}", check.path))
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

fn parse_check(check: &benchmark::Check) -> Result<Check, String> {
    Ok(Check {
        path: check.path.clone(),
        op: check.op.parse()?,
        value: match check.value.as_str() {
            "" => Value::Null,
            json => serde_json::from_str(json)
                .map_err(|error| format!("the value is not valid JSON: {error}"))?,
        },
    })
}

//! Detects grouping labels that collide with sample labels.
//!
//! The Pushgateway sets each grouping label on every sample, overwriting the sample's own value. A collision that is
//! known before the run is rejected. Other collisions depend on the results, so the sample label is renamed instead.

use kperf_sdk::exporter::prelude::*;

use crate::{
    config::{Config, LatencyType},
    exposition::sanitise_name,
};

/// Labels present in every run that sends a request.
const ALWAYS_PRESENT: [&str; 5] = ["series", "phase", "result", "verdict", "severity"];

/// Rejects a grouping label that is certain to overwrite a sample label with a different value.
pub(crate) fn check(config: &Config, context: &BeginContext) -> Result<(), Failure> {
    let latency_label = match config.latency {
        LatencyType::Histogram => "le",
        LatencyType::Summary => "quantile",
    };
    for (name, value) in &config.grouping {
        let overwrites_run_label = context.labels.iter().any(|label| {
            let exported = label
                .key
                .strip_prefix("label/")
                .map(|key| format!("label_{}", sanitise_name(key)));
            exported.as_ref() == Some(name) && !label.value.is_empty() && label.value != *value
        });
        if ALWAYS_PRESENT.contains(&name.as_str()) || name == latency_label || overwrites_run_label
        {
            return Err(Failure::invalid_config(
                format!("grouping.{name}"),
                format!(
                    "grouping.{name} would overwrite the sample label `{name}`; choose another name"
                ),
            ));
        }
    }
    Ok(())
}

//! Grouping keys that collide with labels of the samples.
//!
//! The gateway sets each grouping label on every sample, and overwrites the sample's own value. A collision that is certain
//! before the run is rejected. Other collisions depend on the results, so the sample's label is renamed instead.

use kperf_sdk::exporter::prelude::*;

use crate::{
    config::{Config, Shape},
    exposition::sanitised,
};

/// Labels of every run that sends a request.
const ALWAYS_PRESENT: [&str; 5] = ["series", "phase", "result", "verdict", "severity"];

/// Rejects a grouping key that is certain to overwrite a label with another value.
pub(crate) fn check(config: &Config, context: &BeginContext) -> Result<(), Failure> {
    let latency_label = match config.latency {
        Shape::Histogram => "le",
        Shape::Summary => "quantile",
    };
    for (name, value) in &config.grouping {
        let overwrites_run_label = context.labels.iter().any(|fact| {
            let exported = fact
                .key
                .strip_prefix("label/")
                .map(|key| format!("label_{}", sanitised(key)));
            exported.as_ref() == Some(name) && !fact.value.is_empty() && fact.value != *value
        });
        if ALWAYS_PRESENT.contains(&name.as_str()) || name == latency_label || overwrites_run_label
        {
            return Err(Failure::invalid_config(
                format!("grouping.{name}"),
                format!(
                    "grouping.{name} would overwrite the label `{name}` of the samples; choose another name"
                ),
            ));
        }
    }
    Ok(())
}

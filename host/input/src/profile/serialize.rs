//! Writes a profile in normal form: with current key names and all defaults.

mod emitter;

use std::time::Duration;

use kperf_engine::config::{Growth, Pacing, PhaseConfig};
use kperf_formats::status_pattern::StatusPattern;
use serde_json::Value;

use super::{
    CountOrAuto, EntryForm, LoadSpec, Profile, RequestSpec, ResolvedProfile, arrivals_name,
};
use crate::{
    common_keys::SetupEntry,
    yaml_value::{Mapping, Yaml},
};

impl Profile {
    /// Writes YAML that resolves to `resolved`. kperf can read the result too, unless it has `plugin` entries. Plugin
    /// paths stay as written, relative to the directory of the profile.
    pub fn to_yaml(&self, resolved: &ResolvedProfile) -> anyhow::Result<String> {
        let mut top = Mapping::default();
        top.insert("version".into(), 1.into());
        if !self.description.is_empty() {
            top.insert("description".into(), self.description.clone().into());
        }
        if !self.common.thresholds.is_empty() {
            let texts = self
                .common
                .threshold_expressions()
                .into_iter()
                .map(Yaml::from);
            top.insert("thresholds".into(), Yaml::Sequence(texts.collect()));
        }
        if !self.common.grants.is_empty() {
            let texts = self
                .common
                .grants
                .iter()
                .map(|grant| grant.to_string().into());
            top.insert("grants".into(), Yaml::Sequence(texts.collect()));
        }
        if let Some(warm_up) = self.warm_up {
            top.insert("warmUp".into(), write_duration(warm_up));
        }
        if !self.common.setup.is_empty() {
            // Only the manifests of the set-up still refer to the variables.
            if !self.common.variables.is_empty() {
                top.insert(
                    "variables".into(),
                    Yaml::from(&Value::Object(self.common.variables.clone())),
                );
            }
            let entries: Vec<_> = self.common.setup.iter().map(SetupEntry::to_json).collect();
            top.insert("setup".into(), Yaml::from(&Value::Array(entries)));
        }
        if let Some(entries) = &self.common.observe {
            top.insert("observe".into(), entries.clone());
        }
        if let Some(cleanup) = self.cleanup {
            top.insert("cleanup".into(), cleanup.into());
        }
        let specs = self
            .specs
            .iter()
            .zip(&resolved.phases)
            .enumerate()
            .map(|(index, (spec, phase))| write_spec(resolved, index, spec, phase))
            .collect();
        top.insert(self.order.key().into(), Yaml::Sequence(specs));
        emitter::to_string(Yaml::Mapping(top))
    }
}

fn write_spec(
    resolved: &ResolvedProfile,
    index: usize,
    spec: &LoadSpec,
    phase: &PhaseConfig,
) -> Yaml {
    let mut map = Mapping::default();
    for (key, text) in [("name", &spec.name), ("as", &spec.user)] {
        if let Some(text) = text {
            map.insert(key.into(), text.clone().into());
        }
    }
    write_schedule(&mut map, spec, phase);
    let connections = resolved.connections(index);
    let opens_shared_connections = index == 0 && resolved.load_connections.is_empty();
    // A number would keep connections from being added on demand.
    let adds_connections = |phase: &PhaseConfig| phase.growth == Growth::ClientsAndConnections;
    if connections.is_auto {
        map.insert("conns".into(), CountOrAuto::AUTO.into());
    } else if !(adds_connections(phase)
        || opens_shared_connections && resolved.phases.iter().any(adds_connections))
    {
        map.insert("conns".into(), connections.count.into());
    }
    // `auto` is omitted only where the spec omits it too, and where it is the default even in kperf's commands.
    if phase.growth == Growth::Fixed {
        map.insert("client".into(), phase.clients.into());
    } else if spec.client.is_some() || !spec.extends_kperf() || !phase.pacing.is_open_loop() {
        map.insert("client".into(), CountOrAuto::AUTO.into());
    }
    map.insert(
        "contentType".into(),
        connections.content_type.as_str().into(),
    );
    map.insert("disableHTTP2".into(), connections.disable_http2.into());
    map.insert("maxRetries".into(), phase.max_retries.into());
    let requests = spec.entries.iter().map(write_entry).collect();
    map.insert("requests".into(), Yaml::Sequence(requests));
    Yaml::Mapping(map)
}

/// Writes the keys that determine the send times.
fn write_schedule(map: &mut Mapping, spec: &LoadSpec, phase: &PhaseConfig) {
    if matches!(phase.pacing, Pacing::Staged(_)) {
        let stages = spec.stages.iter().map(|stage| {
            let mut map = Mapping::default();
            map.insert("duration".into(), write_duration(stage.duration));
            map.insert("rate".into(), stage.rate_per_sec.into());
            Yaml::Mapping(map)
        });
        map.insert("rate".into(), spec.rate.unwrap_or(0.0).into());
        map.insert("stages".into(), Yaml::Sequence(stages.collect()));
    } else {
        map.insert("rate".into(), phase.pacing.peak_rate().into());
        if let Some(total) = phase.total {
            map.insert("total".into(), total.into());
        }
        if let Some(duration) = phase.duration {
            map.insert("duration".into(), write_duration(duration));
        }
    }
    if let Some(arrivals) = spec.arrivals {
        map.insert("arrivals".into(), arrivals_name(arrivals).into());
    }
}

/// Whole seconds are written as an integer, which is the only form that kperf reads.
fn write_duration(duration: Duration) -> Yaml {
    match duration.subsec_nanos() {
        0 => duration.as_secs().into(),
        _ => duration.as_secs_f64().into(),
    }
}

fn write_entry(entry: &RequestSpec) -> Yaml {
    let mut map = Mapping::default();
    map.insert("shares".into(), entry.shares.into());
    if let Some(name) = &entry.name {
        map.insert("name".into(), name.clone().into());
    }
    if !entry.expect.is_empty() {
        let statuses = entry.expect.iter().map(|pattern| match *pattern {
            StatusPattern::Status(status) => Yaml::from(status),
            StatusPattern::Class(digit) => format!("{digit}xx").into(),
        });
        map.insert("expect".into(), Yaml::Sequence(statuses.collect()));
    }
    let config = entry.config.as_ref().map(Yaml::from);
    match (entry.form, config) {
        (EntryForm::Plugin, config) => {
            map.insert("plugin".into(), entry.written_name.clone().into());
            if let Some(config) = config {
                map.insert("config".into(), config);
            }
        }
        (EntryForm::Steps, Some(Yaml::Mapping(workflow))) => map.merge(workflow),
        (form, config) => {
            map.insert(
                form.key().into(),
                config.unwrap_or(Yaml::Mapping(Mapping::default())),
            );
        }
    }
    Yaml::Mapping(map)
}

//! Reads `controlPlane`.

use std::{collections::BTreeMap, path::Path};

use kperf_launcher::{Component, is_reserved_flag};
use serde_json::Value;

use crate::{
    document::{Document, FieldReader, ProfileError, get_non_null, source_map::key_path},
    keys::{Key, keys},
    overrides::Overrides,
    yaml_value::{Mapping, Yaml},
};

pub const KEY: &str = "controlPlane";

pub const CONTROL_PLANE_KEYS: &[Key] = keys! {
    /// The settings of etcd.
    "etcd": Mapping(ETCD_KEYS);
    /// The settings of kube-apiserver.
    "apiserver": Mapping(COMPONENT_KEYS);
    /// The settings of kube-controller-manager, or whether to start it. By default, it starts if its program is found.
    "controllerManager": AnyOf(&[Boolean, Mapping(COMPONENT_KEYS)]);
    /// The settings of kube-scheduler, or whether to start it. By default, it starts if its program is found.
    "scheduler": AnyOf(&[Boolean, Mapping(COMPONENT_KEYS)]);
    /// The number of virtual nodes, named `node-0` and so on. Needs the program kwok.
    "nodes": Range(0, 10_000), default("0");
};

const ETCD_KEYS: &[Key] = keys! {
    /// Command-line flags without their dashes, such as `unsafe-no-fsync: false`. Needs `--allow etcd`.
    "flags": Map(&Any);
};

const COMPONENT_KEYS: &[Key] = keys! {
    /// Command-line flags without their dashes, such as `watch-cache: false`. A list repeats the flag, and null omits it. Needs `--allow` with the name of the program.
    "flags": Map(&Any);
    /// Feature gates, such as `WatchList: true`.
    "featureGates": Map(&Boolean);
};

const COMPONENTS: [(&str, Component); 4] = [
    ("etcd", Component::Etcd),
    ("apiserver", Component::ApiServer),
    ("controllerManager", Component::ControllerManager),
    ("scheduler", Component::Scheduler),
];

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ControlPlaneSpec {
    /// The components that the file names.
    pub components: BTreeMap<Component, ComponentSettings>,
    pub nodes: u32,
}

impl ControlPlaneSpec {
    /// Reads the key from the command line alone.
    pub fn from_overrides(overrides: &Overrides) -> anyhow::Result<Option<Self>> {
        let value = overrides.apply(Value::Null, &Value::Null)?;
        let document = Document::from_json(&value, Path::new("--set"));
        let mut reader = FieldReader::new(&document, false);
        let spec = document
            .value
            .as_mapping()
            .and_then(|top| reader.control_plane_spec(top));
        if reader.problems.is_empty() {
            Ok(spec)
        } else {
            Err(ProfileError::new(reader.problems).into())
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ComponentSettings {
    /// The key path, for messages.
    pub path: String,
    pub is_disabled: bool,
    /// In the form `--name=value`.
    pub flags: Vec<String>,
    pub feature_gates: BTreeMap<String, bool>,
}

impl ComponentSettings {
    /// The flags, including that for the feature gates.
    pub fn arguments(&self) -> Vec<String> {
        let gates: Vec<String> = self
            .feature_gates
            .iter()
            .map(|(name, is_enabled)| format!("{name}={is_enabled}"))
            .collect();
        let mut arguments = self.flags.clone();
        if !gates.is_empty() {
            arguments.push(format!("--feature-gates={}", gates.join(",")));
        }
        arguments
    }
}

impl FieldReader<'_> {
    pub(crate) fn control_plane_spec(&mut self, top: &Mapping) -> Option<ControlPlaneSpec> {
        let map = self.nested_mapping("", top, KEY)?;
        self.check_keys(KEY, map, CONTROL_PLANE_KEYS);
        let components = COMPONENTS
            .into_iter()
            .filter_map(|(key, component)| {
                Some((component, self.component_settings(map, key, component)?))
            })
            .collect();
        Some(ControlPlaneSpec {
            components,
            nodes: self.bounded_integer(KEY, map, "nodes").unwrap_or_default(),
        })
    }

    fn component_settings(
        &mut self,
        parent: &Mapping,
        key: &str,
        component: Component,
    ) -> Option<ComponentSettings> {
        let path = key_path(KEY, key);
        let is_optional = !matches!(component, Component::Etcd | Component::ApiServer);
        if is_optional && !get_non_null(parent, key)?.is_mapping() {
            return Some(ComponentSettings {
                is_disabled: !self.boolean(KEY, parent, key)?,
                path,
                ..ComponentSettings::default()
            });
        }
        let map = self.nested_mapping(KEY, parent, key)?;
        let is_etcd = component == Component::Etcd;
        self.check_keys(&path, map, if is_etcd { ETCD_KEYS } else { COMPONENT_KEYS });
        let mut settings = ComponentSettings::default();
        if let Some(flags) = self.nested_mapping(&path, map, "flags") {
            settings.flags = self.component_flags(&key_path(&path, "flags"), flags);
        }
        if let Some(gates) = self
            .nested_mapping(&path, map, "featureGates")
            .filter(|_| !is_etcd)
        {
            settings.feature_gates = self.feature_gates(&key_path(&path, "featureGates"), gates);
        }
        Some(ComponentSettings { path, ..settings })
    }

    fn component_flags(&mut self, path: &str, map: &Mapping) -> Vec<String> {
        let mut flags = Vec::new();
        for (name, value) in map.iter() {
            let name = name.scalar_text().unwrap_or_default();
            let flag_path = key_path(path, &name);
            if !is_name(&name) {
                let message =
                    "expected the name of a flag without its leading dashes, such as `watch-cache`";
                self.add_problem(&flag_path, message);
            } else if is_reserved_flag(&name) {
                let message = "the addresses, keys and paths of the control plane cannot be changed; remove this flag";
                self.add_problem(&flag_path, message);
            }
            let values = match value {
                Yaml::Sequence(items) => items.iter().map(Yaml::scalar_text).collect(),
                _ => Some(Vec::from_iter(self.string(path, map, &name))),
            };
            match values {
                Some(values) => {
                    flags.extend(values.iter().map(|value| format!("--{name}={value}")))
                }
                None => self.add_problem(&flag_path, "must be a value, or a list of values"),
            }
        }
        flags
    }

    fn feature_gates(&mut self, path: &str, map: &Mapping) -> BTreeMap<String, bool> {
        let mut gates = BTreeMap::new();
        for name in map.keys() {
            let name = name.scalar_text().unwrap_or_default();
            if !is_name(&name) {
                let message = "expected the name of a feature gate, such as `WatchList`";
                self.add_problem(&key_path(path, &name), message);
            }
            if let Some(is_enabled) = self.boolean(path, map, &name) {
                gates.insert(name, is_enabled);
            }
        }
        gates
    }

    fn nested_mapping<'a>(
        &mut self,
        path: &str,
        parent: &'a Mapping,
        key: &str,
    ) -> Option<&'a Mapping> {
        let map = get_non_null(parent, key)?.as_mapping();
        if map.is_none() {
            self.add_problem(&key_path(path, key), "must be a mapping");
        }
        map
    }
}

fn is_name(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphabetic())
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_'))
}

//! One manifest of a set-up, from which its objects are rendered.

use std::collections::BTreeMap;

use anyhow::{anyhow, bail};
use kperf_cluster::api::{Manifest, Resource};
use kperf_variables::{ObjectValues, Variables, derive_seed, undefined, used_in};
use serde_json::{Map, Value};

use crate::input::profile::{ManifestSource, Profile, RunScope, SetupObjects};

pub(super) const CRD_KIND: &str = "CustomResourceDefinition";
/// Number of copies whose names are compared in advance. The server rejects later duplicates.
const MAX_CHECKED_NAMES: u64 = 100;
const MAX_CRD_COUNT: u64 = 10_000;

/// Group, kind, namespace and name.
type ObjectKey = [String; 4];

#[derive(Clone, Debug)]
pub(super) struct ObjectTemplate {
    /// The profile's line and key and, for a file, its name and document.
    pub(super) location: String,
    /// Greater than 0.
    pub(super) count: u64,
    pub(super) rate_per_sec: f64,
    renderer: Renderer,
    first: Manifest,
    run_namespace: String,
}

#[derive(Clone, Debug)]
struct Renderer {
    template: Value,
    variables: Variables,
    payload_bytes: usize,
    seed: u64,
}

impl Renderer {
    fn render(&self, index: u64) -> Result<Value, String> {
        let object = ObjectValues {
            index,
            payload_bytes: self.payload_bytes,
            seed: self.seed,
        };
        self.variables.substitute_manifest(&self.template, object)
    }

    /// Replaces the hint for an undefined variable, because a set-up has no `variables`.
    fn explain(&self, message: String) -> String {
        let (text, values) = (self.template.to_string(), Map::new());
        let mut names = used_in(&text, &values).into_iter();
        match names.find(|name| undefined(name) == message) {
            Some(name) => format!("undefined variable `{name}`; write `$$` for a dollar sign"),
            None => message,
        }
    }
}

impl ObjectTemplate {
    /// Returns a template for each document of an entry.
    pub(super) fn read(
        profile: &Profile,
        entry: &SetupObjects,
        scope: &RunScope,
    ) -> anyhow::Result<Vec<Self>> {
        let run_namespace = scope.namespace.clone().unwrap_or_default();
        let variables = Variables::new(Map::new(), &run_namespace, scope.run());
        let mut templates = Vec::new();
        for (number, (location, template)) in (0..).zip(read_documents(profile, entry)?) {
            if !template.is_object() {
                bail!("{location}: must be a manifest with `apiVersion`, `kind` and `metadata`");
            }
            let renderer = Renderer {
                template,
                variables: variables.clone(),
                payload_bytes: usize::try_from(entry.payload_bytes)?,
                seed: derive_seed(number, &entry.path),
            };
            let first = renderer
                .render(0)
                .map_err(|message| anyhow!("{location}: {}", renderer.explain(message)))?;
            let first = Manifest::parse(&first.to_string())
                .map_err(|failure| anyhow!("{location}: {}", failure.message))?;
            if first.kind == CRD_KIND && entry.count > MAX_CRD_COUNT {
                bail!("{location}: `count` exceeds the limit of {MAX_CRD_COUNT} for CRDs");
            }
            templates.extend((entry.count > 0).then(|| Self {
                location,
                count: entry.count,
                rate_per_sec: entry.rate_per_sec,
                renderer,
                first,
                run_namespace: run_namespace.clone(),
            }));
        }
        Ok(templates)
    }

    /// The manifest with index 0.
    pub(super) fn first(&self) -> &Manifest {
        &self.first
    }

    pub(super) fn render(&self, index: u64) -> Value {
        // Whether the variables are defined does not depend on the index, and was checked in `read`.
        self.renderer.render(index).unwrap_or_default()
    }

    /// Like [`Self::render`]. As with kubectl, a cluster-scoped object loses its namespace, and another object gets
    /// the default.
    pub(super) fn render_for(&self, resource: &Resource, index: u64) -> Value {
        let mut manifest = self.render(index);
        if let Some(metadata) = manifest.get_mut("metadata").and_then(Value::as_object_mut) {
            if !resource.namespaced {
                metadata.remove("namespace");
            } else if self.first.namespace.is_empty() {
                metadata.insert("namespace".to_owned(), self.run_namespace.as_str().into());
            }
        }
        manifest
    }

    pub(super) fn total_bytes(&self) -> u64 {
        let bytes = self.first.value.to_string().len() as u64;
        bytes.saturating_mul(self.count)
    }

    /// `ConfigMap settings` or `100 × Widget (w-0, …)`.
    pub(super) fn describe(&self) -> String {
        let Manifest { kind, value, .. } = &self.first;
        let name = match value["metadata"]["generateName"].as_str() {
            Some(prefix) if self.first.name.is_empty() => format!("{prefix}*"),
            _ => self.first.name.clone(),
        };
        match self.count {
            1 => format!("{kind} {name}"),
            count => format!("{count} × {kind} ({name}, …)"),
        }
    }

    /// Rejects an object that the set-up would create twice. `seen` has the locations of the earlier objects.
    pub(super) fn check_names(&self, seen: &mut BTreeMap<ObjectKey, String>) -> anyhow::Result<()> {
        if self.first.name.is_empty() {
            return Ok(());
        }
        let (kind, location) = (&self.first.kind, &self.location);
        let (group, _) = self.first.api_version.split_once('/').unwrap_or_default();
        for index in 0..self.count.min(MAX_CHECKED_NAMES) {
            let manifest = self.render(index);
            let metadata = &manifest["metadata"];
            let name = metadata["name"].as_str().unwrap_or_default();
            let namespace = metadata["namespace"]
                .as_str()
                .unwrap_or(&self.run_namespace);
            let key = [group, kind.as_str(), namespace, name].map(str::to_owned);
            match seen.insert(key, location.clone()) {
                None => {}
                Some(earlier) if earlier == *location => bail!(
                    "{location}: several copies would be named {name:?}; put `$index` into `metadata.name`"
                ),
                Some(earlier) => {
                    bail!("{location}: duplicate {kind} {name:?}, first defined at {earlier}")
                }
            }
        }
        Ok(())
    }

    /// The kinds that the objects define, if they are CRDs.
    pub(super) fn defined_kinds(&self) -> Vec<Resource> {
        if self.first.kind != CRD_KIND {
            return Vec::new();
        }
        (0..self.count)
            .flat_map(|index| served_resources(&self.render(index)))
            .collect()
    }
}

/// Returns a resource for each version that a CRD serves.
pub(super) fn served_resources(definition: &Value) -> Vec<Resource> {
    let spec = &definition["spec"];
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let versions = spec["versions"].as_array().into_iter().flatten();
    versions
        .filter(|version| version["served"] == true)
        .map(|version| Resource {
            group: text(&spec["group"]),
            version: text(&version["name"]),
            plural: text(&spec["names"]["plural"]),
            kind: text(&spec["names"]["kind"]),
            namespaced: spec["scope"] == "Namespaced",
            ..Resource::default()
        })
        .collect()
}

/// Returns the documents of an entry with their locations.
fn read_documents(profile: &Profile, entry: &SetupObjects) -> anyhow::Result<Vec<(String, Value)>> {
    let location = profile.location(&entry.path);
    let path = match &entry.source {
        ManifestSource::Inline(manifest) => return Ok(vec![(location, manifest.clone())]),
        ManifestSource::File(path) => path,
    };
    let text = profile.files().read(path);
    let text = text.map_err(|failure| anyhow!("{location}: {}", failure.message))?;
    let location = format!("{location}: {}", kperf_text::line(path));
    let documents = yaml::documents(&text).map_err(|error| anyhow!("{location}: {error}"))?;
    match documents.len() {
        0 => bail!("{location}: the file contains no manifest"),
        1 => Ok(std::iter::once(location).zip(documents).collect()),
        _ => {
            let locations = (1..).map(|number| format!("{location}, document {number}"));
            Ok(locations.zip(documents).collect())
        }
    }
}

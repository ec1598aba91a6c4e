//! One manifest of a set-up, from which its objects are rendered.

use std::{collections::BTreeMap, sync::Arc};

use anyhow::{anyhow, bail};
use kperf_cluster::api::{Manifest, Resource};
use kperf_input::common_keys::SetupObjects;
use kperf_variables::{ObjectValues, Variables, derive_seed, undefined, used_in};
use serde_json::{Map, Value};

use super::documents::Document;

pub(super) const CRD_KIND: &str = "CustomResourceDefinition";
/// Number of copies whose names are compared in advance. The server rejects later duplicates.
const MAX_CHECKED_NAMES: u64 = 100;
const MAX_CRD_COUNT: u64 = 10_000;
/// The metadata of an exported object that the server assigns. It rejects a new object with a `resourceVersion`.
const SERVER_METADATA: [&str; 3] = ["resourceVersion", "uid", "creationTimestamp"];

/// Group, kind, namespace and name.
type ObjectKey = [String; 4];

#[derive(Clone, Debug)]
pub(super) struct ObjectTemplate {
    /// Greater than 0.
    pub(super) count: u64,
    pub(super) rate_per_sec: f64,
    renderer: Renderer,
    first: Manifest,
    run_namespace: String,
}

#[derive(Clone, Debug)]
pub(super) struct Renderer {
    document: Arc<Document>,
    variables: Arc<Variables>,
    is_literal: bool,
    payload_bytes: usize,
    seed: u64,
}

impl Renderer {
    /// Each document of an entry has its own `seed`.
    pub(super) fn new(
        entry: &SetupObjects,
        seed: u64,
        document: &Arc<Document>,
        variables: &Arc<Variables>,
    ) -> Self {
        Self {
            document: Arc::clone(document),
            variables: Arc::clone(variables),
            is_literal: entry.is_literal,
            payload_bytes: usize::try_from(entry.payload_bytes.unwrap_or(0)).unwrap_or(usize::MAX),
            seed: derive_seed(seed, &entry.path),
        }
    }

    /// Estimates the size of one object without building it.
    pub(super) fn object_bytes(&self) -> u64 {
        let template = &self.document.manifest;
        if self.is_literal {
            return template.to_string().len() as u64;
        }
        self.variables.rendered_size(template, self.payload_bytes)
    }

    fn render(&self, index: u64) -> Result<Value, String> {
        let object = ObjectValues {
            index,
            payload_bytes: self.payload_bytes,
            seed: self.seed,
        };
        let template = &self.document.manifest;
        if self.is_literal {
            return Ok(template.clone());
        }
        self.variables.substitute_manifest(template, object)
    }

    /// Adds the line of an undefined variable, and suggests `literal`.
    fn explain(&self, message: &str) -> String {
        let text = self.document.manifest.to_string();
        let position = used_in(&text, &Map::new())
            .into_iter()
            .find(|name| undefined(name) == message)
            .and_then(|name| self.document.locate_variable(name))
            .map_or_else(String::new, |position| format!("{position}: "));
        format!(
            "{position}{message}; to create the manifests as written, add `literal: true` to the entry"
        )
    }
}

impl ObjectTemplate {
    pub(super) fn new(
        entry: &SetupObjects,
        renderer: Renderer,
        run_namespace: &str,
    ) -> anyhow::Result<Self> {
        let location = &renderer.document.location;
        let first = renderer
            .render(0)
            .map_err(|message| anyhow!("{location}: {}", renderer.explain(&message)))?;
        if !first.is_object() {
            bail!("{location}: must be a manifest with `apiVersion`, `kind` and `metadata`");
        }
        let first = Manifest::parse(&first.to_string())
            .map_err(|failure| anyhow!("{location}: {}", failure.message))?;
        if first.kind == CRD_KIND && entry.count > MAX_CRD_COUNT {
            bail!("{location}: `count` exceeds the limit of {MAX_CRD_COUNT} for CRDs");
        }
        if entry.ready.is_some() && first.name.is_empty() {
            bail!(
                "{location}: `ready` needs `metadata.name`; use `$unique` instead of `generateName`"
            );
        }
        Ok(Self {
            count: entry.count,
            rate_per_sec: entry.rate_per_sec,
            renderer,
            first,
            run_namespace: run_namespace.to_owned(),
        })
    }

    pub(super) fn location(&self) -> &str {
        &self.renderer.document.location
    }

    /// The manifest with index 0.
    pub(super) fn first(&self) -> &Manifest {
        &self.first
    }

    pub(super) fn render(&self, index: u64) -> Value {
        // Whether the variables are defined does not depend on the index, and was checked in `new`.
        self.renderer.render(index).unwrap_or_default()
    }

    /// Like [`Self::render`]. As with kubectl, a cluster-scoped object loses its namespace, and another object gets
    /// the default.
    pub(super) fn render_for(&self, resource: &Resource, index: u64) -> Value {
        let mut manifest = self.render(index);
        if let Some(metadata) = manifest.get_mut("metadata").and_then(Value::as_object_mut) {
            metadata.retain(|key, _| !SERVER_METADATA.contains(&key.as_str()));
            if !resource.namespaced {
                metadata.remove("namespace");
            } else if self.first.namespace.is_empty() {
                metadata.insert("namespace".to_owned(), self.run_namespace.as_str().into());
            }
        }
        manifest
    }

    /// `ConfigMap settings in shop` or `100 × Widget (w-0, …)`.
    pub(super) fn describe(&self) -> String {
        let Manifest { kind, value, .. } = &self.first;
        let name = match value["metadata"]["generateName"].as_str() {
            Some(prefix) if self.first.name.is_empty() => format!("{prefix}*"),
            _ => self.first.name.clone(),
        };
        let namespace = match self.first.namespace.as_str() {
            "" => String::new(),
            namespace => format!(" in {namespace}"),
        };
        match self.count {
            1 => format!("{kind} {name}{namespace}"),
            count => format!("{count} × {kind} ({name}{namespace}, …)"),
        }
    }

    /// Rejects an object that the set-up would create twice. `seen` has the locations of the earlier objects.
    pub(super) fn check_names(&self, seen: &mut BTreeMap<ObjectKey, String>) -> anyhow::Result<()> {
        if self.first.name.is_empty() {
            return Ok(());
        }
        let (kind, location) = (&self.first.kind, self.location());
        let (group, _) = self.first.api_version.split_once('/').unwrap_or_default();
        for index in 0..self.count.min(MAX_CHECKED_NAMES) {
            let manifest = self.render(index);
            let metadata = &manifest["metadata"];
            let name = metadata["name"].as_str().unwrap_or_default();
            let namespace = metadata["namespace"]
                .as_str()
                .unwrap_or(&self.run_namespace);
            let key = [group, kind.as_str(), namespace, name].map(str::to_owned);
            match seen.insert(key, location.to_owned()) {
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

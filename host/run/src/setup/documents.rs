//! Reads the manifests of a set-up entry as `kubectl create -f` does.

use std::{path::Path, sync::Arc};

use anyhow::{anyhow, bail};
use kperf_input::{
    common_keys::{CommonKeys, ManifestSource, SetupObjects},
    plugins::file_access::FileAccess,
};
use kperf_text::line;
use kperf_variables::{fill_typed_fields, manifest_fields, used_in};
use serde_json::{Map, Value};

/// Install manifests with many CRDs have several MiB.
const MAX_FILE_BYTES: u64 = 16 << 20;

/// The manifest of one object, before it is rendered.
#[derive(Clone, Debug)]
pub(super) struct Document {
    /// The line and key of the entry and, for a file, its name and document.
    pub(super) location: String,
    pub(super) manifest: Value,
    /// The name and text of the file.
    file: Option<Arc<(String, String)>>,
}

impl Document {
    /// Returns `FILE:LINE` of the first use of a variable in the document's file.
    pub(super) fn locate_variable(&self, name: &str) -> Option<String> {
        let (file, text) = self.file.as_deref()?;
        let index = text.lines().position(|line| {
            !line.trim_start().starts_with('#') && used_in(line, &Map::new()).contains(name)
        })?;
        Some(format!("{file}:{}", index + 1))
    }

    /// Replaces a list with its items.
    fn flatten(mut self) -> Vec<Self> {
        let kind = self.manifest["kind"]
            .as_str()
            .unwrap_or_default()
            .to_owned();
        let metadata = &self.manifest["metadata"];
        // The kind of a custom resource may end in `List` too.
        let is_object = kind != "List"
            && (metadata["name"].is_string() || metadata["generateName"].is_string());
        // Go encodes the items of an empty list as null.
        let (Some(item_kind), false, Some(items @ (Value::Array(_) | Value::Null))) = (
            kind.strip_suffix("List"),
            is_object,
            self.manifest.get_mut("items"),
        ) else {
            return vec![self];
        };
        let items = items.as_array_mut().map(std::mem::take).unwrap_or_default();
        items
            .into_iter()
            .enumerate()
            .flat_map(|(index, mut manifest)| {
                // API servers omit the type of each item in a list such as `PodList`.
                if let Some(fields) = manifest.as_object_mut().filter(|_| !item_kind.is_empty()) {
                    fields.entry("kind").or_insert(item_kind.into());
                    fields
                        .entry("apiVersion")
                        .or_insert(self.manifest["apiVersion"].clone());
                }
                let location = format!("{}, items[{index}]", self.location);
                Self {
                    location,
                    manifest,
                    file: self.file.clone(),
                }
                .flatten()
            })
            .collect()
    }
}

/// Returns the manifests of an entry, with the variables that fill a field of known type.
pub(super) fn read(
    entry: &SetupObjects,
    common: &CommonKeys,
    files: &FileAccess,
) -> anyhow::Result<Vec<Document>> {
    let mut documents = read_source(entry, common, files)?;
    if !entry.is_literal {
        for Document { manifest, .. } in &mut documents {
            *manifest = fill_typed_fields(manifest, &common.variables, manifest_fields::find);
        }
    }
    Ok(documents)
}

fn read_source(
    entry: &SetupObjects,
    common: &CommonKeys,
    files: &FileAccess,
) -> anyhow::Result<Vec<Document>> {
    let location = common.location(&entry.path);
    let path = match &entry.source {
        ManifestSource::File(path)
            if path.starts_with("http://") || path.starts_with("https://") =>
        {
            bail!("{location}: URLs are not supported; download the file, and use its path");
        }
        ManifestSource::File(path) => path,
        ManifestSource::Inline(manifest) => {
            let manifest = manifest.clone();
            return Ok(Document {
                location,
                manifest,
                file: None,
            }
            .flatten());
        }
    };
    let hint = common
        .document
        .as_ref()
        .and_then(|document| document.undefined_variable_hint(&entry.path))
        .unwrap_or_default();
    let unreadable =
        |failure: kperf_runtime::Failure| anyhow!("{location}: {}{hint}", failure.message);
    let mut documents = Vec::new();
    for name in files.manifest_paths(path).map_err(unreadable)? {
        let text = files
            .read_up_to(&name, MAX_FILE_BYTES)
            .map_err(unreadable)?;
        let location = format!("{location}: {}", line(&name));
        let manifests = parse(&text).map_err(|error| anyhow!("{location}: {error}"))?;
        if manifests
            .iter()
            .any(|manifest| is_kustomization(&name, manifest))
        {
            bail!(
                "{location}: a Kustomization is not a manifest; use the output of `kubectl kustomize`"
            );
        }
        let (count, file) = (manifests.len(), Some(Arc::new((line(&name), text))));
        for (number, manifest) in (1..).zip(manifests) {
            let location = match count {
                1 => location.clone(),
                _ => format!("{location}, document {number}"),
            };
            documents.extend(
                Document {
                    location,
                    manifest,
                    file: file.clone(),
                }
                .flatten(),
            );
        }
    }
    if documents.is_empty() {
        bail!("{location}: {} contains no manifest", line(path));
    }
    Ok(documents)
}

/// `apiVersion` is optional in a Kustomization. Flux has a custom resource of the same kind.
fn is_kustomization(file: &str, manifest: &Value) -> bool {
    match manifest["apiVersion"].as_str() {
        Some(version) => version.starts_with("kustomize.config.k8s.io/"),
        None => Path::new(file)
            .file_stem()
            .is_some_and(|stem| stem == "kustomization"),
    }
}

/// Parses YAML documents, or a stream of JSON objects.
fn parse(text: &str) -> Result<Vec<Value>, yaml::YamlError> {
    yaml::documents(text).or_else(|error| {
        let stream = serde_json::Deserializer::from_str(text).into_iter();
        stream.collect::<Result<_, _>>().map_err(|_| error)
    })
}

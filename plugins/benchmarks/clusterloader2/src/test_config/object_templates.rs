//! Object templates, which render manifests for each object index.

use go_template::Template;
use kperf_sdk::Failure;
use kperf_sdk::benchmark::cluster::Kind;
use serde_json::{Map, Value};
use workload::manifest::documents;

use super::file_loader::{Sources, duplicate_key_warning, render};
use super::model::ObjectSpec;

/// The template of one object of a bundle.
#[derive(Clone, Debug)]
pub struct ObjectTemplate {
    basename: String,
    template: Template,
    /// Kinds of the template's documents, in order; at least one.
    kinds: Vec<Kind>,
    variables: Map<String, Value>,
}

impl ObjectTemplate {
    pub fn new(sources: &Sources, spec: &ObjectSpec) -> Result<Self, Failure> {
        let (template, text) = sources.template(&spec.template_path)?;
        let kinds = literal_kinds(&text);
        if kinds.is_empty() {
            return Err(Failure::invalid_config(
                "testConfig",
                format!(
                    "{}: no document has a literal (not templated) `apiVersion` and `kind`; both are required so that the objects can be deleted later",
                    spec.template_path
                ),
            ));
        }
        let mut variables = sources.variables.clone();
        variables.extend(spec.fill_map.clone());
        // The template is rendered later, for each object.
        for name in template.variables(variables.keys()) {
            sources.record(&format!("{:?}", variables.get(&name)));
        }
        Ok(Self {
            basename: spec.basename.clone(),
            template,
            kinds,
            variables,
        })
    }

    /// The object name without the index suffix.
    pub fn basename(&self) -> &str {
        &self.basename
    }

    pub fn kinds(&self) -> &[Kind] {
        &self.kinds
    }

    /// `<basename>-<index>`.
    pub fn name(&self, index: u32) -> String {
        format!("{}-{index}", self.basename)
    }

    /// Renders the manifests for one index. `namespace` is empty for cluster-scoped objects. As in ClusterLoader2, the
    /// generated name overrides the name in the template. Undefined variables are reported in `notes`.
    pub fn manifests(
        &self,
        namespace: &str,
        index: u32,
        notes: &mut Vec<String>,
    ) -> Result<Vec<Value>, Failure> {
        let mut variables = self.variables.clone();
        let name = self.name(index);
        for (key, value) in [
            ("BaseName", Value::from(self.basename.clone())),
            ("Index", Value::from(index)),
            ("Name", Value::from(name.clone())),
            ("Namespace", Value::from(namespace)),
        ] {
            variables.insert(key.to_owned(), value);
        }
        let (mut manifests, text) = render(&self.template, &Value::Object(variables), notes)?;
        // Duplicate keys are the same for every index: report them once.
        if index == 0 {
            notes.extend(duplicate_key_warning(&self.template, &text));
        }
        for manifest in &mut manifests {
            self.set_name_and_namespace(manifest, namespace, &name)?;
        }
        Ok(manifests)
    }

    fn set_name_and_namespace(
        &self,
        manifest: &mut Value,
        namespace: &str,
        name: &str,
    ) -> Result<(), Failure> {
        let is_string = |key: &str| manifest.get(key).is_some_and(Value::is_string);
        if !is_string("apiVersion") || !is_string("kind") {
            return Err(Failure::invalid_config(
                "testConfig",
                format!(
                    "{}, when rendered: a document is missing apiVersion or kind",
                    self.template.name()
                ),
            ));
        }
        // ClusterLoader2 sends such a manifest unchanged, and the API server rejects it.
        let declared = manifest
            .pointer("/metadata/namespace")
            .and_then(Value::as_str)
            .unwrap_or_default();
        if !declared.is_empty() && !namespace.is_empty() && declared != namespace {
            let message = format!(
                "{}: the manifest sets namespace {declared}, but its phase creates it in {namespace}; set metadata.namespace to {{{{.Namespace}}}}",
                self.template.name()
            );
            return Err(Failure::invalid_config("testConfig", message));
        }
        let metadata = manifest
            .as_object_mut()
            .map(|manifest| manifest.entry("metadata").or_insert(Value::Null));
        let Some(metadata) = metadata else {
            return Ok(());
        };
        if !metadata.is_object() {
            *metadata = Value::Object(Map::new());
        }
        if let Some(metadata) = metadata.as_object_mut() {
            metadata.insert("name".to_owned(), Value::from(name));
            metadata.remove("generateName");
            if namespace.is_empty() {
                metadata.remove("namespace");
            } else {
                metadata.insert("namespace".to_owned(), Value::from(namespace));
            }
        }
        Ok(())
    }
}

pub fn manifest_kind(manifest: &Value) -> Kind {
    let string_field = |key: &str| manifest.get(key).and_then(Value::as_str).unwrap_or("");
    Kind::new(string_field("apiVersion"), string_field("kind"))
}

/// The merge patch that makes an existing object match its manifest.
pub fn to_merge_patch(manifest: &Value) -> Value {
    let mut patch = manifest.clone();
    if let Some(patch) = patch.as_object_mut() {
        patch.remove("apiVersion");
        patch.remove("kind");
        patch.remove("status");
        if let Some(metadata) = patch.get_mut("metadata").and_then(Value::as_object_mut) {
            metadata.remove("name");
            metadata.remove("namespace");
        }
    }
    patch
}

/// Reads `apiVersion` and `kind` of every document without rendering the template, because a phase that deletes objects
/// may not define the template's variables.
fn literal_kinds(text: &str) -> Vec<Kind> {
    let mut kinds = Vec::new();
    for document in text.split("\n---") {
        let field = |key: &str| {
            document.lines().find_map(|line| {
                let value = line.strip_prefix(key)?.strip_prefix(':')?;
                let value = value.split(" #").next()?.trim().trim_matches(['"', '\'']);
                (!value.is_empty() && !value.contains("{{")).then(|| value.to_owned())
            })
        };
        if let (Some(api_version), Some(kind)) = (field("apiVersion"), field("kind")) {
            kinds.push(Kind::new(api_version, kind));
        }
    }
    if kinds.is_empty() {
        // A JSON template may be a valid document once its placeholders are removed.
        let documents = documents(&strip_placeholders(text)).unwrap_or_default();
        kinds.extend(
            documents
                .iter()
                .map(manifest_kind)
                .filter(|kind| !kind.kind.is_empty() && !kind.api_version.is_empty()),
        );
    }
    kinds
}

fn strip_placeholders(text: &str) -> String {
    let mut stripped = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("{{") {
        stripped.push_str(before);
        rest = after.split_once("}}").map_or("", |(_, after)| after);
    }
    stripped.push_str(rest);
    stripped
}

#[cfg(test)]
mod tests;

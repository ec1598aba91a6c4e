//! Decides which requests add the run label, by which cleanup finds the objects of a run.
//!
//! Cleanup deletes what has the label, so the label must never reach an object that the run did not create.

use std::collections::{BTreeMap, BTreeSet};

use kperf_formats::json_pointer::Segment;
use kperf_sdk::generator::prelude::*;

use crate::{
    body::{Body, Document},
    encoding::Encoding,
    field_edits::Edit,
    pattern::Pattern,
    scope::Scope,
};

const RUN_LABEL: &str = "kperf-host.io/run";
const REPEAT_WARNING_HINT: &str = "repeat-warning";
const INDEX_RESTARTS: &str =
    "`$index` restarts at 0 after a warm-up, in each phase and in each step of a search";

/// The objects that the steps of a workflow create with the run label. Each path is a [`Pattern::to_key`].
#[derive(Default)]
pub(crate) struct CreatedObjects {
    /// The latest step that creates each path.
    steps: BTreeMap<String, usize>,
    /// The paths that contain each captured variable, by its slot.
    dependents: BTreeMap<usize, Vec<String>>,
    /// The paths whose name is captured from the response to the create. Any other name may be that of an existing object.
    confirmed: BTreeSet<String>,
}

impl CreatedObjects {
    pub(crate) fn insert(&mut self, path: String, step: usize) {
        for slot in Pattern::captured_slots(&path) {
            self.dependents.entry(slot).or_default().push(path.clone());
        }
        self.steps.insert(path, step);
    }

    /// Like [`Self::insert`], for a path whose name is captured from the response of `step`.
    pub(crate) fn insert_confirmed(&mut self, path: String, step: usize) {
        self.confirmed.insert(path.clone());
        self.insert(path, step);
    }

    /// Returns the default path of a template. `$created` stands for a name that is captured from the response to a
    /// create, which shows the host that the request cannot reach an existing object.
    pub(crate) fn default_path(&self, path: &Pattern) -> String {
        let text = path.to_placeholder_text();
        let mut segments: Vec<String> = text.split('/').map(str::to_owned).collect();
        let key = path_key(path);
        let ends = key.match_indices('/').map(|(end, _)| end);
        for (segment, end) in segments.iter_mut().zip(ends.chain([key.len()])) {
            if key
                .get(..end)
                .is_some_and(|prefix| self.confirmed.contains(prefix))
            {
                *segment = segment.replacen("$captured", "$created", 1);
            }
        }
        segments.join("/")
    }

    pub(crate) fn remove_dependents(&mut self, slot: usize) {
        for path in self.dependents.remove(&slot).unwrap_or_default() {
            self.steps.remove(&path);
            self.confirmed.remove(&path);
        }
    }
}

/// A request that creates an object with the run label.
pub(crate) struct Creation {
    /// The path of the collection, as a [`Pattern::to_key`].
    collection: String,
    /// The name as the user wrote it, and compiled. `None` if the server generates it, or if it is captured.
    name: Option<(String, Pattern)>,
    varies_only_by_index: bool,
}

impl Creation {
    /// Returns `None` unless a POST of `document` to `path` creates an object that can be labelled.
    pub(crate) fn new(path: &Pattern, document: &Document, scope: &Scope) -> Option<Self> {
        let collection = path_key(path);
        let resource = collection_resource(&collection)?;
        // The API server copies the labels of a Binding to the pod. A review must not have labels.
        if resource == "bindings"
            || resource.ends_with("accessreviews")
            || resource == "tokenreviews"
        {
            return None;
        }
        let value = expand(&document.value, scope);
        let metadata = expand(&value["metadata"], scope);
        let is_captured = |value| scope.single_capture(value).is_some();
        let has_name = !metadata["name"].is_null() || !metadata["generateName"].is_null();
        if matches!(value["kind"].as_str(), Some("Binding" | "Eviction"))
            || !(has_name || is_captured(value) || is_captured(metadata))
        {
            return None;
        }
        let name = metadata["name"].as_str().and_then(|text| {
            let pieces = scope.resolve(text, None).ok()?;
            let mut name = Pattern::default();
            name.push_pieces(&pieces, Encoding::Verbatim, Encoding::Verbatim)
                .ok()?;
            Some((text.to_owned(), name))
        });
        let varies_only_by_index = name.as_ref().is_some_and(|(_, name)| {
            name.as_constant().is_none()
                && name.is_function_of_index()
                && path.is_function_of_index()
        });
        Some(Self {
            collection,
            name,
            varies_only_by_index,
        })
    }

    /// The path of the object, if its name is in the body.
    pub(crate) fn object_path(&self) -> Option<String> {
        let (_, name) = self.name.as_ref()?;
        Some(self.path_of(&name.to_key()))
    }

    pub(crate) fn path_of(&self, name_key: &str) -> String {
        format!("{}/{name_key}", self.collection)
    }

    /// Adds a warning for the host to show if repeating the requests causes conflicts.
    pub(crate) fn add_hints(&self, template: Template) -> Template {
        match self.name.as_ref().filter(|_| self.varies_only_by_index) {
            None => template,
            Some((name, _)) => template.hint(
                REPEAT_WARNING_HINT,
                format!(
                    "creates of `{name}` will fail with HTTP 409, because {INDEX_RESTARTS}; use `$unique` or `generateName`"
                ),
            ),
        }
    }
}

/// Adds a warning for the host to show if repeating the requests deletes the same objects again.
pub(crate) fn add_deletion_hints(
    template: Template,
    path: &Pattern,
    display_path: &str,
) -> Template {
    if path.as_constant().is_some() || !path.is_function_of_index() {
        return template;
    }
    let warning = format!(
        "deletes of `{display_path}` will fail with HTTP 404, because {INDEX_RESTARTS}; \
         send the deletes only once, or create each object in an earlier step of a workflow"
    );
    template.hint(REPEAT_WARNING_HINT, warning)
}

/// Returns the latest earlier step that creates the object at `path`.
pub(crate) fn creating_step(path: &Pattern, scope: &Scope) -> Option<usize> {
    scope.created.steps.get(&path_key(path)).copied()
}

/// Writes the label into `document`. Returns false if a variable stands for the labels or for one of their parents.
pub(crate) fn insert(document: &mut Document) -> bool {
    let Some(Value::Object(metadata)) = document.value.get_mut("metadata") else {
        return false;
    };
    match metadata.entry("labels").or_insert(Value::Null) {
        labels @ Value::Null => *labels = json!({RUN_LABEL: "$run"}),
        Value::Object(labels) => _ = labels.insert(RUN_LABEL.to_owned(), "$run".into()),
        _ => return false,
    }
    true
}

/// Adds the label whenever `body` is rendered. With `created_by`, only if that step has created its object.
pub(crate) fn wrap(body: Body, created_by: Option<usize>, scope: &Scope) -> Result<Body, Failure> {
    let mut value = Pattern::default();
    value.push_str(&Value::from(scope.run.as_str()).to_string());
    let mut label = Edit::Children(Vec::new());
    label.insert(
        &["metadata", "labels", RUN_LABEL].map(Segment::field),
        value,
    )?;
    Ok(Body::Labelled {
        body: Box::new(body),
        label,
        created_by,
    })
}

/// Replaces a reference to one of the user's `variables` with its value.
fn expand<'a>(value: &'a Value, scope: &'a Scope) -> &'a Value {
    let reference = value.as_str().and_then(|text| scope.single_reference(text));
    let variable = reference.and_then(|reference| scope.variable(reference.name));
    variable.unwrap_or(value)
}

fn path_key(url: &Pattern) -> String {
    let key = url.to_key();
    let path = key.split('?').next().unwrap_or_default();
    path.trim_end_matches('/').to_owned()
}

/// Returns the resource if `path` is that of a collection, and not of an object or a subresource.
fn collection_resource(path: &str) -> Option<&str> {
    let segments: Vec<&str> = path.split('/').collect();
    let (["", "api", _, rest @ ..] | ["", "apis", _, _, rest @ ..]) = segments.as_slice() else {
        return None;
    };
    match rest {
        [resource] | ["namespaces", _, resource] => Some(*resource),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{first, open, widget};

    #[test]
    fn labels_only_objects_that_are_posted_to_a_collection() {
        let named = json!({"metadata": {"name": "a"}});
        let binding = json!({"kind": "Binding", "metadata": {"name": "a"}});
        let pods = "/api/v1/namespaces/ns/pods";
        for (path, body, is_labelled) in [
            (pods, named.clone(), true),
            (pods, named.to_string().into(), true),
            (pods, json!("$object"), true),
            (pods, json!({"spec": {}}), false),
            (pods, binding, false),
            ("/api/v1/namespaces", named.clone(), true),
            ("/api/v1/namespaces/ns/bindings", named.clone(), false),
            ("/api/v1/namespaces/ns/pods/a/binding", named.clone(), false),
            ("/api/v1/nodes/a/proxy", named.clone(), false),
        ] {
            let config = json!({"method": "POST", "path": path, "body": body, "variables": {"object": named}});
            let sent = first(&open(config));
            assert_eq!(sent.body.contains(RUN_LABEL), is_labelled, "{path} {body}");
        }
        let config = json!({"verb": "create", "subresource": "token", "manifest": widget("a")});
        assert!(!first(&open(config)).body.contains(RUN_LABEL));
    }
}

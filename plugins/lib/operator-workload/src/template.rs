//! Manifests and patches with variables, which are rendered once for each object.

use kperf_sdk::benchmark::prelude::*;
use kperf_variables::{ObjectValues, Variables, derive_seed};
use serde_json::Map;
use workload::manifest;

/// The values that all templates of a run share.
#[derive(Clone, Debug)]
pub(crate) struct Renderer {
    pub(crate) variables: Variables,
    pub(crate) seed: u64,
    /// The length of `$payload`.
    pub(crate) payload_bytes: usize,
}

#[derive(Clone, Debug)]
pub(crate) struct Template {
    /// The key in the operator file, for errors.
    pub(crate) key: String,
    source: Value,
    renderer: Renderer,
    /// The namespace for a manifest that has none. Unset until the kind is known to be namespaced.
    default_namespace: Option<String>,
}

impl Template {
    pub(crate) fn new(key: &str, source: Value, renderer: &Renderer) -> Result<Self, Failure> {
        let template = Self {
            key: key.to_owned(),
            source,
            renderer: Renderer {
                seed: derive_seed(renderer.seed, key),
                ..renderer.clone()
            },
            default_namespace: None,
        };
        template.render(0)?;
        Ok(template)
    }

    /// Reads the manifests of the keys `manifest` or `file`, whose path in the operator file starts with `prefix`.
    pub(crate) fn load(
        prefix: &str,
        inline: Option<&Map<String, Value>>,
        file: Option<&str>,
        renderer: &Renderer,
    ) -> Result<Vec<Self>, Failure> {
        let (key, sources) = match (inline, file) {
            (Some(inline), None) => (format!("{prefix}manifest"), vec![inline.clone().into()]),
            (None, Some(file)) => {
                let key = format!("{prefix}file");
                let invalid = |message| Failure::invalid_config(&key, message);
                let text = run::read_file(file).map_err(|failure| invalid(failure.message))?;
                let documents = manifest::documents(&text)
                    .map_err(|reason| invalid(format!("{file} {reason}")))?;
                if documents.is_empty() {
                    return Err(invalid(format!("{file} has no manifest")));
                }
                (key, documents)
            }
            _ => {
                let key = format!("{prefix}manifest");
                return Err(Failure::invalid_config(
                    key,
                    "set either `manifest` or `file`",
                ));
            }
        };
        let templates = sources.into_iter().map(|source| {
            let template = Self::new(&key, source, renderer)?;
            manifest::check(&template.render(0)?).map_err(|reason| template.invalid(reason))?;
            Ok(template)
        });
        templates.collect()
    }

    /// Reads the manifest of the measured objects.
    pub(crate) fn load_one(
        inline: Option<&Map<String, Value>>,
        file: Option<&str>,
        renderer: &Renderer,
    ) -> Result<Self, Failure> {
        let Ok([template]) = <[Self; 1]>::try_from(Self::load("", inline, file, renderer)?) else {
            let message = "the file must have exactly one manifest; move the others to `setup`";
            return Err(Failure::invalid_config("file", message));
        };
        if !template.render(0)?["metadata"]["name"].is_string() {
            return Err(template.invalid("needs a `metadata.name` that contains `$index`"));
        }
        template.check_distinct_names()?;
        Ok(template)
    }

    pub(crate) fn check_distinct_names(&self) -> Result<(), Failure> {
        let (first, second) = (identity(&self.render(0)?), identity(&self.render(1)?));
        if first == second && !first.1.is_empty() {
            return Err(self.invalid(
                "all objects would have the same name; put `$index` into `metadata.name`",
            ));
        }
        Ok(())
    }

    pub(crate) fn render(&self, index: u64) -> Result<Value, Failure> {
        let object = ObjectValues {
            index,
            payload_bytes: self.renderer.payload_bytes,
            seed: self.renderer.seed,
        };
        let rendered = self
            .renderer
            .variables
            .substitute_manifest(&self.source, object);
        let mut rendered = rendered.map_err(|message| self.invalid(message))?;
        if let Some(namespace) = &self.default_namespace {
            manifest::default_namespace(&mut rendered, namespace);
        }
        Ok(rendered)
    }

    pub(crate) fn set_default_namespace(&mut self, namespace: &str) {
        self.default_namespace = Some(namespace.to_owned());
    }

    pub(crate) fn kind(&self) -> Kind {
        (&manifest::Kind::from_manifest(&self.render(0).unwrap_or_default())).into()
    }

    /// Returns the namespace of all objects, or `None` if they have none or it depends on the object.
    pub(crate) fn namespace(&self) -> Option<String> {
        let source = json!([self.source["metadata"]["namespace"]]);
        let is_per_object = self
            .renderer
            .variables
            .substitute(&source, None)
            .ok()?
            .to_string()
            .contains('$');
        let (namespace, _) = identity(&self.render(0).ok()?);
        (!is_per_object && !namespace.is_empty()).then_some(namespace)
    }

    pub(crate) fn invalid(&self, message: impl Into<String>) -> Failure {
        Failure::invalid_config(&self.key, message)
    }
}

/// Returns the namespace and the name of a manifest.
pub(crate) fn identity(manifest: &Value) -> (String, String) {
    let text = |key: &str| {
        manifest["metadata"][key]
            .as_str()
            .unwrap_or_default()
            .to_owned()
    };
    (text("namespace"), text("name"))
}

/// Rejects unused variables, because a misspelt name in `--set` defines a new variable.
pub(crate) fn check_variables_are_used<'t>(
    variables: &Map<String, Value>,
    templates: impl Iterator<Item = &'t Template>,
) -> Result<(), Failure> {
    let text: String = templates
        .map(|template| template.source.to_string())
        .collect();
    let used = kperf_variables::used_in(&text, variables);
    match variables.keys().find(|name| !used.contains(name.as_str())) {
        Some(name) => {
            let hint = crate::OperatorFile::closest_key(name)
                .map_or_else(String::new, |key| format!("; did you mean `{key}`?"));
            let message = format!(
                "`{name}` is neither a key of the file nor a variable that a manifest or `update` uses{hint}"
            );
            Err(Failure::invalid_config(
                format!("variables.{name}"),
                message,
            ))
        }
        None => Ok(()),
    }
}

//! Reads the files of a test, renders them as Go templates and parses them as YAML.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use go_template::functions::cluster_loader::{self, ReadFile};
use go_template::{Functions, RenderOptions, Template};
use kperf_sdk::{Failure, random::digest};
use serde_json::{Map, Value};
use workload::{file_paths::join, manifest::documents};

/// Reads the files of a test and renders their templates.
#[derive(Clone)]
pub struct Sources {
    read_file: Arc<ReadFile>,
    directory: String,
    functions: Functions,
    /// Variables available to all templates.
    pub variables: Map<String, Value>,
    pub skipped_steps: Vec<String>,
    /// Methods or identifiers of the measurements to skip.
    pub skipped_measurements: Vec<String>,
    /// Client rate limit in req/s; 0 means unlimited. Defaults to the limit of ClusterLoader2's clients.
    pub client_qps: Option<f64>,
    /// Names of the variables that the templates parsed so far use.
    used_variables: Arc<Mutex<BTreeSet<String>>>,
    /// The digests of the texts that the variables have affected so far.
    digests: Arc<Mutex<Vec<u8>>>,
}

impl Sources {
    /// `read_file` returns the contents of a file. `seed` makes the random template functions reproducible. Paths are
    /// relative to `directory`, which may be empty and must not end with `/`.
    pub fn new(
        read_file: Arc<ReadFile>,
        directory: &str,
        seed: u64,
        mut variables: Map<String, Value>,
    ) -> Self {
        variables
            .entry("ImageRegistry")
            .or_insert_with(|| "registry.k8s.io".into());
        Self {
            functions: cluster_loader::functions(seed, Arc::clone(&read_file)),
            read_file,
            directory: directory.to_owned(),
            variables,
            skipped_steps: Vec::new(),
            skipped_measurements: Vec::new(),
            client_qps: None,
            used_variables: Arc::default(),
            digests: Arc::default(),
        }
    }

    pub fn image_registry(&self) -> String {
        let registry = self.variables.get("ImageRegistry").and_then(Value::as_str);
        registry.unwrap_or_default().to_owned()
    }

    /// Returns the client rate limit in req/s. ClusterLoader2 uses one client per 100 nodes, each limited to 100 req/s.
    /// The limit is infinite for the built-in workload, which does not define `Nodes`.
    pub fn client_rate(&self) -> f64 {
        let nodes = self.variables.get("Nodes").and_then(Value::as_f64);
        match (self.client_qps, nodes) {
            (Some(0.0), _) | (None, None) => f64::INFINITY,
            (Some(qps), _) => qps,
            (None, Some(nodes)) => 100.0 * (nodes / 100.0).ceil().max(1.0),
        }
    }

    /// Names of the variables that the templates parsed so far may use.
    pub fn used_variables(&self) -> BTreeSet<String> {
        let used = self.used_variables.lock();
        used.unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Adds a text that depends on the variables to [`Self::rendered_digest`].
    pub fn record(&self, text: &str) {
        let mut digests = self.digests.lock().unwrap_or_else(PoisonError::into_inner);
        digests.extend(digest(text.as_bytes()).to_le_bytes());
    }

    /// Is equal for two sets of variables that give the same test.
    pub fn rendered_digest(&self) -> u64 {
        let digests = self.digests.lock().unwrap_or_else(PoisonError::into_inner);
        digest(&[self.image_registry().as_bytes(), digests.as_slice()].concat())
    }

    pub fn text(&self, path: &str) -> Result<String, Failure> {
        let path = join(&self.directory, path);
        (self.read_file)(&path)
            .map_err(|reason| Failure::invalid_config("testConfig", format!("{path}: {reason}")))
    }

    pub fn template(&self, path: &str) -> Result<(Template, String), Failure> {
        let text = self.text(path)?;
        let template = Template::parse(path, &text, &self.functions)
            .map_err(|error| Failure::invalid_config("testConfig", error.to_string()))?;
        let mut used = self
            .used_variables
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        used.extend(template.variables(self.variables.keys()));
        Ok((template, text))
    }

    /// Renders a single-document file with additional variables. Returns the document (null if empty) and the rendered
    /// text. Undefined variables are reported in `notes`.
    pub fn document(
        &self,
        path: &str,
        extra_variables: &Map<String, Value>,
        notes: &mut Vec<String>,
    ) -> Result<(Value, String), Failure> {
        let (documents, text) = self.documents(path, extra_variables, notes)?;
        if documents.len() > 1 {
            notes.push(format!(
                "{path} contains multiple documents; only the first is used"
            ));
        }
        Ok((documents.into_iter().next().unwrap_or_default(), text))
    }

    /// Like [`Self::document`], but returns all documents.
    pub fn documents(
        &self,
        path: &str,
        extra_variables: &Map<String, Value>,
        notes: &mut Vec<String>,
    ) -> Result<(Vec<Value>, String), Failure> {
        let (template, _) = self.template(path)?;
        let mut variables = self.variables.clone();
        variables.extend(extra_variables.clone());
        let (documents, text) = render(&template, &Value::Object(variables), notes)?;
        self.record(&text);
        notes.extend(duplicate_key_warning(&template, &text));
        Ok((documents, text))
    }
}

/// Returns a warning if a rendered template has a duplicate key. As in ClusterLoader2, the last value is used.
pub fn duplicate_key_warning(template: &Template, text: &str) -> Option<String> {
    let duplicate = workload::find_duplicate_key(text)?;
    Some(format!(
        "{}, when rendered: {duplicate}; the last value is used",
        template.name()
    ))
}

/// Renders a template. Returns its non-empty YAML documents and the rendered text.
pub fn render(
    template: &Template,
    variables: &Value,
    notes: &mut Vec<String>,
) -> Result<(Vec<Value>, String), Failure> {
    let rendered = template
        .render_reporting_missing(variables, &RenderOptions::default())
        .map_err(|error| Failure::invalid_config("testConfig", error.to_string()))?;
    for missing in rendered.missing {
        notes.push(format!(
            "{}:{}:{}: template variable {} has no value",
            template.name(),
            missing.line,
            missing.column,
            missing.expression
        ));
    }
    let documents = documents(&rendered.text).map_err(|error| {
        Failure::invalid_config(
            "testConfig",
            format!("{}, when rendered, {error}", template.name()),
        )
    })?;
    Ok((documents, rendered.text))
}

#[cfg(test)]
mod tests;

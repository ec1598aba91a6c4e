//! The template of one entry of `objects`, with kube-burner's variables.

use go_template::{Functions, MissingKey, RenderOptions, Template};
use kperf_sdk::Failure;
use serde_json::{Map, Value};
use workload::{find_duplicate_key, invalid, manifest};

use crate::config_file::{Job, Object};

/// A template that can render any replica.
#[derive(Clone, Debug)]
pub struct ObjectTemplate {
    template: Template,
    job_name: String,
    variables: Map<String, Value>,
    /// Number of job iterations per template iteration (`repeatEveryNIterations`).
    repeat_interval: u64,
    /// The namespaces that the documents set without a template action; see [`Self::explicit_namespace`].
    namespaces: Vec<String>,
    /// Number of documents that kube-burner finds before it renders the template.
    unrendered_documents: usize,
    /// True if an undefined variable is rendered as `<no value>`.
    allows_missing: bool,
}

impl ObjectTemplate {
    pub(crate) fn new(
        name: &str,
        text: &str,
        functions: &Functions,
        job: &Job,
        object: &Object,
    ) -> Result<Self, Failure> {
        let template = Template::parse(name, text, functions)
            .map_err(|error| invalid("config", format!("job {}: {error}", job.name)))?;
        let stripped = strip_actions(text);
        let namespaces = match manifest::documents(&stripped) {
            Ok(documents) if !job.namespace.is_empty() => {
                documents.iter().map(manifest_namespace).collect()
            }
            _ => Vec::new(),
        };
        Ok(Self {
            template,
            job_name: job.name.clone(),
            variables: object.input_vars.clone(),
            repeat_interval: object.repeat_every_n_iterations.max(1),
            namespaces,
            unrendered_documents: count_documents_until_empty(&stripped),
            allows_missing: job.default_missing_keys_with_zero,
        })
    }

    /// Adds the named templates from the `functionTemplates` files. Each file can also be called by its base name.
    pub(crate) fn with_blocks(mut self, files: &[(&str, String)]) -> Result<Self, Failure> {
        for (name, text) in files {
            let name = name.rsplit('/').next().unwrap_or_default();
            let defined = self.template.define(name, text);
            defined.map_err(|error| invalid("functionTemplates", error))?;
        }
        Ok(self)
    }

    pub(crate) fn template(&self) -> &Template {
        &self.template
    }

    /// Returns the namespace that a document sets; `first` is its first rendered object. If a template action produces
    /// the name, the job creates the namespace, as in kube-burner. A job without a namespace creates none.
    pub(crate) fn explicit_namespace(&self, document: usize, first: &Value) -> String {
        let literal = self.namespaces.get(document).cloned();
        literal.unwrap_or_else(|| manifest_namespace(first))
    }

    /// Renders the text for an iteration (0-based) and a replica (1-based).
    pub fn render(&self, run_id: &str, iteration: u64, replica: u64) -> Result<String, Failure> {
        let built_in = [
            ("JobName", Value::from(&*self.job_name)),
            ("Iteration", Value::from(iteration / self.repeat_interval)),
            ("Replica", Value::from(replica)),
            ("UUID", Value::from(run_id)),
            ("RunID", Value::from(run_id)),
        ];
        let built_in = built_in.map(|(key, value)| (key.to_owned(), value));
        let mut variables = Map::from_iter(built_in);
        variables.extend(self.variables.clone());
        let options = RenderOptions {
            missing_key: if self.allows_missing {
                MissingKey::NoValue
            } else {
                MissingKey::Report
            },
            ..RenderOptions::default()
        };
        let rendered = self
            .template
            .render_reporting_missing(&Value::Object(variables), &options)
            .map_err(|error| invalid("config", error))?;
        // A template may test whether a variable is set. kube-burner rejects this, but some of its own examples do it.
        // Any other use of a missing value would create a different object than intended.
        match rendered.missing.first() {
            Some(missing) if !self.allows_missing => {
                let message = format!(
                    "{}:{}: {} has no value; set it in inputVars",
                    missing.source, missing.line, missing.expression
                );
                Err(invalid("config", message))
            }
            _ => Ok(rendered.text),
        }
    }

    /// Returns a warning if the first object has a duplicate key. A template that cannot be rendered yet fails later.
    pub(crate) fn duplicate_key_warning(&self) -> Option<String> {
        let duplicate = find_duplicate_key(&self.render("", 0, 1).ok()?)?;
        let name = self.template.name();
        Some(format!(
            "{name}, when rendered: {duplicate}; the last value is used"
        ))
    }

    /// Returns a warning if rendering produces documents that kube-burner would not create.
    pub(crate) fn extra_documents_warning(&self) -> Option<String> {
        let (rendered_count, unrendered_count) = (
            self.documents("", 0, 1).ok()?.len(),
            self.unrendered_documents,
        );
        let name = self.template.name();
        (1..rendered_count).contains(&unrendered_count).then(|| {
            format!(
                "{name} has {rendered_count} documents when rendered, and kperf-host creates all of them; kube-burner creates only {unrendered_count}, because it \
                 counts the documents before rendering and stops at the first empty one"
            )
        })
    }

    pub fn documents(
        &self,
        run_id: &str,
        iteration: u64,
        replica: u64,
    ) -> Result<Vec<Value>, Failure> {
        let text = self.render(run_id, iteration, replica)?;
        manifest::documents(&text)
            .map_err(|error| invalid("config", format!("{} {error}", self.template.name())))
    }

    pub fn objects(
        &self,
        run_id: &str,
        iteration: u64,
        replica: u64,
    ) -> Result<Vec<Value>, Failure> {
        let objects = self.documents(run_id, iteration, replica)?;
        for object in &objects {
            manifest::check(object)
                .map_err(|error| invalid("config", format!("{} {error}", self.template.name())))?;
        }
        Ok(objects)
    }
}

fn manifest_namespace(object: &Value) -> String {
    let namespace = object.pointer("/metadata/namespace");
    namespace
        .and_then(Value::as_str)
        .unwrap_or_default()
        .to_owned()
}

fn count_documents_until_empty(text: &str) -> usize {
    let lines: Vec<&str> = text.lines().collect();
    let documents = lines.split(|line| line.starts_with("---"));
    let has_content = |line: &&str| !line.trim().is_empty() && !line.trim().starts_with('#');
    let documents = documents.filter(|lines| !lines.is_empty());
    documents
        .take_while(|lines| lines.iter().any(has_content))
        .count()
}

/// Returns the text that kube-burner examines before rendering: in each line, everything from the first `{{` to the
/// last `}}` is removed.
fn strip_actions(text: &str) -> String {
    let lines = text
        .lines()
        .map(|line| match (line.find("{{"), line.rfind("}}")) {
            (Some(start), Some(end)) if start < end => {
                let (before, after) = (line.get(..start), line.get(end + 2..));
                format!(
                    "{}{}\n",
                    before.unwrap_or_default(),
                    after.unwrap_or_default()
                )
            }
            _ => format!("{line}\n"),
        });
    lines.collect()
}

#[cfg(test)]
mod tests;

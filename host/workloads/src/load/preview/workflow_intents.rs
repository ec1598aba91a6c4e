//! Adds the later steps of workflows to the intents of a load, which are the API operations that its preview lists.
//!
//! The responses are simulated, so a path has a placeholder for each value that only the server knows. If a step may change
//! an existing object that a placeholder names, the preview cannot list that object and records a failure.

use std::collections::BTreeMap;

use kperf_cluster::{
    access::grant::{Request, RequestClass, Verb},
    run_preview::Intents,
};
use kperf_engine::request::{Batch, Source, SourceError, Template};

use super::own_objects::{has_new_target, is_new};
use crate::load::workflow_sampling::{self, has_placeholder, request_path};

/// A step of a workflow, for the plan.
#[derive(Debug)]
pub(super) struct ExampleStep {
    pub(super) name: String,
    /// The method, and the path of one request without its query.
    pub(super) request: String,
}

/// The steps of one generator instance.
pub(super) struct WorkflowSteps<'a> {
    /// The location of the entry, for messages.
    location: &'a str,
    run: &'a str,
    /// The first examined path of each template, by index.
    reached: BTreeMap<usize, String>,
}

impl<'a> WorkflowSteps<'a> {
    pub(super) fn new(location: &'a str, run: &'a str) -> Self {
        Self {
            location,
            run,
            reached: BTreeMap::new(),
        }
    }

    /// Adds the steps that follow the requests of `batch` if all responses are successes.
    pub(super) fn add_following(
        &mut self,
        source: &mut dyn Source,
        batch: &Batch,
        intents: &mut Intents,
    ) -> Result<(), SourceError> {
        for row in batch.rows() {
            let index = row.template as usize;
            if let Some(template) = source.templates().get(index) {
                let path = || request_path(batch, &row, template).into_owned();
                self.reached.entry(index).or_insert_with(path);
            }
        }
        if source
            .templates()
            .iter()
            .all(|template| template.workflow.is_none())
        {
            return Ok(());
        }
        workflow_sampling::complete_iterations(source, batch, &mut |index, template, path, body| {
            self.reached.entry(index).or_insert_with(|| path.to_owned());
            self.add(template, path, Some(body), intents);
        })
    }

    /// Returns the templates that no examined request has used.
    pub(super) fn unreached<'t>(
        &self,
        templates: &'t [Template],
    ) -> impl Iterator<Item = &'t Template> {
        let templates = templates.iter().enumerate();
        templates
            .filter(|(index, _)| !self.reached.contains_key(index))
            .map(|(_, template)| template)
    }

    /// Adds the steps that simulated responses did not lead to, such as those after a check, from their templates.
    pub(super) fn add_unreached(&self, templates: &[Template], intents: &mut Intents) {
        for template in self.unreached(templates) {
            if template.workflow.is_none() {
                continue;
            }
            if !template.needs_path {
                self.add(template, template.path.as_str(), None, intents);
            } else if !template.method.is_safe() {
                self.add_unknown_target(template, intents);
            }
        }
    }

    /// The steps of each workflow, in the order of their templates.
    pub(super) fn examples(&self, templates: &[Template]) -> BTreeMap<String, Vec<ExampleStep>> {
        let mut workflows: BTreeMap<String, Vec<ExampleStep>> = BTreeMap::new();
        for (index, template) in templates.iter().enumerate() {
            let Some(workflow) = &template.workflow else {
                continue;
            };
            let path = self
                .reached
                .get(&index)
                .map_or(template.path.as_str(), String::as_str);
            let path = path.split('?').next().unwrap_or_default();
            let name = template.series.strip_prefix(&format!("{workflow}/"));
            workflows
                .entry(workflow.clone())
                .or_default()
                .push(ExampleStep {
                    name: name.unwrap_or(&template.series).to_owned(),
                    request: format!("{} {path}", template.method),
                });
        }
        workflows
    }

    fn add(&self, template: &Template, path: &str, body: Option<&[u8]>, intents: &mut Intents) {
        let method = template.method.as_str();
        let RequestClass::Resource(request) = RequestClass::parse(method, path) else {
            return intents.add_http(method, path, body);
        };
        let is_target_unknown = match request.verb {
            // The selectors are in the query.
            Verb::DeleteCollection => has_placeholder(path),
            _ => request
                .name
                .into_iter()
                .chain(request.namespace)
                .any(has_placeholder),
        };
        if is_target_unknown && may_affect_existing(method, path, body) {
            let is_in_new_namespace = request.namespace.is_some_and(|name| is_new(name, self.run));
            if !is_in_new_namespace && !has_new_target(template, self.run) {
                self.add_unknown_target(template, intents);
            }
            intents.add_permission(&Request {
                namespace: request
                    .namespace
                    .filter(|namespace| !has_placeholder(namespace)),
                ..request
            });
        } else {
            intents.add_http(
                method,
                &workflow_sampling::without_unknown_namespace(method, path),
                body,
            );
        }
    }

    fn add_unknown_target(&self, template: &Template, intents: &mut Intents) {
        intents.add_failure(format!(
            "{}: the objects that step `{}` changes depend on the server's responses",
            self.location, template.series
        ));
    }
}

fn may_affect_existing(method: &str, path: &str, body: Option<&[u8]>) -> bool {
    let mut intents = Intents::default();
    intents.add_http(method, path, body);
    intents.may_affect_existing()
}

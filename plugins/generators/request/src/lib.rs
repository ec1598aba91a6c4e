//! The profile keys `request` and `steps`: any request, or a workflow of dependent requests.
//!
//! `open` validates the configuration and compiles every path, header and body to a [`pattern`], so that rendering a
//! request only copies bytes. Generated variables are functions of the iteration's index. A workflow therefore has state
//! only between its first response and its end, and none while its first request is queued.

mod body;
mod check;
mod config;
mod encoding;
mod endpoint;
mod field_edits;
mod headers;
mod json_slices;
mod pattern;
mod request;
mod run_label;
mod scope;
mod selectors;
mod statuses;
mod url;
mod workflow;

use kperf_sdk::generator::prelude::*;
use kperf_variables::derive_seed;

use config::{Config, RequestConfig, invalid};
use pattern::{Iteration, Seeds};
use request::{Buffers, Request};
use scope::Scope;
use workflow::Workflow;

struct RequestGenerator {
    work: Work,
    indexes: Indexes,
    seeds: Seeds,
    buffers: Buffers,
    /// The number of iterations that this instance has produced, and the tag of the next iteration.
    produced: u64,
}

enum Work {
    Request(Request),
    Workflow(Workflow),
}

/// Interleaves the iterations of all shards and runners, so that no two have the same `$index`.
#[derive(Clone, Copy)]
struct Indexes {
    first: u64,
    stride: u64,
}

impl Indexes {
    fn new(context: &OpenContext) -> Self {
        let number = |key| context.label(key)?.parse::<u64>().ok();
        let runners = number("runners").unwrap_or(1).max(1);
        Self {
            first: u64::from(context.shard) * runners + number("runner").unwrap_or(0),
            stride: u64::from(context.shards.max(1)) * runners,
        }
    }

    fn get(self, tag: u64) -> u64 {
        tag.wrapping_mul(self.stride).wrapping_add(self.first)
    }
}

impl Generator for RequestGenerator {
    type Config = Config;

    fn default_config() -> Option<Value> {
        Some(json!({"path": "/version"}))
    }

    fn open(
        context: &OpenContext,
        config: Config,
        templates: &mut Templates,
    ) -> Result<Self, Failure> {
        let mut scope = Scope::new(context, config.variables, config.payload)?;
        let work = match config.steps {
            None => Work::Request(Request::compile(
                &config.request,
                None,
                &scope,
                |template| templates.add(template),
            )?),
            Some(steps) => {
                let mut request = config.request;
                let name = request.name.take();
                if request != RequestConfig::default() {
                    let message = "a workflow has only `name`, `steps`, `variables` and `payload`; \
                                   move the other keys into a step";
                    return Err(invalid("steps", message));
                }
                Work::Workflow(Workflow::compile(name, &steps, &mut scope, templates)?)
            }
        };
        let label = |key| context.label(key).unwrap_or_default();
        let random = derive_seed(derive_seed(context.seed, label("phase")), label("entry"));
        Ok(Self {
            work,
            indexes: Indexes::new(context),
            seeds: Seeds {
                random,
                unique: derive_seed(random, label("run-id")),
                object: 0,
            },
            buffers: Buffers::default(),
            produced: 0,
        })
    }

    fn next(&mut self, batch: &mut Batch) -> Result<(), Failure> {
        let request = match &self.work {
            Work::Request(request) if request.is_constant() => {
                batch.fill(request.template);
                return Ok(());
            }
            Work::Request(request) => request,
            Work::Workflow(workflow) => workflow.first_request()?,
        };
        while batch.has_room() {
            let iteration = Iteration {
                index: self.indexes.get(self.produced),
                seeds: self.seeds,
                captured: &[],
                created: &[],
            };
            // Only captured values can be unusable, and a first request has none.
            request
                .add_to(batch, self.produced, &iteration, &mut self.buffers)
                .map_err(|_| Failure::from("cannot render the first request of an iteration"))?;
            self.produced += 1;
        }
        Ok(())
    }
}

impl WorkflowGenerator for RequestGenerator {
    fn advance(&mut self, outcome: &Outcome<'_>, next: &mut Batch) -> Result<Action, Failure> {
        let Work::Workflow(workflow) = &mut self.work else {
            return Ok(Action::Succeed);
        };
        let index = self.indexes.get(outcome.tag);
        Ok(workflow.advance(outcome, index, self.seeds, next, &mut self.buffers))
    }
}

kperf_sdk::export_generator!(RequestGenerator: WorkflowGenerator);

#[cfg(test)]
mod tests;

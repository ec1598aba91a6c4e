//! Workflows: sequences of requests in which each step depends on the previous response.

use std::time::Duration;

use super::{Batch, Component, Generator, Outcome, Source, TemplateId, world};
use crate::bindings::exports::kperf::workload::workflows as wit;
use crate::failure::Failure;
use crate::identity::Identity;

/// How an iteration of a workflow continues after a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Send the next step immediately.
    Send,
    /// Send the next step after a think time of at most one hour.
    SendAfter(Duration),
    /// The iteration is complete.
    Succeed,
    /// The iteration has failed. The report counts failures by this reason, so it must not contain variable parts.
    Fail(String),
}

/// A generator of workflows. Export it with `export_generator!(MyType: WorkflowGenerator)`.
///
/// A request from [`next`](Generator::next) whose template has a [`workflow`](super::Template::workflow) starts an
/// iteration. The rate counts iterations, and one client sends all steps of an iteration. Many iterations run
/// concurrently, so use the [tag](super::Request::tag) to find the state of each.
///
/// # Example
///
/// ```
/// use kperf_sdk::generator::prelude::*;
///
/// /// Creates a ConfigMap with a generated name, then deletes it.
/// struct Churn { create: TemplateId, delete: TemplateId }
///
/// const MAPS: &str = "/api/v1/namespaces/default/configmaps";
///
/// impl Generator for Churn {
///     type Config = NoConfig;
///
///     fn open(_: &OpenContext, _: NoConfig, templates: &mut Templates) -> Result<Self, Failure> {
///         let create = Template::new("create", "POST", MAPS)
///             .header("content-type", "application/json")
///             .body(r#"{"metadata": {"generateName": "churn-"}}"#)
///             .capture("/metadata/name");
///         let delete = Template::new("delete", "DELETE", "").expect([200, 404]);
///         Ok(Self {
///             create: templates.add(create.workflow("churn")),
///             delete: templates.add(delete.workflow("churn")),
///         })
///     }
///
///     fn next(&mut self, batch: &mut Batch) -> Result<(), Failure> {
///         batch.fill(self.create);
///         Ok(())
///     }
/// }
///
/// impl WorkflowGenerator for Churn {
///     fn advance(&mut self, outcome: &Outcome<'_>, next: &mut Batch) -> Result<Action, Failure> {
///         if !outcome.is_success() {
///             return Ok(Action::Fail("a request failed".to_owned()));
///         }
///         if outcome.template == self.delete {
///             return Ok(Action::Succeed);
///         }
///         let name = outcome.value(0);
///         next.request(self.delete).path((MAPS, "/", name.as_str().unwrap_or_default()));
///         Ok(Action::Send)
///     }
/// }
///
/// kperf_sdk::export_generator!(Churn: WorkflowGenerator, name = "churn", summary = "Creates and deletes ConfigMaps.");
///
/// let opened = kperf_sdk::testing::open::<Churn>(json!({})).unwrap();
/// let (first, _) = opened.next(1).unwrap();
/// let created = first[0].answered(201).body(json!({"metadata": {"name": "churn-x"}}));
/// let delete = opened.advance(&created).unwrap().1.unwrap();
/// assert_eq!(delete.path, "/api/v1/namespaces/default/configmaps/churn-x");
/// assert_eq!(opened.advance(&delete.answered(404)).unwrap(), (Action::Succeed, None));
/// ```
pub trait WorkflowGenerator: Generator {
    /// Receives the outcome of a step as soon as the step has succeeded or failed. This method must be fast and must not
    /// block.
    ///
    /// For [`Action::Send`] and [`Action::SendAfter`], add exactly one request to `next`.
    fn advance(&mut self, outcome: &Outcome<'_>, next: &mut Batch) -> Result<Action, Failure>;
}

/// Initial capacity for the path and body of a step.
const STEP_ARENA_BYTES: usize = 512;

impl<G: WorkflowGenerator> Source<G> {
    pub(crate) fn advance_workflow(
        &self,
        outcome: &wit::StepOutcome,
    ) -> Result<wit::Action, Failure> {
        let outcome = Outcome {
            tag: outcome.tag,
            template: TemplateId(outcome.template),
            status: (outcome.status != 0).then_some(outcome.status),
            failure: Some(outcome.error_class.as_str()).filter(|class| !class.is_empty()),
            service: Duration::from_nanos(outcome.service_ns),
            size: outcome.size,
            captured: &outcome.captured,
        };
        let mut next = Batch::new(1, STEP_ARENA_BYTES);
        let delay = match self.with(|state| state.generator.advance(&outcome, &mut next))? {
            Action::Send => Duration::ZERO,
            Action::SendAfter(delay) => delay,
            Action::Succeed => return Ok(wit::Action::Succeed),
            Action::Fail(reason) => return Ok(wit::Action::Fail(reason)),
        };
        Ok(wit::Action::Send(wit::Step {
            request: next.into_wit()?,
            delay_us: u64::try_from(delay.as_micros()).unwrap_or(u64::MAX),
        }))
    }
}

impl<G: WorkflowGenerator, I: Identity> wit::Guest for Component<G, I> {
    fn advance(
        requests: world::SourceBorrow<'_>,
        outcome: wit::StepOutcome,
    ) -> Result<wit::Action, Failure> {
        requests.get::<Source<G>>().advance_workflow(&outcome)
    }
}

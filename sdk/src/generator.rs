//! Generator plugins, which decide which requests to send. The host schedules and sends the requests, and measures the
//! responses.
//!
//! In [`open`](Generator::open), a generator receives its seed, shard and configuration, and declares its request
//! templates. It then produces batches of requests. A [`ReactiveGenerator`] also receives the outcomes of its requests,
//! and a [`WorkflowGenerator`] chooses each request from the previous response.
//!
//! Each shard (load generator thread) has its own instance, and instances share no state. Use [`OpenContext::random`]
//! for all random choices, so that runs are reproducible.

use std::cell::RefCell;
use std::marker::PhantomData;
use std::time::Duration;

use schemars::JsonSchema;
use serde::de::DeserializeOwned;

pub use crate::batch::{Batch, Part, Request, TemplateId};
use crate::bindings::exports::kperf::workload::{arrivals, feedback, generator as world};
use crate::bindings::kperf::core::vocabulary::PluginInfo;
use crate::bindings::kperf::workload::requests as wit;
pub use crate::bindings::kperf::workload::requests::{OpenContext, Template};
use crate::failure::{Failure, find_label};
use crate::identity::{Identity, describe};
use crate::random::{Random, digest};

mod extensions;
mod outcomes;
mod template;
mod workflow;

pub use extensions::{ApiResource, count, discover};
pub use outcomes::{Outcome, Outcomes};
pub use template::Templates;
pub use workflow::{Action, WorkflowGenerator};

/// The types that most generators need.
pub mod prelude {
    pub use super::{
        Action, ApiResource, Batch, Generator, OpenContext, Outcome, Outcomes, Part,
        ReactiveGenerator, ReplayGenerator, Template, TemplateId, Templates, WorkflowGenerator,
        count, discover,
    };
    pub use crate::config::NoConfig;
    pub use crate::failure::Failure;
    pub use crate::random::Random;
    #[doc(no_inline)]
    pub use schemars::{self, JsonSchema};
    #[doc(no_inline)]
    pub use serde::{self, Deserialize, Serialize};
    #[doc(no_inline)]
    pub use serde_json::{self, Value, json};
}

/// A plugin that generates requests. Each shard has its own instance.
pub trait Generator: Sized + 'static {
    /// The plugin's configuration, from which its JSON Schema is derived. Use [`NoConfig`](crate::NoConfig) if there is
    /// none.
    type Config: DeserializeOwned + JsonSchema;

    /// Returns the configuration to use if the user provides none. `None` means `{}`.
    fn default_config() -> Option<serde_json::Value> {
        None
    }

    /// Creates the generator for one shard, and declares the templates of its requests.
    fn open(
        context: &OpenContext,
        config: Self::Config,
        templates: &mut Templates,
    ) -> Result<Self, Failure>;

    /// Adds requests to `batch` while [`Batch::has_room`] is `true`. This method must be fast and must not block.
    ///
    /// If it adds no requests, the host calls it again after the next outcomes. Call [`Batch::finish`] when there are
    /// no more requests.
    fn next(&mut self, batch: &mut Batch) -> Result<(), Failure>;
}

/// A generator that receives the outcomes of its requests. Export it with
/// `export_generator!(MyType: ReactiveGenerator)`.
///
/// # Example
///
/// ```
/// use kperf_sdk::generator::prelude::*;
///
/// /// Repeatedly reads a paginated list.
/// struct Pages { list: TemplateId, next: Option<String> }
///
/// impl Generator for Pages {
///     type Config = NoConfig;
///
///     fn open(_: &OpenContext, _: NoConfig, templates: &mut Templates) -> Result<Self, Failure> {
///         let list = Template::get("LIST pods", "/api/v1/pods?limit=500").capture("/metadata/continue");
///         Ok(Self { list: templates.add(list), next: Some(String::new()) })
///     }
///
///     fn next(&mut self, batch: &mut Batch) -> Result<(), Failure> {
///         if let Some(token) = self.next.take() {
///             let page = batch.request(self.list);
///             if !token.is_empty() {
///                 page.path(("/api/v1/pods?limit=500&continue=", &token));
///             }
///         }
///         Ok(())
///     }
/// }
///
/// impl ReactiveGenerator for Pages {
///     fn observe(&mut self, outcomes: &Outcomes) -> Result<(), Failure> {
///         for outcome in outcomes.iter() {
///             // If the continue token has expired, the 410 response contains a new one.
///             self.next = Some(outcome.value(0).as_str().unwrap_or_default().to_owned());
///         }
///         Ok(())
///     }
/// }
///
/// kperf_sdk::export_generator!(Pages: ReactiveGenerator, name = "pages", summary = "Reads a list page by page.");
///
/// let opened = kperf_sdk::testing::open::<Pages>(json!({})).unwrap();
/// let (first, _) = opened.next(16).unwrap();
/// assert!(opened.next(16).unwrap().0.is_empty());
/// opened.observe(&[first[0].answered(410).body(json!({"metadata": {"continue": "abc"}}))]).unwrap();
/// let (second, _) = opened.next(16).unwrap();
/// assert_eq!(second[0].path, "/api/v1/pods?limit=500&continue=abc");
/// ```
pub trait ReactiveGenerator: Generator {
    /// Receives the outcomes of earlier requests. The host delivers them asynchronously and in batches, never between a
    /// response and the next send.
    fn observe(&mut self, outcomes: &Outcomes) -> Result<(), Failure>;
}

/// A generator that schedules its own requests. Export it with `export_generator!(MyType: ReplayGenerator)`, or with
/// `export_generator!(MyType: ReactiveGenerator + ReplayGenerator)` if it also receives outcomes.
///
/// # Example
///
/// ```
/// use kperf_sdk::generator::prelude::*;
///
/// /// Sends two requests at the start of every second.
/// struct Pairs { get: TemplateId, scheduled: u64 }
///
/// impl Generator for Pairs {
///     type Config = NoConfig;
///
///     fn open(_: &OpenContext, _: NoConfig, templates: &mut Templates) -> Result<Self, Failure> {
///         let get = templates.add(Template::get("GET /version", "/version"));
///         Ok(Self { get, scheduled: 0 })
///     }
///
///     fn next(&mut self, batch: &mut Batch) -> Result<(), Failure> {
///         batch.fill(self.get);
///         Ok(())
///     }
/// }
///
/// impl ReplayGenerator for Pairs {
///     fn schedule(&mut self, limit: u32) -> Result<Vec<u64>, Failure> {
///         let first = self.scheduled;
///         self.scheduled += u64::from(limit);
///         Ok((first..self.scheduled).map(|n| n / 2 * 1_000_000_000).collect())
///     }
/// }
///
/// kperf_sdk::export_generator!(Pairs: ReplayGenerator, name = "pairs", summary = "Sends pairs of requests.");
///
/// let opened = kperf_sdk::testing::open::<Pairs>(json!({})).unwrap();
/// assert_eq!(opened.schedule(3).unwrap(), [0, 0, 1_000_000_000]);
/// assert_eq!(opened.schedule(1).unwrap(), [1_000_000_000]);
/// ```
pub trait ReplayGenerator: Generator {
    /// Returns the send times of the next requests, in nanoseconds since the start of the phase.
    ///
    /// Return at most `limit` times: one for each request that `next` will produce, in the same order. The times must
    /// be in ascending order across all calls.
    ///
    /// An empty list means that there are no more requests. For a [`ReactiveGenerator`], it means that the host should
    /// call again after the next outcomes.
    ///
    /// By default, one thread sends all requests. To use more, make each of the [`OpenContext::shards`] return its own
    /// part of the schedule, and declare this in the schema with `#[schemars(extend("x-shares-schedule" = true))]`.
    fn schedule(&mut self, limit: u32) -> Result<Vec<u64>, Failure>;
}

/// Exports a type that implements [`Generator`](crate::generator::Generator) as the component's plugin.
///
/// Write `export_generator!(MyType)`. To override the name or summary from `Cargo.toml`, write
/// `export_generator!(MyType, name = "my_name", summary = "…")`.
///
/// If the type also implements `ReactiveGenerator`, `ReplayGenerator` or both, list them after a colon:
/// `export_generator!(MyType: ReactiveGenerator + ReplayGenerator)`. Export a generator of workflows with
/// `export_generator!(MyType: WorkflowGenerator)`.
#[macro_export]
macro_rules! export_generator {
    ($plugin:ty: WorkflowGenerator $(, $key:ident = $value:expr)* $(,)?) => {
        $crate::__export!(
            world: WORKFLOW_GENERATOR, "component-type:kperf:workflow-generator",
            exports: [
                workload::generator => __export_kperf_workload_generator_0_1_1_cabi,
                workload::workflows => __export_kperf_workload_workflows_0_1_1_cabi,
            ],
            plugin: $crate::generator::Component, $plugin $(, $key = $value)*
        );
    };
    ($plugin:ty: ReactiveGenerator + ReplayGenerator $(, $key:ident = $value:expr)* $(,)?) => {
        $crate::__export!(
            world: REACTIVE_REPLAY_GENERATOR, "component-type:kperf:reactive-replay-generator",
            exports: [
                workload::generator => __export_kperf_workload_generator_0_1_1_cabi,
                workload::feedback => __export_kperf_workload_feedback_0_1_1_cabi,
                workload::arrivals => __export_kperf_workload_arrivals_0_1_1_cabi,
            ],
            plugin: $crate::generator::Component, $plugin $(, $key = $value)*
        );
    };
    ($plugin:ty: ReactiveGenerator $(, $key:ident = $value:expr)* $(,)?) => {
        $crate::__export!(
            world: REACTIVE_GENERATOR, "component-type:kperf:reactive-generator",
            exports: [
                workload::generator => __export_kperf_workload_generator_0_1_1_cabi,
                workload::feedback => __export_kperf_workload_feedback_0_1_1_cabi,
            ],
            plugin: $crate::generator::Component, $plugin $(, $key = $value)*
        );
    };
    ($plugin:ty: ReplayGenerator $(, $key:ident = $value:expr)* $(,)?) => {
        $crate::__export!(
            world: REPLAY_GENERATOR, "component-type:kperf:replay-generator",
            exports: [
                workload::generator => __export_kperf_workload_generator_0_1_1_cabi,
                workload::arrivals => __export_kperf_workload_arrivals_0_1_1_cabi,
            ],
            plugin: $crate::generator::Component, $plugin $(, $key = $value)*
        );
    };
    ($plugin:ty $(, $key:ident = $value:expr)* $(,)?) => {
        $crate::__export!(
            world: GENERATOR, "component-type:kperf:generator",
            exports: [
                workload::generator => __export_kperf_workload_generator_0_1_1_cabi,
            ],
            plugin: $crate::generator::Component, $plugin $(, $key = $value)*
        );
    };
}

impl OpenContext {
    /// Returns a random number generator for this shard. Its sequence depends on the seed, the shard, the phase and the
    /// profile entry, so two entries that use the same plugin make different choices.
    pub fn random(&self) -> Random {
        let label = |key| digest(self.label(key).unwrap_or_default().as_bytes());
        Random::of(&[
            self.seed,
            u64::from(self.shard),
            label("phase"),
            label("entry"),
        ])
    }

    /// Returns the value of the first label with this key. The host sets `run-id`, `phase` and `entry`;
    /// `namespace` if the run has one; and `runner` and `runners` in a runner group.
    pub fn label(&self, key: &str) -> Option<&str> {
        find_label(&self.labels, key)
    }

    /// Returns the client's timeout for a response, or `None` if there is no timeout.
    pub fn deadline(&self) -> Option<Duration> {
        (self.deadline_ms > 0).then(|| Duration::from_millis(self.deadline_ms))
    }
}

/// An opened generator, and the SDK's state for it.
struct SourceState<G> {
    generator: G,
    /// The size of the largest arena so far, which is preallocated for the next batch.
    arena_bytes: usize,
}

/// The WIT resource `source`, which the bindings of each world refer to.
#[doc(hidden)]
pub struct Source<G>(RefCell<SourceState<G>>);

impl<G: Generator> Source<G> {
    pub(crate) fn open(
        context: &OpenContext,
        config: &str,
    ) -> Result<(Self, Vec<Template>), Failure> {
        let mut templates = Templates::default();
        let generator = G::open(context, crate::config::parse(config)?, &mut templates)?;
        let source = Self(RefCell::new(SourceState {
            generator,
            arena_bytes: 0,
        }));
        Ok((source, templates.into_wit()?))
    }

    /// Runs `call` on the generator. Fails if it is called re-entrantly, which no host does.
    fn with<T>(
        &self,
        call: impl FnOnce(&mut SourceState<G>) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        match self.0.try_borrow_mut() {
            Ok(mut state) => call(&mut state),
            Err(_) => Err(Failure::new(
                "re-entered",
                "the generator was called again while an earlier call was still in progress",
            )),
        }
    }

    pub(crate) fn next_batch(&self, limit: u32) -> Result<wit::Batch, Failure> {
        self.with(|state| {
            let mut batch = Batch::new(limit, state.arena_bytes);
            state.generator.next(&mut batch)?;
            let batch = batch.into_wit()?;
            state.arena_bytes = state.arena_bytes.max(batch.arena.len());
            Ok(batch)
        })
    }
}

impl<G: ReactiveGenerator> Source<G> {
    pub(crate) fn observe_outcomes(&self, results: wit::Outcomes) -> Result<(), Failure> {
        self.with(|state| state.generator.observe(&Outcomes::new(results)))
    }
}

impl<G: ReplayGenerator> Source<G> {
    pub(crate) fn next_arrivals(&self, limit: u32) -> Result<Vec<u64>, Failure> {
        self.with(|state| state.generator.schedule(limit))
    }
}

/// The component for a generator, which the export macros export.
#[doc(hidden)]
pub struct Component<G, I>(PhantomData<(G, I)>);

impl<G: Generator, I: Identity> crate::bindings::exports::kperf::core::identity::Guest
    for Component<G, I>
{
    fn describe() -> PluginInfo {
        describe::<I>(crate::config::schema::<G::Config>(G::default_config()))
    }
}

impl<G: Generator, I: Identity> world::Guest for Component<G, I> {
    type Source = Source<G>;

    fn open(context: OpenContext, config: String) -> Result<world::Opened, Failure> {
        let (source, templates) = Source::<G>::open(&context, &config)?;
        Ok(world::Opened {
            templates,
            requests: world::Source::new(source),
        })
    }
}

impl<G: Generator> world::GuestSource for Source<G> {
    fn next(&self, limit: u32) -> Result<wit::Batch, Failure> {
        self.next_batch(limit)
    }
}

impl<G: ReactiveGenerator, I: Identity> feedback::Guest for Component<G, I> {
    fn observe(requests: world::SourceBorrow<'_>, results: wit::Outcomes) -> Result<(), Failure> {
        requests.get::<Source<G>>().observe_outcomes(results)
    }
}

impl<G: ReplayGenerator, I: Identity> arrivals::Guest for Component<G, I> {
    fn schedule(requests: world::SourceBorrow<'_>, limit: u32) -> Result<Vec<u64>, Failure> {
        requests.get::<Source<G>>().next_arrivals(limit)
    }
}

#[cfg(test)]
mod tests;

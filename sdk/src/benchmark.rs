//! Benchmark plugins, which run a scenario on a cluster and measure it.
//!
//! A benchmark is sequential code: create objects, wait, measure, delete. It receives the run's context and its
//! configuration, and adds its results to the report. The host paces, sends and retries the requests, watches objects
//! and records timestamps. After the run, the host deletes every object that the benchmark created, even if the
//! benchmark fails or traps.
//!
//! # Example
//!
//! ```
//! use kperf_sdk::benchmark::prelude::*;
//!
//! /// The pods to create.
//! #[derive(Deserialize, JsonSchema)]
//! #[serde(crate = "kperf_sdk::serde", deny_unknown_fields)]
//! struct Config {
//!     /// Number of pods.
//!     pods: u64,
//! }
//!
//! struct PodsPerSecond;
//!
//! impl Benchmark for PodsPerSecond {
//!     type Config = Config;
//!
//!     fn run(context: RunContext, config: Config) -> Result<Verdict, Failure> {
//!         let namespace = context.name("pods");
//!         cluster::create_namespace(&namespace, &[])?;
//!         let pods = Kind::new("v1", "Pod");
//!         let tracker = Tracker::start(
//!             &TrackerOptions::new("pods", pods, Scope::namespace(&namespace))
//!                 .milestone(Milestone::new("created").api_time("/metadata/creationTimestamp"))
//!                 .milestone(Milestone::new("running").when(Check::equals("/status/phase", "Running"))),
//!         )?;
//!         let bulk = Bulk::new(&BulkOptions::rate("create pods", 50.0));
//!         for number in 0..config.pods {
//!             bulk.push(&[Action::of(Operation::create(&json!({
//!                 "apiVersion": "v1", "kind": "Pod",
//!                 "metadata": { "namespace": namespace, "name": format!("pod-{number}") },
//!                 "spec": { "containers": [{ "name": "pause", "image": "pause" }] },
//!             })))])?;
//!         }
//!         bulk.finish()?;
//!         tracker.wait("running", config.pods, 60_000)?;
//!         let startup = tracker.report_latency("startup", &[], "sent", "running", clock::RECEIVED)?;
//!         Ok(Verdict::passed_if(startup.p99_ns < 5_000_000_000, "p99 pod startup latency must be below 5 s"))
//!     }
//! }
//!
//! kperf_sdk::export_benchmark!(PodsPerSecond, name = "pods_per_second", summary = "Starts pods.");
//! ```
//!
//! # Testing
//!
//! The functions in this module call the host, so they work only in a component and panic in native tests. Move logic
//! that needs no cluster into separate functions with unit tests, and test the whole benchmark against the simulator
//! with `kperf-host run --sim`.

use std::marker::PhantomData;

use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::bindings::exports::kperf::benchmark::benchmark as world;
pub use crate::bindings::exports::kperf::benchmark::benchmark::{RunContext, Verdict};
#[doc(inline)]
pub use crate::bindings::kperf::benchmark::{
    cluster, load, nodes, prometheus, run, servers, tracking,
};
use crate::bindings::kperf::core::vocabulary::PluginInfo;
use crate::failure::{Failure, find_label};
use crate::identity::{Identity, describe};
use crate::report::EndState;

pub mod findings;
mod latencies;

/// The clocks from which latencies can be computed.
pub mod clock {
    /// The time at which the host received each watch event. It has nanosecond resolution, and all events share one
    /// clock.
    pub const RECEIVED: &str = "received";
    /// The timestamps in the objects' own fields. Most have a resolution of one second, and they come from the
    /// cluster's clocks.
    pub const API: &str = "api";
}

/// The types and modules that most benchmarks need.
pub mod prelude {
    #[doc(no_inline)]
    pub use super::cluster::{
        self, Action, Bulk, BulkOptions, BulkOutcome, Kind, Operation, Scope,
    };
    #[doc(no_inline)]
    pub use super::run::ThresholdStatus;
    #[doc(no_inline)]
    pub use super::tracking::{
        self, Check, Latency, LatencySample, LatencySamples, LatencyThreshold, Milestone,
        ObjectRecord, Stamp, Timestamp, Tracked, Tracker, TrackerCounts, TrackerOptions,
    };
    pub use super::{
        Benchmark, RunContext, Verdict, clock, findings, load, nodes, prometheus, run, servers,
    };
    pub use crate::config::NoConfig;
    pub use crate::failure::{Failure, Label};
    #[doc(no_inline)]
    pub use schemars::{self, JsonSchema};
    #[doc(no_inline)]
    pub use serde::{self, Deserialize, Serialize};
    #[doc(no_inline)]
    pub use serde_json::{self, Value, json};
}

use cluster::{Action, BulkOptions, BulkOutcome, Kind, Operation, Scope};
use tracking::{Check, Milestone, TrackerOptions};

/// A benchmark plugin. Each run is one call to [`run`](Benchmark::run).
pub trait Benchmark: Sized + 'static {
    /// The plugin's configuration, from which its JSON Schema is derived. Use [`NoConfig`](crate::NoConfig) if there is
    /// none.
    type Config: DeserializeOwned + JsonSchema;

    /// Returns the configuration to use if the user provides none. `None` means `{}`.
    fn default_config() -> Option<Value> {
        None
    }

    /// Returns the grants that the benchmark needs outside the run's own namespaces, for example `list,watch:nodes`.
    ///
    /// A missing grant in this list is only a warning. To require a grant before the run starts, declare it on the
    /// configuration instead: `#[schemars(extend("x-grants" = ["*:widgets.example.com@_run"]))]`.
    fn wanted_grants() -> Vec<String> {
        Vec::new()
    }

    /// Runs the benchmark and returns its result.
    ///
    /// # Errors
    ///
    /// An error fails the run. Results that were reported before the error remain in the report.
    fn run(context: RunContext, config: Self::Config) -> Result<Verdict, Failure>;
}

/// Exports a type that implements [`Benchmark`](crate::benchmark::Benchmark) as the component's plugin.
///
/// Write `export_benchmark!(MyType)`. To override the name or summary from `Cargo.toml`, write
/// `export_benchmark!(MyType, name = "my_name", summary = "…")`.
#[macro_export]
macro_rules! export_benchmark {
    ($plugin:ty $(, $key:ident = $value:expr)* $(,)?) => {
        $crate::__export!(
            world: BENCHMARK, "component-type:kperf:benchmark",
            exports: [benchmark::benchmark => __export_kperf_benchmark_benchmark_0_1_9_cabi],
            plugin: $crate::benchmark::Component, $plugin $(, $key = $value)*
        );
    };
}

impl RunContext {
    /// Returns `<prefix>-<run ID>`, a name that is unique to this run.
    pub fn name(&self, prefix: &str) -> String {
        format!("{prefix}-{}", self.run_id)
    }

    /// Returns the value of the run's first label with this key.
    pub fn label(&self, key: &str) -> Option<&str> {
        find_label(&self.labels, key)
    }
}

impl Verdict {
    /// Creates a passing result.
    pub fn passed(message: impl Into<String>) -> Self {
        Self::passed_if(true, message)
    }

    /// Creates a failing result: the benchmark ran, but the system under test did not meet its criteria. If the
    /// benchmark cannot run, return a [`Failure`] instead.
    pub fn failed(message: impl Into<String>) -> Self {
        Self::passed_if(false, message)
    }

    /// Creates a [passing](Self::passed) or [failing](Self::failed) result, with the same message in both cases.
    pub fn passed_if(passed: bool, message: impl Into<String>) -> Self {
        Self {
            passed,
            message: message.into(),
        }
    }
}

impl Kind {
    /// Creates a kind from the `apiVersion` and `kind` of a manifest: `Kind::new("apps/v1", "Deployment")`.
    pub fn new(api_version: impl Into<String>, kind: impl Into<String>) -> Self {
        Self {
            api_version: api_version.into(),
            kind: kind.into(),
        }
    }
}

impl Scope {
    /// Selects all objects in one namespace.
    pub fn namespace(name: impl Into<String>) -> Self {
        Self {
            namespace: name.into(),
            ..Self::everywhere()
        }
    }

    /// Selects the objects in all namespaces, and cluster-scoped objects.
    pub fn everywhere() -> Self {
        Self {
            namespace: String::new(),
            label_selector: String::new(),
            field_selector: String::new(),
        }
    }

    /// Restricts the scope to objects that match a label selector.
    #[must_use]
    pub fn labels(mut self, selector: impl Into<String>) -> Self {
        self.label_selector = selector.into();
        self
    }

    /// Restricts the scope to objects that match a field selector.
    #[must_use]
    pub fn fields(mut self, selector: impl Into<String>) -> Self {
        self.field_selector = selector.into();
        self
    }
}

impl Operation {
    /// Creates the object that the manifest describes.
    pub fn create(manifest: &Value) -> Self {
        Self::for_manifest("create", manifest)
    }

    /// Applies the manifest with server-side apply.
    pub fn apply(manifest: &Value) -> Self {
        Self::for_manifest("apply", manifest)
    }

    /// Replaces an existing object with the manifest.
    pub fn update(manifest: &Value) -> Self {
        Self::for_manifest("update", manifest)
    }

    /// Deletes an object. Succeeds if the object does not exist.
    pub fn delete(kind: Kind, namespace: impl Into<String>, name: impl Into<String>) -> Self {
        Self::for_object("delete", kind, namespace, name)
    }

    /// Reads an object.
    pub fn get(kind: Kind, namespace: impl Into<String>, name: impl Into<String>) -> Self {
        Self::for_object("get", kind, namespace, name)
    }

    /// Patches an object with a JSON merge patch (RFC 7386).
    pub fn merge_patch(
        kind: Kind,
        namespace: impl Into<String>,
        name: impl Into<String>,
        patch: &Value,
    ) -> Self {
        Self::patch(kind, namespace, name, "merge", patch)
    }

    /// Patches an object. `patch_type` is `merge`, `json` or `strategic`.
    pub fn patch(
        kind: Kind,
        namespace: impl Into<String>,
        name: impl Into<String>,
        patch_type: impl Into<String>,
        patch: &Value,
    ) -> Self {
        Self {
            patch_type: patch_type.into(),
            body: patch.to_string(),
            ..Self::for_object("patch", kind, namespace, name)
        }
    }

    /// Targets a subresource, such as `scale`, of the object identified by `kind`, `namespace` and `name`.
    #[must_use]
    pub fn subresource(
        mut self,
        subresource: impl Into<String>,
        kind: Kind,
        namespace: impl Into<String>,
        name: impl Into<String>,
    ) -> Self {
        self.subresource = subresource.into();
        self.of = kind;
        self.namespace = namespace.into();
        self.name = name.into();
        self
    }

    /// Evicts a pod through the Eviction API, subject to its PodDisruptionBudget.
    pub fn evict(namespace: impl Into<String>, name: impl Into<String>) -> Self {
        let (namespace, name) = (namespace.into(), name.into());
        let eviction = serde_json::json!({
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"namespace": namespace, "name": name},
        });
        Self::create(&eviction).subresource("eviction", Kind::new("v1", "Pod"), namespace, name)
    }

    /// Overrides the grace period of a deletion, in seconds. 0 deletes the object immediately.
    #[must_use]
    pub fn grace_seconds(mut self, seconds: u32) -> Self {
        self.body = serde_json::json!({"gracePeriodSeconds": seconds}).to_string();
        self
    }

    fn for_object(
        verb: &str,
        kind: Kind,
        namespace: impl Into<String>,
        name: impl Into<String>,
    ) -> Self {
        Self {
            verb: verb.to_owned(),
            of: kind,
            namespace: namespace.into(),
            name: name.into(),
            subresource: String::new(),
            patch_type: String::new(),
            body: String::new(),
        }
    }

    fn for_manifest(verb: &str, manifest: &Value) -> Self {
        Self {
            body: manifest.to_string(),
            ..Self::for_object(verb, Kind::new("", ""), "", "")
        }
    }
}

impl Action {
    /// Creates an action with one operation.
    pub fn of(operation: Operation) -> Self {
        Self::all(vec![operation])
    }

    /// Creates an action whose operations run sequentially. The rate of the bulk counts them as one action.
    pub fn all(operations: Vec<Operation>) -> Self {
        Self {
            at_ns: 0,
            operations,
        }
    }

    /// Sets the start time of the action, in nanoseconds since the start of a [scheduled](BulkOptions::scheduled) bulk.
    #[must_use]
    pub fn at_ns(mut self, at_ns: u64) -> Self {
        self.at_ns = at_ns;
        self
    }
}

impl BulkOptions {
    /// Creates options for a closed-loop bulk: it has no rate limit, and runs `in_flight` actions concurrently.
    pub fn unpaced(name: impl Into<String>, in_flight: u32) -> Self {
        Self {
            name: name.into(),
            rate_per_second: 0.0,
            burst: 1,
            scheduled: false,
            in_flight,
            stop_on_failure: false,
        }
    }

    /// Creates options for an open-loop bulk with a fixed rate. The start time of each action depends only on its
    /// index, not on how long other actions take.
    pub fn rate(name: impl Into<String>, rate_per_second: f64) -> Self {
        Self {
            rate_per_second,
            ..Self::unpaced(name, 0)
        }
    }

    /// Creates options for a bulk in which each action has its own start time. See [`Action::at_ns`].
    pub fn scheduled(name: impl Into<String>) -> Self {
        Self {
            scheduled: true,
            ..Self::unpaced(name, 0)
        }
    }

    /// Sets how many actions may start together at the beginning of the bulk.
    #[must_use]
    pub fn burst(mut self, burst: u32) -> Self {
        self.burst = burst;
        self
    }

    /// Sets the maximum number of concurrent actions.
    #[must_use]
    pub fn in_flight(mut self, in_flight: u32) -> Self {
        self.in_flight = in_flight;
        self
    }

    /// Stops the bulk at the first operation that fails permanently.
    #[must_use]
    pub fn stop_on_failure(mut self) -> Self {
        self.stop_on_failure = true;
        self
    }
}

impl BulkOutcome {
    /// Returns the throughput of successful operations per second, or 0 if the bulk took no time. In contrast,
    /// `achieved_rate` includes failed operations.
    pub fn succeeded_per_sec(&self) -> f64 {
        if self.length_ns == 0 {
            return 0.0;
        }
        self.succeeded as f64 * 1e9 / self.length_ns as f64
    }
}

impl load::Outcome {
    /// Returns how the load ended, or `None` if `ended` has an unknown value.
    #[must_use]
    pub fn end_state(&self) -> Option<EndState> {
        EndState::parse(&self.ended)
    }

    /// Returns `true` if the load ended as planned.
    #[must_use]
    pub fn is_completed(&self) -> bool {
        self.end_state() == Some(EndState::Completed)
    }
}

impl Check {
    /// Creates a check that compares the field at `path` with `value`, using any [`op`](Self::op).
    pub fn new(path: impl Into<String>, op: impl Into<String>, value: &Value) -> Self {
        Self {
            path: path.into(),
            op: op.into(),
            value: value.to_string(),
        }
    }

    /// Checks that the field at `path` exists and is not null.
    pub fn exists(path: impl Into<String>) -> Self {
        Self {
            path: path.into(),
            op: "exists".to_owned(),
            value: String::new(),
        }
    }

    /// Checks that the field at `path` equals `value`.
    pub fn equals(path: impl Into<String>, value: impl Into<Value>) -> Self {
        Self::new(path, "equals", &value.into())
    }

    /// Checks that the field at `path` equals one of `values`.
    pub fn one_of<V: Into<Value>>(
        path: impl Into<String>,
        values: impl IntoIterator<Item = V>,
    ) -> Self {
        Self::new(
            path,
            "one-of",
            &values.into_iter().map(Into::into).collect(),
        )
    }

    /// Checks that the field at `path` is a number greater than or equal to `value`.
    pub fn at_least(path: impl Into<String>, value: impl Into<Value>) -> Self {
        Self::new(path, "at-least", &value.into())
    }

    /// Checks that the field at `path` is a number greater than or equal to the field at `other`. A missing field at
    /// `path` counts as 0.
    pub fn at_least_field(path: impl Into<String>, other: impl Into<String>) -> Self {
        Self {
            path: path.into(),
            op: "at-least-field".to_owned(),
            value: Value::from(other.into()).to_string(),
        }
    }

    /// Checks that the status condition of the given type, such as `Ready`, has the status `True`.
    pub fn condition(kind: &str) -> Self {
        Self::equals(format!("/status/conditions/[type={kind}]/status"), "True")
    }
}

impl Milestone {
    /// Creates a milestone without checks, which an object reaches as soon as it is observed.
    pub fn new(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            checks: Vec::new(),
            on_deletion: false,
            api_time: String::new(),
        }
    }

    /// Adds a check. An object reaches the milestone when all checks pass.
    #[must_use]
    pub fn when(mut self, check: Check) -> Self {
        self.checks.push(check);
        self
    }

    /// Makes an object reach the milestone when it is deleted.
    #[must_use]
    pub fn on_deletion(mut self) -> Self {
        self.on_deletion = true;
        self
    }

    /// Sets the path of the field that holds the object's own timestamp for this milestone. See [`clock::API`].
    #[must_use]
    pub fn api_time(mut self, path: impl Into<String>) -> Self {
        self.api_time = path.into();
        self
    }
}

impl TrackerOptions {
    /// Creates options for tracking objects of `kind` in `scope`, without any milestones.
    pub fn new(name: impl Into<String>, kind: Kind, scope: Scope) -> Self {
        Self {
            name: name.into(),
            of: kind,
            within: scope,
            milestones: Vec::new(),
            capture: Vec::new(),
        }
    }

    /// Adds a milestone.
    #[must_use]
    pub fn milestone(mut self, milestone: Milestone) -> Self {
        self.milestones.push(milestone);
        self
    }

    /// Records the latest value of the field at `path` for each object.
    #[must_use]
    pub fn capture(mut self, path: impl Into<String>) -> Self {
        self.capture.push(path.into());
        self
    }
}

/// The component for a benchmark, which [`export_benchmark!`] exports.
#[doc(hidden)]
pub struct Component<B, I>(PhantomData<(B, I)>);

impl<B: Benchmark, I: Identity> crate::bindings::exports::kperf::core::identity::Guest
    for Component<B, I>
{
    fn describe() -> PluginInfo {
        describe::<I>(crate::config::schema::<B::Config>(B::default_config()))
    }
}

impl<B: Benchmark, I: Identity> world::Guest for Component<B, I> {
    fn wanted_grants() -> Vec<String> {
        B::wanted_grants()
    }

    fn run(context: RunContext, config: String) -> Result<Verdict, Failure> {
        B::run(context, crate::config::parse(&config)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn succeeded_per_sec_excludes_failed_operations() {
        let outcome = |succeeded, failed, length_ns| BulkOutcome {
            actions: succeeded + failed,
            succeeded,
            failed,
            errors: Vec::new(),
            messages: Vec::new(),
            length_ns,
            achieved_rate: 0.0,
            late: 0,
        };
        assert_eq!(outcome(30, 70, 2_000_000_000).succeeded_per_sec(), 15.0);
        assert_eq!(outcome(0, 5, 1_000).succeeded_per_sec(), 0.0);
        assert_eq!(outcome(0, 0, 0).succeeded_per_sec(), 0.0);
    }
}

//! Benchmarks do something to a cluster, and measure it.
//!
//! A benchmark is straight-line code: create, wait, measure, delete. Input: the run's context and the configuration.
//! Output: objects in the cluster for as long as the run lasts, and results in the report. The host keeps the pace,
//! sends requests and retries them, watches objects and notes when things happen. Afterwards it deletes everything that
//! was created, even if the benchmark fails or traps.
//!
//! ```
//! use kperf_sdk::benchmark::prelude::*;
//!
//! /// What to create.
//! #[derive(Deserialize, JsonSchema)]
//! #[serde(crate = "kperf_sdk::serde", deny_unknown_fields)]
//! struct Config {
//!     /// How many pods.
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
//!         Ok(Verdict::passed_if(startup.p99_ns < 5_000_000_000, "99 % of the pods ran within 5 s"))
//!     }
//! }
//!
//! kperf_sdk::export_benchmark!(PodsPerSecond, name = "pods_per_second", summary = "Starts pods.");
//! ```
//!
//! The calls go to the host, and work only in a component: in native tests they panic. Put logic that needs no cluster
//! into functions of its own, with unit tests, and test the whole benchmark against the simulator with
//! `kperf-host run --sim`.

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

/// The clocks from which latencies can be computed.
pub mod clock {
    /// When the host received each event. In nanoseconds, and the same clock for all events.
    pub const RECEIVED: &str = "received";
    /// The times that objects have in their own fields. Mostly in whole seconds, and from the clocks of the cluster.
    pub const API: &str = "api";
}

/// The names that most benchmarks need.
pub mod prelude {
    #[doc(no_inline)]
    pub use super::cluster::{
        self, Action, Bulk, BulkOptions, BulkOutcome, Kind, Operation, Scope,
    };
    #[doc(no_inline)]
    pub use super::tracking::{
        Check, Latency, Milestone, Stamp, Tracked, Tracker, TrackerCounts, TrackerOptions,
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

/// A benchmark. Each run is one call of [`run`](Benchmark::run).
pub trait Benchmark: Sized + 'static {
    /// Type of the configuration, from which its JSON Schema is derived; [`NoConfig`](crate::NoConfig) if there is
    /// none.
    type Config: DeserializeOwned + JsonSchema;

    /// The configuration that is used when the user gives none. `None` stands for `{}`.
    fn default_config() -> Option<Value> {
        None
    }

    /// Grants that the benchmark needs beyond the run's own namespaces, for example `list,watch:nodes`.
    fn wanted_grants() -> Vec<String> {
        Vec::new()
    }

    /// Runs the whole benchmark. If it returns an error, the run fails with it; results that were reported before are
    /// kept.
    fn run(context: RunContext, config: Self::Config) -> Result<Verdict, Failure>;
}

/// Exports a type that implements [`Benchmark`](crate::benchmark::Benchmark) as the component's plugin.
///
/// `export_benchmark!(MyType)`, or `export_benchmark!(MyType, name = "my_name", summary = "…")` to replace those in
/// `Cargo.toml`.
#[macro_export]
macro_rules! export_benchmark {
    ($plugin:ty $(, $key:ident = $value:expr)* $(,)?) => {
        $crate::__export!(
            world: BENCHMARK, "component-type:kperf:benchmark",
            exports: [benchmark::benchmark => __export_kperf_benchmark_benchmark_0_1_3_cabi],
            plugin: $crate::benchmark::Component, $plugin $(, $key = $value)*
        );
    };
}

impl RunContext {
    /// A unique name for something that this run creates: `prefix-` and the run's id.
    pub fn name(&self, prefix: &str) -> String {
        format!("{prefix}-{}", self.run_id)
    }

    /// Value of the run's first label with this key.
    pub fn label(&self, key: &str) -> Option<&str> {
        find_label(&self.labels, key)
    }
}

impl Verdict {
    /// The verdict that what was tested is good.
    pub fn passed(message: impl Into<String>) -> Self {
        Self::passed_if(true, message)
    }

    /// The verdict that what was tested is not good. If the test itself cannot be done, return a [`Failure`] instead.
    pub fn failed(message: impl Into<String>) -> Self {
        Self::passed_if(false, message)
    }

    /// [`passed`](Self::passed) or [`failed`](Self::failed), with the same message.
    pub fn passed_if(passed: bool, message: impl Into<String>) -> Self {
        Self {
            passed,
            message: message.into(),
        }
    }
}

impl Kind {
    /// A kind of object, written as in manifests: `Kind::new("apps/v1", "Deployment")`.
    pub fn new(api_version: impl Into<String>, kind: impl Into<String>) -> Self {
        Self {
            api_version: api_version.into(),
            kind: kind.into(),
        }
    }
}

impl Scope {
    /// All objects in one namespace.
    pub fn namespace(name: impl Into<String>) -> Self {
        Self {
            namespace: name.into(),
            ..Self::everywhere()
        }
    }

    /// The objects in all namespaces, and cluster-scoped ones.
    pub fn everywhere() -> Self {
        Self {
            namespace: String::new(),
            label_selector: String::new(),
            field_selector: String::new(),
        }
    }

    /// Only objects that this label selector matches.
    #[must_use]
    pub fn labels(mut self, selector: impl Into<String>) -> Self {
        self.label_selector = selector.into();
        self
    }

    /// Only objects that this field selector matches.
    #[must_use]
    pub fn fields(mut self, selector: impl Into<String>) -> Self {
        self.field_selector = selector.into();
        self
    }
}

impl Operation {
    /// Creates the object that the manifest describes.
    pub fn create(manifest: &Value) -> Self {
        Self::manifest("create", manifest)
    }

    /// Applies the manifest, with server-side apply.
    pub fn apply(manifest: &Value) -> Self {
        Self::manifest("apply", manifest)
    }

    /// Replaces an object by the one that the manifest describes.
    pub fn update(manifest: &Value) -> Self {
        Self::manifest("update", manifest)
    }

    /// Deletes an object. If the object is gone already, that is a success.
    pub fn delete(of: Kind, namespace: impl Into<String>, name: impl Into<String>) -> Self {
        Self::about("delete", of, namespace, name)
    }

    /// Reads an object.
    pub fn get(of: Kind, namespace: impl Into<String>, name: impl Into<String>) -> Self {
        Self::about("get", of, namespace, name)
    }

    /// Merges a patch into an object (RFC 7386).
    pub fn merge_patch(
        of: Kind,
        namespace: impl Into<String>,
        name: impl Into<String>,
        patch: &Value,
    ) -> Self {
        Self::patch(of, namespace, name, "merge", patch)
    }

    /// Patches an object; `patch_type` is `merge`, `json` or `strategic`.
    pub fn patch(
        of: Kind,
        namespace: impl Into<String>,
        name: impl Into<String>,
        patch_type: impl Into<String>,
        patch: &Value,
    ) -> Self {
        Self {
            patch_type: patch_type.into(),
            body: patch.to_string(),
            ..Self::about("patch", of, namespace, name)
        }
    }

    /// Makes the operation act on a subresource, such as `scale`. `of`, `namespace` and `name` say which object the
    /// subresource belongs to.
    #[must_use]
    pub fn subresource(
        mut self,
        subresource: impl Into<String>,
        of: Kind,
        namespace: impl Into<String>,
        name: impl Into<String>,
    ) -> Self {
        self.subresource = subresource.into();
        self.of = of;
        self.namespace = namespace.into();
        self.name = name.into();
        self
    }

    /// Evicts a pod, if its disruption budget allows that.
    pub fn evict(namespace: impl Into<String>, name: impl Into<String>) -> Self {
        let (namespace, name) = (namespace.into(), name.into());
        let eviction = serde_json::json!({
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"namespace": namespace, "name": name},
        });
        Self::create(&eviction).subresource("eviction", Kind::new("v1", "Pod"), namespace, name)
    }

    /// For a deletion: how many seconds the object may take to end, instead of its own grace period; 0 = end at once.
    #[must_use]
    pub fn grace_seconds(mut self, seconds: u32) -> Self {
        self.body = serde_json::json!({"gracePeriodSeconds": seconds}).to_string();
        self
    }

    fn about(verb: &str, of: Kind, namespace: impl Into<String>, name: impl Into<String>) -> Self {
        Self {
            verb: verb.to_owned(),
            of,
            namespace: namespace.into(),
            name: name.into(),
            subresource: String::new(),
            patch_type: String::new(),
            body: String::new(),
        }
    }

    fn manifest(verb: &str, manifest: &Value) -> Self {
        Self {
            body: manifest.to_string(),
            ..Self::about(verb, Kind::new("", ""), "", "")
        }
    }
}

impl Action {
    /// An action with one operation.
    pub fn of(operation: Operation) -> Self {
        Self::all(vec![operation])
    }

    /// An action with several operations, which run one after another. The bulk's pace counts them as one.
    pub fn all(operations: Vec<Operation>) -> Self {
        Self {
            at_ns: 0,
            operations,
        }
    }

    /// When to start the action, from the start of a bulk that is [scheduled](BulkOptions::scheduled).
    #[must_use]
    pub fn at_ns(mut self, at_ns: u64) -> Self {
        self.at_ns = at_ns;
        self
    }
}

impl BulkOptions {
    /// A bulk without a pace: it always runs `in_flight` actions at once.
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

    /// A bulk with a fixed rate. It is an open loop: the start of each action is computed from its number, however long
    /// the others take.
    pub fn rate(name: impl Into<String>, rate_per_second: f64) -> Self {
        Self {
            rate_per_second,
            ..Self::unpaced(name, 0)
        }
    }

    /// A bulk in which each action has its own start time; see [`Action::at_ns`].
    pub fn scheduled(name: impl Into<String>) -> Self {
        Self {
            scheduled: true,
            ..Self::unpaced(name, 0)
        }
    }

    /// Number of actions that may be due at once at the start.
    #[must_use]
    pub fn burst(mut self, burst: u32) -> Self {
        self.burst = burst;
        self
    }

    /// Maximum number of actions that run at once.
    #[must_use]
    pub fn in_flight(mut self, in_flight: u32) -> Self {
        self.in_flight = in_flight;
        self
    }

    /// Ends the bulk at the first operation that fails for good.
    #[must_use]
    pub fn stop_on_failure(mut self) -> Self {
        self.stop_on_failure = true;
        self
    }
}

impl BulkOutcome {
    /// Successful operations per second; 0 if the bulk took no time. Unlike this, `achieved_rate` includes operations
    /// that failed.
    pub fn succeeded_per_sec(&self) -> f64 {
        if self.length_ns == 0 {
            return 0.0;
        }
        self.succeeded as f64 * 1e9 / self.length_ns as f64
    }
}

impl load::Outcome {
    /// How the load ended; `None` if `ended` has an unknown value.
    #[must_use]
    pub fn end_state(&self) -> Option<EndState> {
        EndState::parse(&self.ended)
    }

    /// True if the load ended as planned.
    #[must_use]
    pub fn is_completed(&self) -> bool {
        self.end_state() == Some(EndState::Completed)
    }
}

impl Check {
    /// A check with any [`op`](Self::op) and value.
    pub fn new(path: impl Into<String>, op: impl Into<String>, value: &Value) -> Self {
        Self {
            path: path.into(),
            op: op.into(),
            value: value.to_string(),
        }
    }

    /// The field exists and is not null.
    pub fn exists(path: impl Into<String>) -> Self {
        Self {
            path: path.into(),
            op: "exists".to_owned(),
            value: String::new(),
        }
    }

    /// The field has this value.
    pub fn equals(path: impl Into<String>, value: impl Into<Value>) -> Self {
        Self::new(path, "equals", &value.into())
    }

    /// The field has one of these values.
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

    /// The field is a number that is not below this one.
    pub fn at_least(path: impl Into<String>, value: impl Into<Value>) -> Self {
        Self::new(path, "at-least", &value.into())
    }

    /// The field is a number that is not below the one in the field `other`. If the field at `path` is absent, it
    /// counts as 0.
    pub fn at_least_field(path: impl Into<String>, other: impl Into<String>) -> Self {
        Self {
            path: path.into(),
            op: "at-least-field".to_owned(),
            value: Value::from(other.into()).to_string(),
        }
    }

    /// The condition of this type has the status `True`.
    pub fn condition(kind: &str) -> Self {
        Self::equals(format!("/status/conditions/[type={kind}]/status"), "True")
    }
}

impl Milestone {
    /// A milestone that objects reach as soon as they are seen, unless checks are added.
    pub fn new(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            checks: Vec::new(),
            on_deletion: false,
            api_time: String::new(),
        }
    }

    /// Adds a check. The milestone is reached when all its checks hold.
    #[must_use]
    pub fn when(mut self, check: Check) -> Self {
        self.checks.push(check);
        self
    }

    /// Makes the deletion of the object reach the milestone.
    #[must_use]
    pub fn on_deletion(mut self) -> Self {
        self.on_deletion = true;
        self
    }

    /// Path of the field in which the object itself says when it reached the milestone.
    #[must_use]
    pub fn api_time(mut self, path: impl Into<String>) -> Self {
        self.api_time = path.into();
        self
    }
}

impl TrackerOptions {
    /// Options without any milestones.
    pub fn new(name: impl Into<String>, of: Kind, within: Scope) -> Self {
        Self {
            name: name.into(),
            of,
            within,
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

    /// Keeps the latest value of the field at this path, for each object.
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
    fn what_failed_is_no_rate() {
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

//! Host functions that any generator may call: counters and discovery.

pub use crate::bindings::kperf::workload::discovery::ApiResource;
#[cfg(target_arch = "wasm32")]
use crate::bindings::kperf::workload::{counters::add, discovery::resolve};
use crate::failure::Failure;
#[cfg(not(target_arch = "wasm32"))]
use crate::testing::{add_to_counter as add, guess_resource as resolve};

/// Adds `value` to a counter. The report has the sum over all shards as the metric `generator_counter{name="…"}`.
///
/// A name has 1 to 64 ASCII letters, digits, `_`, `-` or `.`, and a generator has at most 100 counters.
/// [`next`](super::Generator::next) runs ahead of the load, so it may count requests that are never sent.
///
/// ```
/// kperf_sdk::generator::count("conflicts", 2);
/// assert_eq!(kperf_sdk::testing::counter("conflicts"), 2);
/// ```
pub fn count(name: &str, value: u64) {
    add(name, value);
}

/// Resolves a kind to its resource. Call it only in [`open`](super::Generator::open), because it may wait for the server.
///
/// If there is no server, as in unit tests or when a profile is validated, the result is a guess: the conventional
/// plural, and namespaced.
///
/// ```
/// let resource = kperf_sdk::generator::discover("networking.k8s.io/v1", "NetworkPolicy").unwrap();
/// assert_eq!(resource.plural, "networkpolicies");
/// ```
///
/// # Errors
///
/// Fails with the code `not-found` if the server does not serve the kind.
pub fn discover(api_version: &str, kind: &str) -> Result<ApiResource, Failure> {
    resolve(api_version, kind)
}

//! Forwards a benchmark plugin's calls to its [`BenchmarkHost`], and to the handles behind its WIT resources. All benchmark
//! interfaces share these macros and helpers.

use std::sync::{Arc, atomic::Ordering::Relaxed};

use wasmtime::component::Resource;

use super::{BenchmarkHost, Latency, SetupSummary};
use crate::{
    host_call_failure::{Failure, failure},
    instance_state::Guest,
};

/// Declares the trait that a host implements for an interface, and forwards the plugin's calls to it. Functions are
/// written as in the WIT. By default, each function is rejected as unsupported.
///
/// Functions under `also` are declared but not forwarded. The interface's module calls them from its resources and from
/// the `impl` section.
macro_rules! host_functions {
    (
        $(#[$attribute:meta])*
        $host:ident for $interface:ident {
            $($function:ident($($parameter:ident: $type:ty),* $(,)?) -> $output:ty;)*
        }
        $(also {
            $($declared:ident($($declared_parameter:ident: $declared_type:ty),* $(,)?) -> $declared_output:ty;)*
        })?
        $(impl { $($manual_impl:tt)* })?
    ) => {
        $(#[$attribute])*
        #[wasmtime_wasi::async_trait]
        #[allow(unused_variables, reason = "the default implementations ignore their parameters")]
        pub trait $host: $crate::benchmark::UnsupportedCalls {
            $(async fn $function(&self, $($parameter: $type),*) -> $output {
                $crate::benchmark::host_call_dispatch::Fallback::fallback(|| self.unsupported(stringify!($function)))
            })*
            $($(async fn $declared(&self, $($declared_parameter: $declared_type),*) -> $declared_output {
                $crate::benchmark::host_call_dispatch::Fallback::fallback(|| self.unsupported(stringify!($declared)))
            })*)?
        }

        impl $interface::Host for $crate::instance_state::Guest {
            $(async fn $function(&mut self, $($parameter: $type),*) -> wasmtime::Result<$output> {
                Ok(self.host()?.$function($($parameter),*).await)
            })*
            $($($manual_impl)*)?
        }
    };
}

/// Forwards the methods of a resource to the handle behind it, and drops that handle with the resource. `await` follows the
/// parameters of a method that is asynchronous in the handle.
macro_rules! forward_to_handle {
    ($handle:ty { $($method:ident($($parameter:ident: $type:ty),* $(,)?)$(.$await:tt)? -> $output:ty;)* }) => {
        $(async fn $method(&mut self, handle: Resource<$handle>, $($parameter: $type),*) -> wasmtime::Result<$output> {
            Ok(self.resource_mut(&handle)?.$method($($parameter),*)$(.$await)?)
        })*

        async fn drop(&mut self, handle: Resource<$handle>) -> wasmtime::Result<()> {
            self.table.delete(handle)?;
            Ok(())
        }
    };
}

/// Supplies the failure for calls of functions that the host does not implement.
pub trait UnsupportedCalls: Send + Sync {
    fn unsupported(&self, function: &str) -> Failure {
        failure(
            "failed",
            format!("function `{function}` is not supported by this version of kperf-host"),
        )
    }
}

/// The return value of an unsupported call. Functions that cannot return a failure return an empty value.
pub(super) trait Fallback {
    fn fallback(make_failure: impl FnOnce() -> Failure) -> Self;
}

impl<T> Fallback for Result<T, Failure> {
    fn fallback(make_failure: impl FnOnce() -> Failure) -> Self {
        Err(make_failure())
    }
}

impl Fallback for () {
    fn fallback(_: impl FnOnce() -> Failure) {}
}

impl<T> Fallback for Vec<T> {
    fn fallback(_: impl FnOnce() -> Failure) -> Self {
        Self::new()
    }
}

impl<T> Fallback for Option<T> {
    fn fallback(_: impl FnOnce() -> Failure) -> Self {
        None
    }
}

impl Fallback for u64 {
    fn fallback(_: impl FnOnce() -> Failure) -> Self {
        0
    }
}

impl Fallback for SetupSummary {
    fn fallback(_: impl FnOnce() -> Failure) -> Self {
        Self {
            total_bytes: 0,
            crds: Vec::new(),
        }
    }
}

impl Fallback for Latency {
    fn fallback(_: impl FnOnce() -> Failure) -> Self {
        Self {
            count: 0,
            missing: 0,
            min_ns: 0,
            p50_ns: 0,
            p90_ns: 0,
            p95_ns: 0,
            p99_ns: 0,
            max_ns: 0,
            mean_ns: 0.0,
        }
    }
}

impl Guest {
    /// Returns the benchmark's host, and resets the compute time: the time that the plugin has run since its last host call,
    /// which `Limits::benchmark_compute` limits.
    pub(super) fn host(&mut self) -> wasmtime::Result<Arc<dyn BenchmarkHost>> {
        let Some(benchmark) = &mut self.benchmark else {
            return Err(wasmtime::Error::msg(
                "this function is only available to benchmark plugins",
            ));
        };
        benchmark.compute_epochs.store(0, Relaxed);
        Ok(Arc::clone(&benchmark.host))
    }

    /// Adds a resource to the table and returns its handle, or passes on the host's failure to open it.
    pub(super) fn register_resource<T: Send + 'static>(
        &mut self,
        result: Result<T, Failure>,
    ) -> wasmtime::Result<Result<Resource<T>, Failure>> {
        match result {
            Ok(resource) => Ok(Ok(self.table.push(resource)?)),
            Err(failure) => Ok(Err(failure)),
        }
    }

    /// Looks up the resource behind a handle. Counts as a host call.
    pub(super) fn resource_mut<T: 'static>(
        &mut self,
        handle: &Resource<T>,
    ) -> wasmtime::Result<&mut T> {
        self.host()?;
        Ok(self.table.get_mut(handle)?)
    }
}

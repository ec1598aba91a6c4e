//! Code shared by all benchmark interfaces.

use std::sync::{Arc, atomic::Ordering::Relaxed};

use wasmtime::component::Resource;

use super::BenchmarkHost;
use crate::{
    failure::{Failure, failure},
    guest::Guest,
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
            $($function:ident($($parameter:ident: $type:ty),* $(,)?) -> $answer:ty;)*
        }
        $(also {
            $($declared:ident($($its_parameter:ident: $its_type:ty),* $(,)?) -> $its_answer:ty;)*
        })?
        $(impl { $($by_hand:tt)* })?
    ) => {
        $(#[$attribute])*
        #[wasmtime_wasi::async_trait]
        #[allow(unused_variables, reason = "a refused call reads none of its parameters")]
        pub trait $host: $crate::benchmark::Refuse {
            $(async fn $function(&self, $($parameter: $type),*) -> $answer {
                $crate::benchmark::interface::Answer::refused(|| self.refuse(stringify!($function)))
            })*
            $($(async fn $declared(&self, $($its_parameter: $its_type),*) -> $its_answer {
                $crate::benchmark::interface::Answer::refused(|| self.refuse(stringify!($declared)))
            })*)?
        }

        impl $interface::Host for $crate::guest::Guest {
            $(async fn $function(&mut self, $($parameter: $type),*) -> wasmtime::Result<$answer> {
                Ok(self.host()?.$function($($parameter),*).await)
            })*
            $($($by_hand)*)?
        }
    };
}

/// Supplies the failure for calls of functions that the host does not implement.
pub trait Refuse: Send + Sync {
    fn refuse(&self, function: &str) -> Failure {
        failure("failed", format!("this host has no function `{function}`"))
    }
}

/// The return value of an unsupported call. Functions that cannot return a failure return an empty value.
pub(super) trait Answer {
    fn refused(why: impl FnOnce() -> Failure) -> Self;
}

impl<T> Answer for Result<T, Failure> {
    fn refused(why: impl FnOnce() -> Failure) -> Self {
        Err(why())
    }
}

impl Answer for () {
    fn refused(_: impl FnOnce() -> Failure) {}
}

impl<T> Answer for Vec<T> {
    fn refused(_: impl FnOnce() -> Failure) -> Self {
        Self::new()
    }
}

impl Answer for u64 {
    fn refused(_: impl FnOnce() -> Failure) -> Self {
        0
    }
}

impl Guest {
    /// Returns the benchmark's host. Every host call goes through this method, which resets the compute time.
    pub(super) fn host(&mut self) -> wasmtime::Result<Arc<dyn BenchmarkHost>> {
        let Some(benchmark) = &mut self.benchmark else {
            return Err(wasmtime::Error::msg("only a benchmark has this function"));
        };
        benchmark.epochs_computing.store(0, Relaxed);
        Ok(Arc::clone(&benchmark.host))
    }

    /// Adds a resource to the table and returns its handle, or passes on the host's failure to open it.
    pub(super) fn give<T: Send + 'static>(
        &mut self,
        opened: Result<T, Failure>,
    ) -> wasmtime::Result<Result<Resource<T>, Failure>> {
        match opened {
            Ok(opened) => Ok(Ok(self.table.push(opened)?)),
            Err(failure) => Ok(Err(failure)),
        }
    }

    /// Looks up the resource behind a handle. Counts as a host call.
    pub(super) fn opened<T: 'static>(&mut self, handle: &Resource<T>) -> wasmtime::Result<&mut T> {
        self.host()?;
        Ok(self.table.get_mut(handle)?)
    }
}

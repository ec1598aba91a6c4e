//! A Tokio runtime for calling async code from synchronous code.

use std::pin::{Pin, pin};

use anyhow::Context as _;
use tokio::runtime::{Builder, EnterGuard, Runtime};

#[derive(Debug)]
pub struct BlockingRuntime(Runtime);

impl BlockingRuntime {
    /// Creates a single-threaded runtime. Tasks make progress only during [`Self::block_on`].
    pub fn new() -> anyhow::Result<Self> {
        Self::from_builder(Builder::new_current_thread())
    }

    /// Creates a multi-threaded runtime. Tasks make progress in the background.
    pub fn with_threads(threads: usize) -> anyhow::Result<Self> {
        let mut builder = Builder::new_multi_thread();
        builder.worker_threads(threads);
        Self::from_builder(builder)
    }

    fn from_builder(mut builder: Builder) -> anyhow::Result<Self> {
        let runtime = builder.enable_all().build();
        Ok(Self(runtime.context("cannot start the async runtime")?))
    }

    pub fn block_on<T>(&self, future: impl Future<Output = T>) -> T {
        let mut result = None;
        self.block_on_dyn(pin!(async { result = Some(future.await) }));
        match result {
            Some(result) => result,
            None => unreachable!("a completed future has a result"),
        }
    }

    /// Takes a trait object, so that Tokio's `block_on` is compiled only once.
    fn block_on_dyn(&self, future: Pin<&mut dyn Future<Output = ()>>) {
        self.0.block_on(future);
    }

    /// While the guard lives, tasks can be spawned outside of [`Self::block_on`].
    pub fn enter(&self) -> EnterGuard<'_> {
        self.0.enter()
    }
}

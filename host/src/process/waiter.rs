//! A Tokio runtime for calling async code from synchronous code.

use std::pin::{Pin, pin};

use anyhow::Context as _;
use tokio::runtime::{Builder, EnterGuard, Runtime};

#[derive(Debug)]
pub struct Waiter(Runtime);

impl Waiter {
    /// Creates a single-threaded runtime. Tasks make progress only during [`Self::block_on`].
    pub fn new() -> anyhow::Result<Self> {
        Self::made_by(Builder::new_current_thread())
    }

    /// Creates a multi-threaded runtime. Tasks make progress in the background.
    pub fn with_threads(threads: usize) -> anyhow::Result<Self> {
        let mut builder = Builder::new_multi_thread();
        builder.worker_threads(threads);
        Self::made_by(builder)
    }

    fn made_by(mut builder: Builder) -> anyhow::Result<Self> {
        let runtime = builder.enable_all().build();
        Ok(Self(runtime.context("cannot start the async runtime")?))
    }

    pub fn wait<T>(&self, work: impl Future<Output = T>) -> T {
        let mut result = None;
        self.wait_for(pin!(async { result = Some(work.await) }));
        match result {
            Some(result) => result,
            None => unreachable!("a completed future has a result"),
        }
    }

    /// Takes a trait object, so that Tokio's `block_on` is compiled only once.
    fn wait_for(&self, work: Pin<&mut dyn Future<Output = ()>>) {
        self.0.block_on(work);
    }

    /// While the guard lives, tasks can be spawned outside of [`Self::block_on`].
    pub fn enter(&self) -> EnterGuard<'_> {
        self.0.enter()
    }
}

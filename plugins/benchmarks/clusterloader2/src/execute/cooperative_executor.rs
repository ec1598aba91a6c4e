//! A cooperative executor that runs the measurements of one step concurrently. Each task runs until it sleeps.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use kperf_sdk::Failure;
use kperf_sdk::benchmark::run;
use workload::ms;

/// Maximum sleep between two polling rounds.
const MAX_SLEEP_MS: u64 = 1_000;

pub(super) type Task<'t, T> = Pin<Box<dyn Future<Output = T> + 't>>;

/// Schedules the measurements of a step.
#[derive(Default)]
pub(super) struct Executor {
    /// The earliest wake-up time of any sleeping task.
    next_wake_ns: Cell<u64>,
    /// Set when the run is being stopped. Every sleep then returns this failure, so that no measurement loses its data.
    stop_reason: RefCell<Option<Failure>>,
    /// Set when the pods that the current step waits for cannot start.
    stall: RefCell<Option<Failure>>,
}

impl Executor {
    pub(super) async fn sleep(&self, ms: u64) -> Result<(), Failure> {
        let until_ns = run::now_ns().saturating_add(ms.saturating_mul(1_000_000));
        poll_fn(|_| {
            if let Some(failure) = &*self.stop_reason.borrow() {
                return Poll::Ready(Err(failure.clone()));
            }
            if run::now_ns() >= until_ns {
                return Poll::Ready(Ok(()));
            }
            self.next_wake_ns.set(self.next_wake_ns.get().min(until_ns));
            Poll::Pending
        })
        .await
    }

    /// Fails if the pods that the current step waits for cannot start.
    pub(super) fn check_stall(&self) -> Result<(), Failure> {
        self.stall.borrow().clone().map_or(Ok(()), Err)
    }

    /// Runs all tasks and returns their results in completion order. `on_idle` is called whenever all tasks are
    /// sleeping.
    pub(super) fn run_all<T>(
        &self,
        mut tasks: Vec<Task<'_, T>>,
        mut on_idle: impl FnMut(),
    ) -> Vec<T> {
        self.stall.take();
        let mut results = Vec::with_capacity(tasks.len());
        let mut context = Context::from_waker(Waker::noop());
        loop {
            self.next_wake_ns.set(u64::MAX);
            tasks.retain_mut(|task| match task.as_mut().poll(&mut context) {
                Poll::Ready(result) => {
                    results.push(result);
                    false
                }
                Poll::Pending => true,
            });
            if tasks.is_empty() {
                return results;
            }
            on_idle();
            let remaining_ms = ms(self.next_wake_ns.get().saturating_sub(run::now_ns()));
            match run::sleep_unless_stalled(remaining_ms.min(MAX_SLEEP_MS)) {
                Ok(()) => {}
                Err(failure) if failure.code == workload::PODS_CANNOT_START => {
                    *self.stall.borrow_mut() = Some(failure);
                }
                Err(failure) => *self.stop_reason.borrow_mut() = Some(failure),
            }
        }
    }
}

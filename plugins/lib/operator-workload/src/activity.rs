//! What a controller did during one measurement, as sums over its period. The queues' buckets are too coarse for quantiles.

mod reader;

pub(crate) use self::reader::{ActivityReader, groups};

#[derive(Clone, Debug, Default)]
pub(crate) struct Activity {
    pub(crate) seconds: f64,
    pub(crate) objects: f64,
    pub(crate) queues: Vec<Queue>,
    pub(crate) cpu_seconds: Option<f64>,
    /// The cores that the process can use: its CPU limit, or else `GOMAXPROCS`.
    pub(crate) cores: Option<f64>,
    /// True if the process may have a CPU limit that is not in `cores`.
    pub(crate) may_have_cpu_limit: bool,
    pub(crate) requests: Option<f64>,
    /// The requests with a conflict, a rejection or a server error.
    pub(crate) failed_requests: f64,
    /// The wait for the client-side rate limiter.
    pub(crate) limiter_seconds: Option<f64>,
    pub(crate) api_time: Option<ApiTime>,
    /// The share of the period in which the load generator's machine had no idle CPU.
    pub(crate) machine_saturation: f64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Queue {
    pub(crate) name: String,
    /// False if `metrics.controller` names another queue.
    pub(crate) is_selected: bool,
    pub(crate) adds: f64,
    pub(crate) queued_seconds: f64,
    pub(crate) reconciles: f64,
    pub(crate) work_seconds: f64,
    /// The peak of the time in reconciles that were still running. `work_seconds` lacks a reconcile that hangs.
    pub(crate) unfinished_seconds: f64,
    /// The items that were added with a delay. controller-runtime also counts `RequeueAfter`.
    pub(crate) retries: f64,
    /// The reconciles that controller-runtime repeats with a backoff.
    pub(crate) failed_reconciles: Option<f64>,
    pub(crate) max_workers: Option<f64>,
}

/// The API server's time for the controller's requests.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ApiTime {
    pub(crate) seconds: f64,
    pub(crate) requests: f64,
    pub(crate) is_upper_bound: bool,
}

impl Activity {
    pub(crate) fn work_seconds(&self) -> f64 {
        self.queues.iter().map(|queue| queue.work_seconds).sum()
    }

    pub(crate) fn selected_queues(&self) -> impl Iterator<Item = &Queue> {
        self.queues.iter().filter(|queue| queue.is_selected)
    }

    /// By Little's law, the time in reconciles per second is the mean number of busy workers.
    pub(crate) fn busy_workers(&self, queue: &Queue) -> f64 {
        queue.work_seconds / self.seconds
    }

    pub(crate) fn used_cores(&self) -> Option<f64> {
        Some(self.cpu_seconds? / self.seconds)
    }
}

impl Queue {
    pub(crate) fn total_seconds(&self) -> f64 {
        self.queued_seconds + self.work_seconds
    }

    pub(crate) fn mean_wait(&self) -> f64 {
        self.queued_seconds / self.reconciles.max(1.0)
    }

    pub(crate) fn mean_work(&self) -> f64 {
        self.work_seconds / self.reconciles.max(1.0)
    }
}

impl ApiTime {
    pub(crate) fn per_request(self) -> f64 {
        self.seconds / self.requests.max(1.0)
    }
}

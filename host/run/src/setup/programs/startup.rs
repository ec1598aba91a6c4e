//! Follows a program from a start until it is ready and has drained its work queues.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use anyhow::anyhow;
use kperf_input::common_keys::ProgramSpec;
use kperf_monitoring::observe::ScrapeRegistry;
use kperf_process::http_client::{self, HttpsClient, Trust};

use super::{
    queue_drain::{self, CONFIRMATION, QueueDrain},
    readiness::{Probes, Unready},
    start_times::Elapsed,
};

const MIN_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// A scrape costs the program CPU time, so the interval grows to the elapsed time divided by this.
const RESOLUTION: u32 = 25;

pub(super) enum Status {
    /// Has the reason why the program is not ready yet.
    Starting(String),
    Draining,
    Done,
    /// Has the reason why the program will not become ready.
    Failed(String),
}

pub(super) struct Startup<'a> {
    spec: &'a ProgramSpec,
    client: HttpsClient,
    scrapes: &'a ScrapeRegistry,
    probes: Probes<'a>,
    started: Instant,
    ready_after: Option<Duration>,
    /// `None` if the queues are not timed.
    drain: Option<QueueDrain>,
}

impl<'a> Startup<'a> {
    /// Ignores the first `log_offset` bytes of the log, which an earlier process has written.
    pub(super) fn new(
        spec: &'a ProgramSpec,
        scrapes: &'a ScrapeRegistry,
        started: Instant,
        (log, log_offset): (&Path, u64),
        times_queues: bool,
    ) -> anyhow::Result<Self> {
        // Programs generate self-signed certificates for their metrics. The probes stay on loopback, and send no credentials.
        let client =
            http_client::build_client(Trust::Unverified).map_err(|error| anyhow!(error))?;
        Ok(Self {
            spec,
            probes: Probes::new(spec, client.clone(), scrapes, log, log_offset)?,
            client,
            scrapes,
            started,
            ready_after: None,
            drain: (times_queues && spec.metrics.is_some()).then(QueueDrain::default),
        })
    }

    pub(super) async fn poll(&mut self) -> Status {
        let unready = match self.ready_after {
            Some(_) => None,
            None => self.probes.check().await.err(),
        };
        if unready.is_none() {
            self.ready_after.get_or_insert(self.started.elapsed());
        }
        if let (Some(drain), Some(url)) = (&mut self.drain, &self.spec.metrics)
            && !drain.is_confirmed()
            && let Some(scrape) = queue_drain::scrape(&self.client, url).await
        {
            self.scrapes.record(url);
            drain.add(self.started.elapsed(), scrape);
        }
        match unready {
            Some(Unready::Denied(reason)) => Status::Failed(format!("is not ready: {reason}")),
            Some(Unready::Pending(reason)) if self.has_timed_out() => {
                let seconds = kperf_text::seconds(self.spec.timeout.as_secs_f64());
                Status::Failed(format!(
                    "is not ready after the `timeout` of {seconds}: {reason}"
                ))
            }
            Some(Unready::Pending(reason)) => Status::Starting(reason),
            None if self.drain.as_ref().is_none_or(QueueDrain::is_confirmed) => Status::Done,
            None => Status::Draining,
        }
    }

    pub(super) fn has_timed_out(&self) -> bool {
        self.started.elapsed() >= self.spec.timeout
    }

    /// True if the program has been ready for this long, and no queue has received an item. A program without queues needs less.
    pub(super) fn has_idled_for(&self, limit: Duration) -> bool {
        let lacks_queues = self.drain.as_ref().is_some_and(|drain| drain.lacks_queues);
        let limit = if lacks_queues { CONFIRMATION } else { limit };
        let is_late = |ready_after: Duration| self.started.elapsed() >= ready_after + limit;
        !self.drain.as_ref().is_some_and(QueueDrain::has_items)
            && self.ready_after.is_some_and(is_late)
    }

    pub(super) fn poll_interval(&self) -> Duration {
        match self.ready_after {
            Some(_) => MIN_POLL_INTERVAL.max(self.started.elapsed() / RESOLUTION),
            None => MIN_POLL_INTERVAL,
        }
    }

    /// Returns `None` for a program that is ready by definition.
    pub(super) fn time_to_ready(&self) -> Option<Elapsed> {
        let so_far = Elapsed::AtLeast(self.started.elapsed());
        let elapsed = self.ready_after.map_or(so_far, Elapsed::Exact);
        self.spec.has_readiness().then_some(elapsed)
    }

    pub(super) fn time_to_drained(&self) -> Option<Elapsed> {
        self.drain.as_ref()?.result()
    }
}

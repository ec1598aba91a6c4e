//! Counts and pauses the run's own scrapes of each endpoint, and measures the CPU time that a scrape costs its process.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use kperf_cluster::observe::{Address, EndpointPoller, ProcessPoller, Quantity, Round, Value};
use parking_lot::Mutex;

/// An endpoint reports its CPU time in steps of 10 ms, and a scrape costs a few milliseconds.
const MAX_BATCH_SCRAPES: u32 = 10;
const MIN_BATCH_SCRAPES: u32 = 2;
const MAX_BATCH_DURATION: Duration = Duration::from_millis(250);

/// The scrapes of all observers of a run, by the address of their endpoint. Clones share their state.
#[derive(Clone, Default)]
pub struct ScrapeRegistry(Arc<Mutex<BTreeMap<String, Arc<Scrapes>>>>);

impl ScrapeRegistry {
    /// Counts a scrape that no observer has made.
    pub fn record(&self, url: &str) {
        let url = url.parse::<http::Uri>().ok();
        if let Some(authority) = url.and_then(|url| url.into_parts().authority) {
            self.get(&Address::Host(authority)).increment();
        }
    }

    pub(super) fn get(&self, address: &Address) -> Arc<Scrapes> {
        let authority = address.authority();
        let key = authority.map_or_else(|| format!("{address:?}"), ToString::to_string);
        Arc::clone(self.0.lock().entry(key).or_default())
    }
}

/// The scrapes of one endpoint.
#[derive(Default)]
pub(super) struct Scrapes {
    count: AtomicU64,
    /// Each [`ScrapePause`] has a clone.
    pauses: Arc<()>,
    /// The CPU time of one scrape of all replicas. It is measured once per run.
    pub(super) cpu_seconds: OnceLock<f64>,
}

/// While it exists, an endpoint is scraped only at the start and the end of a period.
pub struct ScrapePause {
    _pauses: Arc<()>,
}

impl Scrapes {
    pub(super) fn count(&self) -> u64 {
        self.count.load(Relaxed)
    }

    pub(super) fn increment(&self) {
        self.count.fetch_add(1, Relaxed);
    }

    pub(super) fn pause(&self) -> ScrapePause {
        ScrapePause {
            _pauses: Arc::clone(&self.pauses),
        }
    }

    pub(super) fn is_paused(&self) -> bool {
        Arc::strong_count(&self.pauses) > 1
    }
}

/// Scrapes an endpoint, and reads the CPU time from the operating system if the process is local.
pub(super) struct Calibration {
    pub(super) endpoint: EndpointPoller,
    pub(super) process: Option<ProcessPoller>,
}

impl Calibration {
    /// Returns the CPU time of one scrape, or `None` if a scrape fails or the CPU time is unknown.
    ///
    /// A batch of scrapes is compared with an equally long pause, which shows the other work of the process. A burst of work
    /// that misses the pause inflates only the batch on one side of it, so the cheaper batch counts.
    pub(super) async fn measure(mut self) -> Option<f64> {
        self.scrape(1).await?;
        let start = Instant::now();
        let (mut scrapes, mut first) = (0_u32, 0.0_f64);
        while scrapes < MAX_BATCH_SCRAPES && start.elapsed() < MAX_BATCH_DURATION {
            first += self.scrape(MIN_BATCH_SCRAPES).await?;
            scrapes += MIN_BATCH_SCRAPES;
        }
        // The pause ends with one scrape.
        let extra_scrapes = scrapes.checked_sub(1)?;
        tokio::time::sleep(start.elapsed() * extra_scrapes / scrapes).await;
        let pause = self.scrape(1).await?;
        let second = self.scrape(scrapes).await?;
        Some((first.min(second) - pause).max(0.0) / f64::from(extra_scrapes))
    }

    /// Returns the CPU time since the previous call.
    async fn scrape(&mut self, count: u32) -> Option<f64> {
        let mut reported = Some(0.0);
        for _ in 0..count {
            let round = self.endpoint.poll().await;
            let mut instances = round.as_ref().ok()?.iter();
            if instances.any(|instance| instance.reading.is_err()) {
                return None;
            }
            reported = reported.zip(cpu_increase(&round)).map(|(a, b)| a + b);
        }
        match &mut self.process {
            Some(process) => cpu_increase(&process.poll()),
            None => reported,
        }
    }
}

fn cpu_increase(round: &Round) -> Option<f64> {
    let readings =
        (round.iter().flatten()).filter_map(|instance| instance.reading.as_ref().ok()?.as_ref());
    readings
        .flat_map(|reading| &reading.values)
        .filter_map(|value| match value {
            (Quantity::Cpu, Value::Increase(seconds)) => Some(*seconds),
            _ => None,
        })
        .reduce(|a, b| a + b)
}

//! Remembers the API server processes behind each address, and gives each instance a name that never changes.

use std::sync::Arc;

use jiff::Timestamp;

use super::{
    address_scrape::AddressScrape,
    counters::Counters,
    delta::started_after,
    error::ScrapeError,
    scrape::{Scrape, ScrapeFailure},
    snapshot::InstanceSample,
};

/// An instance counts as removed after this many consecutive scrapes in which only other instances responded.
const MAX_MISSES: u32 = 3;
/// Above this number of instances, removed instances are forgotten.
const MAX_INSTANCES: usize = 64;

/// An API server process, and the processes that replace it after restarts.
#[derive(Clone, Debug)]
pub(super) struct Instance {
    /// Empty until the end of the scrape that finds the instance.
    name: String,
    start_time: f64,
    /// The server's clock at the last sample.
    last_seen: Option<f64>,
    last_counters: Arc<Counters>,
    /// The addresses at which the instance has responded.
    addresses: Vec<String>,
    /// See [`MAX_MISSES`].
    misses: u32,
}

impl Instance {
    /// Returns the start time and the last counters of the current process.
    pub(super) fn process(&self) -> (f64, &Counters) {
        (self.start_time, &self.last_counters)
    }

    pub(super) fn produced(&self, sample: &InstanceSample) -> bool {
        sample.start_time == Some(self.start_time)
    }

    /// Returns whether the process of `sample` started after this instance last responded.
    pub(super) fn may_have_restarted_as(&self, sample: &InstanceSample) -> bool {
        sample.start_time > Some(self.start_time) && started_after(sample, self.last_seen)
    }

    fn is_at(&self, address: &str) -> bool {
        self.addresses.iter().any(|known| known == address)
    }

    fn is_removed(&self) -> bool {
        self.misses >= MAX_MISSES
    }
}

#[derive(Debug, Default)]
pub(super) struct InstanceRegistry {
    instances: Vec<Instance>,
}

impl InstanceRegistry {
    /// Returns the instances that a scrape of `address` has to reach. An instance is left to another address if fewer
    /// instances share that address.
    pub(super) fn expected_at(&self, address: &str) -> Vec<Instance> {
        let count = self.active_at(address).count();
        let is_best_address = |instance: &&Instance| {
            let mut addresses = instance.addresses.iter();
            addresses.all(|other| self.active_at(other).count() >= count)
        };
        self.active_at(address)
            .filter(is_best_address)
            .cloned()
            .collect()
    }

    /// Updates the instances from the results of all addresses, and merges the results under the instances' names.
    pub(super) fn record(&mut self, mut results: Vec<AddressScrape>) -> Scrape {
        // An address may also have reached an instance that it did not expect.
        for sample in results.iter_mut().flat_map(|result| &mut result.samples) {
            sample.restore_start_time(self.instances.iter().map(Instance::process));
        }
        let mut samples: Vec<&InstanceSample> =
            results.iter().flat_map(|result| &result.samples).collect();
        // Nothing shows which process has replaced which. A rolling restart usually keeps the order of the previous one, so the
        // oldest new process is matched with the oldest predecessor. Positive floats sort like their bits.
        samples.sort_by_key(|sample| sample.start_time.map(f64::to_bits));
        for sample in &samples {
            self.update_instance(sample, &samples);
        }
        self.name_new_instances();

        let mut scrape = Scrape::default();
        let mut outcomes = Vec::new();
        for result in results {
            let has_samples = !result.samples.is_empty();
            outcomes.push((result.endpoint, result.expected, result.error, has_samples));
            for mut sample in result.samples {
                let mut instances = self.instances.iter();
                if let Some(instance) = instances.find(|instance| instance.produced(&sample)) {
                    sample.instance.clone_from(&instance.name);
                }
                if !scrape
                    .samples
                    .iter()
                    .any(|seen| seen.is_same_process(&sample))
                {
                    scrape.samples.push(sample);
                }
            }
        }
        // Failures are determined last, because another address may have reached an expected instance.
        for (endpoint, expected, error, has_samples) in outcomes {
            let mut missing: Vec<String> =
                expected.into_iter().map(|instance| instance.name).collect();
            missing.retain(|name| scrape.samples.iter().all(|sample| sample.instance != *name));
            if missing.is_empty() && !has_samples {
                missing.push(endpoint.name);
            }
            for name in missing {
                if scrape
                    .failures
                    .iter()
                    .any(|failure| failure.instance == name)
                {
                    continue;
                }
                if error.is_none() {
                    self.count_miss(&name);
                }
                scrape.failures.push(ScrapeFailure {
                    instance: name,
                    origin: endpoint.origin,
                    error: error.clone().unwrap_or(ScrapeError::NotReached),
                });
            }
        }
        if self.instances.len() > MAX_INSTANCES {
            self.instances.retain(|instance| !instance.is_removed());
        }
        scrape
    }

    pub(super) fn forget_address(&mut self, address: &str) {
        for instance in &mut self.instances {
            instance.addresses.retain(|known| known != address);
        }
    }

    fn active_at(&self, address: &str) -> impl Iterator<Item = &Instance> {
        self.instances
            .iter()
            .filter(move |instance| instance.is_at(address) && !instance.is_removed())
    }

    /// Assigns a sample, which is still named after its address, to its instance: the same process, a predecessor that
    /// is absent from `all_samples`, or a new instance.
    fn update_instance(&mut self, sample: &InstanceSample, all_samples: &[&InstanceSample]) {
        let Some(start_time) = sample.start_time else {
            return;
        };
        let address = &sample.instance;
        let is_predecessor = |instance: &Instance| {
            instance.is_at(address)
                && instance.may_have_restarted_as(sample)
                && !all_samples.iter().any(|other| instance.produced(other))
        };
        let instance = self
            .instances
            .iter_mut()
            .filter(|instance| instance.produced(sample) || is_predecessor(instance))
            .min_by_key(|instance| {
                // Prefer the same process, then the predecessor with the fewest misses, then the oldest.
                (
                    !instance.produced(sample),
                    instance.misses,
                    instance.start_time.to_bits(),
                )
            });
        let Some(instance) = instance else {
            self.instances.push(Instance {
                name: String::new(),
                start_time,
                last_seen: sample.server_time,
                last_counters: Arc::new(sample.counters.clone()),
                addresses: vec![address.clone()],
                misses: 0,
            });
            return;
        };
        instance.start_time = start_time;
        instance.last_seen = sample.server_time;
        instance.last_counters = Arc::new(sample.counters.clone());
        instance.misses = 0;
        if !instance.is_at(address) {
            instance.addresses.push(address.clone());
        }
    }

    fn name_new_instances(&mut self) {
        let names: Vec<String> = self
            .instances
            .iter()
            .map(|instance| self.name_of(instance))
            .collect();
        for (instance, name) in self.instances.iter_mut().zip(names) {
            instance.name = name;
        }
    }

    /// Names a new instance after an address that it has to itself, or else after a shared address and its start time.
    fn name_of(&self, instance: &Instance) -> String {
        if !instance.name.is_empty() {
            return instance.name.clone();
        }
        let is_exclusive = |address: &&String| {
            let sharing = self.instances.iter().filter(|other| other.is_at(address));
            sharing.count() == 1
        };
        if let Some(address) = instance.addresses.iter().find(is_exclusive) {
            return address.clone();
        }
        let address = instance.addresses.first().map_or("", String::as_str);
        name_with_start_time(address, instance.start_time)
    }

    fn count_miss(&mut self, name: &str) {
        let mut instances = self.instances.iter_mut();
        if let Some(instance) = instances.find(|instance| instance.name == name) {
            instance.misses += 1;
        }
    }
}

pub(super) fn name_with_start_time(address: &str, start_time: f64) -> String {
    match Timestamp::from_microsecond((start_time * 1e6).round() as i64) {
        Ok(started) => format!("{address} (started {started})"),
        Err(_) => format!("{address} (started {start_time:e})"),
    }
}

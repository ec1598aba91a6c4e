//! The calls of a plugin on its tracker: waits, and the records in the types of the plugin interface.

use std::time::Duration;

use kperf_cluster::object_tracking;
use kperf_formats::host_captures;
use kperf_report as report;
use kperf_results::names::metric;
use kperf_runtime::{
    Failure, Label, async_trait,
    benchmark::{
        Latency, MilestoneCount, ObjectWrites, Stamp, Tracked, TrackerCounts, TrackerHandle,
        WriteTiming,
    },
};

use super::{PluginTracker, latency};
use crate::workload::benchmark::host_state::unless_stopped;

#[async_trait]
impl TrackerHandle for PluginTracker {
    fn counts(&self) -> TrackerCounts {
        self.record_read();
        let counts = self.named.tracker.counts();
        let milestones = self.named.milestones.iter().zip(&counts.reached);
        TrackerCounts {
            seen: counts.seen,
            present: counts.alive,
            milestones: milestones
                .map(|(name, reached)| MilestoneCount {
                    name: name.clone(),
                    reached: *reached,
                })
                .collect(),
            events: counts.events,
            reconnects: counts.reconnects,
            relists: counts.relists,
        }
    }

    async fn wait(&self, milestone: String, count: u64, timeout_ms: u64) -> Result<(), Failure> {
        let timeout = Duration::from_millis(timeout_ms);
        let wait = unless_stopped(
            self.session.stop(),
            self.monitors
                .unless_aborted(self.named.wait(&milestone, count, timeout)),
        );
        if self.named.is_deletion(&milestone) {
            let result = wait.await;
            if result
                .as_ref()
                .is_err_and(|failure| failure.code == "timeout")
            {
                self.named
                    .deletion_milestones
                    .iter()
                    .for_each(|name| self.give_up(name));
            }
            return result;
        }
        let result = tokio::select! {
            biased;
            result = wait => result,
            failure = self.wait_for_permanent_stall(count) => Err(failure),
        };
        result.map_err(|mut failure| {
            if !matches!(&*failure.code, "interrupted" | "aborted") {
                self.give_up(&milestone);
            }
            if let Some(reason) = self.stalls.reason().filter(|_| failure.code == "timeout") {
                failure.message.push_str(&format!("; {reason}"));
            }
            failure
        })
    }

    fn objects(&self, offset: u64) -> Vec<Tracked> {
        self.record_read();
        let objects = self.named.page(offset);
        let captures_bursts = self
            .capture_paths
            .iter()
            .any(|path| path == host_captures::BURSTS);
        let tracked = objects.iter().map(|object| {
            let timestamps = match captures_bursts {
                true => &object.timestamps,
                false => &object.timestamps_by_burst(),
            };
            let created = self.creation_timestamps(object);
            let captures = self
                .capture_paths
                .iter()
                .zip(&object.captures)
                .map(|(path, value)| match path.as_str() {
                    host_captures::EARLIEST_START => {
                        self.requested_ns(object).map(|ns| ns.to_string())
                    }
                    host_captures::BURSTS => bursts(object),
                    _ => value.as_deref().map(str::to_owned),
                });
            Tracked {
                namespace: object.namespace.to_string(),
                name: object.name.clone(),
                uid: object.uid.clone(),
                sent_ns: created.map_or(0, |stamp| stamp.sent_ns),
                answered_ns: created.map_or(0, |stamp| stamp.response_ns),
                stamps: timestamps
                    .iter()
                    .map(Option::as_ref)
                    .map(to_plugin_stamp)
                    .collect(),
                captures: captures.map(Option::unwrap_or_default).collect(),
            }
        });
        tracked.collect()
    }

    fn writes(&self, offset: u64) -> Vec<ObjectWrites> {
        let timings = self.session.timings();
        let objects = self.named.page(offset).into_iter();
        objects
            .map(|object| {
                timings.writes(&self.resource, &object.namespace, &object.name, &object.uid)
            })
            .map(|writes| ObjectWrites {
                updated: writes.updated.map(to_plugin_write),
                deleted: writes.deleted.map(to_plugin_write),
            })
            .collect()
    }

    fn report_latency(
        &self,
        name: String,
        labels: Vec<Label>,
        from: &str,
        to: &str,
        clock: &str,
    ) -> Result<Latency, Failure> {
        let latency::Latencies {
            values_ns,
            missing,
            preexisting,
            has_unfinished,
            description,
        } = self.latencies(from, to, clock)?;
        let labels = labels.into_iter().map(Into::into);
        if has_unfinished {
            let labels = labels
                .clone()
                .chain([("transition".to_owned(), name.clone())]);
            self.recorder.add_metric(
                metric::OBJECTS_WITHOUT_TIMES.to_string(),
                missing as f64,
                "objects".to_owned(),
                labels,
            );
        }
        self.recorder.describe_missing_samples(description);
        let distribution = self
            .recorder
            .add_distribution(name, labels, values_ns, missing);
        let times = distribution.times;
        let quantile = |q| times.quantile_ns(q).unwrap_or(0);
        Ok(Latency {
            count: times.count,
            missing: missing + preexisting,
            min_ns: times.min_ns,
            p50_ns: quantile(0.5),
            p90_ns: quantile(0.9),
            p95_ns: quantile(0.95),
            p99_ns: quantile(0.99),
            max_ns: times.max_ns,
            mean_ns: times.mean_ns,
        })
    }

    fn monitor_latency(
        &self,
        name: String,
        part: Option<String>,
        request: &str,
        milestone: &str,
        planned: u64,
    ) -> Result<(), Failure> {
        self.start_monitor(name, part, request, milestone, planned)
    }

    fn report_objects(&self) {
        let milestone = |name: &String| report::Milestone {
            name: name.clone(),
            ..report::Milestone::default()
        };
        let mut table = report::ObjectTable {
            name: self.named.name.clone(),
            api_version: self.resource.api_version(),
            kind: self.resource.kind.clone(),
            milestones: self.named.milestones.iter().map(milestone).collect(),
            ..report::ObjectTable::default()
        };
        self.named.for_each(|object| {
            table.namespaces.push(object.namespace.to_string());
            table.names.push(object.name.clone());
            for (milestone, reached) in table
                .milestones
                .iter_mut()
                .zip(object.timestamps_by_burst())
            {
                let stamp = to_plugin_stamp(reached.as_ref());
                milestone.received_ns.push(stamp.received_ns);
                milestone.api_unix_us.push(stamp.api_unix_us);
            }
        });
        self.recorder.add_object_table(table);
    }

    fn stop(&self) {
        self.period.stop();
        self.monitors.stop();
        self.named.tracker.request_stop();
        self.progress.remove_tracker(&self.named);
    }
}

fn to_plugin_write(write: kperf_cluster::Write) -> WriteTiming {
    WriteTiming {
        sent_ns: write.timing.sent_ns,
        answered_ns: write.timing.response_ns,
        // The interface promises integers that a double represents exactly.
        generation: write.generation.min((1 << 53) - 1),
    }
}

/// The value of [`host_captures::BURSTS`].
fn bursts(object: &object_tracking::ObjectRecord) -> Option<String> {
    let has_burst = object
        .timestamps
        .iter()
        .flatten()
        .any(|stamp| stamp.same_burst);
    let starts_ns = object
        .timestamps
        .iter()
        .map(|stamp| stamp.map_or(0, |stamp| stamp.burst_ns));
    has_burst.then(|| serde_json::Value::from_iter(starts_ns).to_string())
}

fn to_plugin_stamp(reached: Option<&object_tracking::MilestoneTimestamp>) -> Stamp {
    let api_unix_us = reached.and_then(|stamp| stamp.api_unix_us);
    Stamp {
        // For the plugin, 0 means that the milestone was not reached.
        received_ns: reached.map_or(0, |stamp| stamp.received_ns.max(1)),
        api_unix_us: api_unix_us
            .and_then(|micros| u64::try_from(micros).ok())
            .unwrap_or(0),
        // The plugin may use the timestamp as the start of a latency.
        exact: reached.is_some_and(|stamp| stamp.is_exact() && !stamp.late),
    }
}

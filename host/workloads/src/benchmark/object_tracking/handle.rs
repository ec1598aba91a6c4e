//! The calls of a plugin on its tracker: waits, and the records in the types of the plugin interface.
//!
//! A *milestone* is a state of an object that the tracker timestamps. A *burst* is a group of watch events that arrived
//! together, so the time between its milestones is unknown.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use kperf_cluster::object_tracking;
use kperf_report as report;
use kperf_runtime::{
    Failure, Label, async_trait,
    benchmark::{
        Latency, LatencySamples, MilestoneCount, ObjectEvent, ObjectRecord, ObjectWrites, Stamp,
        Timestamp, Tracked, TrackerCounts, TrackerHandle, WriteTiming,
    },
};

use super::{PAGE_CAPTURE_BYTES, PAGE_SIZE, PluginTracker, to_failure};
use crate::benchmark::call_failure::unless_stopped;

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
        let tracked = objects.iter().map(|object| {
            let created = self.creation_timestamps(object);
            let stamps = object.timestamps_by_burst();
            Tracked {
                namespace: object.namespace.to_string(),
                name: object.name.clone(),
                uid: object.uid.clone(),
                sent_ns: created.map_or(0, |stamp| stamp.sent_ns),
                answered_ns: created.map_or(0, |stamp| stamp.response_ns),
                stamps: stamps
                    .iter()
                    .map(Option::as_ref)
                    .map(to_plugin_stamp)
                    .collect(),
                captures: captures(object),
            }
        });
        tracked.collect()
    }

    fn records(&self, offset: u64) -> Vec<ObjectRecord> {
        self.record_read();
        let records = self.named.page(offset).into_iter().map(|object| {
            let created = self.creation_timestamps(&object);
            ObjectRecord {
                earliest_start_ns: self.requested_ns(&object).unwrap_or(0),
                sent_ns: created.map_or(0, |stamp| stamp.sent_ns),
                response_ns: created.map_or(0, |stamp| stamp.response_ns),
                timestamps: object
                    .timestamps
                    .iter()
                    .map(Option::as_ref)
                    .map(to_plugin_timestamp)
                    .collect(),
                captures: captures(&object),
                namespace: object.namespace.to_string(),
                name: object.name,
                uid: object.uid,
            }
        });
        records.collect()
    }

    fn samples(&self, from: String, to: String, clock: String) -> Result<LatencySamples, Failure> {
        Ok(self.latency_samples(&from, &to, &clock)?.samples)
    }

    fn arrivals(&self, from: String, to: String, clock: String) -> Result<Vec<u64>, Failure> {
        Ok(self.latency_samples(&from, &to, &clock)?.arrivals_ns)
    }

    fn events(&self) -> Result<Vec<ObjectEvent>, Failure> {
        self.record_read();
        self.named.has_event_reader.store(true, Relaxed);
        let events = self
            .named
            .tracker
            .take_events(PAGE_SIZE, PAGE_CAPTURE_BYTES)
            .map_err(to_failure)?;
        let events = events.into_iter().map(|event| {
            if event.is_deleted {
                self.session.timings().forget(
                    &self.resource,
                    &event.namespace,
                    &event.name,
                    &event.uid,
                );
            }
            let milestones = 0..self.named.milestones.len();
            ObjectEvent {
                namespace: event.namespace.to_string(),
                name: event.name,
                uid: event.uid,
                received_ns: event.received_ns,
                exact: event.is_exact,
                deleted: event.is_deleted,
                satisfied: milestones
                    .map(|bit| event.satisfied >> bit & 1 == 1)
                    .collect(),
                captures: event.captures,
            }
        });
        Ok(events.collect())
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
        from: String,
        to: String,
        clock: String,
    ) -> Result<Latency, Failure> {
        let tracked = self.latency_samples(&from, &to, &clock)?;
        let mut latency =
            self.latencies
                .report(name, labels, tracked.samples, &tracked.arrivals_ns);
        latency.missing += tracked.preexisting;
        Ok(latency)
    }

    fn monitor_latency(
        &self,
        name: String,
        part: Option<String>,
        request: String,
        milestone: String,
        planned: u64,
    ) -> Result<(), Failure> {
        self.start_monitor(name, part, &request, &milestone, planned)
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

    fn report_results(&self, labels: Vec<Label>, goal: String) {
        let Some(file) = self.raw_objects.lock().take() else {
            return;
        };
        let goal = self.named.milestone_index(&goal).ok();
        let (mut page, mut position) = (Vec::new(), 0);
        self.named.for_each(|object| {
            let result = self.object_result(object, position, &labels, goal);
            page.extend(result.filter(|_| file.admit_tracked(&object.uid)));
            position += 1;
            if page.len() == PAGE_SIZE {
                file.append(&std::mem::take(&mut page));
            }
        });
        file.append(&page);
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

fn captures(object: &object_tracking::ObjectRecord) -> Vec<String> {
    let values = object.captures.iter().map(Option::as_deref);
    values
        .map(|json| json.unwrap_or_default().to_owned())
        .collect()
}

fn to_plugin_timestamp(reached: Option<&object_tracking::MilestoneTimestamp>) -> Timestamp {
    let stamp = to_plugin_stamp(reached);
    Timestamp {
        received_ns: stamp.received_ns,
        burst_ns: reached.map_or(0, |stamp| stamp.burst_ns.max(1)),
        api_unix_us: stamp.api_unix_us,
        exact: stamp.exact,
    }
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

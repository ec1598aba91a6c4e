//! A group of objects of one kind that a benchmark creates together. One watch tracks them from creation to deletion.
//!
//! A milestone is a state that the watch timestamps. [`Readiness`] defines the milestones of a kind, including the one that
//! counts as running and an optional later one, the follow-up. A deadline is in nanoseconds since the start of the run.

mod latencies;

use std::cell::Cell;

use kperf_sdk::benchmark::prelude::*;

use crate::{
    Problems, manifest, ms,
    names::{code, metric},
    readiness::Readiness,
};

/// Interval between checks for failed objects while waiting for the others.
const POLL_INTERVAL_MS: u64 = 2_000;
/// Time allowed for the watch to deliver the events of completed deletions.
const DELETION_EVENT_TIMEOUT_MS: u64 = 10_000;
/// Maximum number of objects listed in a message.
const MAX_LISTED_OBJECTS: usize = 10;

#[derive(Clone, Copy, Debug)]
pub struct GroupOptions<'a> {
    /// Name in progress messages and in the report: `Pod of density`.
    pub name: &'a str,
    pub kind: &'a manifest::Kind,
    pub readiness: &'a Readiness,
    /// Empty means all namespaces, including cluster-scoped objects.
    pub namespace: &'a str,
    /// Label selector that matches only this group's objects.
    pub selector: &'a str,
    /// Labels for all of the group's metrics in the report.
    pub labels: &'a [Label],
    /// True if the server generates the names. The send time of each object's request is then unknown.
    pub has_generated_names: bool,
}

pub struct Group {
    kind: manifest::Kind,
    readiness: Readiness,
    selector: String,
    /// Empty for cluster-scoped kinds.
    namespace: String,
    tracker: Tracker,
    labels: Vec<Label>,
    /// The milestone that latencies are measured from: `sent`, or `created` if the server generates the names.
    latency_origin: &'static str,
    /// Number of objects created, excluding those deleted before they ran. The benchmark increments this count.
    pub created: u64,
    /// Number of failed creations. The benchmark increments this count.
    pub failed: u64,
    deleted: u64,
    /// Number of objects that were deleted before they ran, and are already subtracted from `created`.
    never_ran: u64,
    /// Number of created objects that are no longer waited for; see [`Group::abandon_pending`].
    abandoned: u64,
    has_follow_up_timed_out: Cell<bool>,
}

impl Group {
    /// Starts tracking the group. Returns once the watch is established.
    pub fn start(options: &GroupOptions<'_>) -> Result<Self, Failure> {
        let (tracker, namespace) = start_tracker(options)?;
        Ok(Self {
            kind: options.kind.clone(),
            readiness: options.readiness.clone(),
            selector: options.selector.to_owned(),
            namespace,
            tracker,
            labels: options.labels.to_vec(),
            latency_origin: if options.has_generated_names {
                "created"
            } else {
                "sent"
            },
            created: 0,
            failed: 0,
            deleted: 0,
            never_ran: 0,
            abandoned: 0,
            has_follow_up_timed_out: Cell::new(false),
        })
    }

    /// Empty for cluster-scoped kinds.
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    pub fn readiness(&self) -> &Readiness {
        &self.readiness
    }

    pub fn labels(&self) -> &[Label] {
        &self.labels
    }

    /// Starts deleting all objects. Returns the time of the request, in nanoseconds since the start of the run.
    pub fn delete_all(&self) -> Result<u64, Failure> {
        run::progress("delete objects", 0, self.created);
        let requested_ns = run::now_ns();
        if self.kind.to_string() == "v1 Namespace" {
            // The API server does not support deletecollection for namespaces.
            self.for_each_object(|object| cluster::delete_namespace(&object.name))?;
        } else {
            let scope = Scope::namespace(&self.namespace).labels(&self.selector);
            cluster::delete_all(&Kind::from(&self.kind), &scope)?;
        }
        Ok(requested_ns)
    }

    fn for_each_object(
        &self,
        mut visit: impl FnMut(&ObjectRecord) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        self.tracker
            .all_records()
            .try_for_each(|object| visit(&object))
    }

    /// Returns the number of objects that have reached a milestone.
    pub fn reached(&self, milestone: &str) -> u64 {
        let counts = self.tracker.counts();
        let milestone_count = counts
            .milestones
            .iter()
            .find(|count| count.name == milestone);
        milestone_count.map_or(0, |count| count.reached)
    }

    /// Waits until all objects are running. Objects that fail or are not ready by the deadline are added to `problems`;
    /// they do not cause an error.
    pub fn wait_running(
        &self,
        deadline: u64,
        max_wait_ns: u64,
        problems: &mut Problems,
    ) -> Result<(), Failure> {
        let readiness = &self.readiness;
        let kind = &self.kind.kind;
        let expected = self.expected_running();
        loop {
            run::progress(
                &format!("wait for {kind} objects to be running"),
                self.reached(&readiness.running),
                expected,
            );
            let remaining_ms = ms(deadline.saturating_sub(run::now_ns()));
            match crate::background_task::wait(
                &self.tracker,
                &readiness.running,
                expected,
                remaining_ms.min(POLL_INTERVAL_MS),
            ) {
                Ok(()) => return self.wait_follow_up(deadline),
                Err(failure) if failure.code != "timeout" => return Err(failure),
                Err(_) => {}
            }
            let running = self.reached(&readiness.running);
            let failed: u64 = readiness.failed.iter().map(|name| self.reached(name)).sum();
            let message = if failed > 0 && running + failed >= expected {
                format!("{failed} of {} {kind} objects failed", expected)
            } else if run::now_ns() >= deadline {
                format!(
                    "only {running} of {} {kind} objects were running within {} s",
                    expected,
                    max_wait_ns / 1_000_000_000
                )
            } else {
                continue;
            };
            self.report_not_running();
            problems.add(code::CREATION_TIMEOUT, message);
            return Ok(());
        }
    }

    /// Returns the index of the last milestone that every healthy object reaches.
    fn last_due_milestone(&self) -> Option<usize> {
        let readiness = &self.readiness;
        readiness.position(readiness.follow_up.as_ref().unwrap_or(&readiness.running))
    }

    /// Waits until the running objects have reached the follow-up milestone, or have ended. Churn waits in every cycle,
    /// so a timeout disables later waits.
    fn wait_follow_up(&self, deadline: u64) -> Result<(), Failure> {
        let (Some(name), Some(index)) = (&self.readiness.follow_up, self.last_due_milestone())
        else {
            return Ok(());
        };
        let (kind, expected) = (&self.kind.kind, self.expected_running());
        while !self.has_follow_up_timed_out.get() {
            let step = format!("wait for {kind} objects to be {name}");
            run::progress(&step, self.reached(name), expected);
            let timeout_ms = ms(deadline.saturating_sub(run::now_ns())).min(POLL_INTERVAL_MS);
            match crate::background_task::wait(&self.tracker, name, expected, timeout_ms) {
                Err(failure) if failure.code == "timeout" => {}
                result => return result,
            }
            // All later milestones are final.
            let is_pending = |object: &ObjectRecord| {
                let mut stamps = object.timestamps.iter().skip(index);
                stamps.all(|stamp| !stamp.is_reached())
            };
            let pending = self.tracker.all_records().filter(is_pending).count();
            if pending == 0 {
                break;
            }
            if run::now_ns() >= deadline {
                let message = format!(
                    "{pending} of {expected} {kind} objects were running, but not {name} at the timeout; check their readiness probes, or raise the timeout"
                );
                findings::warning(code::NOT_RUNNING, &message);
                self.has_follow_up_timed_out.set(true);
            }
        }
        Ok(())
    }

    /// Stops waiting for objects that never appeared. Call this after some creations have failed.
    pub fn exclude_missing(&mut self) -> Result<(), Failure> {
        match crate::background_task::wait(&self.tracker, "created", self.created, POLL_INTERVAL_MS)
        {
            Err(failure) if failure.code == "interrupted" => return Err(failure),
            _ => self.created = self.created.min(self.reached("created")),
        }
        Ok(())
    }

    /// Excludes the objects that did not start running in time from later waits.
    pub fn abandon_pending(&mut self) {
        let running = self.reached(&self.readiness.running);
        self.abandoned = self.created.saturating_sub(running);
    }

    fn expected_running(&self) -> u64 {
        self.created.saturating_sub(self.abandoned)
    }

    /// Records that objects were deleted, and stops waiting for those that never ran.
    pub fn record_deletions(&mut self, deleted: u64) -> Result<(), Failure> {
        self.deleted += deleted;
        if self.reached(&self.readiness.running) >= self.expected_running() {
            return Ok(());
        }
        match crate::background_task::wait(
            &self.tracker,
            "gone",
            self.deleted,
            DELETION_EVENT_TIMEOUT_MS,
        ) {
            Err(failure) if failure.code != "timeout" => return Err(failure),
            // Some objects were created and deleted while the watch was interrupted.
            _ => {}
        }
        let running = self.readiness.position(&self.readiness.running);
        let deletion = self.readiness.position("deleted");
        let mut never_ran = 0;
        self.for_each_object(|object| {
            let has_reached = |index: Option<usize>| {
                let timestamp = index.and_then(|index| object.timestamps.get(index));
                timestamp.is_some_and(Timestamp::is_reached)
            };
            never_ran += u64::from(has_reached(deletion) && !has_reached(running));
            Ok(())
        })?;
        let newly_excluded = never_ran.saturating_sub(self.never_ran);
        self.created = self.created.saturating_sub(newly_excluded);
        self.abandoned = self.abandoned.saturating_sub(newly_excluded);
        self.never_ran = never_ran;
        Ok(())
    }

    /// Reports the first ten objects that are not running, each with its last milestone.
    fn report_not_running(&self) {
        let milestones = &self.readiness.milestones;
        let Some(running) = self.readiness.position(&self.readiness.running) else {
            return;
        };
        let describe = |object: ObjectRecord| {
            let has_reached = |index: usize| {
                object
                    .timestamps
                    .get(index)
                    .is_some_and(Timestamp::is_reached)
            };
            let last = (0..milestones.len())
                .rev()
                .find(|&index| has_reached(index))
                .and_then(|index| milestones.get(index))
                .map_or("none", |milestone| milestone.name.as_str());
            (!has_reached(running)).then(|| format!("{} ({last})", object.name))
        };
        let descriptions: Vec<String> = self
            .tracker
            .all_records()
            .filter_map(describe)
            .take(MAX_LISTED_OBJECTS)
            .collect();
        if !descriptions.is_empty() {
            let mut message = format!(
                "objects not running (last milestone reached in parentheses): {}",
                descriptions.join(", ")
            );
            let awaited = milestones.get(running).into_iter();
            let checks = awaited.flat_map(|milestone| &milestone.checks);
            let checks = Vec::from_iter(checks.map(|check| format!("`{check}`")));
            if !checks.is_empty() {
                message.push_str("; the run waited for ");
                message.push_str(&checks.join(" and "));
            }
            if let Some(reason) = self.first_false_condition() {
                message.push_str("; ");
                message.push_str(&reason);
            }
            findings::warning(code::NOT_RUNNING, &message);
        }
    }

    /// Returns the message of the first false condition. Pods are checked first, because their conditions are more
    /// informative than their owners'. `Ready` comes last, because it only summarises the other conditions.
    fn first_false_condition(&self) -> Option<String> {
        let scope = Scope::namespace(&self.namespace).labels(&self.selector);
        [Kind::new("v1", "Pod"), Kind::from(&self.kind)]
            .iter()
            .flat_map(|kind| cluster::list(kind, &scope).unwrap_or_default())
            .find_map(|object| {
                let object: Value = serde_json::from_str(&object).ok()?;
                let conditions = object.pointer("/status/conditions")?.as_array()?;
                let (_, message) = conditions
                    .iter()
                    .filter(|condition| condition["status"] == "False")
                    .filter_map(|condition| {
                        Some((condition["type"] == "Ready", condition["message"].as_str()?))
                    })
                    .filter(|(_, message)| !message.is_empty())
                    .min_by_key(|(is_summary, _)| *is_summary)?;
                let name = object.pointer("/metadata/name")?.as_str()?;
                Some(format!("{name}: {message}"))
            })
    }

    /// Waits until all objects are deleted. Objects that remain at the deadline are added to `problems`; they do not
    /// cause an error.
    pub fn wait_deleted(
        &self,
        deadline: u64,
        max_wait_ns: u64,
        problems: &mut Problems,
    ) -> Result<(), Failure> {
        run::progress("wait for objects to be deleted", 0, self.created);
        let remaining_ms = ms(deadline.saturating_sub(run::now_ns()));
        match crate::background_task::wait(&self.tracker, "present", 0, remaining_ms) {
            Err(failure) if failure.code == "timeout" => {
                problems.add(
                    code::DELETION_TIMEOUT,
                    format!(
                        "timed out after {} s waiting for {} objects to be deleted ({} remaining)",
                        max_wait_ns / 1_000_000_000,
                        self.kind.kind,
                        self.tracker.counts().present
                    ),
                );
                Ok(())
            }
            result => result,
        }
    }

    /// Reports the number of watch events and reconnects. Milestones reached while the watch was disconnected have no
    /// exact timestamp.
    pub fn report_watch(&self) {
        let counts = self.tracker.counts();
        run::report_metric(
            metric::WATCH_EVENTS,
            counts.events as f64,
            "events",
            &self.labels,
        );
        run::report_metric(
            metric::WATCH_RECONNECTS,
            counts.reconnects as f64,
            "connections",
            &self.labels,
        );
    }

    /// Reports every object with its timestamps, and stops the watch.
    pub fn finish(&self) {
        self.tracker.report_objects();
        let goal = self
            .readiness
            .follow_up
            .as_ref()
            .unwrap_or(&self.readiness.running);
        self.tracker.report_results(&self.labels, goal);
        self.report_watch();
        self.tracker.stop();
    }
}

/// Starts the tracker. Returns it with its namespace, which is empty for cluster-scoped kinds.
fn start_tracker(options: &GroupOptions<'_>) -> Result<(Tracker, String), Failure> {
    let kind = Kind::from(options.kind);
    let resource = cluster::discover(&kind).map_err(|failure| match &*failure.code {
        "no-such-kind" => failure.hint(
            "next",
            "install the CRD for this kind; for KubeVirt kinds, install the KubeVirt operator or simulate it with --sim kubevirt=true",
        ),
        _ => failure,
    })?;
    let namespace = if resource.namespaced {
        options.namespace
    } else {
        ""
    };
    let scope = Scope::namespace(namespace).labels(options.selector);
    let tracker_options = TrackerOptions::new(options.name, kind.clone(), scope);
    let tracker_options = options.readiness.add_to_tracker(tracker_options);
    match Tracker::start(&tracker_options) {
        Ok(tracker) => Ok((tracker, namespace.to_owned())),
        // The host names only the verb of the first request.
        Err(failure) if failure.code == "denied" => {
            let mut name = match kind.api_version.split_once('/') {
                Some((group, _)) => format!("{}.{group}", resource.plural),
                None => resource.plural,
            };
            if !namespace.is_empty() {
                name = format!("{name}@{namespace}");
            }
            let next = format!(
                "--grant 'list,watch,create,delete,deletecollection:{name}' allows all requests for these objects"
            );
            Err(failure.hint("next", next))
        }
        Err(failure) => Err(failure),
    }
}

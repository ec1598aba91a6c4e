//! A group of objects of one kind that a benchmark creates together. One watch tracks them from creation to deletion.

use kperf_sdk::benchmark::prelude::*;

use crate::{Problems, label, manifest, ms, readiness::Readiness};

/// Interval between checks for failed objects while waiting for the others.
const LOOK_MS: u64 = 2_000;
/// Time allowed for the watch to deliver the events of completed deletions.
const NEWS_MS: u64 = 10_000;
/// Maximum number of objects listed in a message.
const MAX_NAMED: usize = 10;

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
    base: &'static str,
    /// Number of objects created, excluding those deleted before they ran. The benchmark increments this count.
    pub created: u64,
    deleted: u64,
    never_ran: u64,
    /// Number of created objects that are no longer waited for; see [`Group::abandon_pending`].
    given_up: u64,
}

impl Group {
    /// Starts tracking the group. Returns once the watch is established.
    pub fn start(options: &GroupOptions<'_>) -> Result<Self, Failure> {
        let (tracker, namespace) = follow(options)?;
        Ok(Self {
            kind: options.kind.clone(),
            readiness: options.readiness.clone(),
            selector: options.selector.to_owned(),
            namespace,
            tracker,
            labels: options.labels.to_vec(),
            base: if options.has_generated_names {
                "created"
            } else {
                "sent"
            },
            created: 0,
            deleted: 0,
            never_ran: 0,
            given_up: 0,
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
        let asked_ns = run::now_ns();
        if self.kind.to_string() == "v1 Namespace" {
            // The API server does not support deletecollection for namespaces.
            self.for_each_object(|object| cluster::delete_namespace(&object.name))?;
        } else {
            let within = Scope::namespace(&self.namespace).labels(&self.selector);
            cluster::delete_all(&Kind::from(&self.kind), &within)?;
        }
        Ok(asked_ns)
    }

    fn for_each_object(
        &self,
        mut each: impl FnMut(&Tracked) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        crate::tracked::objects(&self.tracker).try_for_each(|object| each(&object))
    }

    /// Returns the number of objects that have reached a milestone.
    pub fn reached(&self, milestone: &str) -> u64 {
        let counts = self.tracker.counts();
        let found = counts
            .milestones
            .iter()
            .find(|count| count.name == milestone);
        found.map_or(0, |count| count.reached)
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
        let wanted = self.wanted();
        loop {
            run::progress(
                &format!("wait for {kind} to run"),
                self.reached(&readiness.running),
                wanted,
            );
            let left_ms = ms(deadline.saturating_sub(run::now_ns()));
            match crate::meanwhile::wait(
                &self.tracker,
                &readiness.running,
                wanted,
                left_ms.min(LOOK_MS),
            ) {
                Ok(()) => return Ok(()),
                Err(failure) if failure.code != "timeout" => return Err(failure),
                Err(_) => {}
            }
            let running = self.reached(&readiness.running);
            let failed: u64 = readiness.failed.iter().map(|name| self.reached(name)).sum();
            let message = if failed > 0 && running + failed >= wanted {
                format!("{failed} of {} {kind} failed", wanted)
            } else if run::now_ns() >= deadline {
                format!(
                    "only {running} of {} {kind} ran within {} s",
                    wanted,
                    max_wait_ns / 1_000_000_000
                )
            } else {
                continue;
            };
            self.name_those_that_do_not_run();
            problems.add("creation-timeout", message);
            return Ok(());
        }
    }

    /// Stops waiting for objects that never appeared. Call this after some creations have failed.
    pub fn forget_missing(&mut self) -> Result<(), Failure> {
        match crate::meanwhile::wait(&self.tracker, "created", self.created, LOOK_MS) {
            Err(failure) if failure.code == "interrupted" => return Err(failure),
            _ => self.created = self.created.min(self.reached("created")),
        }
        Ok(())
    }

    /// Excludes the objects that did not start running in time from later waits.
    pub fn give_up(&mut self) {
        let running = self.reached(&self.readiness.running);
        self.given_up = self.created.saturating_sub(running);
    }

    fn wanted(&self) -> u64 {
        self.created.saturating_sub(self.given_up)
    }

    /// Records that objects were deleted, and stops waiting for those that never ran.
    pub fn forget(&mut self, deleted: u64) -> Result<(), Failure> {
        self.deleted += deleted;
        if self.reached(&self.readiness.running) >= self.wanted() {
            return Ok(());
        }
        match crate::meanwhile::wait(&self.tracker, "gone", self.deleted, NEWS_MS) {
            Err(failure) if failure.code != "timeout" => return Err(failure),
            // Some objects were created and deleted while the watch was interrupted.
            _ => {}
        }
        let milestones = &self.readiness.milestones;
        let running = &self.readiness.running;
        let running = milestones.iter().position(|one| one.name == *running);
        let gone = milestones.iter().position(|one| one.on_deletion);
        let mut never_ran = 0;
        self.for_each_object(|object| {
            let at = |index: Option<usize>| {
                let stamp = index.and_then(|index| object.stamps.get(index));
                stamp.is_some_and(|stamp| stamp.received_ns > 0)
            };
            never_ran += u64::from(at(gone) && !at(running));
            Ok(())
        })?;
        let more = never_ran.saturating_sub(self.never_ran);
        self.created = self.created.saturating_sub(more);
        self.given_up = self.given_up.saturating_sub(more);
        self.never_ran = never_ran;
        Ok(())
    }

    /// Reports the first ten objects that are not running, each with its last milestone.
    fn name_those_that_do_not_run(&self) {
        let milestones = &self.readiness.milestones;
        let Some(running) = milestones
            .iter()
            .position(|milestone| milestone.name == self.readiness.running)
        else {
            return;
        };
        let describe = |object: Tracked| {
            let at = |index: usize| object.stamps.get(index).is_some_and(|s| s.received_ns > 0);
            let last = (0..milestones.len()).rev().find(|&index| at(index));
            let last = last.and_then(|index| milestones.get(index));
            let last = last.map_or("none", |milestone| milestone.name.as_str());
            (!at(running)).then(|| format!("{} ({last})", object.name))
        };
        let named = crate::tracked::objects(&self.tracker).filter_map(describe);
        let named: Vec<String> = named.take(MAX_NAMED).collect();
        if !named.is_empty() {
            let mut message = format!(
                "objects not running (last milestone in parentheses): {}",
                named.join(", ")
            );
            if let Some(reason) = self.reason() {
                message.push_str("; ");
                message.push_str(&reason);
            }
            findings::warning("not-running", &message);
        }
    }

    /// Returns the message of the first false condition. Pods are checked first, because their conditions are more
    /// informative than their owners'.
    fn reason(&self) -> Option<String> {
        let within = Scope::namespace(&self.namespace).labels(&self.selector);
        [Kind::new("v1", "Pod"), Kind::from(&self.kind)]
            .iter()
            .flat_map(|kind| cluster::list(kind, &within).unwrap_or_default())
            .find_map(|object| {
                let object: Value = serde_json::from_str(&object).ok()?;
                let conditions = object.pointer("/status/conditions")?.as_array()?;
                let message = conditions
                    .iter()
                    .filter(|condition| condition["status"] == "False")
                    .find_map(|condition| condition["message"].as_str())
                    .filter(|message| !message.is_empty())?;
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
        let left_ms = ms(deadline.saturating_sub(run::now_ns()));
        match crate::meanwhile::wait(&self.tracker, "present", 0, left_ms) {
            Err(failure) if failure.code == "timeout" => {
                problems.add(
                    "deletion-timeout",
                    format!(
                        "{} {} not deleted after {} s",
                        self.tracker.counts().present,
                        self.kind.kind,
                        max_wait_ns / 1_000_000_000
                    ),
                );
                Ok(())
            }
            result => result,
        }
    }

    /// Reports the latency to every milestone except deletion.
    pub fn report_creation(&self) -> Result<(), Failure> {
        let milestones = &self.readiness.milestones;
        for milestone in milestones.iter().filter(|milestone| !milestone.on_deletion) {
            let name = &milestone.name;
            if self.base == name || self.reached(name) == 0 {
                continue;
            }
            self.tracker.report_latency(
                &format!("{}_to_{name}", self.base),
                &self.labels,
                self.base,
                name,
                clock::RECEIVED,
            )?;
            if name != "created" && milestone.api_time.is_some() {
                let mut labels = self.labels.clone();
                labels.push(label("clock", "api"));
                self.tracker.report_latency(
                    &format!("created_to_{name}"),
                    &labels,
                    "created",
                    name,
                    clock::API,
                )?;
            }
        }
        Ok(())
    }

    /// Reports the number of watch events and reconnects. Milestones reached while the watch was disconnected have no
    /// exact timestamp.
    pub fn report_watch(&self) {
        let counts = self.tracker.counts();
        run::report_metric("watch_events", counts.events as f64, "events", &self.labels);
        run::report_metric(
            "watch_reconnects",
            counts.reconnects as f64,
            "connections",
            &self.labels,
        );
    }

    /// Reports deletion latencies, measured from the request that deleted all objects.
    pub fn report_deletion(&self, asked_ns: u64) -> Result<(), Failure> {
        let milestones = &self.readiness.milestones;
        let Some(deleted) = milestones
            .iter()
            .position(|milestone| milestone.on_deletion)
        else {
            return Ok(());
        };
        let mut values = Vec::new();
        self.for_each_object(|object| {
            let stamp = object.stamps.get(deleted);
            // Objects deleted by churn were gone before this request.
            let after = stamp.filter(|stamp| stamp.exact && stamp.received_ns >= asked_ns);
            values.extend(after.map(|stamp| stamp.received_ns - asked_ns));
            Ok(())
        })?;
        run::report_distribution("deletion", &self.labels, &values);
        Ok(())
    }
    /// Reports every object with its timestamps, and stops the watch.
    pub fn finish(&self) {
        self.tracker.report_objects();
        self.report_watch();
        self.tracker.stop();
    }
}

/// Starts the tracker. Returns it with its namespace, which is empty for cluster-scoped kinds.
fn follow(options: &GroupOptions<'_>) -> Result<(Tracker, String), Failure> {
    let start = |namespace: &str| {
        let kind = Kind::from(options.kind);
        let within = Scope::namespace(namespace).labels(options.selector);
        let tracked = TrackerOptions::new(options.name, kind, within);
        Tracker::start(&options.readiness.of_tracker(tracked))
    };
    match start(options.namespace) {
        Ok(tracker) => Ok((tracker, options.namespace.to_owned())),
        Err(failure) if failure.code == "no-such-kind" => Err(failure.hint(
            "next",
            "install the CRD for this kind (for KubeVirt, its operator), or try --sim kubevirt=true",
        )),
        // Only the host knows which kinds are cluster-scoped: it rejects a namespaced watch for them.
        Err(refused) if refused.code == "invalid" => match start("") {
            Ok(tracker) => Ok((tracker, String::new())),
            Err(failure) if failure.code == "denied" => {
                let next = format!(
                    "{}; cluster-scoped objects need a grant for list, watch, create and deletecollection, plus delete for a steady state",
                    failure.message
                );
                Err(refused.hint("next", next))
            }
            Err(failure) if failure.code == "invalid" => Err(refused),
            Err(failure) => Err(failure),
        },
        Err(failure) if failure.code == "denied" => Err(with_all_verbs(failure)),
        Err(failure) => Err(failure),
    }
}

/// Extends the grant suggested in a denial to all verbs that a group needs. The host names only the verb of the first
/// request.
fn with_all_verbs(mut denied: Failure) -> Failure {
    let all = "--grant 'list,watch,create,delete,deletecollection:";
    denied.message = denied.message.replace("--grant 'list:", all);
    denied
}

//! Objects of one kind that a benchmark creates together. One watch follows them until they run and are deleted.

use kperf_sdk::benchmark::prelude::*;

use crate::{Problems, label, manifest, ms, readiness::Readiness};

/// Between two looks for failed objects, while the others are waited for.
const LOOK_MS: u64 = 2_000;
/// Time for the watch to tell of deletions that have ended.
const NEWS_MS: u64 = 10_000;
/// Objects named in a message.
const MAX_NAMED: usize = 10;

#[derive(Clone, Copy, Debug)]
pub struct GroupOptions<'a> {
    /// Name in progress messages and in the report: `Pod of density`.
    pub name: &'a str,
    pub kind: &'a manifest::Kind,
    pub readiness: &'a Readiness,
    /// Empty = all namespaces, and objects without one.
    pub namespace: &'a str,
    /// Label selector of these objects alone.
    pub selector: &'a str,
    /// Labels of all numbers in the report.
    pub labels: &'a [Label],
    /// True if the server generates the names. The time of each request is then unknown.
    pub has_generated_names: bool,
}

pub struct Group {
    kind: manifest::Kind,
    readiness: Readiness,
    selector: String,
    /// Empty for kinds without namespaces.
    namespace: String,
    tracker: Tracker,
    labels: Vec<Label>,
    /// Start of latencies: `sent`, or `created` if the server generates the names.
    base: &'static str,
    /// Objects that the benchmark created, without those that were deleted before they ran. The benchmark counts them.
    pub created: u64,
    deleted: u64,
    never_ran: u64,
    /// Created objects that are no longer waited for; see [`Group::give_up`].
    given_up: u64,
}

impl Group {
    /// Returns when the watch has begun.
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

    /// Empty for kinds without namespaces.
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    pub fn readiness(&self) -> &Readiness {
        &self.readiness
    }

    pub fn labels(&self) -> &[Label] {
        &self.labels
    }

    /// Begins to delete all objects; returns the time of that, in nanoseconds from the start of the run.
    pub fn delete_all(&self) -> Result<u64, Failure> {
        run::progress("delete objects", 0, self.created);
        let asked_ns = run::now_ns();
        if self.kind.to_string() == "v1 Namespace" {
            // The server cannot delete all namespaces of a selector with one request.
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

    /// Number of objects that reached a milestone.
    pub fn reached(&self, milestone: &str) -> u64 {
        let counts = self.tracker.counts();
        let found = counts
            .milestones
            .iter()
            .find(|count| count.name == milestone);
        found.map_or(0, |count| count.reached)
    }

    /// Waits until all objects run. Objects that fail, or are not ready at the deadline, are a problem and no error.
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
                    "{running} of {} {kind} ran within {} s",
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

    /// Some creations failed: objects that do not come are not waited for.
    pub fn forget_missing(&mut self) -> Result<(), Failure> {
        match crate::meanwhile::wait(&self.tracker, "created", self.created, LOOK_MS) {
            Err(failure) if failure.code == "interrupted" => return Err(failure),
            _ => self.created = self.created.min(self.reached("created")),
        }
        Ok(())
    }

    /// Objects that did not run in time are not waited for again.
    pub fn give_up(&mut self) {
        let running = self.reached(&self.readiness.running);
        self.given_up = self.created.saturating_sub(running);
    }

    fn wanted(&self) -> u64 {
        self.created.saturating_sub(self.given_up)
    }

    /// Some objects were deleted: those that never ran are no longer waited for.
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

    /// Reports the first ten objects that do not run, with their last milestones.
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
            let last = last.map_or("nothing", |milestone| milestone.name.as_str());
            (!at(running)).then(|| format!("{} ({last})", object.name))
        };
        let named = crate::tracked::objects(&self.tracker).filter_map(describe);
        let named: Vec<String> = named.take(MAX_NAMED).collect();
        if !named.is_empty() {
            let mut message = format!("not running, and how far they came: {}", named.join(", "));
            if let Some(reason) = self.reason() {
                message.push_str("; ");
                message.push_str(&reason);
            }
            findings::warning("not-running", &message);
        }
    }

    /// Message of the first condition that is false. Those of pods say more than those of their owners.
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

    /// Waits until all objects are gone. Objects that are left at the deadline are a problem and no error.
    pub fn wait_deleted(
        &self,
        deadline: u64,
        max_wait_ns: u64,
        problems: &mut Problems,
    ) -> Result<(), Failure> {
        run::progress("wait for objects to go", 0, self.created);
        let left_ms = ms(deadline.saturating_sub(run::now_ns()));
        match crate::meanwhile::wait(&self.tracker, "present", 0, left_ms) {
            Err(failure) if failure.code == "timeout" => {
                problems.add(
                    "deletion-timeout",
                    format!(
                        "{} {} are still there after {} s",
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

    /// Reports the times to all milestones but the deletion.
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

    /// Reports events and interruptions of the watch. Milestones during an interruption have no exact time.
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

    /// Reports the times from the request that deleted all objects.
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
            // Objects that churn deleted were gone before this request.
            let after = stamp.filter(|stamp| stamp.exact && stamp.received_ns >= asked_ns);
            values.extend(after.map(|stamp| stamp.received_ns - asked_ns));
            Ok(())
        })?;
        run::report_distribution("deletion", &self.labels, &values);
        Ok(())
    }
    /// Reports every object with its times, and ends the watch.
    pub fn finish(&self) {
        self.tracker.report_objects();
        self.report_watch();
        self.tracker.stop();
    }
}

/// Returns the tracker and its namespace, which is empty for kinds without namespaces.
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
            "install what defines the kind (for KubeVirt its operator), or try --sim kubevirt=true",
        )),
        // Only the host knows which kinds live in no namespace: it refuses to look for them in one.
        Err(refused) if refused.code == "invalid" => match start("") {
            Ok(tracker) => Ok((tracker, String::new())),
            Err(failure) if failure.code == "denied" => {
                let next = format!(
                    "{}; outside of namespaces list, watch, create and deletecollection need a grant, and delete for a steady state",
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

/// Names all grants that a group needs, where the host's refusal names only the one for the first request.
fn with_all_verbs(mut denied: Failure) -> Failure {
    let all = "--grant 'list,watch,create,delete,deletecollection:";
    denied.message = denied.message.replace("--grant 'list:", all);
    denied
}

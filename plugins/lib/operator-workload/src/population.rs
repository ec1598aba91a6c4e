//! The objects of one measurement. Sends their writes, and feeds the responses, the watch events and the timeouts to their state
//! machines. The host timestamps requests and events, so the interval of the polls affects no latency.
//!
//! A class is a group of objects with the same manifest. A write is the create, the update or the delete of an object, and
//! its goal is the state that the controller should then bring about: ready, reconciled or gone.
//! An object rests between two writes. Its deadline is the end of that rest, or else the timeout of its current write.

mod children;

use std::collections::{BTreeMap, BTreeSet};

use kperf_sdk::benchmark::{cluster::ActionEvent, prelude::*};
use workload::manifest;

use self::children::Children;
use crate::{
    OperatorWorkload,
    class::{Class, UPDATED_LABEL},
    class_results::ClassResults,
    file::MAX_OBJECTS,
    object::{Object, Outcome, Write},
    schedule::{Pace, Plan, UNPACED_IN_FLIGHT},
    template::identity,
    watch::{Listing, OWN, Observation, Watch},
    writer::Writer,
};

/// Distinguishes the objects of a measurement and a class from the setup and from other objects of the run.
const BATCH_LABEL: &str = "kperf-host-batch";
const GENERATION_RECHECK_NS: u64 = 100_000_000;
/// After a timeout, a watch has this long to deliver any event before its objects are listed.
const MAX_SILENCE_NS: u64 = 250_000_000;

/// A deadline that has always passed.
const AT_ONCE_NS: u64 = 0;
/// An aborted step stops waiting for a controller that has finished no write for this long.
const ABORT_STALL_TIMEOUT_NS: u64 = 10_000_000_000;

/// A write, and whether it is measured.
pub(crate) type WriterKey = (Write, bool);

pub(crate) struct Population<'a> {
    workload: &'a OperatorWorkload,
    plan: &'a Plan,
    /// The name of the search step, if this measurement is one.
    part: Option<&'a str>,
    /// The values of [`BATCH_LABEL`]. Like `watches` and `results`, it has one entry for each class.
    batches: Vec<String>,
    pub(crate) watches: Vec<Watch>,
    pub(crate) results: Vec<ClassResults<'a>>,
    /// The objects that have not ended, by their number in the order of arrival.
    pub(crate) objects: BTreeMap<u64, Object>,
    next_id: u64,
    ids_by_uid: BTreeMap<String, u64>,
    /// Pairs of a deadline and an object's ID, earliest first.
    deadlines: BTreeSet<(u64, u64)>,
    /// The deadlines that have passed, of objects that time out once their watches are known to have missed nothing.
    overdue: BTreeSet<(u64, u64)>,
    writers: BTreeMap<WriterKey, Writer>,
    /// The send time of each create without a response.
    creates_in_flight: BTreeMap<u64, u64>,
    /// Events that may have overtaken the response to their write, each with its class.
    deferred: Vec<(usize, Observation)>,
    children: Children,
    /// The objects that the server has created, including unmeasured objects.
    pub(crate) created: u64,
    /// True once a threshold has ended the step of a search.
    pub(crate) is_aborted: bool,
    /// True for the single objects that test whether the controller is idle. They wait for their whole timeout.
    pub(crate) is_probe: bool,
    /// When a create or an update last reached its goal, or else when the population started.
    last_progress_ns: u64,
}

impl<'a> Population<'a> {
    pub(crate) fn start(
        workload: &'a OperatorWorkload,
        plan: &'a Plan,
        part: Option<&'a str>,
    ) -> Result<Self, Failure> {
        let (mut batches, mut watches, mut results) = (Vec::new(), Vec::new(), Vec::new());
        for (index, class) in workload.classes.iter().enumerate() {
            let batch = match class.name.is_empty() {
                true => class.next_index.get().to_string(),
                false => format!("{}-{index}", class.next_index.get()),
            };
            let mut scope = workload.scope(class);
            scope
                .label_selector
                .push_str(&format!(",{BATCH_LABEL}={batch}"));
            watches.push(Watch::start(&class.sources, &class.kind, &scope)?);
            results.push(ClassResults::start(
                class,
                part,
                workload.ready_name,
                workload.last_write,
            )?);
            batches.push(batch);
        }
        Ok(Self {
            workload,
            plan,
            part,
            batches,
            watches,
            results,
            objects: BTreeMap::new(),
            next_id: 0,
            ids_by_uid: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            overdue: BTreeSet::new(),
            writers: BTreeMap::new(),
            creates_in_flight: BTreeMap::new(),
            deferred: Vec::new(),
            children: Children::default(),
            created: 0,
            is_aborted: false,
            is_probe: false,
            last_progress_ns: run::now_ns(),
        })
    }

    fn class(&self, index: usize) -> &'a Class {
        &self.workload.classes[index]
    }

    /// Starts the bulk operation if it is not running.
    pub(crate) fn writer(&mut self, key: WriterKey) -> Result<&mut Writer, Failure> {
        let options = self.bulk_options(key);
        let (_, is_measured) = key;
        Ok(match self.writers.entry(key) {
            std::collections::btree_map::Entry::Occupied(entry) => entry.into_mut(),
            std::collections::btree_map::Entry::Vacant(entry) => {
                entry.insert(Writer::start(&options, is_measured)?)
            }
        })
    }

    fn bulk_options(&self, (write, is_measured): WriterKey) -> BulkOptions {
        // The requests of a search step are those with its name.
        let name = match (self.part, write) {
            _ if !is_measured => format!("unmeasured {}", write.verb()),
            (None, _) => write.verb().to_owned(),
            (Some(part), Write::Create) => part.to_owned(),
            (Some(part), _) => format!("{part}: {}", write.verb()),
        };
        let plan = self.plan;
        let in_flight = plan.default_in_flight();
        match (write, &plan.pace, plan.uniform_rate()) {
            (Write::Create, Pace::Unlimited, _) => BulkOptions::unpaced(name, plan.clients()),
            (Write::Create, _, Some(rate)) => {
                BulkOptions::rate(name, rate).in_flight(plan.clients())
            }
            (Write::Create, ..) => BulkOptions::scheduled(name).in_flight(plan.clients()),
            _ if !self.workload.mode.paces_updates_and_deletes() => {
                BulkOptions::unpaced(name, in_flight.max(plan.clients()))
            }
            (_, Pace::Unlimited, _) => BulkOptions::unpaced(name, in_flight),
            _ if is_measured => BulkOptions::rate(name, plan.peak_rate()).in_flight(in_flight),
            _ => BulkOptions::unpaced(name, UNPACED_IN_FLIGHT),
        }
    }

    /// True if the bulk operation has nothing left to do.
    pub(crate) fn is_drained(&self, key: WriterKey) -> bool {
        self.writers.get(&key).is_none_or(Writer::is_drained)
    }

    /// Returns `None` if the bulk operation is not running.
    pub(crate) fn finish_writer(&mut self, key: WriterKey) -> Result<Option<BulkOutcome>, Failure> {
        self.writers.remove(&key).map(Writer::finish).transpose()
    }

    /// Queues the create of a new object. `at_ns` is relative to the first create of its bulk operation.
    pub(crate) fn arrive(
        &mut self,
        class_index: usize,
        at_ns: u64,
        unmeasured_from: Option<Write>,
    ) -> Result<(), Failure> {
        if self.objects.len() as u64 >= MAX_OBJECTS {
            let message = format!(
                "more than {MAX_OBJECTS} objects would exist at once; lower `rate`, `duration`, `lifetime` or `timeout`"
            );
            return Err(Failure::new("too-large", message));
        }
        let class = self.class(class_index);
        let index = class.next_index.replace(class.next_index.get() + 1);
        let mut manifest = class.manifest.render(index)?;
        manifest::add_labels(
            &mut manifest,
            [(BATCH_LABEL, self.batches[class_index].as_str())],
        );
        let object = Object::new(
            (class_index, class),
            index,
            identity(&manifest),
            unmeasured_from,
        );
        let (id, key) = (
            self.next_id,
            (Write::Create, object.is_measured(Write::Create)),
        );
        self.next_id += 1;
        self.results[class_index].on_arrival(&object);
        self.objects.insert(id, object);
        self.writer(key)?
            .push(id, Action::of(Operation::create(&manifest)).at_ns(at_ns))
    }

    /// Queues this write of all objects that rest before it.
    pub(crate) fn release(&mut self, (write, is_measured): WriterKey) -> Result<(), Failure> {
        let is_due = |object: &Object| {
            object.is_resting()
                && object.write() == write
                && object.is_measured(write) == is_measured
        };
        self.select(is_due)
            .into_iter()
            .try_for_each(|id| self.queue(id))
    }

    /// Starts the timeout of all objects of a batch that wait for the controller.
    pub(crate) fn start_timeouts(&mut self) {
        let deadline_ns = run::now_ns().saturating_add(self.workload.timeout_ns);
        for id in self.select(Object::is_waiting) {
            self.set_deadline(id, Some(deadline_ns));
        }
    }

    /// Ends the objects that a measurement leaves in the cluster.
    pub(crate) fn keep_objects(&mut self) {
        for (id, object) in std::mem::take(&mut self.objects) {
            let results = &mut self.results[object.class];
            results.latencies.on_milestones(id, &object, true);
            results.objects.on_end(id, &object, &mut results.latencies);
        }
    }

    /// Reports the objects that are still in progress at the end of the measurement.
    pub(crate) fn report_remaining_objects(&mut self) {
        for (id, object) in &self.objects {
            let results = &mut self.results[object.class];
            results
                .objects
                .on_cut_short(*id, object, &mut results.latencies);
        }
    }

    /// Records the milestones of the objects whose create has ended, because a measurement that ends early will see no others.
    pub(crate) fn settle_milestones(&mut self) {
        for (id, object) in &self.objects {
            if object.write() != Write::Create {
                self.results[object.class]
                    .latencies
                    .on_milestones(*id, object, true);
            }
        }
    }

    /// In a search, returns how many measured objects were not ready within `limit_ns`, including those that still wait.
    pub(crate) fn count_slow_creates(&self, limit_ns: u64) -> u64 {
        let now_ns = run::now_ns();
        let waiting = self.objects.values().filter(|object| {
            object.write() == Write::Create
                && object.is_measured(Write::Create)
                && object.is_pending()
                && now_ns.saturating_sub(object.sent_ns) > limit_ns
        });
        let ready = (self.results.iter()).map(|results| results.count_ready_after(limit_ns));
        (waiting.count() + ready.sum::<usize>()) as u64
    }

    fn select(&self, is_selected: impl Fn(&Object) -> bool) -> Vec<u64> {
        let selected = self
            .objects
            .iter()
            .filter(|(_, object)| is_selected(object));
        selected.map(|(id, _)| *id).collect()
    }

    /// Applies all that has happened since the previous call, and sends the writes that are due.
    pub(crate) fn poll(&mut self) -> Result<(), Failure> {
        // The lists come first, so that an event that was in flight takes precedence.
        let listings = self.list_silent_watches()?;
        // A timeout must not precede an event that arrived in time. The events are read before the requests, so that the
        // request of each event is known.
        let now_ns = run::now_ns();
        let mut observations = std::mem::take(&mut self.deferred);
        for (class, watch) in self.watches.iter_mut().enumerate() {
            observations.extend(
                watch
                    .poll()?
                    .into_iter()
                    .map(|observation| (class, observation)),
            );
        }
        for key in Vec::from_iter(self.writers.keys().copied()) {
            self.poll_writer(key)?;
        }
        let oldest_create_ns = self.creates_in_flight.values().min().copied();
        self.on_observations(observations, oldest_create_ns);
        self.expire_deadlines(now_ns)?;
        for (class, listing) in listings {
            self.on_listing(class, listing);
            // The list may have shown a generated name, for which the events of children have waited.
            let deferred = std::mem::take(&mut self.deferred);
            self.on_observations(deferred, oldest_create_ns);
        }
        let timed_out = self
            .overdue_objects()
            .filter(|(_, deadline_ns, object)| self.watches[object.class].is_synced(*deadline_ns));
        for id in Vec::from_iter(timed_out.map(|(id, ..)| id)) {
            self.explain_missing_children(id);
            self.finish_write(id, &Outcome::TimedOut);
        }
        if self.is_aborted {
            self.abandon();
        }
        // The timeouts above have set new deadlines, so that the deletes of those objects are queued in this poll.
        self.expire_deadlines(now_ns)?;
        self.push_due()
    }

    fn expire_deadlines(&mut self, now_ns: u64) -> Result<(), Failure> {
        while let Some(&(deadline_ns, id)) = self
            .deadlines
            .first()
            .filter(|(deadline_ns, _)| *deadline_ns <= now_ns)
        {
            self.deadlines.pop_first();
            if self.objects.get(&id).is_some_and(Object::is_resting) {
                self.set_deadline(id, None);
                self.queue(id)?;
            } else {
                self.overdue.insert((deadline_ns, id));
            }
        }
        Ok(())
    }

    /// Returns the number, the deadline and the state of each overdue object, earliest deadline first.
    fn overdue_objects(&self) -> impl Iterator<Item = (u64, u64, &Object)> {
        self.overdue
            .iter()
            .filter_map(|&(deadline_ns, id)| Some((id, deadline_ns, self.objects.get(&id)?)))
    }

    /// Lists the sources whose silence delays a timeout. Returns each list with its class.
    fn list_silent_watches(&mut self) -> Result<Vec<(usize, Listing)>, Failure> {
        let mut listings = Vec::new();
        for class in 0..self.watches.len() {
            let oldest_ns = self
                .overdue_objects()
                .find(|(.., object)| object.class == class)
                .map(|(_, deadline_ns, _)| deadline_ns)
                .filter(|deadline_ns| deadline_ns + MAX_SILENCE_NS <= run::now_ns());
            if let Some(oldest_ns) = oldest_ns {
                let lists = self.watches[class].list_silent(oldest_ns)?;
                listings.extend(lists.into_iter().map(|listing| (class, listing)));
            }
        }
        Ok(listings)
    }

    /// Applies a list to the objects whose deadline passed while the watch was silent.
    fn on_listing(&mut self, class: usize, listing: Listing) {
        let mut states: BTreeMap<String, Vec<Observation>> = self
            .overdue_objects()
            .filter(|(_, deadline_ns, object)| {
                object.class == class && listing.silence_ns.contains(deadline_ns)
            })
            .map(|(.., object)| (object.uid.clone(), Vec::new()))
            .collect();
        for observation in listing.observations {
            if let Some(observations) = states.get_mut(&observation.owner_uid) {
                observations.push(observation);
            }
        }
        for (uid, mut observations) in states {
            let mut missing = self.watched_uids(&uid, listing.source);
            for listed in &observations {
                missing.remove(&listed.event.uid);
            }
            let deletion = |missing: &String| {
                Observation::deletion(listing.source, missing, &uid, run::now_ns())
            };
            observations.extend(missing.iter().map(deletion));
            for observation in observations {
                self.on_observation(class, observation, None);
            }
        }
    }

    /// Returns the UIDs in a source whose deletion matters to the measured object with this UID.
    fn watched_uids(&self, uid: &str, source: usize) -> BTreeSet<String> {
        if source == OWN {
            return BTreeSet::from([uid.to_owned()]);
        }
        let object = self.ids_by_uid.get(uid).and_then(|id| self.objects.get(id));
        let children = object.into_iter().flat_map(|object| object.children.keys());
        let of_source = children.filter(|(other, _)| *other == source);
        of_source.map(|(_, uid)| uid.clone()).collect()
    }

    fn poll_writer(&mut self, key: WriterKey) -> Result<(), Failure> {
        let writer = self.writer(key)?;
        match writer.poll() {
            Ok(events) => events
                .into_iter()
                .for_each(|(id, event)| self.on_action(id, event)),
            Err(failure) if failure.code == "aborted" => {
                for id in writer.take_unsent() {
                    self.finish_write(id, &Outcome::Abandoned);
                }
                self.is_aborted = true;
            }
            Err(failure) => return Err(failure),
        }
        Ok(())
    }

    fn on_action(&mut self, id: u64, event: ActionEvent) {
        // Something else may have deleted the object while its write was queued.
        let Some(object) = self.objects.get_mut(&id) else {
            return;
        };
        let Some(response) = event.outcome else {
            object.on_sent(event.sent_ns);
            self.results[object.class].on_sent(id, object);
            self.creates_in_flight
                .extend((object.write() == Write::Create).then_some((id, event.sent_ns)));
            return;
        };
        let class = &self.workload.classes[object.class];
        let outcome = object.on_response(
            class,
            event.sent_ns,
            response.map_err(|failure| failure.message),
        );
        if self.creates_in_flight.remove(&id).is_some() && outcome.is_none() {
            self.created += 1;
            self.ids_by_uid.insert(object.uid.clone(), id);
        }
        match outcome {
            Some(outcome) => self.finish_write(id, &outcome),
            None if self.workload.mode.has_timeout_per_object() => {
                let deadline_ns = event.sent_ns.saturating_add(self.workload.timeout_ns);
                object.has_late_response = run::now_ns() > deadline_ns;
                self.set_deadline(id, Some(deadline_ns));
            }
            None => {}
        }
    }

    fn on_observations(
        &mut self,
        observations: Vec<(usize, Observation)>,
        oldest_create_ns: Option<u64>,
    ) {
        // The names come first, so that the events of a child keep their order.
        for (_, observation) in &observations {
            let id = self.ids_by_uid.get(&observation.owner_uid);
            if let Some(object) = id.and_then(|id| self.objects.get_mut(id)) {
                object.learn_name(observation);
            }
        }
        for (class, observation) in observations {
            self.on_observation(class, observation, oldest_create_ns);
        }
    }

    /// `oldest_create_ns` is the send time of the oldest create whose UID is still unknown.
    fn on_observation(
        &mut self,
        class: usize,
        observation: Observation,
        oldest_create_ns: Option<u64>,
    ) {
        let id = self.ids_by_uid.get(&observation.owner_uid).copied();
        let is_of_class = |object: &Object| object.class == class;
        if id
            .and_then(|id| self.objects.get(&id))
            .is_some_and(is_of_class)
        {
            self.children.found.insert((class, observation.source));
        }
        self.children
            .on_event(class, &self.workload.classes[class], &observation);
        match id.and_then(|id| Some((id, self.objects.get_mut(&id)?))) {
            // Classes may watch the same children.
            Some((_, object)) if object.class != class => {}
            Some((_, object)) if object.must_defer(&observation) => {
                self.deferred.push((class, observation))
            }
            Some((id, object)) => match object.on_event(&self.workload.classes[class], observation)
            {
                Some(outcome) => self.finish_write(id, &outcome),
                None => self.results[class]
                    .latencies
                    .on_milestones(id, object, false),
            },
            None if oldest_create_ns
                .is_some_and(|sent_ns| sent_ns <= observation.event.received_ns) =>
            {
                self.deferred.push((class, observation))
            }
            // For example an object to which the controller has copied the labels.
            None => {}
        }
    }

    /// Ends the current write of an object, and lets the object rest before its next write.
    fn finish_write(&mut self, id: u64, outcome: &Outcome) {
        let Some(object) = self.objects.get_mut(&id) else {
            return;
        };
        if object.write() != Write::Delete && matches!(outcome, Outcome::Reached(_)) {
            self.last_progress_ns = run::now_ns();
        }
        let class = &self.workload.classes[object.class];
        // The user wants to inspect the objects that failed or did not finish, but a search needs an idle controller for its next step.
        let is_kept =
            self.workload.keeps_objects && self.part.is_none() && outcome.counted_by().is_some();
        let next = object.next_write(class, outcome).filter(|_| !is_kept);
        self.results[object.class].on_outcome(id, object, outcome, next);
        let Some(next) = next else {
            // An object whose delete has timed out has had its time.
            if self.part.is_some() && !class.gone.is_empty() && *outcome != Outcome::TimedOut {
                self.children.on_end(object);
            }
            self.ids_by_uid.remove(&object.uid);
            self.set_deadline(id, None);
            self.objects.remove(&id);
            return;
        };
        object.rest_before(next);
        if let Some(outcome) = object.premature_deletion(class) {
            return self.finish_write(id, &outcome);
        }
        // An object that has failed or timed out goes at once, so that it releases its quota.
        let deadline_ns = class.lifetime_ns.map(|lifetime_ns| match (next, outcome) {
            (Write::Delete, Outcome::Reached(end)) if !self.is_aborted => {
                end.at_ns.saturating_add(lifetime_ns)
            }
            _ => AT_ONCE_NS,
        });
        self.set_deadline(id, deadline_ns);
    }

    fn set_deadline(&mut self, id: u64, deadline_ns: Option<u64>) {
        let Some(object) = self.objects.get_mut(&id) else {
            return;
        };
        if let Some(previous_ns) = std::mem::replace(&mut object.deadline_ns, deadline_ns) {
            self.deadlines.remove(&(previous_ns, id));
            self.overdue.remove(&(previous_ns, id));
        }
        self.deadlines
            .extend(deadline_ns.map(|deadline_ns| (deadline_ns, id)));
    }

    /// Skips the remaining updates and lifetimes after an abort. The writes that were sent wait as long as the controller makes
    /// progress: their end shows its throughput, and the next step needs an idle controller.
    fn abandon(&mut self) {
        let is_stalled = !self.is_probe
            && run::now_ns().saturating_sub(self.last_progress_ns) > ABORT_STALL_TIMEOUT_NS;
        let is_abandoned = |object: &Object| match object.write() {
            Write::Delete => false,
            Write::Update if object.is_resting() => true,
            Write::Create | Write::Update => is_stalled && object.is_waiting() && object.has_name(),
        };
        for id in self.select(is_abandoned) {
            self.finish_write(id, &Outcome::Abandoned);
        }
        for id in self.select(|object| object.is_resting() && object.deadline_ns > Some(AT_ONCE_NS))
        {
            self.set_deadline(id, Some(AT_ONCE_NS));
        }
    }

    /// Queues the object's next write. If the end of an update could not be detected, it is postponed or skipped instead.
    fn queue(&mut self, id: u64) -> Result<(), Failure> {
        let Some(object) = self.objects.get_mut(&id) else {
            return Ok(());
        };
        let update = self.workload.classes[object.class].update.as_ref();
        if object.write() == Write::Update && update.is_some_and(|update| !update.is_measurable()) {
            let now_ns = run::now_ns();
            if self.workload.mode.waits_for_generation()
                && now_ns < object.created_ns.saturating_add(self.workload.timeout_ns)
            {
                self.set_deadline(id, Some(now_ns + GENERATION_RECHECK_NS));
            } else {
                self.finish_write(id, &Outcome::NoGeneration);
            }
            return Ok(());
        }
        object.on_due();
        let key = (object.write(), object.is_measured(object.write()));
        self.writer(key)?.due.push_back(id);
        Ok(())
    }

    fn push_due(&mut self) -> Result<(), Failure> {
        for writer in self.writers.values_mut() {
            while writer.has_capacity()
                && let Some(id) = writer.due.pop_front()
            {
                let Some(object) = self.objects.get(&id) else {
                    continue;
                };
                let class = &self.workload.classes[object.class];
                let (kind, namespace, name) = (class.kind.clone(), &object.namespace, &object.name);
                let operation = match &class.update {
                    Some(update) if object.write() == Write::Update => {
                        let mut patch = update.patch.render(object.index)?;
                        manifest::add_labels(&mut patch, [(UPDATED_LABEL, "true")]);
                        Operation::merge_patch(kind, namespace, name, &patch)
                    }
                    _ => Operation::delete(kind, namespace, name),
                };
                writer.push(id, Action::of(operation))?;
            }
        }
        Ok(())
    }
}

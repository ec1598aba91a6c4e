//! The cleanup loop: deletes and lists objects repeatedly, until none are left or the deadline passes.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;

use super::{
    CleanupProgress, CleanupReport, RunObjects,
    batch::{Batch, is_operator_kind},
    deletion_order::{DeletionOrder, Step},
    inventory::{Inventory, KindState},
    label_search::{BACKOFF, is_transient, map_concurrently},
    listing::Cleaner,
    stage::Stage,
    targets::CleanupTarget,
    terminating_namespace::INSPECTION_PERIOD,
};
use crate::{
    access::{
        load_objects::Containers,
        run_id::RunId,
        run_start::{RunStart, StartEvidence},
    },
    api::{Cluster, Code},
};

/// How long the kinds that cannot be listed may delay the deletion of the other kinds.
const MAX_LISTING_DELAY: Duration = Duration::from_secs(5);
/// How often a kind is listed while its deletion is in flight.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum number of leftover namespaces whose conditions and contents are reported.
const MAX_INSPECTED_NAMESPACES: usize = 10;
const FINALIZERS_PENDING: &str = "retained the remaining objects, because pending finalizers may need them; wait for \
                                  the finalizers or remove them, then repeat the cleanup";
const LIST_OR_DELETION_FAILED: &str = "retained the remaining objects, because the finalizers of objects that could not be \
                               listed or deleted may need them; resolve the error, then repeat the cleanup";

/// What a pass does after it has listed a kind.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    ListOnly,
    DeleteAll,
}

pub(super) struct Sweep<P> {
    cleaner: Cleaner,
    inventory: Inventory,
    on_progress: P,
    /// `None` until a namespace is terminating.
    next_inspection: Option<Instant>,
}

impl<P: FnMut(&CleanupProgress)> Sweep<P> {
    pub(super) fn new(
        cluster: &Cluster,
        run: &RunId,
        recorded: Option<RunObjects>,
        deadline: Instant,
        on_progress: P,
    ) -> Self {
        let cleaner = Cleaner {
            cluster: cluster.clone(),
            run: run.clone(),
            recorded: recorded.map(Arc::new),
            start: RunStart::default(),
            containers: Arc::default(),
            dependent_namespaces: Arc::default(),
            run_uids: Arc::default(),
            finalizer_owner_uids: Arc::default(),
            deadline,
        };
        Self {
            cleaner,
            inventory: Inventory::default(),
            on_progress,
            next_inspection: None,
        }
    }

    pub(super) async fn run(mut self, targets: Vec<CleanupTarget>) -> CleanupReport {
        self.list_all_kinds(targets).await;
        self.establish_ownership();
        let load_object_count = self.count_load_objects();
        self.add_objects_with_finalizers().await;
        let blocked_note = self.delete_in_order().await.err();
        if blocked_note.is_none() {
            self.delete_remaining().await;
            self.final_pass().await;
        }
        self.inspect_namespaces(MAX_INSPECTED_NAMESPACES).await;
        let mut report = self.inventory.into_report(self.cleaner.recorded.as_deref());
        report.load_object_count = load_object_count;
        report.notes.extend(blocked_note.map(str::to_owned));
        report
    }

    /// Returns the deadline of a step that must leave time for the later steps.
    fn share_of_time(&self, share: f64) -> Instant {
        let now = Instant::now();
        now + self
            .cleaner
            .deadline
            .saturating_duration_since(now)
            .mul_f64(share)
    }

    fn cleaner_until(&self, deadline: Instant) -> Cleaner {
        Cleaner {
            deadline,
            ..self.cleaner.clone()
        }
    }

    /// Waits for an unreachable server until the deadline, but only briefly for single kinds, which later steps retry.
    async fn list_all_kinds(&mut self, mut targets: Vec<CleanupTarget>) {
        let count = targets.len();
        let (mut retry_deadline, delay) = (self.cleaner.deadline, BACKOFF.delay_after(1));
        let partial_outage_deadline = self.share_of_time(0.8);
        loop {
            let deadline = self.share_of_time(0.5);
            targets = self.pass(Pass::ListOnly, targets, deadline).await;
            // If such kinds are listed only later, an operator and its objects are deleted together.
            let may_hide_operator = targets.len() > 1
                && targets
                    .iter()
                    .any(|target| is_operator_kind(&target.resource));
            if targets.len() < count {
                retry_deadline = retry_deadline.min(match may_hide_operator {
                    true => partial_outage_deadline,
                    false => deadline.min(Instant::now() + MAX_LISTING_DELAY),
                });
            }
            if targets.is_empty() || Instant::now() + delay >= retry_deadline {
                return;
            }
            tokio::time::sleep(delay).await;
        }
    }

    /// Excludes the objects that existed before the run. This must precede every deletion.
    fn establish_ownership(&mut self) {
        let mut evidence = StartEvidence::default();
        for state in self.inventory.kinds.values() {
            evidence.merge(state.listing.evidence);
        }
        self.cleaner.start = evidence.run_start(&self.cleaner.run);
        for state in self.inventory.kinds.values_mut() {
            state.listing.disown_older_than(self.cleaner.start);
        }
        let mut containers = Containers::default();
        for (resource, object) in self.inventory.objects() {
            containers.add(resource, &object.name);
        }
        self.cleaner.containers = Arc::new(containers);
    }

    fn count_load_objects(&self) -> u64 {
        let Some(recorded) = &self.cleaner.recorded else {
            return 0;
        };
        self.inventory
            .objects()
            .filter(|(_, object)| object.creation_ns.is_none())
            .filter(|(resource, object)| recorded.loads().covers(resource, &object.namespace))
            .count() as u64
    }

    /// The search lists every kind, so it is skipped if neither a load nor an operator can have created an object.
    async fn add_objects_with_finalizers(&mut self) {
        let batches = Batch::group(&self.inventory, &|_, _| true);
        // Dependents outside the run's namespaces and CRDs matter only if their finalizers may need the operator.
        let has_operator = batches.iter().any(Batch::may_be_operator_part);
        if has_operator {
            self.cleaner.extend_search_scope(&self.inventory);
        }
        let Cleaner {
            recorded,
            containers,
            dependent_namespaces,
            ..
        } = &self.cleaner;
        let may_have_contents = recorded
            .as_ref()
            .is_none_or(|recorded| recorded.loads().may_create)
            || !containers.definitions.is_empty()
            || self
                .inventory
                .objects()
                .any(|(_, object)| object.has_finalizer);
        if dependent_namespaces.is_empty() && (containers.is_empty() || !may_have_contents) {
            return;
        }
        let deadline = self.share_of_time(0.25);
        let result = self.cleaner.search_contents(has_operator, deadline).await;
        self.inventory.unsearched_containers = result.unsearched;
        for (resource, namespaces) in result.kinds {
            let state = self.inventory.add(CleanupTarget::new(Arc::new(resource)));
            state.add_search_result(namespaces);
        }
        let targets = self
            .inventory
            .targets(|state| !state.target.contained_in.is_empty());
        self.repeat(Pass::ListOnly, targets, self.share_of_time(0.25))
            .await;
    }

    /// Fails with a note for the report if objects had to be retained for finalizers.
    async fn delete_in_order(&mut self) -> Result<(), &'static str> {
        let containers = Arc::clone(&self.cleaner.containers);
        let mut order = DeletionOrder::new(containers, self.share_of_time(0.5));
        let mut backoff = BACKOFF;
        loop {
            let delay = backoff.next_delay();
            match order.next_step(&self.inventory, Instant::now()) {
                Step::Done => return Ok(()),
                Step::Blocked => return Err(LIST_OR_DELETION_FAILED),
                Step::Delete(batch) => {
                    self.delete_batch(&batch).await;
                    backoff.reset();
                }
                Step::Relist => {
                    let targets = self.inventory.targets(|_| true);
                    self.repeat(Pass::ListOnly, targets, self.share_of_time(0.25))
                        .await;
                    self.add_objects_with_finalizers().await;
                }
                Step::Refresh => {
                    let targets = self.inventory.targets(|state| {
                        !state.listing.owned.is_empty() || !state.listing.dependents.is_empty()
                    });
                    self.pass(Pass::ListOnly, targets, self.share_of_time(0.25))
                        .await;
                }
                Step::Wait { has_error, .. }
                    if Instant::now() + 2 * delay >= self.cleaner.deadline =>
                {
                    return Err(if has_error {
                        LIST_OR_DELETION_FAILED
                    } else {
                        FINALIZERS_PENDING
                    });
                }
                Step::Wait { retries, .. } => {
                    tokio::time::sleep(delay).await;
                    for batch in &retries {
                        self.delete_batch_once(batch).await;
                    }
                    let targets = self.inventory.changing_kinds();
                    self.pass(Pass::ListOnly, targets, self.cleaner.deadline)
                        .await;
                }
            }
        }
    }

    /// Retries only briefly, because the cause of an error may be an object that is deleted later, such as a webhook
    /// configuration. A later step repeats a deletion that fails here.
    async fn delete_batch(&mut self, batch: &Batch) {
        let mut backoff = BACKOFF;
        let mut retry_deadline = None;
        while self.delete_batch_once(batch).await {
            if Instant::now() >= *retry_deadline.get_or_insert(self.share_of_time(0.1)) {
                return;
            }
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }

    /// Requests the deletion, and lists the kind again. Returns whether the deletion failed with a transient error.
    async fn delete_batch_once(&mut self, batch: &Batch) -> bool {
        let Some(state) = self.inventory.kinds.get(&batch.resource.to_string()) else {
            return false;
        };
        let (target, listing) = (state.target.clone(), state.listing.clone());
        let cleaner = self.cleaner_until(self.share_of_time(0.5));
        let deletion = cleaner.delete(&target.resource, &listing, |object| {
            batch.uids.contains(&object.uid)
        });
        // The deletion of many objects takes minutes, even as a single request.
        let poll = async {
            loop {
                tokio::time::sleep(PROGRESS_INTERVAL).await;
                self.pass(Pass::ListOnly, vec![target.clone()], cleaner.deadline)
                    .await;
            }
        };
        let result = tokio::select! {
            result = deletion => result,
            never = poll => never,
        };
        let may_succeed_later = result.as_ref().is_err_and(is_transient);
        self.inventory.add(target.clone()).set_batch_result(result);
        self.repeat(Pass::ListOnly, vec![target], self.share_of_time(0.5))
            .await;
        may_succeed_later
    }

    /// Waits until the objects are gone, and deletes dependent objects, CRDs and namespaces.
    async fn delete_remaining(&mut self) {
        for stage in [Stage::Objects, Stage::Definitions] {
            let is_due = |state: &KindState| {
                !state.is_clean()
                    && state.target.contained_in.is_empty()
                    && Stage::of(&state.target.resource) == stage
            };
            self.repeat(
                Pass::DeleteAll,
                self.inventory.targets(is_due),
                self.share_of_time(0.5),
            )
            .await;
        }
        // Deleting a namespace also deletes the objects that the earlier stages could not.
        let targets = self
            .inventory
            .targets(|state| !state.listing.owned.is_empty() || state.has_transient_error());
        self.repeat(Pass::DeleteAll, targets, self.share_of_time(0.9))
            .await;
    }

    /// Rechecks the kinds that are unfinished or could not be listed, because their objects may have been deleted with
    /// their namespace. Also rechecks the recorded kinds, for objects that the server was still creating.
    async fn final_pass(&mut self) {
        let recorded = self.cleaner.recorded.clone();
        let without_namespaces = recorded.filter(|_| self.inventory.are_namespaces_gone());
        let targets = self.inventory.targets(|state| {
            // Nothing can be created in a deleted namespace.
            let is_final = state.target.is_speculative
                || without_namespaces
                    .as_ref()
                    .is_some_and(|recorded| state.target.is_only_in_run_namespaces(recorded));
            !(state.is_clean() && is_final)
        });
        let recorded = self.cleaner.recorded.as_deref();
        let may_be_creating = recorded.is_none_or(RunObjects::has_pending_creations);
        let verified = self.inventory.targets(|state| {
            !may_be_creating && state.is_clean() && state.target.labelled_in.is_empty()
        });
        if Instant::now() < self.cleaner.deadline {
            self.repeat(Pass::DeleteAll, targets, self.cleaner.deadline)
                .await;
        }
        // The run's own RoleBinding may have granted the permission to list these kinds.
        for target in verified {
            let KindState { listing, error, .. } = self.inventory.add(target);
            error.take_if(|error| error.code == Code::Forbidden && listing.owned.is_empty());
        }
    }

    /// Repeats a pass until no target needs another, or the deadline is near.
    async fn repeat(&mut self, pass: Pass, mut targets: Vec<CleanupTarget>, deadline: Instant) {
        let mut backoff = BACKOFF;
        loop {
            targets = self.pass(pass, targets, deadline).await;
            let delay = backoff.next_delay();
            if targets.is_empty() || Instant::now() + delay >= deadline {
                return;
            }
            tokio::time::sleep(delay).await;
        }
    }

    /// Returns the targets that need another pass.
    async fn pass(
        &mut self,
        pass: Pass,
        targets: Vec<CleanupTarget>,
        deadline: Instant,
    ) -> Vec<CleanupTarget> {
        let cleaner = self.cleaner_until(deadline);
        let results = map_concurrently(targets, |target| {
            let cleaner = cleaner.clone();
            async move {
                let listed = cleaner.list(&target).await;
                let error = match &listed {
                    Ok(_) if pass == Pass::ListOnly => None,
                    Ok(listing) => cleaner
                        .delete(&target.resource, listing, |_| true)
                        .await
                        .err(),
                    Err(failure) => Some(failure.clone()),
                };
                (target, listed, error)
            }
        });
        let mut unfinished = Vec::new();
        for (target, listed, error) in results.await {
            let state = self.inventory.add(target.clone());
            state.error = error;
            if pass == Pass::DeleteAll {
                state.batch_error = None;
            }
            let mut denial = None;
            if let Ok(listing) = listed {
                denial.clone_from(&listing.denial);
                state.update(listing);
            }
            let is_deleting = pass == Pass::DeleteAll && state.error.is_none() && !state.is_clean();
            state.error = state.error.take().or(denial);
            if is_deleting || state.has_transient_error() {
                unfinished.push(target);
            }
        }
        self.inventory.forget_objects_in_deleted_containers();
        self.report_progress().await;
        unfinished
    }

    async fn report_progress(&mut self) {
        if !self.inventory.terminating_namespaces().is_empty() {
            let now = Instant::now();
            let due = *self.next_inspection.get_or_insert(now + INSPECTION_PERIOD);
            if now >= due && now + INSPECTION_PERIOD < self.cleaner.deadline {
                self.inspect_namespaces(1).await;
                self.next_inspection = Some(Instant::now() + INSPECTION_PERIOD);
            }
        }
        (self.on_progress)(&self.inventory.progress());
    }

    /// Records why the first `count` terminating namespaces still exist. May end after the cleanup's deadline.
    async fn inspect_namespaces(&mut self, count: usize) {
        let cleaner = self.cleaner_until(Instant::now() + INSPECTION_PERIOD);
        for (resource, namespace) in self
            .inventory
            .terminating_namespaces()
            .into_iter()
            .take(count)
        {
            if let Some(reason) = cleaner.inspect_namespace(resource, &namespace.name).await {
                namespace.inspected_reason = Some(reason);
            }
        }
    }
}

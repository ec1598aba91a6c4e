//! The cleanup loop: deletes and lists objects, until none are left or the deadline passes.
//!
//! The *inventory* has the listed objects by kind, and a *gap* is a list request that failed. A *container* is a CRD or a
//! namespace of the run. A *support object* is one that a controller may consist of, so it is deleted late.

use std::{collections::HashSet, sync::Arc, time::Duration};

use tokio::time::Instant;

use super::{
    CleanupProgress, CleanupReport, RunObjects,
    controller_manager::ControllerManager,
    gap::Gap,
    inventory::{Inventory, Kind},
    label_search::{BACKOFF, discover, map_concurrently, retry_until},
    listed_object::Status,
    listing::Cleaner,
    order::{Order, STALL_TIMEOUT, Step},
    report,
    targets::{self, Target},
    terminating_namespaces::{Abandonment, TerminatingNamespaces},
    wave::{Wave, is_api_service},
};
use crate::{
    access::{
        run_id::RunId,
        run_start::{RunStart, StartEvidence},
    },
    api::{ApiFailure, Cluster, Code, api_group_of},
    session::run_objects::Origin,
};

/// How often a kind is listed while its deletion is in flight.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum number of leftover namespaces whose contents are reported.
const MAX_INSPECTED_NAMESPACES: usize = 10;
const INSPECTION_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct Sweep<P> {
    cleaner: Cleaner,
    inventory: Inventory,
    namespaces: TerminatingNamespaces,
    controller_manager: ControllerManager,
    report: CleanupReport,
    on_progress: P,
}

impl<P: FnMut(&CleanupProgress)> Sweep<P> {
    pub(super) fn new(
        cluster: &Cluster,
        run: &RunId,
        objects: RunObjects,
        deadline: Instant,
        on_progress: P,
    ) -> Self {
        let cleaner = Cleaner {
            cluster: cluster.clone(),
            run: run.clone(),
            objects: Arc::new(objects),
            start: RunStart::default(),
            contents: Arc::default(),
            deadline,
        };
        Self {
            cleaner,
            inventory: Inventory::default(),
            namespaces: TerminatingNamespaces::default(),
            controller_manager: ControllerManager::default(),
            report: CleanupReport::default(),
            on_progress,
        }
    }

    pub(super) async fn run(mut self) -> CleanupReport {
        let mut order = Order::new(self.half_of_remaining_time());
        self.add_targets().await;
        self.list_first_time().await;
        self.search_contents().await;
        self.delete_in_order(&mut order).await;
        self.inspect_namespaces().await;
        report::conclude(
            &self.inventory,
            &self.cleaner.objects,
            order.retains_objects,
            &mut self.report,
        );
        self.report
    }

    /// The deadline of each step, so that a request that hangs leaves time for the later steps.
    fn half_of_remaining_time(&self) -> Instant {
        let now = Instant::now();
        now + self.cleaner.deadline.saturating_duration_since(now) / 2
    }

    async fn add_targets(&mut self) {
        let objects = Arc::clone(&self.cleaner.objects);
        let mut resources = Vec::new();
        if targets::needs_discovery(&objects) {
            let deadline = match objects.origin {
                Origin::Run => self.half_of_remaining_time(),
                Origin::Scope | Origin::RunId => self.cleaner.deadline,
            };
            match retry_until(deadline, || discover(&self.cleaner.cluster, deadline)).await {
                Ok(found) => {
                    (resources, self.inventory.unavailable_apis) =
                        (found.resources, found.unavailable)
                }
                Err(failure) => self
                    .report
                    .errors
                    .push(format!("API discovery failed: {failure}")),
            }
        }
        let targets = targets::find(&objects, &resources);
        for target in targets.kinds.into_values() {
            self.inventory.add(target);
        }
        for (resource, namespace) in targets.unresolved {
            let mut unavailable = self.inventory.unavailable_apis.iter();
            if let Some(api) = unavailable.find(|api| api_group_of(api) == resource.group) {
                let message =
                    format!("cannot list the objects, because the aggregated API {api} is down");
                let gaps = &mut self.inventory.add(Target::new(resource)).listing.gaps;
                gaps.insert(
                    namespace,
                    Gap::in_ledger(ApiFailure::new(Code::Failed, message)),
                );
            } else if objects.origin == Origin::Scope && !resources.is_empty() {
                self.report.notes.push(format!(
                    "skipped {resource} in namespace {namespace}: the server has no kind of this name that a cleanup deletes"
                ));
            }
        }
    }

    /// Excludes the objects that existed before the run, which must precede every deletion. Waits for an unreachable server
    /// until the deadline, but only briefly for single kinds.
    async fn list_first_time(&mut self) {
        let (mut backoff, mut retry_deadline) = (BACKOFF, self.cleaner.deadline);
        let mut targets = self
            .inventory
            .targets(|kind| !kind.target.scopes.is_empty());
        let initial_count = targets.len();
        loop {
            self.update_kinds(targets).await;
            targets = self.inventory.targets(Kind::has_temporary_gap);
            // If some kinds have no temporary failure, the server is reachable.
            if targets.len() < initial_count {
                retry_deadline = retry_deadline
                    .min(self.half_of_remaining_time())
                    .min(Instant::now() + STALL_TIMEOUT);
            }
            let delay = backoff.next_delay();
            // Twice the delay leaves time for the requests after the sleep.
            if targets.is_empty() || Instant::now() + 2 * delay >= retry_deadline {
                break;
            }
            tokio::time::sleep(delay).await;
        }
        let mut evidence = StartEvidence::default();
        for kind in self.inventory.kinds.values() {
            evidence.merge(kind.listing.evidence);
        }
        self.cleaner.start = evidence.run_start(&self.cleaner.run);
        for kind in self.inventory.kinds.values_mut() {
            kind.listing.disown_older_than(self.cleaner.start);
        }
        self.inventory.establish_ownership(&self.cleaner.objects);
        let ledger = &self.cleaner.objects.ledger;
        // An object without `creation_ns` was not created by the set-up or a benchmark.
        let of_loads = self.inventory.objects().filter(|(kind, object)| {
            object.creation_ns.is_none()
                && ledger.is_used_by_loads(&kind.target.resource, &object.namespace)
        });
        self.report.load_object_count = of_loads.count() as u64;
        self.inventory.update_containers(&self.cleaner.objects);
    }

    async fn search_contents(&mut self) {
        let deadline = self.half_of_remaining_time();
        self.cleaner
            .search_contents(&mut self.inventory, deadline)
            .await;
        self.list(|kind| !kind.target.content_scopes.is_empty())
            .await;
    }

    async fn delete_in_order(&mut self, order: &mut Order) {
        let mut backoff = BACKOFF;
        // Controllers create objects late, so all kinds are listed again before the first support object goes.
        let (mut is_search_current, mut has_deleted_support) = (true, false);
        // Before the loop ends, the kinds are listed once more: the server may still have been creating an object during the
        // first list.
        let mut has_final_list = false;
        while Instant::now() < self.cleaner.deadline {
            match order.next_step(&self.inventory, Instant::now()) {
                Step::Delete(batch, _)
                    if batch.wave == Wave::Support
                        && !is_search_current
                        && !has_deleted_support =>
                {
                    self.list(|kind| !kind.target.scopes.is_empty()).await;
                    self.search_contents().await;
                    is_search_current = true;
                }
                Step::Delete(batch, uids) => {
                    let cleaner = self.cleaner.until(self.half_of_remaining_time());
                    if cleaner
                        .protect_foreign_objects(&mut self.inventory, &batch.resource, &uids)
                        .await
                    {
                        self.list(|kind| kind.target.resource == batch.resource)
                            .await;
                        continue;
                    }
                    match batch.wave {
                        Wave::Remainder => tokio::time::sleep(backoff.next_delay()).await,
                        _ => backoff.reset(),
                    }
                    self.delete(&batch.resource.to_string(), &uids).await;
                    has_deleted_support |= batch.wave == Wave::Support;
                    is_search_current = false;
                }
                Step::Wait => {
                    let delay = backoff.next_delay();
                    if Instant::now() + 2 * delay >= self.cleaner.deadline {
                        return;
                    }
                    tokio::time::sleep(delay).await;
                    self.retry_deletions().await;
                    let cleaner = self.cleaner.until(self.half_of_remaining_time());
                    self.controller_manager
                        .replace_if_missing(&cleaner, &mut self.inventory)
                        .await;
                    self.poll().await;
                    is_search_current = false;
                }
                Step::End if has_final_list => return,
                Step::End => {
                    let containers = self.inventory.containers.clone();
                    self.list(|kind| {
                        // A controller may have deleted its copies, as with the Endpoints of a Service.
                        kind.is_unfinished()
                            || kind.may_get_objects_outside(&containers)
                            || !kind.listing.foreign.is_empty()
                    })
                    .await;
                    has_final_list = true;
                }
            }
        }
    }

    /// Requests the deletion of the objects with these UIDs, and lists their kind again.
    async fn delete(&mut self, name: &str, uids: &HashSet<String>) {
        let Some(kind) = self.inventory.kinds.get(name) else {
            return;
        };
        let (target, listing) = (kind.target.clone(), kind.listing.clone());
        let cleaner = self.cleaner.until(self.half_of_remaining_time());
        // The deletion of many objects takes minutes, even as a single request.
        let show_progress = async {
            loop {
                tokio::time::sleep(PROGRESS_INTERVAL).await;
                self.list(|kind| kind.target.resource == target.resource)
                    .await;
            }
        };
        let failures = tokio::select! {
            failures = cleaner.delete(&target.resource, &listing, uids) => failures,
            never = show_progress => never,
        };
        self.inventory
            .add(target.clone())
            .record_deletion(uids, &failures);
        self.list(|kind| kind.target.resource == target.resource)
            .await;
    }

    async fn retry_deletions(&mut self) {
        for name in self.inventory.kinds.keys().cloned().collect::<Vec<_>>() {
            let uids = self.inventory.failed_deletions(&name);
            if !uids.is_empty() {
                self.delete(&name, &uids).await;
            }
        }
    }

    /// Lists the awaited kinds. A terminating CRD or namespace may delete objects of any kind.
    async fn poll(&mut self) {
        let is_container_awaited =
            (self.inventory.kinds.values()).any(|kind| kind.is_container() && kind.is_awaited());
        self.list(|kind| {
            kind.is_awaited()
                || (kind.is_unfinished() && (is_container_awaited || kind.is_container()))
        })
        .await;
    }

    async fn list(&mut self, is_selected: impl Fn(&Kind) -> bool) {
        self.update_kinds(self.inventory.targets(is_selected)).await;
        self.inventory.establish_ownership(&self.cleaner.objects);
        let existing = self.inventory.existing_containers();
        if existing != self.cleaner.contents.containers {
            // The objects in a new CRD or namespace with the same name are not of the run.
            Arc::make_mut(&mut self.cleaner.contents).containers = existing;
            self.update_kinds(
                self.inventory
                    .targets(|kind| !kind.target.content_scopes.is_empty() && kind.is_unfinished()),
            )
            .await;
            self.inventory.establish_ownership(&self.cleaner.objects);
        }
        let cleaner = self.cleaner.until(self.half_of_remaining_time());
        self.namespaces
            .verify_conditions(&cleaner, &mut self.inventory)
            .await;
        self.check_aggregated_apis().await;
        self.inventory.update_containers(&self.cleaner.objects);
        (self.on_progress)(&report::progress(&self.inventory));
    }

    async fn update_kinds(&mut self, targets: Vec<Target>) {
        let cleaner = self.cleaner.until(self.half_of_remaining_time());
        let listings = map_concurrently(targets, |target| {
            let cleaner = cleaner.clone();
            async move { (cleaner.list(&target).await, target) }
        });
        for (listing, target) in listings.await {
            self.inventory.add(target).update(listing);
        }
        if self.inventory.has_temporary_gaps() {
            (self.on_progress)(&report::progress(&self.inventory));
        }
    }

    /// Finds out which aggregated APIs are down, if that can affect the order. Stops waiting for the empty namespaces that
    /// remain only because of APIs in which the run has no objects.
    async fn check_aggregated_apis(&mut self) {
        let waiting: Vec<String> = (self.inventory.namespaces_mut())
            .filter(|namespace| namespace.namespace_state.waits_only_for_discovery)
            .map(|namespace| namespace.name.clone())
            .collect();
        let api_services: Vec<&String> = (self.inventory.objects())
            .filter(|(kind, _)| is_api_service(&kind.target.resource))
            .map(|(_, object)| &object.name)
            .collect();
        if waiting.is_empty() && api_services.is_empty() {
            return;
        }
        let deadline = self
            .half_of_remaining_time()
            .min(Instant::now() + INSPECTION_TIMEOUT);
        let Ok(discovered) = discover(&self.cleaner.cluster, deadline).await else {
            return;
        };
        let is_unrelated = |api: &String| {
            !api_services.contains(&api) && self.cleaner.objects.has_no_objects_in(api)
        };
        if !discovered.unavailable.is_empty() && discovered.unavailable.iter().all(is_unrelated) {
            let abandoned = waiting
                .into_iter()
                .map(|name| (name, Abandonment::UnavailableApi));
            self.inventory.abandoned_namespaces.extend(abandoned);
        }
        self.inventory.unavailable_apis = discovered.unavailable;
    }

    /// Adds their contents to the reasons of the terminating namespaces that have no conditions yet.
    async fn inspect_namespaces(&mut self) {
        let cleaner = self.cleaner.until(Instant::now() + INSPECTION_TIMEOUT);
        let namespaces = self.inventory.namespaces_mut().filter(|namespace| {
            namespace.status == Status::Terminating && !namespace.namespace_state.has_conditions
        });
        for namespace in namespaces.take(MAX_INSPECTED_NAMESPACES) {
            let contents = cleaner.describe_contents(&namespace.name).await;
            if !contents.is_empty() {
                namespace.reason += &format!("; it still contains {}", contents.join(", "));
            }
        }
    }
}

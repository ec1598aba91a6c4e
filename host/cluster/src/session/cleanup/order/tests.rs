//! Situations that the simulator cannot produce, or that depend on the clock. `tests/cluster/cleanup_model.rs` covers the
//! ordinary ones.

use serde_json::{Value, json};

use super::*;
use crate::{
    access::run_id::{RunId, SETUP_LABEL},
    api::Resource,
    session::cleanup::{RunObjects, listing::Listing, targets::Target},
};

const CRDS: &str = "customresourcedefinitions.apiextensions.k8s.io";
const API_SERVICES: &str = "apiservices.apiregistration.k8s.io";
const WEBHOOKS: &str = "validatingwebhookconfigurations.admissionregistration.k8s.io";
const HALF_TIME: Duration = Duration::from_secs(150);

/// A cleanup in which objects go at once, unless they have a finalizer.
struct Cleanup {
    inventory: Inventory,
    order: Order,
    start: Instant,
    created: u64,
    is_in_setup: bool,
}

impl Cleanup {
    fn new() -> Self {
        let start = Instant::now();
        Self {
            inventory: Inventory::default(),
            order: Order::new(start + HALF_TIME),
            start,
            created: 0,
            is_in_setup: true,
        }
    }

    fn listing(&mut self, name: &str) -> &mut Listing {
        let (plural, group) = name.split_once('.').unwrap_or((name, ""));
        let resource = Resource::unresolved(group, plural);
        &mut self.inventory.add(Target::new(resource.into())).listing
    }

    /// Adds the newest object. Its name and its UID are those of its kind, unless `metadata` has a name.
    fn add(&mut self, kind: &str, mut metadata: Value) -> &mut ListedObject {
        self.created += 1;
        let name = metadata["name"].as_str().unwrap_or(kind).to_owned();
        (metadata["name"], metadata["uid"]) = (name.as_str().into(), name.as_str().into());
        metadata["resourceVersion"] = self.created.to_string().into();
        if self.is_in_setup {
            metadata["labels"] = json!({SETUP_LABEL: self.created.to_string()});
        }
        let object = ListedObject::new(&RunId::none(), &metadata);
        self.listing(kind).owned.entry(name).or_insert(object)
    }

    fn add_plain(&mut self, kinds: &[&str]) {
        for kind in kinds {
            self.add(kind, json!({}));
        }
    }

    fn finalize(&mut self, kind: &str) {
        self.listing(kind).owned.clear();
    }

    /// Returns the kinds that are deleted until the cleanup waits or ends.
    fn deletions_at(&mut self, elapsed: Duration) -> Vec<String> {
        self.inventory.update_containers(&RunObjects::default());
        let mut deleted = Vec::new();
        while let Step::Delete(batch, uids) =
            self.order.next_step(&self.inventory, self.start + elapsed)
        {
            let name = batch.resource.to_string();
            self.listing(&name).owned.retain(|_, object| {
                if uids.contains(&object.uid) {
                    object.status = Status::Terminating;
                }
                batch.has_finalizers && (object.has_finalizer || is_container(&batch.resource))
                    || !uids.contains(&object.uid)
            });
            deleted.push(name);
        }
        deleted
    }
}

fn held() -> Value {
    json!({"finalizers": ["example.io/a"]})
}

#[test]
fn waves_are_deleted_in_order() {
    let mut cleanup = Cleanup::new();
    cleanup.add("namespaces", json!({"name": "operator"}));
    cleanup.add("namespaces", json!({"name": "work"}));
    cleanup.add_plain(&[CRDS, "nodes", WEBHOOKS, "issuers"]);
    cleanup.add("deployments.apps", json!({"namespace": "operator"}));
    cleanup.add_plain(&["pods"]);
    cleanup.is_in_setup = false;
    cleanup.add_plain(&["secrets", "widgets"]);
    assert_eq!(
        cleanup.deletions_at(Duration::ZERO),
        [
            WEBHOOKS,
            "widgets",
            "secrets",
            "pods",
            "issuers",
            CRDS,
            "namespaces",
            "deployments.apps",
            "nodes",
            "namespaces"
        ]
    );
}

#[test]
fn only_newer_objects_follow_a_stalled_finalizer() {
    let mut cleanup = Cleanup::new();
    cleanup.add_plain(&[CRDS, "issuers"]);
    cleanup.add("queues", held());
    cleanup.add_plain(&["tickets", "secrets"]);
    assert_eq!(cleanup.deletions_at(Duration::ZERO), ["queues"]);
    assert_eq!(cleanup.deletions_at(STALL_TIMEOUT), ["tickets"]);
    assert!(cleanup.deletions_at(HALF_TIME).is_empty());
    cleanup.finalize("queues");
    assert_eq!(
        cleanup.deletions_at(HALF_TIME),
        ["issuers", CRDS, "secrets"]
    );
}

#[test]
fn half_of_the_timeout_releases_the_setup_only_without_a_controller() {
    for (kind, released) in [
        ("pods", &["tickets", "pods", CRDS][..]),
        ("configmaps", &["tickets", CRDS]),
        ("secrets", &["tickets"]),
    ] {
        let mut cleanup = Cleanup::new();
        cleanup.add_plain(&[CRDS, kind]);
        cleanup.is_in_setup = false;
        cleanup.add_plain(&["tickets"]);
        cleanup.add("widgets", held());
        assert_eq!(cleanup.deletions_at(Duration::ZERO), ["widgets"]);
        assert!(cleanup.deletions_at(STALL_TIMEOUT).is_empty());
        assert_eq!(cleanup.deletions_at(HALF_TIME), released);
    }
}

#[test]
fn many_workloads_are_support_objects_only_in_a_setup() {
    for (is_in_setup, count, is_support) in
        [(true, 21, true), (false, 20, true), (false, 21, false)]
    {
        let mut cleanup = Cleanup::new();
        cleanup.is_in_setup = is_in_setup;
        cleanup.add("queues", held());
        for index in 0..count {
            cleanup.add("deployments.apps", json!({"name": index.to_string()}));
        }
        assert_eq!(cleanup.deletions_at(Duration::ZERO), ["queues"]);
        assert_eq!(cleanup.deletions_at(STALL_TIMEOUT).is_empty(), is_support);
    }
}

#[test]
fn builtin_finalizer_delays_the_next_wave_only_until_it_stalls() {
    let mut cleanup = Cleanup::new();
    cleanup.add_plain(&["deployments.apps"]);
    let claim = json!({"finalizers": ["kubernetes.io/pvc-protection"]});
    cleanup.add("persistentvolumeclaims", claim).status = Status::Terminating;
    assert!(cleanup.deletions_at(Duration::ZERO).is_empty());
    assert_eq!(cleanup.deletions_at(STALL_TIMEOUT), ["deployments.apps"]);
}

#[test]
fn secret_waits_for_a_dependent_only_while_the_garbage_collector_may_delete_it() {
    for (status, released) in [
        (Status::Observed, &["secrets"][..]),
        (Status::Terminating, &[]),
    ] {
        let mut cleanup = Cleanup::new();
        cleanup.add_plain(&["widgets", "secrets"]);
        let child = json!({"uid": "child", "ownerReferences": [{"uid": "widgets"}], "finalizers": ["example.io/a"]});
        let mut dependent = ListedObject::new(&RunId::none(), &child);
        dependent.status = Status::Observed;
        cleanup.listing("children").dependents.push(dependent);
        assert_eq!(cleanup.deletions_at(Duration::ZERO), ["widgets"]);
        cleanup.listing("children").dependents[0].status = status;
        assert!(cleanup.deletions_at(STALL_TIMEOUT).is_empty());
        assert_eq!(cleanup.deletions_at(GARBAGE_COLLECTOR_TIMEOUT), released);
    }
}

#[test]
fn crd_of_a_forbidden_object_follows_an_overdue_finalizer() {
    let mut cleanup = Cleanup::new();
    cleanup.add(CRDS, json!({"name": "widgets"}));
    cleanup.add_plain(&["secrets"]);
    cleanup.add("providers", held());
    cleanup.add("widgets", held()).status = Status::Forbidden;
    assert_eq!(cleanup.deletions_at(Duration::ZERO), ["providers"]);
    assert!(cleanup.deletions_at(STALL_TIMEOUT).is_empty());
    assert_eq!(cleanup.deletions_at(HALF_TIME), [CRDS]);
}

#[test]
fn unsearched_namespace_retains_the_nodes_until_it_reports_no_finalizers() {
    let mut cleanup = Cleanup::new();
    cleanup.add_plain(&["namespaces", "nodes"]);
    cleanup
        .inventory
        .unsearched
        .namespaces
        .insert("namespaces".to_owned());
    assert_eq!(cleanup.deletions_at(Duration::ZERO), ["namespaces"]);
    assert!(cleanup.deletions_at(HALF_TIME).is_empty());
    for namespace in cleanup.inventory.namespaces_mut() {
        namespace.namespace_state.has_finished_finalizers = true;
    }
    assert_eq!(cleanup.deletions_at(HALF_TIME), ["nodes"]);
}

#[test]
fn api_service_goes_first_only_while_its_server_is_down() {
    let mut cleanup = Cleanup::new();
    cleanup.add(API_SERVICES, json!({"name": "v1.example.io"}));
    cleanup.add("widgets", held());
    assert_eq!(cleanup.deletions_at(Duration::ZERO), ["widgets"]);
    cleanup
        .inventory
        .unavailable_apis
        .insert("v1.example.io".to_owned());
    assert_eq!(cleanup.deletions_at(Duration::ZERO), [API_SERVICES]);
}

#[test]
fn objects_that_own_each_other_are_deleted() {
    let mut cleanup = Cleanup::new();
    for (kind, owner) in [("hens", "eggs"), ("eggs", "hens")] {
        cleanup.add(kind, json!({"ownerReferences": [{"uid": owner}]}));
    }
    assert_eq!(cleanup.deletions_at(Duration::ZERO), ["eggs", "hens"]);
}

#[test]
fn container_of_a_forbidden_finalizer_precedes_the_objects_that_it_may_need() {
    for (container, name) in [(CRDS, "widgets"), ("namespaces", "work")] {
        let mut cleanup = Cleanup::new();
        cleanup.add(container, json!({"name": name}));
        cleanup.add_plain(&["issuers", "secrets"]);
        let mut widget = held();
        widget["namespace"] = "work".into();
        cleanup.add("widgets", widget).status = Status::Forbidden;
        assert_eq!(cleanup.deletions_at(Duration::ZERO), [container]);
        assert!(cleanup.deletions_at(STALL_TIMEOUT).is_empty());
        cleanup.finalize("widgets");
        cleanup.finalize(container);
        assert_eq!(cleanup.deletions_at(STALL_TIMEOUT), ["issuers", "secrets"]);
    }
}

/// A deviation from a pending finalizer and an older batch of ordinary objects, early in a run without a controller.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Fact {
    NoFinalizer,
    Stalled,
    Rejected,
    UnknownAge,
    NewerBatch,
    SupportBatch,
    UndeletableContents,
    HalfTime,
    Controller,
}

#[test]
fn effect_of_a_blocker_on_a_batch() {
    use Effect::*;
    use Fact::*;
    use Wave::{Definitions, Measurement, Namespaces, Setup, Support};

    #[rustfmt::skip]
    let cases: &[(Wave, Wave, &[Fact], Effect)] = &[
        (Measurement, Setup,       &[NoFinalizer],                               AwaitsWave),
        (Measurement, Measurement, &[NoFinalizer],                               Independent),
        (Namespaces,  Support,     &[NoFinalizer, SupportBatch],                 Independent),
        (Measurement, Support,     &[NoFinalizer, SupportBatch, Stalled],        FollowsStall),
        (Measurement, Setup,       &[NoFinalizer, HalfTime, Controller],         FollowsTimeout),
        (Definitions, Setup,       &[SupportBatch],                              Independent),
        (Measurement, Measurement, &[NewerBatch],                                AwaitsFinalizer),
        (Setup,       Setup,       &[SupportBatch, Stalled, NewerBatch],         SupportsFinalizer),
        (Setup,       Support,     &[SupportBatch, HalfTime],                    SupportsFinalizer),
        (Setup,       Setup,       &[Stalled, NewerBatch],                       FollowsStall),
        (Setup,       Setup,       &[Stalled],                                   AwaitsFinalizer),
        (Setup,       Setup,       &[Stalled, NewerBatch, UnknownAge],           AwaitsFinalizer),
        (Setup,       Definitions, &[Stalled, NewerBatch],                       AwaitsFinalizer),
        (Measurement, Setup,       &[HalfTime],                                  FollowsTimeout),
        (Measurement, Setup,       &[Stalled, Rejected],                         FollowsTimeout),
        (Measurement, Setup,       &[HalfTime, Controller],                      AwaitsFinalizer),
        (Measurement, Measurement, &[HalfTime, Controller],                      FollowsTimeout),
        (Measurement, Setup,       &[HalfTime, Controller, UndeletableContents], FollowsTimeout),
    ];
    for &(blocker_wave, batch_wave, facts, expected) in cases {
        let has = |fact| facts.contains(&fact);
        let blocker = Blocker {
            wave: blocker_wave,
            has_finalizers: !has(NoFinalizer),
            oldest: (!has(UnknownAge)).then_some((Some(1), 0, 0, 0)),
            is_stalled: has(Stalled),
            is_rejected: has(Rejected),
        };
        let batch = Batch {
            key: BatchKey {
                wave: batch_wave,
                resource: Resource::unresolved("", "widgets").into(),
                has_finalizers: false,
            },
            objects: Vec::new(),
            oldest: (Some(if has(NewerBatch) { 2 } else { 0 }), 0, 0, 0),
            is_support: has(SupportBatch),
            has_undeletable_contents: has(UndeletableContents),
        };
        let situation = Situation {
            is_past_half_time: has(HalfTime),
            has_controller: has(Controller),
        };
        assert_eq!(
            blocker.effect_on(&batch, situation),
            expected,
            "{blocker_wave:?} before {batch_wave:?}: {facts:?}"
        );
    }
}

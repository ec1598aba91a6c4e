use serde_json::{Value, json};

use super::*;
use crate::{
    api::{ApiFailure, Code},
    session::cleanup::{listing::Listing, targets::CleanupTarget},
};

mod inaccessible_objects;

const CRDS: &str = "customresourcedefinitions.apiextensions.k8s.io";
const API_SERVICES: &str = "apiservices.apiregistration.k8s.io";

fn listing<'a>(inventory: &'a mut Inventory, plural: &str) -> &'a mut Listing {
    &mut kind(inventory, plural).listing
}

/// `name` is like `secrets` or `deployments.apps`.
fn kind<'a>(inventory: &'a mut Inventory, name: &str) -> &'a mut KindState {
    let (plural, group) = name.split_once('.').unwrap_or((name, ""));
    let resource = Resource {
        plural: plural.to_owned(),
        group: group.to_owned(),
        ..Resource::default()
    };
    inventory.add(CleanupTarget::new(Arc::new(resource)))
}

/// Returns one object of each kind, created in this order and named like its kind.
fn inventory_of(kinds: &[&str]) -> Inventory {
    let mut inventory = Inventory::default();
    for (index, name) in kinds.iter().enumerate() {
        let object =
            object(&json!({"uid": name, "name": name, "resourceVersion": index.to_string()}));
        listing(&mut inventory, name)
            .owned
            .insert((*name).to_owned(), object);
    }
    inventory
}

/// Returns the kinds that are deleted until the cleanup waits or ends. Namespaces remain terminating.
fn deleted_kinds(
    order: &mut DeletionOrder,
    inventory: &mut Inventory,
    now: Instant,
) -> Vec<String> {
    let mut deleted = Vec::new();
    loop {
        match order.next_step(inventory, now) {
            Step::Relist | Step::Refresh => {}
            Step::Delete(batch) => {
                let name = batch.resource.to_string();
                listing(inventory, &name).owned.retain(|_, object| {
                    object.terminating = true;
                    name == "namespaces"
                });
                deleted.push(name);
            }
            Step::Wait { .. } | Step::Blocked | Step::Done => return deleted,
        }
    }
}

fn object(metadata: &Value) -> ListedObject {
    ListedObject::new(&"r1".parse().unwrap(), metadata)
}

/// Returns the metadata of an object with a finalizer.
fn held(name: &str, namespace: &str) -> Value {
    json!({"name": name, "namespace": namespace, "finalizers": ["example.io/a"]})
}

/// Adds an object whose UID is its name. Newer objects have a higher `position`.
fn add(inventory: &mut Inventory, kind: &str, mut metadata: Value, position: u32) {
    metadata["uid"] = metadata["name"].clone();
    metadata["resourceVersion"] = position.to_string().into();
    let object = object(&metadata);
    listing(inventory, kind)
        .owned
        .insert(object.name.clone(), object);
}

fn add_dependent_of(inventory: &mut Inventory, owner: &str) {
    let mut dependent = held("child", "existing");
    dependent["ownerReferences"] = json!([{"uid": owner}]);
    listing(inventory, "children").dependents = vec![object(&dependent)];
}

fn deny_deletion(inventory: &mut Inventory, name: &str) {
    let denial = ApiFailure::new(Code::Forbidden, format!("cannot delete resource {name}"));
    kind(inventory, name).set_batch_result(Err(denial));
}

#[test]
fn secret_waits_for_a_dependent_only_while_the_garbage_collector_may_delete_it() {
    for is_terminating in [false, true] {
        let mut inventory = Inventory::default();
        for plural in ["secrets", "widgets"] {
            let owned = &mut listing(&mut inventory, plural).owned;
            owned.insert(plural.to_owned(), object(&json!({"uid": plural})));
        }
        let mut dependent = object(
            &json!({"uid": "child", "ownerReferences": [{"uid": "widgets"}], "finalizers": ["example.io/a"]}),
        );
        listing(&mut inventory, "configmaps").dependents = vec![dependent.clone()];
        let start = Instant::now();
        let mut order = DeletionOrder::new(Arc::default(), start + 10 * GARBAGE_COLLECTOR_TIMEOUT);
        let step = order.next_step(&inventory, start);
        assert!(
            matches!(&step, Step::Delete(batch) if batch.resource.plural == "widgets"),
            "{step:?}"
        );

        listing(&mut inventory, "widgets").owned.clear();
        dependent.terminating = is_terminating;
        listing(&mut inventory, "configmaps").dependents = vec![dependent];
        let timeout = start + GARBAGE_COLLECTOR_TIMEOUT;
        for now in [start, start + STALL_TIMEOUT, timeout] {
            let step = order.next_step(&inventory, now);
            assert!(matches!(step, Step::Wait { .. }), "{step:?}");
        }
        let step = order.next_step(&inventory, timeout);
        match is_terminating {
            true => assert!(matches!(step, Step::Wait { .. }), "{step:?}"),
            false => assert!(matches!(step, Step::Relist), "{step:?}"),
        }
    }
}

fn run_namespace() -> Containers {
    Containers {
        namespaces: ["namespaces".to_owned()].into(),
        ..Containers::default()
    }
}

#[test]
fn objects_that_may_block_an_early_namespace_are_deleted_after_a_stall() {
    let start = Instant::now();
    let soft_deadline = start + 10 * STALL_TIMEOUT;
    for is_namespace_stuck in [false, true] {
        let mut inventory = inventory_of(&[
            "issuers",
            "nodes",
            API_SERVICES,
            "namespaces",
            "services",
            "configmaps",
            "secrets",
        ]);
        inventory.unsearched_containers = run_namespace();
        let mut order = DeletionOrder::new(Arc::new(run_namespace()), soft_deadline);
        assert_eq!(
            deleted_kinds(&mut order, &mut inventory, start),
            ["namespaces"]
        );
        let mut now = start + STALL_TIMEOUT;
        assert_eq!(
            deleted_kinds(&mut order, &mut inventory, now),
            [API_SERVICES, "nodes"]
        );

        if is_namespace_stuck {
            now = soft_deadline;
        } else {
            listing(&mut inventory, "namespaces").owned.clear();
        }
        assert_eq!(
            deleted_kinds(&mut order, &mut inventory, now),
            ["secrets", "configmaps", "services", "issuers"]
        );
    }
}

#[test]
fn crds_precede_an_early_namespace_with_a_part_of_the_operator() {
    let mut inventory = inventory_of(&[
        CRDS,
        "namespaces",
        "clusterroles.rbac.authorization.k8s.io",
        "secrets",
    ]);
    let secret = listing(&mut inventory, "secrets")
        .owned
        .get_mut("secrets")
        .unwrap();
    secret.namespace = "namespaces".to_owned();
    inventory.unsearched_containers = run_namespace();
    let mut containers = run_namespace();
    containers.definitions.insert(CRDS.to_owned());
    let now = Instant::now();
    let mut order = DeletionOrder::new(Arc::new(containers), now + STALL_TIMEOUT);
    assert_eq!(
        deleted_kinds(&mut order, &mut inventory, now),
        [CRDS, "namespaces"]
    );
}

#[test]
fn crd_of_a_denied_deletion_is_deleted_once_another_finalizer_is_overdue() {
    let mut inventory = Inventory::default();
    add(&mut inventory, CRDS, json!({"name": "widgets"}), 0);
    add(&mut inventory, "secrets", json!({"name": "credentials"}), 0);
    add(&mut inventory, "providers", held("in-use", "existing"), 1);
    add(&mut inventory, "widgets", held("user", "existing"), 2);
    let mut containers = Containers::default();
    containers.definitions.insert("widgets".to_owned());
    let start = Instant::now();
    let mut order = DeletionOrder::new(Arc::new(containers), start + 10 * STALL_TIMEOUT);
    assert!(matches!(
        order.next_step(&inventory, start),
        Step::Delete(_)
    ));
    deny_deletion(&mut inventory, "widgets");
    assert!(matches!(
        order.next_step(&inventory, start),
        Step::Delete(_)
    ));
    let providers = &mut listing(&mut inventory, "providers").owned;
    providers.get_mut("in-use").unwrap().terminating = true;

    for now in [start, start + STALL_TIMEOUT] {
        assert!(deleted_kinds(&mut order, &mut inventory, now).is_empty());
    }
    let now = start + 10 * STALL_TIMEOUT;
    assert_eq!(deleted_kinds(&mut order, &mut inventory, now), [CRDS]);
}

#[test]
fn known_finalizer_precedes_a_namespace_that_cannot_be_searched() {
    let mut inventory = inventory_of(&["namespaces"]);
    add(&mut inventory, "configmaps", held("known", "existing"), 1);
    inventory.unsearched_containers = run_namespace();
    let now = Instant::now();
    let mut order = DeletionOrder::new(Arc::new(run_namespace()), now + STALL_TIMEOUT);
    assert_eq!(
        deleted_kinds(&mut order, &mut inventory, now),
        ["configmaps"]
    );
}

#[test]
fn pods_precede_a_namespace_that_cannot_be_searched() {
    let mut inventory = inventory_of(&["namespaces"]);
    add(
        &mut inventory,
        "pods",
        json!({"name": "inside", "namespace": "namespaces"}),
        1,
    );
    add(&mut inventory, "leases", json!({"name": "outside"}), 2);
    inventory.unsearched_containers = run_namespace();
    let now = Instant::now();
    let mut order = DeletionOrder::new(Arc::new(run_namespace()), now + STALL_TIMEOUT);
    assert_eq!(
        deleted_kinds(&mut order, &mut inventory, now),
        ["pods", "namespaces"]
    );
}

#[test]
fn namespaces_that_cannot_be_searched_are_deleted_together() {
    let mut inventory = Inventory::default();
    for name in ["a", "b"] {
        add(&mut inventory, "namespaces", json!({"name": name}), 0);
        inventory
            .unsearched_containers
            .namespaces
            .insert(name.to_owned());
    }
    add(
        &mut inventory,
        "configmaps",
        json!({"name": "inside", "namespace": "b"}),
        1,
    );
    add(&mut inventory, "services", json!({"name": "outside"}), 2);
    let containers = Arc::new(inventory.unsearched_containers.clone());
    let now = Instant::now();
    let step = DeletionOrder::new(containers, now + STALL_TIMEOUT).next_step(&inventory, now);
    assert!(
        matches!(&step, Step::Delete(batch) if batch.uids == ["a", "b"].map(str::to_owned).into()),
        "{step:?}"
    );
}

#[test]
fn namespace_with_a_finalizer_releases_the_objects_that_may_block_it() {
    for (is_rejected, expected) in [
        (true, &["secrets", "configmaps"][..]),
        (false, &["configmaps"]),
    ] {
        let mut inventory = Inventory::default();
        add(&mut inventory, "namespaces", held("namespaces", ""), 0);
        add(
            &mut inventory,
            "configmaps",
            json!({"name": "inside", "namespace": "namespaces"}),
            1,
        );
        add(&mut inventory, "secrets", json!({"name": "outside"}), 2);
        let start = Instant::now();
        let soft_deadline = start + 10 * STALL_TIMEOUT;
        let mut order = DeletionOrder::new(Arc::new(run_namespace()), soft_deadline);
        assert!(matches!(order.next_step(&inventory, start), Step::Relist));
        assert!(matches!(
            order.next_step(&inventory, start),
            Step::Delete(_)
        ));
        let namespaces = kind(&mut inventory, "namespaces");
        if is_rejected {
            namespaces
                .set_batch_result(Err(ApiFailure::new(Code::Forbidden, "denied by a policy")));
        } else {
            namespaces
                .listing
                .owned
                .get_mut("namespaces")
                .unwrap()
                .terminating = true;
        }
        assert!(deleted_kinds(&mut order, &mut inventory, start).is_empty());
        assert_eq!(
            deleted_kinds(&mut order, &mut inventory, soft_deadline),
            expected
        );
    }
}

#[test]
fn secret_with_a_finalizer_follows_only_a_newer_owner() {
    for (position, first) in [(0, "widgets"), (2, "secrets")] {
        let mut inventory = Inventory::default();
        add(
            &mut inventory,
            "secrets",
            held("credentials", "existing"),
            position,
        );
        add(&mut inventory, "widgets", json!({"name": "owner"}), 1);
        add_dependent_of(&mut inventory, "owner");
        let now = Instant::now();
        let mut order = DeletionOrder::new(Arc::default(), now + STALL_TIMEOUT);
        assert_eq!(deleted_kinds(&mut order, &mut inventory, now)[0], first);
    }
}

#[test]
fn namespace_that_cannot_be_searched_keeps_its_place_if_nothing_is_outside() {
    const WEBHOOKS: &str = "validatingwebhookconfigurations.admissionregistration.k8s.io";
    let mut inventory = inventory_of(&["namespaces", WEBHOOKS]);
    for (position, kind) in [(2, "secrets"), (3, "pods")] {
        let metadata = json!({"name": kind, "namespace": "namespaces"});
        add(&mut inventory, kind, metadata, position);
    }
    inventory.unsearched_containers = run_namespace();
    let now = Instant::now();
    let mut order = DeletionOrder::new(Arc::new(run_namespace()), now + STALL_TIMEOUT);
    assert_eq!(
        deleted_kinds(&mut order, &mut inventory, now),
        ["pods", "secrets", WEBHOOKS]
    );
}

#[test]
fn secret_is_retained_after_half_of_the_timeout_for_a_crd_or_a_reported_finalizer() {
    let condition = |finalizers| {
        format!("Some content in the namespace has finalizers remaining: {finalizers}; terminating")
    };
    let builtin = "kubernetes.io/pvc-protection in 1 resource instances";
    let both = format!("{builtin}, example.io/a in 2 resource instances");
    for (container, reason, is_retained) in [
        (CRDS, None, true),
        ("namespaces", None, false),
        ("namespaces", Some(condition(builtin)), false),
        ("namespaces", Some(condition(&both)), true),
    ] {
        let mut inventory = inventory_of(&[container, "secrets"]);
        let mut containers = Containers::default();
        containers.add(&kind(&mut inventory, container).target.resource, container);
        inventory.unsearched_containers = containers.clone();
        let start = Instant::now();
        let soft_deadline = start + STALL_TIMEOUT;
        let mut order = DeletionOrder::new(Arc::new(containers), soft_deadline);
        assert!(matches!(order.next_step(&inventory, start), Step::Relist));
        assert!(matches!(
            order.next_step(&inventory, start),
            Step::Delete(_)
        ));
        let object = listing(&mut inventory, container)
            .owned
            .get_mut(container)
            .unwrap();
        object.terminating = true;
        object.inspected_reason.clone_from(&reason);
        let deleted = deleted_kinds(&mut order, &mut inventory, soft_deadline);
        assert_eq!(deleted.is_empty(), is_retained, "{container}, {reason:?}");
    }
}

#[test]
fn api_service_is_deleted_although_a_kind_cannot_be_listed() {
    let mut inventory = inventory_of(&[API_SERVICES, "services", "secrets"]);
    kind(&mut inventory, "widgets").add_search_result([String::new()].into());
    let now = Instant::now();
    let mut order = DeletionOrder::new(Arc::default(), now + STALL_TIMEOUT);
    assert_eq!(
        deleted_kinds(&mut order, &mut inventory, now),
        [API_SERVICES]
    );

    kind(&mut inventory, "widgets").update(Listing::default());
    assert_eq!(
        deleted_kinds(&mut order, &mut inventory, now),
        ["secrets", "services"]
    );
}

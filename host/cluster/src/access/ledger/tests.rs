use parking_lot::Mutex;

use super::{Creations::*, Writer::*, *};
use crate::access::{cleanup_scope::CleanupScope, shared_ledger::SharedLedger};

fn resource(plural: &str) -> Arc<Resource> {
    Resource::unresolved("", plural).into()
}

/// Returns a ledger, and the comma-separated namespaces of each announcement.
fn observed_ledger() -> (SharedLedger, Arc<Mutex<Vec<String>>>) {
    let announced = Arc::new(Mutex::new(Vec::new()));
    let log = Arc::clone(&announced);
    let ledger = SharedLedger::new(Box::new(move |scope| {
        log.lock()
            .push(Vec::from_iter(scope.included.clone()).join(","));
    }));
    (ledger, announced)
}

fn scope(included: &[&str], denied: &[&str], collections: &[&str]) -> CleanupScope {
    let owned = |names: &[&str]| names.iter().map(ToString::to_string).collect::<Vec<_>>();
    CleanupScope::from_lists(&owned(included), &owned(denied), &owned(collections))
}

#[test]
fn repeated_rejections_are_announced_once() {
    let (shared, announced) = observed_ledger();
    let record = |namespace, creations| {
        shared.update(|ledger| ledger.record(Load, &resource("pods"), namespace, creations));
    };
    record("a", Accepted);
    for namespace in ["a", "b", "b", "b"] {
        record(namespace, Pending);
        record(namespace, Rejected);
    }
    assert_eq!(*announced.lock(), ["a", "a,b", "a"]);
    record("b", Possible);
    record("b", Rejected);
    assert_eq!(*announced.lock(), ["a", "a,b", "a", "a,b"]);
}

#[test]
fn rejection_removes_only_its_own_collection() {
    let mut ledger = Ledger::default();
    ledger.record_namespace("a", Pending);
    assert_eq!(CleanupScope::of_run(&ledger), scope(&["a"], &[], &[]));
    ledger.record(Session, &resource("secrets"), "a", Rejected);
    assert_eq!(CleanupScope::of_run(&ledger), scope(&[], &["a"], &[]));
    ledger.record(Session, &resource("pods"), "a", Accepted);
    assert_eq!(
        CleanupScope::of_run(&ledger),
        scope(&["a"], &[], &["a/pods"])
    );
    assert!(CleanupScope::of_loads(&ledger).is_empty());
}

#[test]
fn grants_of_runners_count_until_their_reports_arrive() {
    let (shared, announced) = observed_ledger();
    shared.update(|ledger| {
        ledger.expect_reports();
        for index in 0..1000 {
            ledger.record(Runner, &resource(&format!("r{index}")), "b", Possible);
        }
    });
    shared.update(|ledger| {
        ledger.record(Runner, &resource("pods"), "a", Accepted);
        ledger.complete_reports();
    });
    assert_eq!(*announced.lock(), [",b", "a"]);
    assert_eq!(
        CleanupScope::of_run(&shared.read()),
        scope(&["a"], &["b"], &["a/pods"])
    );
}

#[test]
fn announcements_end_with_the_whole_cluster() {
    let (shared, announced) = observed_ledger();
    for index in 0..1000 {
        let namespace = format!("n{index}");
        shared.update(|ledger| ledger.record(Session, &resource("pods"), &namespace, Accepted));
    }
    assert_eq!(announced.lock().len(), 65);
    assert!(
        CleanupScope::of_run(&shared.read())
            .included
            .contains(WHOLE_CLUSTER)
    );
}

#[test]
fn record_of_a_load_is_bounded() {
    let mut ledger = Ledger::default();
    for index in 0..1000 {
        ledger.record(Load, &resource("pods"), &format!("n{index}"), Rejected);
    }
    for index in 0..1000 {
        ledger.record(Load, &resource(&format!("unknown{index}")), "a", Rejected);
    }
    ledger.record(Load, &resource("pods"), "a", Accepted);
    assert_eq!(
        CleanupScope::of_loads(&ledger),
        scope(&["a"], &[], &["a/pods"])
    );
    for index in 0..1000 {
        ledger.record(Load, &resource("pods"), &format!("m{index}"), Accepted);
    }
    assert!(ledger.is_used_by_loads(&resource("pods"), "m999"));
    assert!(!ledger.is_used_by_loads(&resource("r999"), "a"));
    for index in 0..1000 {
        ledger.record(Load, &resource(&format!("r{index}")), "a", Accepted);
    }
    assert!(ledger.has_unnamed_kinds() && ledger.is_used_by_loads(&resource("r999"), "a"));
    assert!(ledger.entries().count() <= 2 * (MAX_LOAD_KINDS + MAX_LOAD_NAMESPACES));
}

#[test]
fn records_the_version_that_created_an_object() {
    let mut ledger = Ledger::default();
    for (version, creations) in [("v1beta1", Possible), ("v1", Accepted), ("v2", Possible)] {
        let resource = Resource {
            version: version.to_owned(),
            ..Resource::unresolved("apps", "deployments")
        };
        ledger.record(Load, &resource.into(), "a", creations);
    }
    let versions: Vec<_> = ledger
        .entries()
        .map(|entry| &entry.resource.version)
        .collect();
    assert_eq!(versions, ["v1"]);
}

#[test]
fn scope_survives_a_round_trip() {
    let stored = scope(&["a"], &["", "b"], &["a/deployments.apps", "a/pods"]);
    assert_eq!(CleanupScope::of_run(&stored.to_ledger()), stored);
}

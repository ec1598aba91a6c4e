use serde_json::json;

use super::*;
use crate::kubernetes_version::Version;
use crate::store::Store;

fn names(page: &Page) -> Vec<String> {
    page.items
        .iter()
        .map(|object| format!("{}/{}", object.namespace(), object.name()))
        .collect()
}

fn configmap(namespace: &str, name: &str) -> Value {
    json!({"metadata": {"namespace": namespace, "name": name}})
}

fn match_all(_: &Object) -> bool {
    true
}

fn list_all_query() -> Query<'static> {
    Query {
        namespace: None,
        revision: None,
        after: None,
        limit: 0,
        matches: &match_all,
    }
}

#[test]
fn pagination_reads_consistent_snapshot_despite_writes() {
    let store = Store::new(100, Version::default());
    let resource = store.resource("", "v1", "configmaps").unwrap();
    for (namespace, name) in [("a", "1"), ("a", "2"), ("b", "1"), ("b", "2")] {
        store
            .create(&resource, namespace, name, configmap(namespace, name))
            .unwrap();
    }
    let query = Query {
        limit: 2,
        ..list_all_query()
    };
    let first = resource
        .collection
        .page(&|| store.revision(), &query)
        .unwrap();
    assert_eq!(names(&first), ["a/1", "a/2"]);
    assert_eq!(first.remaining, 2);
    store
        .create(&resource, "a", "3", configmap("a", "3"))
        .unwrap();
    store
        .update(&resource, "b", "1", |object| {
            Ok::<_, ()>(Change::Remove(object.value.clone()))
        })
        .unwrap();
    let query = Query {
        revision: Some(first.revision),
        after: Some(("a", "2")),
        ..query
    };
    let second = resource
        .collection
        .page(&|| store.revision(), &query)
        .unwrap();
    assert_eq!(names(&second), ["b/1", "b/2"]);
    assert_eq!((second.remaining, second.revision), (0, first.revision));
    let current = resource
        .collection
        .list_current(&|| store.revision(), None, &match_all);
    assert_eq!(names(&current), ["a/1", "a/2", "a/3", "b/2"]);
}

#[test]
fn reads_before_compacted_revision_fail() {
    let store = Store::new(2, Version::default());
    let resource = store.resource("", "v1", "configmaps").unwrap();
    for name in ["1", "2", "3"] {
        store
            .create(&resource, "a", name, configmap("a", name))
            .unwrap();
    }
    assert_eq!(resource.collection.events_since(1).unwrap_err(), 2);
    assert_eq!(resource.collection.events_since(2).unwrap().len(), 2);
    let query = Query {
        revision: Some(1),
        ..list_all_query()
    };
    assert!(
        resource
            .collection
            .page(&|| store.revision(), &query)
            .is_err()
    );
}

#[test]
fn update_retries_after_concurrent_write() {
    let store = Store::new(10, Version::default());
    let resource = store.resource("", "v1", "configmaps").unwrap();
    store
        .create(&resource, "a", "1", configmap("a", "1"))
        .unwrap();
    let mut calls = 0;
    let outcome = store
        .update(&resource, "a", "1", |current| {
            calls += 1;
            if calls == 1 {
                let mut other = current.value.clone();
                other["data"] = json!({"other": "x"});
                store.update(&resource, "a", "1", |_| {
                    Ok::<_, ()>(Change::Replace(other.clone()))
                })?;
            }
            let mut value = current.value.clone();
            value["data"]["mine"] = json!("y");
            Ok::<_, ()>(Change::Replace(value))
        })
        .unwrap()
        .unwrap();
    assert_eq!(calls, 2);
    assert_eq!(
        outcome.object().value["data"],
        json!({"other": "x", "mine": "y"})
    );
}

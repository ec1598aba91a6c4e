use super::*;
use crate::run_preview::Effect;

fn intents_from(requests: &[(&str, &str)]) -> Intents {
    let mut intents = Intents::default();
    for (method, path) in requests {
        intents.add_http(method, path, Some(&[]));
    }
    intents
}

#[test]
fn classifies_requests_as_modifying_or_deleting_existing_objects() {
    let pods = "/api/v1/namespaces/shop/pods";
    for (method, rest, expected) in [
        ("GET", "/web", None),
        ("POST", "", None),
        ("PUT", "/web", Some(Effect::Modify)),
        ("PATCH", "/web/status", Some(Effect::Modify)),
        ("POST", "/web/binding", Some(Effect::Modify)),
        ("POST", "/web/eviction", Some(Effect::Delete)),
        ("DELETE", "/web", Some(Effect::Delete)),
        ("DELETE", "?labelSelector=a%3Db", Some(Effect::Delete)),
    ] {
        let intents = intents_from(&[(method, &format!("{pods}{rest}"))]);
        let effects: Vec<_> = intents.groups.keys().map(Intent::effect).collect();
        assert_eq!(effects, [expected], "{method} {rest}");
        assert_eq!(intents.may_affect_existing(), expected.is_some());
    }
}

#[test]
fn decodes_percent_encoded_object_names() {
    let path = "/apis/rbac.authorization.k8s.io/v1/clusterroles/system%3Anode";
    let intents = intents_from(&[("DELETE", path)]);
    let (intent, targets) = intents.groups.first_key_value().unwrap();
    assert_eq!(intent.api_version, "rbac.authorization.k8s.io/v1");
    assert_eq!(Vec::from_iter(targets.names.keys()), ["system:node"]);
}

#[test]
fn server_side_dry_runs_are_not_writes() {
    let dry = ("DELETE", "/api/v1/nodes/a?dryRun=All");
    let intents = intents_from(&[dry]);
    assert!(!intents.may_affect_existing());
    assert_eq!(intents.describe(), ["delete nodes"]);
    assert!(intents.describe_writes().is_empty());
    let both = intents_from(&[dry, ("DELETE", "/api/v1/nodes/b")]);
    assert_eq!(both.describe_writes(), ["delete nodes"]);
}

#[test]
fn reports_writes_to_non_resource_paths() {
    let intents = intents_from(&[("PUT", "/debug/flags/v?secret=1"), ("GET", "/metrics")]);
    assert_eq!(intents.describe_writes(), ["PUT /debug/flags/v"]);
    assert_eq!(intents.caveats().len(), 1);
}

#[test]
fn sampled_name_list_is_partial_if_any_name_occurs_only_once() {
    let (a, b) = (("PUT", "/api/v1/nodes/a"), ("PUT", "/api/v1/nodes/b"));
    for (requests, expected) in [(&[a, a, b, b][..], false), (&[a, a, b], true)] {
        let mut intents = intents_from(requests);
        intents.mark_sampled();
        let targets = intents.groups.values().next().unwrap();
        assert_eq!(targets.is_partial, expected);
    }
}

#[test]
fn dry_run_counts_only_where_the_server_reads_it() {
    let eviction = r#"{"deleteOptions":{"dryRun":["All"]}}"#;
    for (method, rest, body, is_write) in [
        ("DELETE", "/a?dryRun=All", Some("{}"), true),
        ("DELETE", "?dryRun=All", Some("k8s\0"), true),
        ("DELETE", "/a?dryRun=All", None, true),
        ("DELETE", "/a?b#&dryRun=All", Some(""), true),
        ("DELETE", "/a", Some(r#"{"DryRun":["All"]}"#), true),
        ("DELETE", "/a", Some(r#"{"dryRun":["All"]}"#), false),
        ("PUT", "/a", Some(r#"{"dryRun":["All"]}"#), true),
        ("POST", "/a/proxy/b?dryRun=All", Some(""), true),
        ("POST", "/a/eviction", Some(eviction), false),
    ] {
        let mut intents = Intents::default();
        let path = format!("/api/v1/namespaces/shop/pods{rest}");
        intents.add_http(method, &path, body.map(str::as_bytes));
        assert_eq!(intents.may_affect_existing(), is_write, "{rest} {body:?}");
    }
}

#[test]
fn selector_that_the_server_drops_selects_everything() {
    for selector in ["a=b;c", "a=5%"] {
        let path = format!("/api/v1/nodes?labelSelector={selector}");
        let intents = intents_from(&[("DELETE", &path)]);
        let targets = intents.groups.values().next().unwrap();
        assert!(targets.selectors.contains(&Default::default()));
    }
}

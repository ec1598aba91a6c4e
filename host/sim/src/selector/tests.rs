use serde_json::json;

use super::*;

fn matches(selector: &str, labels: Value) -> bool {
    LabelSelector::parse(selector)
        .unwrap()
        .matches(&json!({"metadata": {"labels": labels}}))
}

#[test]
fn label_selector_supports_all_operators() {
    let labels = json!({"app": "sim", "tier": "web", "n": "5", "empty": ""});
    for (selector, expected) in [
        ("", true),
        ("app=sim", true),
        ("app==sim,tier=web", true),
        ("app = sim , tier != db", true),
        ("app!=sim", false),
        ("other!=x", true),
        ("app in (sim, x)", true),
        ("app in (x)", false),
        ("app notin (x,y)", true),
        ("other notin (x)", true),
        ("app", true),
        ("!app", false),
        ("!other", true),
        ("empty=", true),
        ("n>4", true),
        ("n<5", false),
        ("in in (in)", false),
    ] {
        assert_eq!(matches(selector, labels.clone()), expected, "{selector}");
    }
}

#[test]
fn invalid_label_selector_returns_400() {
    for selector in [
        "app in", "app in (", "=x", "app=(", "a b", "app=x y", "a,", "-a=b", "a=b!", "n>x",
    ] {
        let error = LabelSelector::parse(selector).expect_err(selector);
        assert_eq!(error.code, 400, "{selector}");
    }
}

#[test]
fn field_selector_matches_supported_fields_and_rejects_others() {
    let registry = crate::resource_registry::Registry::builtin();
    let pods = registry.find("", "v1", "pods").unwrap();
    let configmaps = registry.find("", "v1", "configmaps").unwrap();
    let selector =
        FieldSelector::parse("spec.nodeName=node-1,status.phase!=Failed", &pods).unwrap();
    assert!(
        selector.matches(&json!({"spec": {"nodeName": "node-1"}, "status": {"phase": "Running"}}))
    );
    assert!(!selector.matches(&json!({"spec": {"nodeName": "node-2"}})));
    assert_eq!(
        FieldSelector::parse("spec.foo=1", &pods)
            .unwrap_err()
            .message,
        "field label not supported: spec.foo"
    );
    assert!(
        FieldSelector::parse("data.x=1", &configmaps)
            .unwrap_err()
            .message
            .starts_with("\"data.x\" is not a known field selector")
    );
}

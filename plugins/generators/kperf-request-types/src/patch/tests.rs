use std::collections::BTreeSet;

use super::*;
use kperf_sdk::testing;

fn config_with(key: &str, value: Value) -> Value {
    let mut config = Patch::default_config().unwrap();
    config[key] = value;
    config
}

#[test]
fn series_name_masks_object_name_and_request_paths_match_kperf() {
    let opened = testing::open::<Patch>(config_with("namespace", json!("ns1"))).unwrap();
    let (requests, _) = opened.next(500).unwrap();
    assert_eq!(requests.len(), 500);
    for request in &requests {
        assert_eq!(
            request.series,
            "PATCH /api/v1/namespaces/ns1/configmaps/:name?timeout=1m0s"
        );
        assert_eq!(request.method, "PATCH");
        assert_eq!(request.body, r#"{"data":{"k":"v"}}"#);
        let key = request
            .path
            .strip_prefix("/api/v1/namespaces/ns1/configmaps/cm-")
            .and_then(|rest| rest.strip_suffix("?timeout=1m0s"))
            .unwrap();
        assert!(key.parse::<u32>().unwrap() < 100);
    }
    let paths: std::collections::BTreeSet<_> = requests.iter().map(|r| &r.path).collect();
    assert!(paths.len() > 95, "{}", paths.len());
}

#[test]
fn content_type_follows_patch_type() {
    for (patch_type, content_type) in [
        ("json", "application/json-patch+json"),
        ("merge", "application/merge-patch+json"),
        ("strategic-merge", "application/strategic-merge-patch+json"),
    ] {
        let opened = testing::open::<Patch>(config_with("patchType", json!(patch_type))).unwrap();
        let header = &opened.templates[0].headers[0];
        assert_eq!(
            (header.key.as_str(), header.value.as_str()),
            ("content-type", content_type)
        );
    }
}

#[test]
fn placeholder_makes_each_patch_unique() {
    let config = |body: &str| {
        let mut config = config_with("body", json!(body));
        config["placeholder"] = json!("NUMBER");
        config
    };
    let opened = testing::open::<Patch>(config(r#"{"data":{"k":"vNUMBER"}}"#)).unwrap();
    let (requests, _) = opened.next(100).unwrap();
    let bodies: BTreeSet<String> = requests
        .iter()
        .map(|request| {
            let body: Value = serde_json::from_str(&request.body).unwrap();
            body["data"]["k"].as_str().unwrap().to_owned()
        })
        .collect();
    assert_eq!(bodies.len(), 100);
    assert!(testing::logs().is_empty());
    // The placeholder may also be an unquoted number.
    assert!(testing::open::<Patch>(config(r#"{"spec":{"n":NUMBER}}"#)).is_ok());
    for body in ["{}", r#"{"a":NUMBER,"b":NUMBER}"#] {
        let failure = testing::open::<Patch>(config(body)).err().unwrap();
        assert_eq!(failure.find_hint("key"), Some("placeholder"), "{body}");
    }
}

#[test]
fn warns_about_noop_patches() {
    let set = r#"{"data":{"k":"v"}}"#;
    for (bodies, warnings) in [
        (&[set][..], 1),
        (&[set, set], 1),
        (&[set, r#"{"data":{"key":"w"}}"#], 1),
        (&[set, r#"{"data":{"k":"w"}}"#], 0),
        (&[set, r#"{"data":null}"#], 0),
        (&[set, r#"[{"op":"remove","path":"/data/k"}]"#], 0),
        (&[r#"[{"op":"add","path":"/list/-","value":1}]"#], 0),
    ] {
        testing::reset();
        let open = |body: &&str| testing::open::<Patch>(config_with("body", json!(body))).unwrap();
        let opened: Vec<_> = bodies.iter().map(open).collect();
        for generator in opened.iter().chain(&opened) {
            generator.next(1).unwrap();
        }
        let logs = testing::logs();
        assert_eq!(logs.len(), warnings, "{bodies:?}");
        assert!(
            logs.iter()
                .all(|(_, message)| message.contains("each object is modified only once"))
        );
    }
}

#[test]
fn noop_check_scales_to_large_bodies() {
    let fields = (0..100_000).map(|key| (key.to_string(), json!("v")));
    assert!(has_fixed_body(&[FieldWrites::from_body(
        fields.collect(),
        false
    )]));
}

#[test]
fn trims_whitespace_around_body() {
    let opened = testing::open::<Patch>(config_with("body", json!("  {\"a\": 1}\n"))).unwrap();
    assert_eq!(opened.templates[0].body, b"{\"a\": 1}");
}

#[test]
fn rejects_invalid_config_with_kperf_messages() {
    for (key, value, message) in [
        ("version", json!(""), "kube metadata: version is required"),
        ("resource", json!(""), "kube metadata: resource is required"),
        ("name", json!(""), "name is required"),
        ("body", json!(" \n"), "body is required"),
        (
            "patchType",
            json!("apply"),
            "unknown patch type: apply (valid types: json, merge, strategic-merge)",
        ),
        (
            "body",
            json!("{\"a\""),
            "invalid JSON in patch body: \"{\\\"a\\\"\"",
        ),
        ("keySpaceSize", json!(0), "keySpaceSize must > 0"),
        ("keySpaceSize", json!(-3), "keySpaceSize must > 0"),
    ] {
        let failure = testing::open::<Patch>(config_with(key, value))
            .err()
            .unwrap();
        assert_eq!(
            (failure.code.as_str(), failure.message.as_str()),
            ("invalid-config", message)
        );
        assert_eq!(failure.find_hint("key"), Some(key));
    }
}

#[test]
fn patched_object_names_are_reproducible_and_differ_by_shard() {
    let paths = |shard| {
        let context = OpenContext {
            shard,
            shards: 2,
            ..testing::context()
        };
        let opened =
            testing::open_with::<Patch>(&context, Patch::default_config().unwrap()).unwrap();
        let (requests, _) = opened.next(64).unwrap();
        requests
            .into_iter()
            .map(|request| request.path)
            .collect::<Vec<_>>()
    };
    assert_eq!(paths(0), paths(0));
    assert_ne!(paths(0), paths(1));
}

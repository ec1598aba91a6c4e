use std::collections::BTreeSet;

use kperf_sdk::testing::{self, Opened};

use super::*;

pub(crate) fn context(labels: &[(&str, &str)]) -> OpenContext {
    let mut context = testing::context();
    context
        .labels
        .extend(labels.iter().map(|label| (*label).into()));
    context
}

pub(crate) fn open(config: Value) -> Opened<RequestGenerator> {
    testing::open_with(&context(&[("namespace", "ns")]), config).unwrap()
}

pub(crate) fn first(opened: &Opened<RequestGenerator>) -> testing::Request {
    opened.next(1).unwrap().0.remove(0)
}

pub(crate) fn body(request: &testing::Request) -> Value {
    serde_json::from_str(&request.body).unwrap()
}

pub(crate) fn header(template: &Template, name: &str) -> Option<String> {
    let header = template.headers.iter().find(|header| header.key == name);
    header.map(|header| header.value.clone())
}

pub(crate) fn error(config: Value) -> Failure {
    let failure = testing::open::<RequestGenerator>(config).err().unwrap();
    assert_eq!(failure.code, "invalid-config");
    failure
}

pub(crate) fn widget(name: &str) -> Value {
    json!({"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": name}})
}

#[test]
fn constant_request_is_its_template() {
    let opened = open(json!({
        "method": "post",
        "path": "/a b/$namespace/%2F?x=1",
        "query": {"labelSelector": "a=b,c in (d)", "limit": 5},
        "headers": {"X-Run": "$run"},
        "body": {"pad": "$padding(3)$payload", "price": "$$5"},
        "payload": 2,
        "expect": [201, "4xx"],
    }));
    let template = &opened.templates[0];
    assert_eq!(template.method, "POST");
    assert_eq!(
        template.path,
        "/a%20b/ns/%2F?x=1&labelSelector=a%3Db%2Cc%20in%20%28d%29&limit=5"
    );
    assert_eq!(
        template.series,
        "POST /a b/:namespace/%2F?x=1&labelSelector=a=b,c in (d)&limit=5"
    );
    assert_eq!(template.body, br#"{"pad":"temte","price":"$5"}"#);
    assert_eq!(header(template, "x-run").unwrap(), "test-run");
    assert_eq!(
        header(template, "content-type").unwrap(),
        "application/json"
    );
    assert!(template.hints[0].value.starts_with("201,400,401,"));
    assert_eq!(opened.next(7).unwrap().0.len(), 7);
}

#[test]
fn long_padding_differs_between_objects_but_not_between_writes_of_one_object() {
    for (method, path, texts) in [
        ("POST", "/maps", 20),
        ("PATCH", "/maps/$random(2)", 2),
        ("PATCH", "/maps/a", 1),
    ] {
        let opened = open(json!({"method": method, "path": path, "body": {"a": "$padding(300)"}}));
        let requests = opened.next(20).unwrap().0;
        let bodies: BTreeSet<_> = requests.iter().map(|request| &request.body).collect();
        assert_eq!(bodies.len(), texts, "{method} {path}");
        assert_eq!(opened.templates[0].body.is_empty(), texts > 1);
    }
}

#[test]
fn verbs_determine_method_path_and_content_type() {
    let json = Some("application/json");
    for (mut config, request, content_type) in [
        (json!({"verb": "get"}), "GET /w", None),
        (json!({"verb": "list"}), "GET ", None),
        (
            json!({"verb": "create", "dryRun": true}),
            "POST ?dryRun=All",
            json,
        ),
        (
            json!({"verb": "create", "subresource": "eviction", "body": {}}),
            "POST /w/eviction",
            json,
        ),
        (
            json!({"verb": "update", "subresource": "status"}),
            "PUT /w/status",
            json,
        ),
        (
            json!({"verb": "patch"}),
            "PATCH /w",
            Some("application/merge-patch+json"),
        ),
        (
            json!({"verb": "patch", "patchType": "json", "body": []}),
            "PATCH /w",
            Some("application/json-patch+json"),
        ),
        (
            json!({"verb": "apply", "force": true}),
            "PATCH /w?fieldManager=kperf-host&force=true",
            Some("application/apply-patch+yaml"),
        ),
        (json!({"verb": "delete"}), "DELETE /w", None),
        (
            json!({"verb": "deletecollection"}),
            "DELETE ?fieldSelector=metadata.name%3Dw",
            None,
        ),
    ] {
        config["manifest"] = widget("w");
        let opened = open(config);
        let sent = first(&opened);
        let expected = request.replace(' ', " /apis/example.com/v1/namespaces/ns/widgets");
        assert_eq!(format!("{} {}", sent.method, sent.path), expected);
        assert_eq!(
            header(&opened.templates[0], "content-type").as_deref(),
            content_type
        );
        assert_eq!(sent.body.is_empty(), content_type.is_none());
        assert_eq!(
            sent.body.contains("kperf-host.io/run"),
            request.starts_with("POST ?")
        );
    }
}

#[test]
fn manifest_from_file_goes_to_the_default_namespace_without_a_run_namespace() {
    testing::file(
        "pod.yaml",
        "apiVersion: v1\nkind: Pod\nmetadata: {name: p-$index}\n",
    );
    let opened =
        testing::open::<RequestGenerator>(json!({"verb": "get", "file": "pod.yaml"})).unwrap();
    assert_eq!(
        opened.templates[0].series,
        "GET /api/v1/namespaces/default/pods/p-:index"
    );
    assert_eq!(
        opened.templates[0].path,
        "/api/v1/namespaces/default/pods/p-$index"
    );
    assert_eq!(
        opened.next(2).unwrap().0[1].path,
        "/api/v1/namespaces/default/pods/p-1"
    );
}

#[test]
fn random_name_is_the_same_in_path_and_body() {
    let manifest = widget("w-$random(100)");
    let path = "/widgets/w-$random(100)";
    for config in [
        json!({"verb": "update", "manifest": manifest}),
        json!({"method": "PUT", "path": path, "body": manifest}),
        json!({"method": "PUT", "path": path, "body": manifest.to_string()}),
        json!({"method": "PUT", "path": "/w-$id", "body": widget("w-${id}"), "variables": {"id": "$random(100)"}}),
    ] {
        let mut names = BTreeSet::new();
        for request in open(config).next(2000).unwrap().0 {
            let name = request.path.rsplit('/').next().unwrap().to_owned();
            assert_eq!(body(&request)["metadata"]["name"], name);
            names.insert(name);
        }
        assert_eq!(names.len(), 100);
    }
}

#[test]
fn single_variables_keep_their_types() {
    let opened = open(json!({
        "method": "PUT",
        "path": "/",
        "variables": {"n": 5, "labels": {"i": "$index"}, "r": "$random(3,3)"},
        "body": {"a": ["$n", "$n$n", "$index", "${{index}}", "$labels", "${{r}}"], "$patch": "x", "k$n": 1},
    }));
    assert_eq!(
        body(&first(&opened)),
        json!({"a": [5, "55", "0", 0, {"i": "0"}, 3], "$patch": "x", "k5": 1})
    );
}

#[test]
fn index_and_unique_do_not_repeat() {
    let (mut indexes, mut ids) = (BTreeSet::new(), BTreeSet::new());
    for phase in ["a", "b"] {
        for (runner, shard) in [("0", 0), ("0", 1), ("1", 0), ("1", 1)] {
            let mut context = context(&[("runner", runner), ("runners", "2"), ("phase", phase)]);
            (context.shard, context.shards) = (shard, 2);
            let config = json!({"path": "/$index", "headers": {"x-id": "$unique"}});
            let opened = testing::open_with::<RequestGenerator>(&context, config).unwrap();
            for mut request in opened.next(10).unwrap().0 {
                indexes.insert(request.path[1..].parse::<u64>().unwrap());
                ids.insert(request.headers.remove(0).1);
            }
        }
    }
    assert_eq!(indexes, (0..40).collect());
    assert_eq!(ids.len(), 80);
}

#[test]
fn namespace_is_required_except_in_the_preflight() {
    let config = json!({"path": "/$namespace"});
    assert!(error(config.clone()).message.contains("--namespace"));
    let preflight = context(&[("preflight", "true")]);
    assert!(testing::open_with::<RequestGenerator>(&preflight, config).is_ok());
}

#[test]
fn invalid_requests_are_rejected_with_their_key() {
    testing::file("two.yaml", "a: 1\n---\nb: 2\n");
    let w = widget("w");
    for (config, key) in [
        (json!({}), ""),
        (json!({"path": "api"}), "path"),
        (json!({"path": "/$missing"}), "path"),
        (json!({"path": "/$random(0)"}), "path"),
        (json!({"path": "/$up", "variables": {"up": ".."}}), "path"),
        (json!({"path": "/", "body": {}}), "path"),
        (json!({"path": "/", "verb": "get"}), "verb"),
        (json!({"path": "/", "method": "LIST"}), "method"),
        (json!({"path": "/", "name": "a\nb"}), "name"),
        (json!({"path": "/", "dryRun": true}), "dryRun"),
        (
            json!({"path": "/", "method": "DELETE", "body": {}, "dryRun": true}),
            "dryRun",
        ),
        (json!({"path": "/", "expect": [200, "6xx"]}), "expect[1]"),
        (json!({"path": "/", "query": {"a": []}}), "query.a"),
        (
            json!({"path": "/", "headers": {"Authorization": "x"}}),
            "headers.Authorization",
        ),
        (
            json!({"path": "/", "headers": {"Accept": "$index"}}),
            "headers.Accept",
        ),
        (json!({"path": "/", "headers": {"a": "b\nc"}}), "headers.a"),
        (
            json!({"path": "/", "variables": {"index": 1}}),
            "variables.index",
        ),
        (
            json!({"path": "/", "variables": {"a": "$a"}}),
            "variables.a",
        ),
        (
            json!({"path": "/", "method": "PUT", "body": {"a": ["", {"b": "$c"}]}}),
            "body.a[1].b",
        ),
        (json!({"verb": "get"}), "verb"),
        (json!({"verb": "get", "file": "absent.yaml"}), "file"),
        (json!({"verb": "get", "file": "two.yaml"}), "file"),
        (
            json!({"verb": "get", "manifest": {"kind": "Pod"}}),
            "manifest",
        ),
        (
            json!({"verb": "get", "manifest": widget("")}),
            "manifest.metadata",
        ),
        (
            json!({"verb": "get", "manifest": widget("a/b")}),
            "manifest.metadata.name",
        ),
        (
            json!({"verb": "patch", "manifest": w, "patchType": "json"}),
            "patchType",
        ),
        (
            json!({"verb": "update", "manifest": w, "force": true}),
            "force",
        ),
    ] {
        assert_eq!(
            error(config.clone()).find_hint("key"),
            Some(key),
            "{config}"
        );
    }
    assert!(
        error(json!({"path": "/", "pth": 1}))
            .message
            .contains("pth")
    );
}

#[test]
fn errors_do_not_quote_secrets() {
    let secret = json!({"kind": "Secret", "stringData": {"password": "pa$sword"}});
    for config in [
        json!({"path": "/", "headers": {"x-token": "pa$sword"}}),
        json!({"path": "/", "headers": {"x-token": "pa\nsword"}}),
        json!({"path": "/", "method": "POST", "body": secret}),
    ] {
        assert!(!error(config).message.contains("sword"));
    }
}

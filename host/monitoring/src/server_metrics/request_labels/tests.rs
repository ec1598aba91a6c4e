use bytes::Bytes;
use http::{HeaderMap, HeaderValue, header::CONTENT_TYPE};
use kperf_engine::request::{ExchangeKind, ShardContext};

use super::*;

fn template(method: Method, path: &'static str) -> Template {
    Template {
        needs_path: false,
        needs_user: false,
        series: format!("{method} {path}"),
        method,
        path: http::uri::PathAndQuery::from_static(path),
        headers: HeaderMap::new(),
        body: Bytes::new(),
        kind: ExchangeKind::Request,
        bytes_per_second: None,
        expect: None,
        workflow: None,
        user: None,
        capture: Vec::new(),
    }
}

fn class_label(method: Method, path: &'static str) -> String {
    let template = template(method, path);
    classify(&template, path).map_or_else(
        || "none".to_owned(),
        |key| format!("{} {}", key.verb, key.qualified_resource()),
    )
}

#[test]
fn classifies_requests_like_apiserver_metrics() {
    for (method, path, expected) in [
        (Method::GET, "/api/v1/pods?limit=500", "LIST pods"),
        (Method::GET, "/api/v1/namespaces/a/pods", "LIST pods"),
        (Method::GET, "/api/v1/namespaces/a/pods/b", "GET pods"),
        (Method::GET, "/api/v1/namespaces/a/pods/b/log", "none"),
        (Method::GET, "/api/v1/namespaces/a/pods/b/proxy/x", "none"),
        (Method::GET, "/api/v1/namespaces", "LIST namespaces"),
        (Method::GET, "/api/v1/namespaces/a", "GET namespaces"),
        (
            Method::PUT,
            "/api/v1/namespaces/a/finalize",
            "PUT namespaces/finalize",
        ),
        (Method::GET, "/api/v1/pods?watch=true&x=1", "WATCH pods"),
        (
            Method::GET,
            "/apis/example.com/v1/a?fieldSelector=b%3Dc%2Cmetadata.name%3Dx",
            "GET a.example.com",
        ),
        (
            Method::GET,
            "/apis/gateway.networking.k8s.io/v1/a?fieldSelector=metadata.name=x",
            "GET a.gateway.networking.k8s.io",
        ),
        (
            Method::GET,
            "/apis/example.com/v1/a?fieldSelector=metadata.name!=x",
            "LIST a.example.com",
        ),
        (
            Method::GET,
            "/apis/networking.k8s.io/v1/a?fieldSelector=metadata.name=x",
            "LIST a.networking.k8s.io",
        ),
        (Method::GET, "/api/v1/pods?watch=0", "LIST pods"),
        (
            Method::PATCH,
            "/apis/apps/v1/namespaces/a/deployments/b",
            "PATCH deployments.apps",
        ),
        (Method::DELETE, "/api/v1/namespaces/a/pods", "DELETE pods"),
        (Method::DELETE, "/api/v1/namespaces/a/pods/b", "DELETE pods"),
        (Method::POST, "/api/v1/namespaces/a/pods", "POST pods"),
        (Method::GET, "/healthz", "none"),
        (Method::GET, "/apis/apps", "none"),
        (Method::GET, "/api/v1", "none"),
    ] {
        assert_eq!(class_label(method, path), expected, "{path}");
    }
    let mut apply = template(Method::PATCH, "/api/v1/namespaces/a/pods/b");
    let yaml = HeaderValue::from_static("application/apply-patch+yaml");
    apply.headers.insert(CONTENT_TYPE, yaml);
    assert_eq!(
        classify(&apply, "/api/v1/namespaces/a/pods/b")
            .unwrap()
            .verb,
        "APPLY"
    );
}

#[test]
fn derives_verb_and_resource_from_kperf_style_series_name() {
    for (name, expected) in [
        (
            "LIST /api/v1/pods?limit=500&timeout=1m0s",
            Some("LIST pods"),
        ),
        ("GET /api/v1/nodes/node-1?timeout=1m0s", Some("GET nodes")),
        (
            "WATCHLIST /api/v1/namespaces/a/configmaps?watch=true",
            Some("WATCH configmaps"),
        ),
        ("POST /api/v1/namespaces/a/pods", Some("POST pods")),
        ("PATCH /api/v1/namespaces/a/pods/b", None),
        ("GET /healthz", None),
        ("hot configmaps", None),
        ("LIST", None),
    ] {
        let label =
            classify_by_name(name).map(|key| format!("{} {}", key.verb, key.qualified_resource()));
        assert_eq!(label.as_deref(), expected, "{name}");
    }
}

/// A source that returns a single batch.
struct SingleBatchSource(Vec<Template>, Option<Batch>);

impl Source for SingleBatchSource {
    fn templates(&self) -> &[Template] {
        &self.0
    }

    fn next(&mut self, _: u32) -> Result<Batch, SourceError> {
        Ok(self.1.take().unwrap_or_default())
    }
}

fn classify_paths(paths: &[&str]) -> SeriesClasses {
    let classes = Arc::new(SeriesClasses::default());
    for path in paths {
        let path = (*path).to_owned();
        let factory: SourceFactory = Arc::new(move |_| {
            let batch = Batch {
                count: 1,
                path_len: vec![u32::try_from(path.len()).unwrap()],
                arena: path.clone().into_bytes(),
                ..Batch::default()
            };
            Ok(Box::new(SingleBatchSource(
                vec![template(Method::GET, "/")],
                Some(batch),
            )))
        });
        let shard = ShardContext {
            shard: 0,
            shards: 1,
        };
        let mut source = with_classification(factory, Arc::clone(&classes))(shard).unwrap();
        source.next(1).unwrap();
    }
    Arc::into_inner(classes).unwrap()
}

#[test]
fn series_that_mixes_resources_is_not_matched_to_one_server_metric() {
    let uniform = classify_paths(&["/api/v1/pods", "/api/v1/namespaces/a/pods"]);
    assert!(
        matches!(uniform.get("GET /"), Some(SeriesClass::Uniform(key)) if key.qualified_resource() == "pods")
    );
    let mixed = classify_paths(&["/api/v1/pods", "/api/v1/nodes"]);
    assert_eq!(mixed.get("GET /"), Some(SeriesClass::Mixed));
    assert_eq!(
        classify_paths(&["/version"]).get("GET /"),
        Some(SeriesClass::Mixed)
    );
    assert_eq!(uniform.get("other"), None);
}

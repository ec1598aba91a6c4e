//! Response formats: Table, metadata only, YAML, CBOR and protobuf.

use serde_json::{Value, json};

use crate::{
    api_client::{Api, Response, configmap, items, unscheduled_pod},
    case::Case,
};

pub(super) const CASES: &[Case] = &[
    Case::new("table: columns of pods", pod_columns),
    Case::new("table: columns of nodes", node_columns),
    Case::new("table: columns of configmaps", configmap_columns),
    Case::new("table: columns of other common kinds", common_kind_columns),
    Case::new("table: cells of a pod", pod_cells),
    Case::new("table: a single object", single_object),
    Case::new("table: includeObject", include_object),
    Case::new("table: pagination", table_pagination),
    Case::new("table: watch", table_watch),
    Case::new("metadata: list, object and watch", metadata),
    Case::new("yaml: list", yaml),
    Case::new("yaml: error response", yaml_error),
    Case::new("yaml: watch is not supported", yaml_watch),
    Case::new("cbor: list and error", cbor).feature_gated(),
    Case::new("cbor: create request body", cbor_body).feature_gated(),
    Case::new("cbor: watch", cbor_watch).feature_gated(),
    Case::new("protobuf: as the only accepted type", protobuf),
    Case::new("protobuf: preferred over a JSON fallback", protobuf_or_json),
    Case::new("protobuf: CustomResourceDefinitions", protobuf_crds).known_limitation(
        kperf_sim::limitations::PROTOBUF,
        "expected status 200\n  got 406",
    ),
    Case::new("protobuf: create request body", protobuf_body),
    Case::new(
        "negotiation: wildcard and unsupported types fall back to JSON",
        falls_back_to_json,
    ),
    Case::new(
        "gzip: responses of 128 KiB or more are compressed if accepted",
        gzip,
    ),
];

const TABLE: &str = "application/json;as=Table;v=v1;g=meta.k8s.io,application/json";
const METADATA: &str =
    "application/json;as=PartialObjectMetadata;v=v1;g=meta.k8s.io,application/json";
const METADATA_LIST: &str =
    "application/json;as=PartialObjectMetadataList;v=v1;g=meta.k8s.io,application/json";
const PROTOBUF: &str = "application/vnd.kubernetes.protobuf";

/// Checks the name, type, format and priority of a table's columns.
fn expect_columns(
    api: &Api,
    path: &str,
    expected: &[(&str, &str, u8)],
) -> anyhow::Result<Response> {
    let response = api
        .get(path)
        .accept(TABLE)
        .expect_status(200)?
        .expect_field("/kind", "Table")?
        .expect_field("/apiVersion", "meta.k8s.io/v1")?;
    let actual: Vec<Value> = items(response.at("/columnDefinitions"))
        .map(|column| {
            json!([
                column["name"],
                column["type"],
                column["format"],
                column["priority"]
            ])
        })
        .collect();
    let expected: Vec<Value> = expected
        .iter()
        .map(|(name, kind, priority)| {
            let format = if *name == "Name" { "name" } else { "" };
            json!([name, kind, format, priority])
        })
        .collect();
    if actual == expected {
        Ok(response)
    } else {
        let actual = Value::Array(actual);
        Err(response.mismatch(&format!("columns {}", Value::Array(expected)), actual))
    }
}

fn pod_columns(api: &Api) -> anyhow::Result<()> {
    expect_columns(
        api,
        "/api/v1/pods",
        &[
            ("Name", "string", 0),
            ("Ready", "string", 0),
            ("Status", "string", 0),
            ("Restarts", "string", 0),
            ("Age", "string", 0),
            ("IP", "string", 1),
            ("Node", "string", 1),
            ("Nominated Node", "string", 1),
            ("Readiness Gates", "string", 1),
        ],
    )?;
    Ok(())
}

fn node_columns(api: &Api) -> anyhow::Result<()> {
    expect_columns(
        api,
        "/api/v1/nodes",
        &[
            ("Name", "string", 0),
            ("Status", "string", 0),
            ("Roles", "string", 0),
            ("Age", "string", 0),
            ("Version", "string", 0),
            ("Internal-IP", "string", 1),
            ("External-IP", "string", 1),
            ("OS-Image", "string", 1),
            ("Kernel-Version", "string", 1),
            ("Container-Runtime", "string", 1),
        ],
    )?;
    Ok(())
}

fn configmap_columns(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("configmap-table")?;
    api.post(
        ns.core("configmaps"),
        &configmap("zzz", json!({"k": "1", "l": "2"})),
    )
    .expect_status(201)?;
    let response = expect_columns(
        api,
        &ns.core("configmaps?labelSelector=&fieldSelector=metadata.name%3Dzzz"),
        &[
            ("Name", "string", 0),
            ("Data", "string", 0),
            ("Age", "string", 0),
        ],
    )?;
    response
        .expect_field("/rows/0/cells/0", "zzz")?
        .expect_field("/rows/0/cells/1", 2)?
        .expect_field("/rows/0/object/kind", "PartialObjectMetadata")?
        .expect_field("/rows/0/object/apiVersion", "meta.k8s.io/v1")?
        .expect_field("/rows/0/object/metadata/name", "zzz")?
        .expect_absent("/rows/0/object/data")?
        .expect_present("/metadata/resourceVersion")?;
    Ok(())
}

fn common_kind_columns(api: &Api) -> anyhow::Result<()> {
    for (path, expected) in [
        (
            "/api/v1/namespaces",
            &[
                ("Name", "string", 0),
                ("Status", "string", 0),
                ("Age", "string", 0),
            ][..],
        ),
        (
            "/api/v1/secrets",
            &[
                ("Name", "string", 0),
                ("Type", "string", 0),
                ("Data", "string", 0),
                ("Age", "string", 0),
            ],
        ),
        (
            "/api/v1/services",
            &[
                ("Name", "string", 0),
                ("Type", "string", 0),
                ("Cluster-IP", "string", 0),
                ("External-IP", "string", 0),
                ("Port(s)", "string", 0),
                ("Age", "string", 0),
                ("Selector", "string", 1),
            ],
        ),
        (
            "/apis/apps/v1/deployments",
            &[
                ("Name", "string", 0),
                ("Ready", "string", 0),
                ("Up-to-date", "string", 0),
                ("Available", "string", 0),
                ("Age", "string", 0),
                ("Containers", "string", 1),
                ("Images", "string", 1),
                ("Selector", "string", 1),
            ],
        ),
        (
            "/apis/apps/v1/replicasets",
            &[
                ("Name", "string", 0),
                ("Desired", "integer", 0),
                ("Current", "integer", 0),
                ("Ready", "integer", 0),
                ("Age", "string", 0),
                ("Containers", "string", 1),
                ("Images", "string", 1),
                ("Selector", "string", 1),
            ],
        ),
        (
            "/apis/batch/v1/jobs",
            &[
                ("Name", "string", 0),
                ("Status", "string", 0),
                ("Completions", "string", 0),
                ("Duration", "string", 0),
                ("Age", "string", 0),
                ("Containers", "string", 1),
                ("Images", "string", 1),
                ("Selector", "string", 1),
            ],
        ),
        (
            "/apis/coordination.k8s.io/v1/leases",
            &[
                ("Name", "string", 0),
                ("Holder", "string", 0),
                ("Age", "string", 0),
            ],
        ),
    ] {
        expect_columns(api, path, expected)?;
    }
    Ok(())
}

fn pod_cells(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("pod-table")?;
    api.post(ns.core("pods"), &unscheduled_pod("a"))
        .expect_status(201)?;
    api.get(ns.core("pods"))
        .accept(TABLE)
        .expect_status(200)?
        .expect_field("/rows/0/cells/0", "a")?
        .expect_field("/rows/0/cells/1", "0/1")?
        .expect_field("/rows/0/cells/2", "Pending")?
        .expect_field("/rows/0/cells/3", "0")?
        .expect_field("/rows/0/cells/5", "<none>")?
        .expect_field("/rows/0/cells/6", "<none>")?
        .expect_field("/rows/0/cells/7", "<none>")?
        .expect_field("/rows/0/cells/8", "<none>")?;
    Ok(())
}

fn single_object(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("table-one")?;
    let created = api
        .post(ns.core("pods"), &unscheduled_pod("a"))
        .expect_status(201)?;
    api.get(ns.core("pods/a"))
        .accept(TABLE)
        .expect_status(200)?
        .expect_header("content-type", "application/json")?
        .expect_field("/kind", "Table")?
        .expect_field("/rows/0/cells/0", "a")?
        .expect_absent("/rows/1")?
        .expect_field(
            "/metadata/resourceVersion",
            created.str("/metadata/resourceVersion")?,
        )?;
    // An error is still returned as a Status.
    api.get(ns.core("pods/none"))
        .accept(TABLE)
        .expect_error(404, "NotFound")?;
    Ok(())
}

fn include_object(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("include-object")?;
    api.post(
        ns.core("secrets"),
        &json!({"metadata": {"name": "a"}, "stringData": {"k": "v"}}),
    )
    .expect_status(201)?;
    let list = |include: &str| {
        api.get(ns.core("secrets"))
            .accept(TABLE)
            .query("includeObject", include)
    };
    list("None")
        .expect_status(200)?
        .expect_field("/rows/0/cells/0", "a")?
        .expect_field("/rows/0/object", Value::Null)?;
    list("Metadata")
        .expect_status(200)?
        .expect_field("/rows/0/object/kind", "PartialObjectMetadata")?
        .expect_absent("/rows/0/object/data")?;
    list("Object")
        .expect_status(200)?
        .expect_field("/rows/0/object/kind", "Secret")?
        .expect_field("/rows/0/object/apiVersion", "v1")?
        .expect_present("/rows/0/object/data/k")?;
    list("Everything").expect_error(400, "BadRequest")?;
    Ok(())
}

fn table_pagination(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("table-pages")?;
    for name in ["a", "b", "c"] {
        api.post(ns.core("secrets"), &json!({"metadata": {"name": name}}))
            .expect_status(201)?;
    }
    let first = api
        .get(ns.core("secrets"))
        .accept(TABLE)
        .query("limit", "2")
        .expect_status(200)?
        .expect_field("/rows/1/cells/0", "b")?
        .expect_field("/metadata/remainingItemCount", 1)?;
    api.get(ns.core("secrets"))
        .accept(TABLE)
        .query("limit", "2")
        .query("continue", &first.str("/metadata/continue")?)
        .expect_status(200)?
        .expect_field("/rows/0/cells/0", "c")?
        .expect_absent("/rows/1")?;
    Ok(())
}

fn table_watch(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("table-watch")?;
    api.post(ns.core("secrets"), &json!({"metadata": {"name": "a"}}))
        .expect_status(201)?;
    let mut events = api
        .get(ns.core("secrets"))
        .accept(TABLE)
        .query("timeoutSeconds", "30")
        .watch()?;
    let first = events.expect("ADDED", "")?;
    api.delete(ns.core("secrets/a")).expect_status(200)?;
    let second = events.expect("DELETED", "")?;
    // Only the first event has the columns.
    let matches = first["kind"] == "Table"
        && first["rows"][0]["cells"][0] == "a"
        && first["columnDefinitions"]
            .as_array()
            .is_some_and(|columns| columns.len() == 4)
        && second["columnDefinitions"]
            .as_array()
            .is_none_or(Vec::is_empty)
        && second["rows"][0]["object"]["metadata"]["name"] == "a";
    anyhow::ensure!(matches, "expected two tables, got {first} and {second}");
    Ok(())
}

fn metadata(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("metadata")?;
    api.post(
        ns.core("secrets"),
        &json!({"metadata": {"name": "a"}, "stringData": {"k": "v"}}),
    )
    .expect_status(201)?;
    api.get(ns.core("secrets"))
        .accept(METADATA_LIST)
        .expect_status(200)?
        .expect_field("/kind", "PartialObjectMetadataList")?
        .expect_field("/apiVersion", "meta.k8s.io/v1")?
        .expect_present("/metadata/resourceVersion")?
        .expect_names(&["a"])?
        .expect_absent("/items/0/data")?;
    api.get(ns.core("secrets/a"))
        .accept(METADATA)
        .expect_status(200)?
        .expect_field("/kind", "PartialObjectMetadata")?
        .expect_field("/apiVersion", "meta.k8s.io/v1")?
        .expect_field("/metadata/name", "a")?
        .expect_absent("/data")?;
    let mut events = api
        .get(ns.core("secrets"))
        .accept(METADATA)
        .query("timeoutSeconds", "30")
        .watch()?;
    let object = events.expect("ADDED", "a")?;
    anyhow::ensure!(
        object["kind"] == "PartialObjectMetadata" && object.get("data").is_none(),
        "expected metadata only, got {object}"
    );
    Ok(())
}

fn yaml(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("yaml-list")?;
    let response = api
        .get(ns.core("secrets"))
        .accept("application/yaml")
        .expect_status(200)?
        .expect_header("content-type", "application/yaml")?;
    let text = response.text();
    response.check(
        "YAML of a SecretList",
        text.contains("kind: SecretList\n") && text.contains("apiVersion: v1\n"),
    )?;
    Ok(())
}

fn yaml_error(api: &Api) -> anyhow::Result<()> {
    let response = api
        .get("/api/v1/namespaces/default/secrets/none")
        .accept("application/yaml")
        .expect_status(404)?
        .expect_header("content-type", "application/yaml")?;
    let text = response.text();
    response.check("a Status", text.contains("reason: NotFound\n"))?;
    Ok(())
}

fn yaml_watch(api: &Api) -> anyhow::Result<()> {
    api.get("/api/v1/secrets")
        .accept("application/yaml")
        .query("watch", "true")
        .query("timeoutSeconds", "1")
        .expect_status(406)?;
    Ok(())
}

const CBOR: &str = "application/cbor";

/// Checks that the body starts with the CBOR self-describe tag and contains all `parts`. In these, each string is
/// prefixed with its length.
fn expect_cbor(response: Response, parts: &[&[u8]]) -> anyhow::Result<()> {
    let contains = |part: &&[u8]| {
        response
            .body
            .windows(part.len())
            .any(|bytes| bytes == *part)
    };
    let matches = response.body.starts_with(b"\xd9\xd9\xf7") && parts.iter().all(contains);
    let parts: Vec<_> = parts
        .iter()
        .map(|part| part.escape_ascii().to_string())
        .collect();
    response.check(&parts.join(" and "), matches)?;
    Ok(())
}

fn cbor(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("cbor")?;
    for (path, status, parts) in [
        (
            ns.core("secrets"),
            200,
            [b"\x44kind\x4aSecretList".as_slice(), b"\x45items\x80"],
        ),
        (
            ns.core("secrets/none"),
            404,
            [b"\x44kind\x46Status", b"\x44code\x19\x01\x94"],
        ),
    ] {
        let response = api.get(path).accept(CBOR).expect_status(status)?;
        expect_cbor(response.expect_header("content-type", CBOR)?, &parts)?;
    }
    // Tables are not available in CBOR.
    api.get(ns.core("secrets"))
        .accept("application/cbor;as=Table;v=v1;g=meta.k8s.io")
        .expect_error(406, "NotAcceptable")?;
    Ok(())
}

fn cbor_body(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("cbor-body")?;
    let create = |body: &[u8]| {
        api.request("POST", ns.core("configmaps"))
            .bytes(CBOR, body.to_vec())
    };
    create(b"\xd9\xd9\xf7\xa2\x48metadata\xa1\x44name\x41a\x44data\xa1\x41k\x61v")
        .expect_status(201)?
        .expect_field("/metadata/name", "a")?
        .expect_field("/data", json!({"k": "v"}))?;
    create(b"no CBOR").expect_error(400, "BadRequest")?;
    Ok(())
}

fn cbor_watch(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("cbor-watch")?;
    api.post(ns.core("secrets"), &json!({"metadata": {"name": "a"}}))
        .expect_status(201)?;
    let response = api
        .get(ns.core("secrets"))
        .accept(CBOR)
        .query("watch", "true")
        .query("timeoutSeconds", "1")
        .expect_status(200)?
        .expect_header("content-type", "application/cbor-seq")?;
    expect_cbor(response, &[b"\x44type\x45ADDED", b"\x46object\xd9\xd9\xf7"])
}

fn protobuf(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("protobuf")?;
    let response = api
        .get(ns.core("secrets"))
        .accept(PROTOBUF)
        .expect_status(200)?
        .expect_header("content-type", PROTOBUF)?;
    let matches = response.body.starts_with(b"k8s\0");
    response.check("the magic number k8s\\0", matches)?;
    Ok(())
}

fn protobuf_or_json(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("protobuf-or-json")?;
    api.get(ns.core("secrets"))
        .accept(&format!("{PROTOBUF},application/json"))
        .expect_status(200)?
        .expect_header("content-type", PROTOBUF)?;
    Ok(())
}

fn protobuf_crds(api: &Api) -> anyhow::Result<()> {
    api.get("/apis/apiextensions.k8s.io/v1/customresourcedefinitions")
        .accept(PROTOBUF)
        .expect_status(200)?;
    Ok(())
}

/// Encodes a length-delimited protobuf field (wire type 2). `content` must be shorter than 128 bytes.
fn field(number: u8, content: &[u8]) -> Vec<u8> {
    let length = u8::try_from(content.len()).unwrap_or(u8::MAX);
    [&[(number << 3) | 2, length][..], content].concat()
}

fn protobuf_body(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("protobuf-body")?;
    let kind = [field(1, b"v1"), field(2, b"ConfigMap")].concat();
    let entry = [field(1, b"k"), field(2, b"v")].concat();
    let object = [field(1, &field(1, b"a")), field(2, &entry)].concat();
    let body = [b"k8s\0".to_vec(), field(1, &kind), field(2, &object)].concat();
    api.request("POST", ns.core("configmaps"))
        .bytes(PROTOBUF, body)
        .expect_status(201)?
        .expect_field("/metadata/name", "a")?
        .expect_field("/data", json!({"k": "v"}))?;
    api.request("POST", ns.core("configmaps"))
        .bytes(PROTOBUF, b"no protobuf".to_vec())
        .expect_error(400, "BadRequest")?;
    Ok(())
}

fn gzip(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("gzip")?;
    let get = |name: &str| api.get(ns.core(&format!("configmaps/{name}")));
    for (name, bytes, encoding) in [("small", 120_000, "none"), ("large", 140_000, "gzip")] {
        let data = json!({"text": "x".repeat(bytes)});
        api.post(ns.core("configmaps"), &configmap(name, data))
            .expect_status(201)?;
        get(name).expect_status(200)?.expect_encoding("none")?;
        get(name)
            .accept_gzip()
            .expect_status(200)?
            .expect_encoding(encoding)?;
    }
    Ok(())
}

fn falls_back_to_json(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("anything")?;
    for accept in ["*/*", "text/html, application/json;q=0.5"] {
        api.get(ns.core("secrets"))
            .accept(accept)
            .expect_status(200)?
            .expect_header("content-type", "application/json")?
            .expect_field("/kind", "SecretList")?;
    }
    Ok(())
}

//! Creating objects.

use serde_json::json;

use crate::{
    api_client::{Api, configmap, deployment, unscheduled_pod},
    case::Case,
};

pub(super) const CASES: &[Case] = &[
    Case::new("create: generateName produces unique names", generate_name),
    Case::new("create: a duplicate name is rejected", already_exists),
    Case::new("create: a name is required", requires_name),
    Case::new(
        "create: a namespace mismatch is rejected",
        namespace_mismatch,
    ),
    Case::new("create: a missing namespace returns 404", missing_namespace),
    Case::new(
        "create: a resourceVersion in the body is rejected",
        rejects_resource_version,
    ),
    Case::new("create: kind and apiVersion are optional", kind_is_optional),
    Case::new(
        "create: server-owned fields are ignored",
        ignores_server_owned_fields,
    ),
    Case::new("create: Pod defaults", pod_defaults),
    Case::new("create: Deployment defaults", deployment_defaults),
    Case::new(
        "create: Pod Security admission rejects host access",
        pod_security,
    ),
    Case::new("create: stringData is merged into data", string_data),
    Case::new("create: YAML request body", yaml),
    Case::new("create: dry run", dry_run),
    Case::new(
        "create: an invalid dryRun value is rejected",
        invalid_dry_run,
    ),
    Case::new("create: the field manager is recorded", managed_fields).known_limitation(
        kperf_sim::limitations::MANAGED_FIELDS,
        "expected \"maker\" at /metadata/managedFields/0/manager\n  got no value",
    ),
    Case::new("create: strict field validation", field_validation).known_limitation(
        kperf_sim::limitations::SCHEMAS,
        "expected status 400\n  got 201",
    ),
];

fn generate_name(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("generate-name")?;
    let create = || {
        api.post(
            ns.core("configmaps"),
            &json!({"metadata": {"generateName": "made-"}}),
        )
        .expect_status(201)
    };
    let (first_response, second_response) = (create()?, create()?);
    let first_response = first_response.expect_field("/metadata/generateName", "made-")?;
    let (first, second) = (
        first_response.str("/metadata/name")?,
        second_response.str("/metadata/name")?,
    );
    first_response.check(
        "two different names, each \"made-\" followed by five characters",
        first.starts_with("made-") && first.len() == 10 && first != second,
    )?;
    // `name` takes precedence over `generateName`.
    api.post(
        ns.core("configmaps"),
        &json!({"metadata": {"name": "own", "generateName": "made-"}}),
    )
    .expect_status(201)?
    .expect_field("/metadata/name", "own")?;
    Ok(())
}

fn already_exists(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("exists")?;
    api.post(ns.core("configmaps"), &configmap("a", json!({})))
        .expect_status(201)?;
    api.post(ns.core("configmaps"), &configmap("a", json!({})))
        .expect_error(409, "AlreadyExists")?
        .expect_message("configmaps \"a\" already exists")?
        .expect_details("", "configmaps", "a")?;
    api.post(ns.apps("deployments"), &deployment("a"))
        .expect_status(201)?;
    api.post(ns.apps("deployments"), &deployment("a"))
        .expect_error(409, "AlreadyExists")?
        .expect_message("deployments.apps \"a\" already exists")?
        .expect_details("apps", "deployments", "a")?;
    Ok(())
}

fn requires_name(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("no-name")?;
    api.post(ns.core("configmaps"), &json!({"metadata": {}}))
        .expect_error(422, "Invalid")?
        .expect_message("ConfigMap \"\" is invalid: metadata.name: Required value: name or generateName is required")?
        .expect_causes(&[("FieldValueRequired", "metadata.name")])?
        .expect_details("", "ConfigMap", "")?;
    Ok(())
}

fn namespace_mismatch(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("other-namespace")?;
    let mut body = configmap("a", json!({}));
    body["metadata"]["namespace"] = json!("default");
    api.post(ns.core("configmaps"), &body)
        .expect_error(400, "BadRequest")?
        .expect_message(
            "the namespace of the provided object does not match the namespace sent on the request",
        )?;
    Ok(())
}

fn missing_namespace(api: &Api) -> anyhow::Result<()> {
    api.post(
        "/api/v1/namespaces/conformance-there-is-none/configmaps",
        &configmap("a", json!({})),
    )
    .expect_error(404, "NotFound")?
    .expect_message("namespaces \"conformance-there-is-none\" not found")?
    .expect_details("", "namespaces", "conformance-there-is-none")?;
    Ok(())
}

fn rejects_resource_version(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("with-revision")?;
    let mut body = configmap("a", json!({}));
    body["metadata"]["resourceVersion"] = json!("1");
    api.post(ns.core("configmaps"), &body)
        .expect_error(500, "")?
        .expect_message("resourceVersion should not be set on objects to be created")?;
    Ok(())
}

fn kind_is_optional(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("no-kind")?;
    api.post(ns.core("configmaps"), &json!({"metadata": {"name": "a"}}))
        .expect_status(201)?
        .expect_field("/kind", "ConfigMap")?
        .expect_field("/apiVersion", "v1")?;
    Ok(())
}

fn ignores_server_owned_fields(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("owned")?;
    let mut body = deployment("a");
    body["metadata"]["uid"] = json!("mine");
    body["metadata"]["generation"] = json!(7);
    body["metadata"]["creationTimestamp"] = json!("2001-01-01T00:00:00Z");
    body["metadata"]["deletionTimestamp"] = json!("2001-01-01T00:00:00Z");
    body["status"] = json!({"replicas": 5});
    let response = api
        .post(ns.apps("deployments"), &body)
        .expect_status(201)?
        .expect_field("/metadata/generation", 1)?
        .expect_absent("/metadata/deletionTimestamp")?
        .expect_field("/status", json!({}))?;
    let matches = response.str("/metadata/uid")? != "mine"
        && !response
            .str("/metadata/creationTimestamp")?
            .starts_with("2001");
    response.check("a uid and creationTimestamp set by the server", matches)?;
    Ok(())
}

fn pod_defaults(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("pod-defaults")?;
    let mut pod = unscheduled_pod("a");
    pod["spec"]["containers"][0]["image"] = json!("one:1.0");
    pod["spec"]["containers"][0]["ports"] = json!([{"containerPort": 80}]);
    let response = api.post(ns.core("pods"), &pod).expect_status(201)?;
    let mut response = response.expect_absent("/spec/nodeName")?;
    for (pointer, value) in [
        ("/status/phase", json!("Pending")),
        ("/status/qosClass", json!("BestEffort")),
        ("/spec/restartPolicy", json!("Always")),
        ("/spec/dnsPolicy", json!("ClusterFirst")),
        ("/spec/terminationGracePeriodSeconds", json!(30)),
        ("/spec/enableServiceLinks", json!(true)),
        ("/spec/schedulerName", json!("nobody")),
        ("/spec/securityContext", json!({})),
        ("/spec/containers/0/imagePullPolicy", json!("IfNotPresent")),
        ("/spec/containers/0/ports/0/protocol", json!("TCP")),
        ("/spec/containers/0/resources", json!({})),
        (
            "/spec/containers/0/terminationMessagePath",
            json!("/dev/termination-log"),
        ),
        ("/spec/containers/0/terminationMessagePolicy", json!("File")),
        ("/metadata/generation", json!(1)),
    ] {
        response = response.expect_field(pointer, value)?;
    }
    api.post(ns.core("pods"), &unscheduled_pod("latest"))
        .expect_status(201)?
        .expect_field("/spec/containers/0/imagePullPolicy", "Always")?;
    Ok(())
}

fn pod_security(api: &Api) -> anyhow::Result<()> {
    let level = json!({"pod-security.kubernetes.io/enforce": "baseline"});
    let ns = api.labelled_namespace("pod-security", &level)?;
    api.post(ns.core("pods"), &unscheduled_pod("harmless"))
        .expect_status(201)?;
    let mut single_violation = unscheduled_pod("a");
    single_violation["spec"]["volumes"] = json!([{"name": "root", "hostPath": {"path": "/"}}]);
    let mut multiple_violations = single_violation.clone();
    multiple_violations["spec"]["volumes"] = json!([
        {"name": "root", "hostPath": {"path": "/"}}, {"name": "proc", "hostPath": {"path": "/proc"}},
    ]);
    multiple_violations["spec"]["hostNetwork"] = json!(true);
    multiple_violations["spec"]["hostPID"] = json!(true);
    multiple_violations["spec"]["containers"] = json!([
        {"name": "c", "image": "i", "securityContext": {"privileged": true}},
        {"name": "d", "image": "i", "ports": [{"containerPort": 80, "hostPort": 80}]},
    ]);
    for (pod, violations) in [
        (single_violation, "hostPath volumes (volume \"root\")"),
        (
            multiple_violations,
            "host namespaces (hostNetwork=true, hostPID=true), hostPath volumes (volumes \"root\", \"proc\"), \
             hostPort (container \"d\" uses hostPort 80), \
             privileged (container \"c\" must not set securityContext.privileged=true)",
        ),
    ] {
        api.post(ns.core("pods"), &pod)
            .expect_error(403, "Forbidden")?
            .expect_message(&format!(
                "pods \"a\" is forbidden: violates PodSecurity \"baseline:latest\": {violations}"
            ))?;
    }
    Ok(())
}

fn deployment_defaults(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("deployment-defaults")?;
    let mut body = deployment("a");
    // One replica is the default, and a paused Deployment creates no pods.
    if let Some(spec) = body["spec"].as_object_mut() {
        spec.remove("replicas");
        spec.insert("paused".to_owned(), json!(true));
    }
    api.post(ns.apps("deployments"), &body)
        .expect_status(201)?
        .expect_field("/spec/replicas", 1)?
        .expect_field("/spec/revisionHistoryLimit", 10)?
        .expect_field("/spec/progressDeadlineSeconds", 600)?
        .expect_field("/spec/strategy/type", "RollingUpdate")?
        .expect_field(
            "/spec/strategy/rollingUpdate",
            json!({"maxSurge": "25%", "maxUnavailable": "25%"}),
        )?
        .expect_field("/spec/template/spec/restartPolicy", "Always")?
        .expect_field("/metadata/generation", 1)?
        .expect_field("/status", json!({}))?;
    Ok(())
}

fn string_data(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("string-data")?;
    api.post(
        ns.core("secrets"),
        &json!({"metadata": {"name": "a"}, "stringData": {"k": "v"}, "data": {"l": "dw=="}}),
    )
    .expect_status(201)?
    .expect_field("/data", json!({"k": "dg==", "l": "dw=="}))?
    .expect_absent("/stringData")?;
    Ok(())
}

fn yaml(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("yaml")?;
    let body = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata:\n  k: v\n";
    api.request("POST", ns.core("configmaps"))
        .bytes("application/yaml", body.into())
        .expect_status(201)?
        .expect_field("/data/k", "v")?;
    Ok(())
}

fn dry_run(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("create-dry")?;
    let dry_run_create = || {
        api.post(ns.core("configmaps"), &configmap("a", json!({"k": "v"})))
            .query("dryRun", "All")
    };
    dry_run_create()
        .expect_status(201)?
        .expect_field("/data/k", "v")?
        .expect_present("/metadata/uid")?
        .expect_absent("/metadata/resourceVersion")?;
    api.get(ns.core("configmaps/a"))
        .expect_error(404, "NotFound")?;
    api.post(ns.core("configmaps"), &configmap("a", json!({})))
        .expect_status(201)?;
    dry_run_create().expect_error(409, "AlreadyExists")?;
    Ok(())
}

fn invalid_dry_run(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("bad-dry")?;
    api.post(ns.core("configmaps"), &configmap("a", json!({})))
        .query("dryRun", "Some")
        .expect_error(422, "Invalid")?
        .expect_details("meta.k8s.io", "CreateOptions", "")?
        .expect_causes(&[("FieldValueNotSupported", "dryRun")])?;
    Ok(())
}

fn managed_fields(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("managed-fields")?;
    api.post(ns.core("configmaps"), &configmap("a", json!({"k": "v"})))
        .query("fieldManager", "maker")
        .expect_status(201)?
        .expect_field("/metadata/managedFields/0/manager", "maker")?
        .expect_field("/metadata/managedFields/0/operation", "Update")?
        .expect_field("/metadata/managedFields/0/apiVersion", "v1")?
        .expect_field("/metadata/managedFields/0/fieldsType", "FieldsV1")?
        .expect_field(
            "/metadata/managedFields/0/fieldsV1",
            json!({"f:data": {".": {}, "f:k": {}}}),
        )?;
    Ok(())
}

fn field_validation(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("field-validation")?;
    let mut body = configmap("a", json!({}));
    body["color"] = json!("red");
    api.post(ns.core("configmaps"), &body)
        .query("fieldValidation", "Strict")
        .expect_error(400, "BadRequest")?
        .expect_message_contains("unknown field \"color\"")?;
    Ok(())
}

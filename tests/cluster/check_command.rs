//! `check` works with Kubernetes' own roles in one namespace, and changes nothing there.

use kperf_tests::{eventually, kperf};
use serde_json::json;

use crate::kwok_cluster;

const CONFIG_MAPS: &str = "/api/v1/namespaces/check/configmaps";

#[test]
#[ignore = "needs a control plane"]
fn tenant_measures_what_the_role_allows() {
    let (plane, kperf) = (kwok_cluster::lock_exclusive(), kperf!());
    let admin = plane.client().unwrap();
    let create = |path: &str, object| {
        admin
            .post(path, &object)
            .unwrap()
            .error_for_status()
            .unwrap()
    };
    let labels = json!({"pod-security.kubernetes.io/enforce": "restricted"});
    create(
        "/api/v1/namespaces",
        json!({"metadata": {"name": "check", "labels": labels}}),
    );
    let config_maps = || admin.get(CONFIG_MAPS).unwrap().json()["items"].take();
    let before = eventually("the CA certificate is published", || {
        Some(config_maps())
            .filter(|items| items[0].is_object())
            .ok_or_else(|| "no ConfigMap".to_owned())
    });
    for (role, request_types) in [("edit", 7), ("view", 2)] {
        create(
            "/apis/rbac.authorization.k8s.io/v1/namespaces/check/rolebindings",
            json!({
                "metadata": {"name": role},
                "roleRef": {"kind": "ClusterRole", "name": role},
                "subjects": [{"kind": "User", "name": role}],
            }),
        );
        let review = json!({"spec": {"user": role, "resourceAttributes": {"namespace": "check", "verb": "get", "resource": "configmaps"}}});
        eventually("the binding takes effect", || {
            let review = create(
                "/apis/authorization.k8s.io/v1/subjectaccessreviews",
                review.clone(),
            )
            .json();
            (review["status"]["allowed"] == true)
                .then_some(())
                .ok_or_else(|| review.to_string())
        });
        let kubeconfig = plane.kubeconfig_for_user(role, &[]).unwrap();
        let mut arguments = Vec::from_iter(
            "check --namespace=check --duration=4s --output=json=r.json --kubeconfig".split(' '),
        );
        arguments.extend(kubeconfig.to_str());
        let (text, report) = (kperf.run(&arguments).text(), kperf.json("r.json"));
        assert_eq!(
            report["series"].as_array().unwrap().len(),
            request_types,
            "{text}"
        );
        assert_eq!(report["overall"]["failed"], 0, "{text}");
        assert_eq!(text.contains("skipped"), role == "view", "{text}");
        assert_eq!(config_maps(), before);
    }
    assert_eq!(
        admin.get("/api/v1/namespaces/check/pods").unwrap().json()["items"],
        json!([])
    );
}

#[test]
#[ignore = "needs a control plane"]
fn writes_nothing_if_a_policy_denies_deletions() {
    const NAME: &str = "check-undeletable";
    let (plane, kperf) = (kwok_cluster::lock_exclusive(), kperf!());
    let admin = plane.client().unwrap();
    let create = |path: &str, spec| {
        let object = json!({"metadata": {"name": NAME}, "spec": spec});
        admin
            .post(path, &object)
            .unwrap()
            .error_for_status()
            .unwrap()
    };
    create("/api/v1/namespaces", json!({}));
    let rule = json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": ["DELETE"], "resources": ["configmaps"]});
    create(
        "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies",
        json!({
            "matchConstraints": {"resourceRules": [rule], "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": NAME}}},
            "validations": [{"expression": "false"}],
        }),
    );
    create(
        "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings",
        json!({"policyName": NAME, "validationActions": ["Deny"]}),
    );
    let path = format!("/api/v1/namespaces/{NAME}/configmaps");
    eventually("the policy takes effect", || {
        let status = admin
            .delete(&format!("{path}/kube-root-ca.crt?dryRun=All"))
            .unwrap()
            .json();
        (status["code"] == 422)
            .then_some(())
            .ok_or_else(|| status.to_string())
    });
    let config_maps = || admin.get(&path).unwrap().json()["items"].take();
    let before = config_maps();
    let kubeconfig = plane
        .kubeconfig_for_user("admin", &["system:masters"])
        .unwrap();
    let text = std::fs::read_to_string(&kubeconfig).unwrap();
    let mut config: serde_json::Value = serde_json::from_str(&text).unwrap();
    config["contexts"][0]["context"]["namespace"] = json!(NAME);
    kperf.write("kubeconfig", &config.to_string());
    for flags in [&["--namespace", NAME][..], &[]] {
        let arguments = ["check", "--duration=4s", "--kubeconfig=kubeconfig"];
        let text = kperf.run(&[&arguments, flags].concat()).text();
        assert!(text.contains("skipped create, patch, delete"), "{text}");
    }
    assert_eq!(config_maps(), before);
}

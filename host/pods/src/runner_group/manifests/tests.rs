use serde_json::json;

use super::*;
use crate::runner_group::{Bundle, Component, FlowControl, Plan};

fn spec() -> GroupSpec {
    let mut plan = Plan::new("lists", "r1", 3, 7);
    plan.report_parts = 2;
    let component = Component {
        file: "a.wasm".to_owned(),
        bytes: vec![7; 1000],
    };
    GroupSpec {
        name: "lists".to_owned(),
        namespace: "load".to_owned(),
        run: "r1".parse().unwrap(),
        image: "image:1".to_owned(),
        image_pull_policy: String::new(),
        bundle: Bundle::pack(plan, "version: 1\n".to_owned(), &[component]).unwrap(),
        grants: ["list:nodes", "get:configmaps@a", "list:pods@a"]
            .map(|text| text.parse().unwrap())
            .into(),
        service_account: None,
        owner: None,
        affinity: vec![("pool".to_owned(), vec!["x".to_owned(), "y".to_owned()])],
        tolerations: vec![json!({"operator": "Exists"})],
        resources: json!({"requests": {"cpu": 1}}),
        explicit_resources: json!(null),
        labels: BTreeMap::from([(GROUP_LABEL.to_owned(), "another".to_owned())]),
        flow: FlowControl::default(),
        verbosity: 2,
    }
}

fn filter_by_kind<'a>(objects: &'a [Value], kind: &str) -> Vec<&'a Value> {
    objects
        .iter()
        .filter(|object| object["kind"] == kind)
        .collect()
}

#[test]
fn objects_have_run_labels_and_job_follows_spec() {
    let objects = objects(&spec(), PodUser::Fixed);
    // One each for the plan and the start, and two for each of three runners.
    assert_eq!(filter_by_kind(&objects, "ConfigMap").len(), 8);
    // The profile and a component.
    assert_eq!(filter_by_kind(&objects, "Secret").len(), 2);
    for object in &objects {
        let labels = &object["metadata"]["labels"];
        assert_eq!(labels[kperf_cluster::RUN_LABEL], "r1", "{object:#}");
        // The user cannot replace this label.
        assert_eq!(labels[GROUP_LABEL], "lists", "{object:#}");
    }
    let job = objects.last().unwrap();
    assert_eq!(job["kind"], "Job");
    let template = &job["spec"]["template"];
    assert_eq!(template["metadata"]["labels"][GROUP_LABEL], "lists");
    assert_eq!(job["spec"]["completions"], 3);
    assert_eq!(job["spec"]["backoffLimitPerIndex"], 0);
    let sources = &template["spec"]["volumes"][0]["projected"]["sources"];
    assert_eq!(sources.as_array().unwrap().len(), 2);
    assert_eq!(sources[1]["secret"]["name"], "lists.component-0");
    let affinity = &template["spec"]["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
    let expression = &affinity["nodeSelectorTerms"][0]["matchExpressions"][0];
    assert_eq!(expression["values"], json!(["x", "y"]));
}

#[test]
fn object_names_of_different_runner_groups_never_collide() {
    let object_names = |namespace: &str, name: &str| {
        let mut spec = spec();
        (spec.namespace, spec.name) = (namespace.to_owned(), name.to_owned());
        spec.validate().unwrap();
        let names = objects(&spec, PodUser::Fixed).into_iter().map(|object| {
            let metadata = |key: &str| object["metadata"][key].to_string();
            format!(
                "{} {} {}",
                object["kind"],
                metadata("namespace"),
                metadata("name")
            )
        });
        names.collect::<std::collections::BTreeSet<String>>()
    };
    for (first, second) in [
        (("a", "b-c"), ("a-b", "c")),
        (("a", "b"), ("a", "b-report-1")),
        (("a", "b"), ("a", "b-start")),
        (("a", "b"), ("a", "b-component-0")),
        (("a", "b-report-1"), ("a", "b-report-1-1")),
    ] {
        let (first, second) = (
            object_names(first.0, first.1),
            object_names(second.0, second.1),
        );
        assert_eq!(first.intersection(&second).next(), None);
    }
}

#[test]
fn plan_records_rbac_scope_of_the_load() {
    let text = objects(&spec(), PodUser::Fixed)[0]["data"][PLAN_FILE].clone();
    let plan: Plan = serde_json::from_str(text.as_str().unwrap()).unwrap();
    assert!(plan.permission_scope.cluster_wide);
    assert_eq!(plan.permission_scope.namespaces, ["a".to_owned()].into());
}

#[test]
fn rbac_is_restricted_by_resource_name_and_namespace() {
    let objects = objects(&spec(), PodUser::Fixed);
    let roles = filter_by_kind(&objects, "Role");
    let runner_role = roles[0];
    assert_eq!(runner_role["metadata"]["namespace"], "load");
    let names = runner_role["rules"][0]["resourceNames"].as_array().unwrap();
    assert_eq!(names.len(), 7);
    assert!(names.contains(&json!("lists.report-2.1")));
    assert!(!names.contains(&json!("lists")));
    assert_eq!(runner_role["rules"][0]["verbs"], json!(["get", "patch"]));
    assert_eq!(roles[1]["metadata"]["namespace"], "a");
    assert_eq!(roles[1]["rules"].as_array().unwrap().len(), 2);
    let cluster_roles = filter_by_kind(&objects, "ClusterRole");
    assert_eq!(cluster_roles.len(), 1);
    assert_eq!(
        cluster_roles[0]["rules"],
        json!([{"apiGroups": [""], "resources": ["nodes"], "verbs": ["list"]}])
    );
    for binding in filter_by_kind(&objects, "RoleBinding") {
        let subject = &binding["subjects"][0];
        assert_eq!(
            (&subject["name"], &subject["namespace"]),
            (&json!("lists"), &json!("load"))
        );
    }
    for object in &objects {
        assert!(!object["rules"].to_string().contains("secrets"), "{object}");
    }
}

#[test]
fn uses_existing_service_account_and_sets_owner_reference() {
    let mut spec = spec();
    spec.service_account = Some("mine".to_owned());
    spec.owner = Some("v1:Pod:p:u".parse().unwrap());
    let objects = objects(&spec, PodUser::Fixed);
    assert!(filter_by_kind(&objects, "ServiceAccount").is_empty());
    let schema = filter_by_kind(&objects, "FlowSchema")[0];
    let subject = &schema["spec"]["rules"][0]["subjects"][0]["serviceAccount"];
    assert_eq!(subject["name"], "mine");
    assert!(schema["metadata"]["ownerReferences"].is_null());
    let job = objects.last().unwrap();
    assert_eq!(job["metadata"]["ownerReferences"][0]["uid"], "u");
}

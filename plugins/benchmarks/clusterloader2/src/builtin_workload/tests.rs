use super::*;
use crate::test_config::file_loader::Sources;
use crate::test_config::resolved::{StepWork, Test};

fn load(workload: &Workload) -> Test {
    let sources = Sources::new(files(workload, None), "", 1, serde_json::Map::new());
    Test::load(&sources, CONFIG_PATH, "test-abcdef").unwrap()
}

fn phases(test: &Test) -> Vec<(Vec<String>, u32)> {
    let StepWork::Phases(phases) = &test.steps[1].work else {
        panic!("expected phases in the second step");
    };
    phases
        .iter()
        .map(|phase| (phase.namespaces.clone(), phase.replicas_per_namespace))
        .collect()
}

#[test]
fn default_workload_loads_without_warnings() {
    let test = load(&Workload::default());
    assert_eq!(test.notes, Vec::<String>::new());
    assert_eq!(phases(&test), [(vec!["test-abcdef-1".to_owned()], 10)]);
}

#[test]
fn spreads_pods_evenly_over_namespaces() {
    let test = load(&Workload {
        pods: 8,
        namespaces: 3,
        ..Workload::default()
    });
    let names = |numbers: &[u32]| numbers.iter().map(|n| format!("test-abcdef-{n}")).collect();
    assert_eq!(phases(&test), [(names(&[1, 2]), 3), (names(&[3]), 2)]);
}

#[test]
fn workload_values_are_not_expanded_as_templates() {
    let test = load(&Workload {
        kwok: true,
        image: "a{{.b}}\"c".to_owned(),
        ..Workload::default()
    });
    let StepWork::Phases(phases) = &test.steps[1].work else {
        panic!("expected phases in the second step");
    };
    let pods = phases[0].bundle[0]
        .0
        .manifests("test-abcdef-1", 4, &mut Vec::new())
        .unwrap();
    assert_eq!(pods[0]["metadata"]["name"], "pod-4");
    assert_eq!(pods[0]["spec"]["containers"][0]["image"], "a{{.b}}\"c");
    assert_eq!(pods[0]["spec"]["nodeSelector"]["type"], "kwok");
    assert_eq!(
        pods[0]["spec"]["tolerations"][0]["key"],
        "kwok.x-k8s.io/node"
    );
}

#[test]
fn only_the_default_image_is_restricted_by_default() {
    let is_restricted = |image: Option<&str>, restricted| {
        let default = Workload::default();
        let image = image.map_or(default.image.clone(), str::to_owned);
        let pod = pod_template(&Workload {
            image,
            restricted,
            ..default
        });
        pod["spec"]["containers"][0]["securityContext"]["runAsNonRoot"] == true
    };
    assert!(is_restricted(None, None));
    assert!(!is_restricted(Some("nginx"), None));
    assert!(is_restricted(Some("mirror/pause:3.10"), Some(true)));
}

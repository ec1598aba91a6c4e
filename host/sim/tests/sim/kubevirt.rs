//! Tests KubeVirt's virtual machines.

use kperf_sim::SimConfig;
use serde_json::{Value, json};

use crate::{
    client::Client,
    controllers::{create, fast_config, items, poll_until, start_and_connect},
};

const VMS: &str = "/apis/kubevirt.io/v1/namespaces/ns-0/virtualmachines";
const VMIS: &str = "/apis/kubevirt.io/v1/namespaces/ns-0/virtualmachineinstances";
const VMI_REPLICA_SETS: &str =
    "/apis/kubevirt.io/v1/namespaces/ns-0/virtualmachineinstancereplicasets";
const PODS: &str = "/api/v1/namespaces/ns-0/pods";

fn config() -> SimConfig {
    let mut config = fast_config(2);
    config.seed_objects.kubevirt = true;
    config
}

fn instance_spec() -> Value {
    json!({
        "terminationGracePeriodSeconds": 0,
        "domain": {
            "devices": {"disks": [{"name": "disk0", "disk": {"bus": "virtio"}}]},
            "resources": {"requests": {"cpu": "100m", "memory": "90Mi"}},
        },
        "volumes": [{"name": "disk0", "containerDisk": {"image": "cirros"}}],
    })
}

fn instance(name: &str) -> Value {
    json!({
        "apiVersion": "kubevirt.io/v1", "kind": "VirtualMachineInstance",
        "metadata": {"name": name, "labels": {"load": "1"}}, "spec": instance_spec(),
    })
}

fn phases(instance: &Value) -> Vec<&str> {
    instance["status"]["phaseTransitionTimestamps"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|entry| {
            assert!(entry["phaseTransitionTimestamp"].is_string(), "{entry}");
            entry["phase"].as_str().unwrap()
        })
        .collect()
}

fn is_running(instance: &Value) -> bool {
    instance["status"]["phase"] == "Running"
}

#[tokio::test]
async fn vmi_runs_in_launcher_pod_until_deleted() {
    let (server, mut client) = start_and_connect(config()).await;
    let mut watcher = Client::new(&server).await;
    let mut events = watcher.watch(&format!("{VMIS}?watch=true")).await;
    let vmi = create(&mut client, VMIS, &instance("vmi")).await;
    let mut observed_phases: Vec<String> = Vec::new();
    let mut last = Value::Null;
    while !is_running(&last) {
        let (_, object) = events.next().await.unwrap();
        let phase = object["status"]["phase"].as_str().unwrap_or_default();
        if observed_phases.last().map(String::as_str) != Some(phase) {
            observed_phases.push(phase.to_owned());
        }
        last = object;
    }
    assert_eq!(
        observed_phases,
        ["", "Pending", "Scheduling", "Scheduled", "Running"]
    );
    assert_eq!(
        phases(&last),
        ["Pending", "Scheduling", "Scheduled", "Running"]
    );
    assert_eq!(
        last["metadata"]["finalizers"],
        json!(["foregroundDeleteVirtualMachine"])
    );
    // Ready follows the phase in a separate write.
    assert_eq!(last["status"]["conditions"][0]["status"], "False");
    let (_, last) = events.next().await.unwrap();
    let true_conditions: Vec<&str> = last["status"]["conditions"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|c| c["status"] == "True")
        .map(|c| c["type"].as_str().unwrap())
        .collect();
    assert_eq!(true_conditions, ["Ready", "LiveMigratable"]);

    let uid = vmi["metadata"]["uid"].as_str().unwrap();
    let pods = client
        .get(&format!(
            "{PODS}?labelSelector=kubevirt.io%3Dvirt-launcher,kubevirt.io/created-by%3D{uid},load%3D1"
        ))
        .await
        .json();
    let [pod] = items(&pods) else {
        panic!("expected one launcher pod, got {pods}")
    };
    let name = pod["metadata"]["name"].as_str().unwrap();
    assert!(name.starts_with("virt-launcher-vmi-"), "{name}");
    assert_eq!(pod["metadata"]["ownerReferences"][0]["uid"], uid);
    assert_eq!(pod["spec"]["nodeName"], last["status"]["nodeName"]);
    let ready_since = |object: &Value| {
        let mut conditions = object["status"]["conditions"].as_array().unwrap().iter();
        conditions.find(|c| c["type"] == "Ready").unwrap()["lastTransitionTime"].clone()
    };
    assert_eq!(ready_since(&last), ready_since(pod));

    client.delete(&format!("{VMIS}/vmi")).await;
    let mut succeeded = false;
    loop {
        let (kind, object) = events.next().await.unwrap();
        succeeded |= kind == "MODIFIED" && object["status"]["phase"] == "Succeeded";
        if kind == "DELETED" {
            break;
        }
    }
    assert!(succeeded);
    let pods = client.get(PODS).await.json();
    assert!(items(&pods).is_empty(), "{pods}");
}

#[tokio::test]
async fn vm_maintains_vmi_according_to_run_strategy() {
    let (_server, mut client) = start_and_connect(config()).await;
    let manifest = json!({
        "apiVersion": "kubevirt.io/v1", "kind": "VirtualMachine", "metadata": {"name": "vm"},
        "spec": {"runStrategy": "Always", "template": {"metadata": {"labels": {"a": "b"}}, "spec": instance_spec()}},
    });
    create(&mut client, VMS, &manifest).await;
    let vm_path = format!("{VMS}/vm");
    let vm = poll_until(&mut client, &vm_path, |vm| vm["status"]["ready"] == true).await;
    assert_eq!(vm["status"]["created"], true);
    assert_eq!(vm["status"]["printableStatus"], "Running");
    assert_eq!(vm["status"]["conditions"][0]["type"], "Ready");
    assert_eq!(vm["status"]["conditions"][0]["status"], "True");
    let instance = client.get(&format!("{VMIS}/vm")).await.json();
    assert_eq!(
        instance["metadata"]["ownerReferences"][0]["kind"],
        "VirtualMachine"
    );
    assert_eq!(instance["metadata"]["labels"]["a"], "b");
    // An instance that was deleted is created again.
    client.delete(&format!("{VMIS}/vm")).await;
    poll_until(&mut client, &format!("{VMIS}/vm"), |recreated| {
        is_running(recreated) && recreated["metadata"]["uid"] != instance["metadata"]["uid"]
    })
    .await;
    client
        .patch(
            &vm_path,
            "application/merge-patch+json",
            r#"{"spec":{"runStrategy":"Halted"}}"#,
        )
        .await;
    let vm = poll_until(&mut client, &vm_path, |vm| {
        vm["status"]["printableStatus"] == "Stopped"
    })
    .await;
    assert_eq!(vm["status"]["ready"], false);
    client
        .patch(
            &vm_path,
            "application/merge-patch+json",
            r#"{"spec":{"runStrategy":null,"running":true}}"#,
        )
        .await;
    poll_until(&mut client, &vm_path, |vm| vm["status"]["ready"] == true).await;
    client.delete(&vm_path).await;
    poll_until(&mut client, VMS, |list| items(list).is_empty()).await;
    // The VM is removed only after its instance.
    assert_eq!(client.get(&format!("{VMIS}/vm")).await.code, 404);
}

#[tokio::test]
async fn vmi_replica_set_scales_to_desired_replicas() {
    let (_server, mut client) = start_and_connect(config()).await;
    let set = json!({
        "apiVersion": "kubevirt.io/v1", "kind": "VirtualMachineInstanceReplicaSet", "metadata": {"name": "rs"},
        "spec": {
            "replicas": 4, "selector": {"matchLabels": {"a": "b"}},
            "template": {"metadata": {"labels": {"a": "b"}}, "spec": instance_spec()},
        },
    });
    create(&mut client, VMI_REPLICA_SETS, &set).await;
    let set_path = format!("{VMI_REPLICA_SETS}/rs");
    let status = poll_until(&mut client, &set_path, |set| {
        set["status"]["readyReplicas"] == 4
    })
    .await;
    assert_eq!(status["status"]["replicas"], 4);
    let scaled = client
        .patch(
            &format!("{set_path}/scale"),
            "application/merge-patch+json",
            r#"{"spec":{"replicas":1}}"#,
        )
        .await;
    assert_eq!(scaled.code, 200);
    poll_until(&mut client, VMIS, |list| items(list).len() == 1).await;
    poll_until(&mut client, &set_path, |set| set["status"]["replicas"] == 1).await;
    client.delete(&set_path).await;
    poll_until(&mut client, VMIS, |list| items(list).is_empty()).await;
    poll_until(&mut client, PODS, |list| items(list).is_empty()).await;
}

#[tokio::test]
async fn namespace_deletion_removes_vms_and_vmis() {
    let (_server, mut client) = start_and_connect(config()).await;
    for i in 0..5 {
        create(&mut client, VMIS, &instance(&format!("vmi-{i}"))).await;
        let vm = json!({
            "apiVersion": "kubevirt.io/v1", "kind": "VirtualMachine", "metadata": {"name": format!("vm-{i}")},
            "spec": {"running": true, "template": {"spec": instance_spec()}},
        });
        create(&mut client, VMS, &vm).await;
    }
    poll_until(&mut client, VMIS, |list| {
        items(list).len() == 10 && items(list).iter().all(is_running)
    })
    .await;
    client.delete("/api/v1/namespaces/ns-0").await;
    poll_until(&mut client, "/api/v1/namespaces/ns-0", |response| {
        response["code"] == 404
    })
    .await;
    for path in [VMIS, VMS, PODS] {
        let list = client.get(path).await.json();
        assert!(items(&list).is_empty(), "{list}");
    }
}

#[tokio::test]
async fn kubevirt_is_disabled_by_default() {
    let (_server, mut client) = start_and_connect(fast_config(1)).await;
    assert_eq!(client.get(VMIS).await.code, 404);
}

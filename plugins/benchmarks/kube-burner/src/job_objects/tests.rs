use super::*;

#[test]
fn propagates_labels_to_pod_and_volume_templates_except_in_jobs() {
    let labelled = |mut object: Value| {
        add_labels(&mut object, &[("job", "j"), ("tier", "none")]);
        object
    };
    let template = json!({"metadata": {"labels": {"app": "x"}}});
    let set = json!({"kind": "StatefulSet", "metadata": {"labels": {"tier": "front"}},
        "spec": {"selector": {"matchLabels": {"app": "x"}}, "template": template}});
    let expected = json!({"job": "j", "tier": "front", "app": "x"});
    let set = labelled(set);
    assert_eq!(set["spec"]["template"]["metadata"]["labels"], expected);
    assert_eq!(set["spec"]["selector"]["matchLabels"], expected);
    // The pods of a Job do not inherit the labels, so podLatency does not count them.
    let job = json!({"kind": "Job", "metadata": {}, "spec": {"template": template}});
    assert_eq!(labelled(job)["spec"]["template"], template);
    let vm =
        json!({"kind": "VirtualMachine", "metadata": {}, "spec": {"dataVolumeTemplates": [{}]}});
    let volume = &labelled(vm)["spec"]["dataVolumeTemplates"][0];
    assert_eq!(volume["metadata"]["labels"]["job"], "j");
}

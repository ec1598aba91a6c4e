//! Settings of benchmarks and exporters are rejected if they have no effect. A key that the original tool ignores too is
//! only a warning.

use kperf_tests::{Kperf, kperf};

use super::unused_input::{assert_rejected, assert_warnings, rejections};

const MAP: &str = "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}";

#[track_caller]
fn assert_unused(kperf: &Kperf, arguments: &str, expected: Option<&str>) {
    let command = format!("run {arguments} --sim=pods=0 --dry-run");
    let output = kperf.run(&Vec::from_iter(command.split_whitespace()));
    let text = output.assert_exit_code(0).text();
    let part = format!("{} has no effect", expected.unwrap_or_default());
    assert_eq!(
        text.contains(&part),
        expected.is_some(),
        "{arguments}: {text}"
    );
}

#[track_caller]
fn assert_dry_run(kperf: &Kperf, arguments: &str, rejection: Option<&str>) {
    let command = format!("run {arguments} --sim=pods=0 --dry-run");
    assert_rejected(
        kperf,
        &Vec::from_iter(command.split_whitespace()),
        rejection,
    );
}

#[test]
fn rejects_unused_keys_of_clusterloader2() {
    let kperf = kperf!();
    for (own, expected) in [("", None), (", threshold: 9s", Some("`threshold`"))] {
        let call = |action: &str| {
            format!(
                "{{measurements: [{{method: PodStartupLatency, identifier: a, params: {{{action}}}}}]}}"
            )
        };
        let steps = [call(&format!("action: start{own}")), call("action: gather")].join("\n- ");
        // In a Go template, two braces would start an action.
        kperf.write(
            "test.yaml",
            &format!("name: t\nsteps:\n- {steps}\n").replace("}}", "} }"),
        );
        assert_dry_run(&kperf, "test.yaml --set threshold=1ms", expected);
    }
    assert_dry_run(&kperf, "--plugin clusterloader2 --set threshold=1ms", None);
    assert_dry_run(
        &kperf,
        "--plugin clusterloader2 --set overrides.CL2_A=1",
        Some("`overrides`"),
    );
}

#[test]
fn reports_unused_keys_of_perfscale() {
    let kperf = kperf!();
    kperf.write("map.yaml", MAP);
    for (keys, tag, expected) in [
        ("", "''", None),
        (
            "iterationDeletionWait: true,",
            "''",
            Some("iterationDeletionWait"),
        ),
    ] {
        let object = format!(
            "{{templateFile: map.yaml, replicas: 1, inputVars: {{namespace: a, containerTag: {tag}}}}}"
        );
        kperf.write(
            "test.yaml",
            &format!("workloads: [{{name: a, iterationCount: 1, {keys} objects: [{object}]}}]"),
        );
        assert_unused(&kperf, "test.yaml --set containerTag=v2", expected);
    }
    let flags = "--set containerTag=v2 --set workloads.0.objects.0.inputVars.containerTag=v1";
    assert_dry_run(
        &kperf,
        &format!("test.yaml {flags}"),
        Some("`containerTag` has no effect"),
    );
}

#[test]
fn reports_unused_keys_of_kube_burner() {
    let kperf = kperf!();
    kperf.write("map.yaml", MAP);
    let job = "name: a, namespace: a, jobIterations: 1, objects: [{objectTemplate: map.yaml, replicas: 1}]";
    kperf.write("test.yaml", &format!("jobs: [{{{job}}}]"));
    let churn = "--set jobs.0.churnConfig.percent=50";
    for (flags, expected) in [
        (churn, Some("`churnConfig`")),
        (&format!("{churn} --set jobs.0.churnConfig.cycles=1"), None),
        (
            "--set jobs.0.objects.0.labelSelector.a=b",
            Some("of an object"),
        ),
    ] {
        assert_unused(&kperf, &format!("test.yaml {flags}"), expected);
    }
    kperf.write("shared.yaml", "ITERATIONS: 5");
    let watchers = r#"--set jobs.0.watchers=[{"kind":"Pod","replicas":1}]"#;
    for (flags, expected) in [
        ("--set ITERATIONS=5", Some("no template uses: ITERATIONS")),
        ("--variables shared.yaml", None),
        ("--deadline 5s", Some("--deadline has no effect")),
        (&format!("--deadline 5s {watchers}"), None),
    ] {
        assert_dry_run(&kperf, &format!("test.yaml {flags}"), expected);
    }
}

#[test]
fn rejects_unused_settings_of_exporters() {
    let kperf = kperf!();
    for (flags, expected) in [
        ("--output-set json.intervalHistograms=true", None),
        (
            "--output-set json.intervalHistograms=true --output-set json.intervals=false",
            Some("intervalHistograms"),
        ),
        (
            "-o pushgateway=a.txt --output-set pushgateway.buckets=[1]",
            None,
        ),
        (
            "-o pushgateway=a.txt --output-set pushgateway.buckets=[1] --output-set pushgateway.latency=summary",
            Some("buckets"),
        ),
        (
            "-o pushgateway=a.txt --output-set pushgateway.grouping.a=b",
            Some("grouping"),
        ),
        (
            "-o a.csv --output-set csv.table=seconds --repeat 2",
            Some("table"),
        ),
    ] {
        let command = format!("run --plugin request --total 1 {flags}");
        let expected = Vec::from_iter(expected.map(|key| format!("{key} has no effect")));
        assert_warnings(
            &rejections(&kperf, &command),
            &Vec::from_iter(expected.iter().map(String::as_str)),
        );
    }
}

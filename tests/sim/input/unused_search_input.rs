//! A search reports the input that it replaces or does not use.

use kperf_tests::{kperf, metrics_endpoint::MetricsEndpoint};

use super::unused_input::{assert_warnings, profile, warnings};

#[test]
fn search_reports_ignored_parts_of_a_manifest() {
    let kperf = kperf!();
    let load = profile("rate: 5, total: 1");
    kperf.write("load.yaml", &load);
    kperf.write(
        "scoped.yaml",
        &load.replace("nodes/node-1", "namespaces/$namespace/configmaps"),
    );
    let map = |keys: &str| format!("{{apiVersion: v1, kind: ConfigMap, {keys}}}");
    for (file, keys, expected) in [
        (
            "load.yaml",
            "metadata: {name: a-$index}, data: {a: $HOME}",
            None,
        ),
        (
            "load.yaml",
            "metadata: {name: a, namespace: b}",
            Some("`metadata.namespace` has no effect"),
        ),
        (
            "load.yaml",
            "metadata: {name: a}, data: {a: $padding(9)}",
            Some("`$padding` is sent as literal text"),
        ),
        (
            "scoped.yaml",
            "metadata: {name: a}",
            Some("do not see them"),
        ),
    ] {
        kperf.write("map.yaml", &map(keys));
        let command = format!("search {file} --grow map.yaml --dry-run");
        assert_warnings(&warnings(&kperf, &command, 0), expected.as_slice());
    }
    kperf
        .run(&[
            "search",
            "--grow=map.yaml",
            "--namespace=default",
            "--sim",
            "--dry-run",
        ])
        .assert_exit_code(2)
        .assert_stderr_contains(&["remove --namespace"]);
}

#[test]
fn search_states_that_it_adds_clients() {
    let kperf = kperf!();
    kperf.write("load.yaml", &profile("client: 2"));
    for (flag, is_stated) in [("--seed=1", true), ("--client=2", false)] {
        let output = kperf.run(&["search", "load.yaml", "--sim=pods=0", "--dry-run", flag]);
        let stderr = output.assert_exit_code(0).stderr;
        assert_eq!(
            stderr.contains("`client: 2` is only a minimum"),
            is_stated,
            "{stderr}"
        );
    }
}

#[test]
fn thresholds_of_an_observe_file_keep_the_defaults_of_a_search() {
    let kperf = kperf!();
    let endpoint = MetricsEndpoint::planted(0.5, 100 << 20);
    kperf.write("load.yaml", &profile("total: 1"));
    kperf.write(
        "components.yaml",
        &format!(
            "observe: [{{name: app, url: '{}'}}]\nthresholds: [component_memory max < 1GiB]",
            endpoint.url()
        ),
    );
    for (flag, has_defaults) in [("--seed=1", true), ("--threshold=response p50 < 2s", false)] {
        let output = kperf.run(&[
            "search",
            "load.yaml",
            "--sim",
            "--dry-run",
            "--observe=components.yaml",
            flag,
        ]);
        let text = Vec::from_iter(output.assert_exit_code(0).text().split_whitespace()).join(" ");
        assert!(text.contains("component_memory max < 1GiB"), "{text}");
        assert_eq!(text.contains("errors ratio < 0.1%"), has_defaults, "{text}");
    }
}

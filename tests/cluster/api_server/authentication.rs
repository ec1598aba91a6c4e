//! Authentication with each supported credential type.

use std::{fs, os::unix::fs::PermissionsExt as _, path::PathBuf};

use kperf_tests::kperf;

use super::{error_counts, path_str, run, run_with_exit_code};
use crate::kwok_cluster;

const GET_NODE: &str = "stale_get version=v1 resource=nodes name=node-1";

#[test]
#[ignore = "needs a control plane"]
fn authenticates_each_credential_type_and_reports_401_and_403() {
    let plane = kwok_cluster::lock_shared();
    let kperf = kperf!();
    let path = |path: PathBuf| path_str(&path).to_owned();
    let (certificate, token) = (
        path(plane.kubeconfig()),
        path(plane.kubeconfig_with_token().unwrap()),
    );
    let (ca, secret) = (path(plane.ca_file().unwrap()), plane.token().unwrap());
    let script = kperf.write(
        "credential.sh",
        &format!(
            "#!/bin/sh\necho '{{\"apiVersion\":\"client.authentication.k8s.io/v1\",\"kind\":\"ExecCredential\",\"status\":{{\"token\":\"{secret}\"}}}}'\n"
        ),
    );
    fs::set_permissions(&script, fs::Permissions::from_mode(0o700)).unwrap();
    let exec = kperf.write(
        "exec.kubeconfig",
        &format!(
            "apiVersion: v1\nkind: Config\ncurrent-context: c\n\
             clusters: [{{name: c, cluster: {{server: '{}', certificate-authority: '{ca}'}}}}]\n\
             users: [{{name: u, user: {{exec: {{apiVersion: client.authentication.k8s.io/v1, command: '{}', interactiveMode: Never}}}}}}]\n\
             contexts: [{{name: c, context: {{cluster: c, user: u}}}}]\n",
            plane.url(),
            script.display()
        ),
    );
    let server = ["--server", plane.url(), "--ca-file", &ca, "--token"];
    for target in [
        &["--kubeconfig", certificate.as_str()][..],
        &["--kubeconfig", &token],
        &["--kubeconfig", path_str(&exec)],
        &[&server[..], &[secret]].concat(),
    ] {
        for http in ["", "--disable-http2"] {
            let report = run(&kperf, GET_NODE, target, &format!("--total 20 {http}"));
            assert_eq!(report["overall"]["succeeded"], 20, "{target:?} {http}");
        }
    }

    let unprivileged = path(plane.kubeconfig_for_user("nobody", &[]).unwrap());
    let report = run_with_exit_code(
        3,
        &kperf,
        GET_NODE,
        &["--kubeconfig", &unprivileged],
        "--total 20",
    );
    assert_eq!(error_counts(&report), [("http/403".to_owned(), 20)]);
    let findings = report["findings"].to_string();
    assert!(findings.contains("target/forbidden"), "{findings}");
    let invalid_token = [&server[..], &["sesame"]].concat();
    let report = run_with_exit_code(4, &kperf, GET_NODE, &invalid_token, "--total 5");
    assert_eq!(error_counts(&report), [("http/401".to_owned(), 5)]);
}

#[test]
#[ignore = "needs a control plane"]
fn warns_if_an_expected_403_comes_from_rbac() {
    let plane = kwok_cluster::lock_shared();
    let kperf = kperf!();
    kperf.write(
        "load.yaml",
        "version: 1\nspecs: [{total: 2, requests: [request: {verb: create, dryRun: true, expect: [201, 403],
  manifest: {apiVersion: v1, kind: ConfigMap, metadata: {generateName: a-}}}]}]",
    );
    let unprivileged = plane.kubeconfig_for_user("nobody", &[]).unwrap();
    for (kubeconfig, warns) in [(plane.kubeconfig(), false), (unprivileged, true)] {
        for command in [
            "run",
            "run --local --runners=2",
            "search --from=100 --to=100 --step=1s --threshold=failed==0",
        ] {
            let mut arguments = Vec::from_iter(command.split(' '));
            arguments.extend([
                "load.yaml",
                "--namespace=default",
                "--output=json=report.json",
                "--kubeconfig",
                path_str(&kubeconfig),
            ]);
            let stderr = kperf.run(&arguments).stderr;
            for text in [stderr, kperf.json("report.json")["findings"].to_string()] {
                assert_eq!(
                    text.contains("does not come from admission"),
                    warns,
                    "{command}: {text}"
                );
            }
        }
    }
}

//! Authentication with each supported credential type.

use std::{fs, os::unix::fs::PermissionsExt as _, path::PathBuf};

use kperf_tests::kperf;

use super::{ended, errors, run, text};
use crate::played;

const NODE: &str = "stale_get version=v1 resource=nodes name=node-1";

#[test]
fn every_credential_and_a_user_without_rights() {
    let Some(plane) = played::with_others() else {
        return;
    };
    let kperf = kperf!();
    let path = |path: PathBuf| text(&path).to_owned();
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
        &["--kubeconfig", text(&exec)],
        &[&server[..], &[secret]].concat(),
    ] {
        for http in ["", "--disable-http2"] {
            let report = run(&kperf, NODE, target, &format!("--total 20 {http}"));
            assert_eq!(report["overall"]["succeeded"], 20, "{target:?} {http}");
        }
    }

    let nobody = path(plane.kubeconfig_for_user("nobody", &[]).unwrap());
    let report = ended(3, &kperf, NODE, &["--kubeconfig", &nobody], "--total 20");
    assert_eq!(errors(&report), [("http/403".to_owned(), 20)]);
    let findings = report["findings"].to_string();
    assert!(findings.contains("target/forbidden"), "{findings}");
    let stranger = [&server[..], &["sesame"]].concat();
    let report = ended(4, &kperf, NODE, &stranger, "--total 5");
    assert_eq!(errors(&report), [("http/401".to_owned(), 5)]);
}

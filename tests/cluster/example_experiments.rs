//! A short form of a study in `examples/experiments`, whose commands start and stop a control plane for each run.

use std::{env, net::TcpStream, path::Path};

use kperf_control_plane::{Component, Source};
use kperf_tests::{
    ChildProcess, Port, kperf, repo_root, report_assertions::experiment_table, require_programs,
};

#[test]
#[ignore = "needs a control plane, bash, curl, openssl and ps"]
fn protobuf_study_finds_smaller_responses_and_stops_its_servers() {
    require_programs(&["bash", "curl", "openssl", "ps"]);
    let components = [Component::Etcd, Component::ApiServer];
    let Source::Programs(programs) = Source::find(&components).unwrap() else {
        panic!("the study cannot use an existing cluster");
    };
    let path = env::var_os("PATH").unwrap();
    let directories = components
        .into_iter()
        .filter_map(|component| programs.get(component)?.parent().map(Path::to_owned))
        .chain(env::split_paths(&path));
    let ports = ["ETCD_PORT", "APISERVER_PORT"].map(|name| (name, Port::reserve().unwrap()));

    let kperf = kperf!();
    let mut command = kperf.command(&["run"]);
    command
        .arg(repo_root().join("examples/experiments/protobuf.yaml"))
        .args([
            "--allow=./control-plane",
            "--kubeconfig=study.kubeconfig",
            "--keep",
        ])
        .args([
            "--set=pods=50",
            "--set=lists=10",
            "--repeat=1",
            "--output=json=table.json",
        ])
        .env("PATH", env::join_paths(directories).unwrap())
        .envs(
            ports
                .iter()
                .map(|(name, port)| (name, port.number().to_string())),
        );
    let output = ChildProcess::start(command).wait().assert_exit_code(0);

    let table = experiment_table(&kperf.json("table.json"));
    assert_eq!(table["columns"][2]["expression"], "uncompressed_bytes");
    let protobuf = &table["rows"][1];
    assert_eq!(protobuf["levels"][0], "protobuf");
    let change = protobuf["cells"][2]["change"]["relative"].as_f64();
    assert!(
        change.is_some_and(|change| (-0.7..-0.1).contains(&change)),
        "{}",
        output.text()
    );
    for (name, port) in &ports {
        assert!(
            TcpStream::connect(("127.0.0.1", port.number())).is_err(),
            "{name} is still open"
        );
    }
    assert!(!kperf.path("study.kubeconfig").exists());
}

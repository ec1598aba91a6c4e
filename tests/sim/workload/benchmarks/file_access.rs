//! A benchmark can read only the files that the user allows, and never credentials.

use kperf_tests::{
    kperf,
    plugin_build::{self, scripted},
    repo_root,
};

#[test]
fn untrusted_benchmark_reads_only_allowed_files() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[]);
    let component = scripted("benchmark");
    let component = component.to_str().unwrap();
    let steps = ["templates/pod.yaml", "kubeconfig", "../sim.kubeconfig"]
        .map(|path| format!("  - {{op: file, path: {path}}}\n"))
        .concat();
    kperf.write("work/config.yaml", &format!("steps:\n{steps}"));
    kperf.write("work/templates/pod.yaml", "kind: Pod");
    std::fs::copy(server.kubeconfig(), kperf.path("work/kubeconfig")).unwrap();
    let run = |extra_args: &[&str]| {
        let target = ["--config", "work/config.yaml", "--kubeconfig"];
        let arguments = [target.as_slice(), &[server.kubeconfig()], extra_args].concat();
        let commands = [&["run", "--plugin", component][..], &["bench", component]];
        commands.map(|command| {
            kperf
                .run(&[command, &arguments].concat())
                .assert_exit_code(0)
        })
    };
    for output in run(&[]) {
        output.assert_stderr_contains(&[
            "reading `templates/pod.yaml` is not permitted",
            "reading `kubeconfig` is not permitted",
            "--files DIR",
        ]);
    }
    for output in run(&["--files", "work"]) {
        output.assert_stderr_contains(&[
            "[file] OK kind: Pod",
            "`kubeconfig` contains credentials",
            "`../sim.kubeconfig` is not a relative path",
        ]);
    }
}

#[test]
fn manifest_file_with_credentials_is_withheld() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[]);
    let plugin = plugin_build::build(&repo_root().join("tests/fixture-plugins"), "steady_load");
    kperf.write("config.yaml", "file: copy.yaml");
    std::fs::copy(server.kubeconfig(), kperf.path("copy.yaml")).unwrap();
    kperf
        .run(&[
            "run",
            "--config=config.yaml",
            "--files=.",
            "--plugin",
            plugin.to_str().unwrap(),
            "--kubeconfig",
            server.kubeconfig(),
        ])
        .assert_exit_code(2)
        .assert_stderr_contains(&["`copy.yaml` contains credentials"]);
}

#[test]
fn files_flag_allows_a_setup_directory_in_every_command() {
    let kperf = kperf!();
    let profile = "{version: 1, setup: [{file: ../shared}], specs: [{total: 1, requests: [{request: {path: /version}}]}]}";
    kperf.write("test/profile.yaml", profile);
    kperf.write(
        "test/group.yaml",
        &format!("count: 1\nloadProfile: {profile}"),
    );
    kperf.write(
        "shared/map.yaml",
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: map}}",
    );
    for command in [
        "validate test/profile.yaml",
        "validate test/group.yaml",
        "search test/profile.yaml --sim --dry-run",
        "runner run --config test/profile.yaml --sim",
        "rg run --runnergroup test/group.yaml --local --sim",
    ] {
        let mut arguments: Vec<&str> = command.split(' ').collect();
        kperf
            .run(&arguments)
            .assert_exit_code(2)
            .assert_stderr_contains(&["--files"]);
        arguments.push("--files=shared");
        let _ = kperf.run(&arguments).assert_exit_code(0);
    }
}

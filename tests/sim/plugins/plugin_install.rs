//! `plugin install` and `plugin uninstall`, and the use of installed plugins by name.

use std::{fs, path::PathBuf};

use kperf_control_plane::Client;
use kperf_tests::{Kperf, ProcessOutput, kperf, plugin_build, repo_root};
use serde_json::{Value, json};

const LOAD: &str = "run --sim --total 5 --plugin hot-configmaps";
const INSTALL: &str = "plugin install ./p.wasm";
const PROFILE: &str = "{version: 1, specs: [{total: 5, conns: 1, client: 1, requests: [{shares: 1, plugin: hot_configmaps}]}]}";

fn run(kperf: &Kperf, line: &str) -> ProcessOutput {
    kperf.run(&line.split(' ').collect::<Vec<_>>())
}

#[track_caller]
fn assert_prints(kperf: &Kperf, line: &str, parts: &[&str]) {
    let output = run(kperf, line).assert_exit_code(0);
    for part in parts {
        assert!(output.stdout.contains(part), "{part}: {output:?}");
    }
}

#[track_caller]
fn assert_fails(kperf: &Kperf, line: &str, code: i32, parts: &[&str]) {
    let output = run(kperf, line).assert_exit_code(code);
    output.assert_stderr_contains(parts);
}

/// Installs a copy of the component, `p.wasm`.
fn install(kperf: &Kperf, component: PathBuf) {
    fs::copy(component, kperf.path("p.wasm")).unwrap();
    run(kperf, INSTALL).assert_exit_code(0);
}

/// Appends an empty custom section: the digest changes, and the behaviour does not.
fn modify(path: PathBuf) {
    let bytes = [fs::read(&path).unwrap(), b"\0\x04\x03new".to_vec()];
    fs::write(path, bytes.concat()).unwrap();
}

/// The entries of `plugin list` that are not built in.
fn installed(kperf: &Kperf) -> Vec<Value> {
    let output = run(kperf, "plugin list --output json").assert_exit_code(0);
    let mut entries: Vec<Value> = serde_json::from_str(&output.stdout).unwrap();
    entries.retain(|entry| entry["bundled"] != true);
    entries
}

fn stored_files(kperf: &Kperf) -> Vec<PathBuf> {
    let entries = fs::read_dir(kperf.path("installed-plugins")).unwrap();
    entries.map(|entry| entry.unwrap().path()).collect()
}

#[test]
fn resume_rejects_an_updated_plugin() {
    let kperf = kperf!();
    install(&kperf, plugin_build::hot_configmaps());
    kperf.write("load.yaml", PROFILE);
    let resume =
        |repeat| format!("run load.yaml --sim --results-dir out --resume --repeat {repeat}");
    run(&kperf, &resume(1)).assert_exit_code(0);
    run(&kperf, &resume(2)).assert_exit_code(0);
    modify(kperf.path("p.wasm"));
    run(&kperf, &format!("{INSTALL} --force")).assert_exit_code(0);
    assert_fails(
        &kperf,
        &resume(3),
        2,
        &["changed: the plugin hot_configmaps"],
    );

    // The journal of an earlier release lacks the digest.
    let path = "out/experiment.jsonl";
    let journal = fs::read_to_string(kperf.path(path)).unwrap();
    let (head, rest) = journal.split_once("\"the plugin hot_configmaps\"").unwrap();
    kperf.write(path, &[head, rest.split_once(',').unwrap().1].concat());
    assert_prints(&kperf, &resume(3), &["differ in plugin"]);
}

#[test]
fn run_recognises_files_only_while_their_plugin_is_installed() {
    let kperf = kperf!();
    let example = repo_root().join("examples/benchmark-third-party/busy-watch.yaml");
    fs::copy(example, kperf.path("test.yaml")).unwrap();
    fs::copy(plugin_build::watch_propagation(), kperf.path("p.wasm")).unwrap();
    let run_file = "run test.yaml --sim --set objects=7 --set listRate=0";
    assert_fails(&kperf, run_file, 2, &["cannot detect the format"]);

    let summary = [
        "installed watch-propagation 0.1.0",
        "file types watch propagation test",
        "requires   no permissions outside its own namespaces",
    ];
    assert_prints(&kperf, INSTALL, &summary);
    fs::remove_file(kperf.path("p.wasm")).unwrap();
    run(&kperf, &format!("{run_file} --output json=r.json")).assert_exit_code(0);
    let report = kperf.json("r.json").to_string();
    assert!(report.contains("reported 7 of 7 ConfigMaps"), "{report}");
    run(&kperf, "validate test.yaml").assert_exit_code(0);
    let token = "token-of-this-run";
    let kubeconfig = json!({
        "current-context": "c",
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
        "clusters": [{"name": "c", "cluster": {"server": "https://127.0.0.1:1"}}],
        "users": [{"name": "u", "user": {"token": token}}],
    });
    kperf.write("kubeconfig", &kubeconfig.to_string());
    kperf.write("secret.yaml", &format!("watchPropagation: {token}\n"));
    assert_fails(
        &kperf,
        "run secret.yaml --kubeconfig kubeconfig",
        2,
        &["secret.yaml", "token"],
    );
    assert_prints(&kperf, "bench watch_propagation --help", &["--list-rate"]);
    assert_prints(&kperf, "plugin list", &["watch-propagation"]);

    run(&kperf, "plugin uninstall watch_propagation").assert_exit_code(0);
    assert_eq!(stored_files(&kperf), [] as [PathBuf; 0]);
    assert_fails(&kperf, run_file, 2, &["cannot detect the format"]);
    let again = "plugin uninstall watch-propagation";
    assert_fails(&kperf, again, 2, &["is not installed"]);
}

#[test]
fn installed_generator_works_by_name_and_remains_untrusted() {
    let kperf = kperf!();
    install(&kperf, plugin_build::hot_configmaps());
    kperf.write("load.yaml", PROFILE);
    let server = kperf.start_sim(&[]);
    let load = format!("run load.yaml --kubeconfig {}", server.kubeconfig());
    assert_fails(&kperf, &load, 2, &["--grant 'get:configmaps@ns-0'"]);
    let flags = "--grant get:configmaps@ns-0 --output json=r.json";
    run(&kperf, &format!("{load} {flags}")).assert_exit_code(0);
    assert_eq!(kperf.json("r.json")["overall"]["succeeded"], 5);
    let inspected = ["\"bundled\": false"];
    assert_prints(&kperf, "plugin inspect hot_configmaps -o json", &inspected);
    let typo = "plugin inspect hot-configmap";
    assert_fails(&kperf, typo, 5, &["did you mean `hot-configmaps`?"]);
    let as_file = "run hot-configmaps";
    assert_fails(&kperf, as_file, 2, &["is a plugin, not an input file"]);

    // Pods have no installed plugins, so the manifests must contain the component.
    kperf.write("g.yaml", &format!("count: 1\nloadProfile: {PROFILE}\n"));
    let launch = "rg run --runnergroup g.yaml --runner-image image --grant get:configmaps@ns-0";
    run(
        &kperf,
        &format!("{launch} --kubeconfig {}", server.kubeconfig()),
    )
    .assert_exit_code(0);
    let client = Client::from_kubeconfig(&server.kubeconfig).unwrap();
    let secrets = client.get("/api/v1/namespaces/runnergroups-kperf-io/secrets");
    let secrets: Value = secrets.unwrap().json();
    let digest = installed(&kperf)[0]["sha256"].as_str().unwrap()[..12].to_owned();
    let file = format!("hot-configmaps-{digest}.wasm.gz.0");
    assert!(secrets.to_string().contains(&file), "no Secret has {file}");
}

#[test]
fn installed_exporter_and_tool_work_by_name() {
    let kperf = kperf!();
    install(&kperf, plugin_build::scripted("exporter"));
    let load = "run --sim --plugin quorum_list --total 1 --output scripted-exporter=out";
    run(&kperf, load).assert_exit_code(0);
    install(&kperf, plugin_build::scripted("tool"));
    kperf.write("out.txt", "");
    let parse = "net parse --benchmark scripted-tool out.txt";
    let by_path = run(&kperf, "net parse --benchmark ./p.wasm out.txt");
    let by_name = run(&kperf, parse);
    assert_ne!(by_name.code, Some(5), "{by_name:?}");
    assert_eq!(
        (by_name.code, by_name.stdout),
        (by_path.code, by_path.stdout)
    );
}

#[test]
fn other_content_needs_force_and_fails_pins() {
    let kperf = kperf!();
    install(&kperf, plugin_build::hot_configmaps());
    let before = installed(&kperf);
    let digest = before[0]["sha256"].as_str().unwrap();
    let source = kperf.path("p.wasm").canonicalize().unwrap();
    assert_eq!(before[0]["source"], json!(source));
    let pinned = format!("{INSTALL}@sha256:{digest}");
    assert_prints(&kperf, &pinned, &["is already installed", digest]);
    kperf.write("profile/load.yaml", PROFILE);
    run(
        &kperf,
        "plugin lock profile/load.yaml --plugin hot_configmaps",
    )
    .assert_exit_code(0);
    run(&kperf, &format!("{LOAD}@sha256:{digest}")).assert_exit_code(0);

    modify(kperf.path("p.wasm"));
    assert_fails(&kperf, &pinned, 5, &["does not match its pinned digest"]);
    assert_fails(&kperf, INSTALL, 2, &["add --force", digest]);
    assert_eq!(installed(&kperf), before);
    assert_prints(
        &kperf,
        &format!("{INSTALL} --force"),
        &["replacing", digest],
    );
    assert_eq!(stored_files(&kperf).len(), 2);
    for line in [LOAD, "run --sim profile/load.yaml"] {
        assert_fails(&kperf, line, 5, &["does not match the lock file"]);
    }
}

#[test]
fn corrupt_plugin_is_reported_and_affects_no_other() {
    let kperf = kperf!();
    install(&kperf, plugin_build::hot_configmaps());
    let digest = installed(&kperf)[0]["sha256"].as_str().unwrap().to_owned();
    modify(kperf.path(&format!("installed-plugins/hot_configmaps.{digest}.wasm")));
    assert_fails(&kperf, LOAD, 5, &["has changed since the installation"]);
    assert_prints(&kperf, INSTALL, &["repaired hot-configmaps"]);

    let future = r#"{"schema": "kperf-host/installed-plugin/v2"}"#;
    for (record, problem) in [("{", "EOF"), (future, "installed-plugin/v2")] {
        kperf.write("installed-plugins/broken.plugin.json", record);
        let parts = ["broken cannot be used", problem, "plugin uninstall broken"];
        let listed = run(&kperf, "plugin list").assert_exit_code(0);
        listed.assert_stderr_contains(&parts);
        assert!(listed.stdout.contains("hot-configmaps"), "{listed:?}");
        assert_fails(&kperf, "run --sim --plugin broken", 5, &parts);
    }
    run(&kperf, LOAD).assert_exit_code(0);
    run(&kperf, "plugin uninstall broken").assert_exit_code(0);
    assert_eq!(stored_files(&kperf).len(), 2);
}

#[test]
fn builtin_names_and_file_types_cannot_be_shadowed() {
    let kperf = kperf!();
    let builtin = kperf_plugins::find("stale_get").unwrap();
    fs::write(kperf.path("p.wasm"), builtin.wasm()).unwrap();
    modify(kperf.path("p.wasm"));
    assert_fails(&kperf, INSTALL, 5, &["already has the name `stale_get`"]);
    assert_fails(&kperf, "plugin install stale-get", 2, &["is built in"]);
    assert_fails(&kperf, "plugin uninstall stale-get", 2, &["is built in"]);

    // Edit the record, as if the built-in file type and the built-in alias were newer than the installation.
    install(&kperf, plugin_build::watch_propagation());
    let path = "installed-plugins/watch_propagation.plugin.json";
    let record = kperf.json(path).to_string();
    let record = record.replace(r#"["watchPropagation"]"#, r#"["incident","loads"]"#);
    assert!(record.contains(r#""loads""#), "{record}");
    kperf.write(path, &record);
    let record = record.replace("watch-propagation", "clusterloader2");
    kperf.write("installed-plugins/clusterloader2.plugin.json", &record);
    let incident = repo_root().join("examples/incidents/event-storm.yaml");
    run(&kperf, &format!("validate {}", incident.display())).assert_exit_code(0);
    let name = ["pod_startup_latency"];
    assert_prints(&kperf, "plugin inspect clusterloader2", &name);
    let listed = run(&kperf, "plugin list").assert_exit_code(0);
    listed.assert_stderr_contains(&["clusterloader2 is ignored"]);
    run(&kperf, "plugin uninstall clusterloader2").assert_exit_code(0);
}

//! The manifest section: how `plugin component` writes it, and what the host does without compiling a plugin.

use std::fs;

use kperf_runtime::{PluginManifest, with_manifest, without_manifest};
use kperf_tests::{kperf, plugin_build::scripted};

fn manifest(component: &[u8]) -> Option<PluginManifest> {
    kperf_runtime::inspect("test", component).unwrap().manifest
}

#[test]
fn plugin_component_writes_the_manifest_that_the_build_gives_a_builtin_plugin() {
    let kperf = kperf!();
    let builtin = kperf_plugins::find("quorum_list").unwrap().wasm();
    fs::write(kperf.path("p.wasm"), without_manifest(&builtin)).unwrap();
    let run = ["run", "--sim", "--plugin", "./p.wasm", "--total", "3"];
    kperf.run(&run).assert_exit_code(0);

    let add_manifest = || {
        kperf
            .run(&["plugin", "component", "p.wasm", "--output", "p.wasm"])
            .assert_exit_code(0);
        fs::read(kperf.path("p.wasm")).unwrap()
    };
    let component = add_manifest();
    assert_eq!(manifest(&component), manifest(&builtin));
    assert_eq!(add_manifest(), component);
    kperf.run(&run).assert_exit_code(0);
}

#[test]
fn manifest_that_differs_from_the_code_is_rejected_until_it_is_updated() {
    let kperf = kperf!();
    let builtin = kperf_plugins::find("quorum_list").unwrap().wasm();
    let mut edited = manifest(&builtin).unwrap();
    edited.config_schema["x-grants"] = serde_json::json!([]);
    fs::write(kperf.path("p.wasm"), with_manifest(&builtin, &edited)).unwrap();
    let run = ["run", "--sim", "--plugin", "./p.wasm", "--total", "3"];
    kperf
        .run(&run)
        .assert_exit_code(5)
        .assert_stderr_contains(&["p.wasm", "manifest differs", "plugin component"]);
    kperf
        .run(&["plugin", "component", "p.wasm", "--output", "p.wasm"])
        .assert_exit_code(0);
    kperf.run(&run).assert_exit_code(0);
}

#[test]
fn plugins_of_one_component_differ_only_in_their_manifests() {
    let [first, second] = ["netperf_tcp_rr", "netperf_tcp_stream"].map(|name| {
        kperf_runtime::inspect(name, &kperf_plugins::find(name).unwrap().wasm()).unwrap()
    });
    assert_eq!(first.code_sha256, second.code_sha256);
    assert_ne!(first.sha256, second.sha256);
    assert_eq!(second.manifest.unwrap().name, "netperf_tcp_stream");
}

#[test]
fn every_builtin_generator_is_predictable() {
    for plugin in kperf_plugins::all() {
        let manifest = PluginManifest::from_json(plugin.name, &plugin.manifest_json()).unwrap();
        assert_eq!(
            manifest.declarations.is_predictable,
            manifest.world.is_generator(),
            "{}",
            plugin.name
        );
    }
}

/// The file of a built-in generator is a third-party plugin with the same declarations.
#[test]
fn declarations_of_a_third_party_generator_take_effect() {
    let kperf = kperf!();
    fs::write(
        kperf.path("declared.wasm"),
        kperf_plugins::find("request").unwrap().wasm(),
    )
    .unwrap();
    fs::copy(scripted("generator"), kperf.path("undeclared.wasm")).unwrap();
    let utf16 =
        r#"{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}}"#.encode_utf16();
    fs::write(
        kperf.path("map.json"),
        Vec::from_iter([0xfeff].into_iter().chain(utf16).flat_map(u16::to_le_bytes)),
    )
    .unwrap();
    for (plugin, config, is_predictable) in [
        (
            "declared",
            "{method: POST, path: /api/v1/namespaces/ns-0/configmaps, file: map.json}",
            true,
        ),
        ("undeclared", "{requests: [{path: /version}]}", false),
    ] {
        kperf.write("config.yaml", config);
        let plugin = format!("--plugin=./{plugin}.wasm");
        let flags = "--config=config.yaml --files=. --total=1 --namespace=ns-0 --threshold=succeeded==1 --sim --lenient";
        let arguments = Vec::from_iter(["run", &plugin].into_iter().chain(flags.split(' ')));
        let output = kperf.run(&arguments).assert_exit_code(0);
        assert_eq!(
            output.stderr.contains("--namespace does not affect"),
            is_predictable,
            "{output:?}"
        );
    }
}

use super::{interfaces::is_compatible, *};

fn component(text: &str) -> Vec<u8> {
    wat::parse_str(text).unwrap()
}

/// Builds a component that imports and exports empty interfaces with these names.
fn component_with(imports: &[&str], exports: &[&str]) -> Vec<u8> {
    let mut text = "(component\n".to_owned();
    for import in imports {
        text += &format!("(import \"{import}\" (instance))\n");
    }
    for export in exports {
        text += &format!("(instance (export \"{export}\"))\n");
    }
    component(&(text + ")"))
}

const IDENTITY: &str = "kperf:core/identity@0.1.0";
const GENERATOR: &str = "kperf:workload/generator@0.1.0";
const EXPORTER: &str = "kperf:report/exporter@0.1.0";

fn inspect_error(imports: &[&str], exports: &[&str]) -> PluginError {
    let error = inspect("./mine.wasm", &component_with(imports, exports)).unwrap_err();
    assert_eq!(error.phase(), Some(Phase::Inspect));
    assert!(
        error
            .to_string()
            .starts_with("plugin ./mine.wasm failed in inspect: "),
        "{error}"
    );
    error
}

#[test]
fn detects_wit_world_from_exports() {
    const FEEDBACK: &str = "kperf:workload/feedback@0.1.0";
    const ARRIVALS: &str = "kperf:workload/arrivals@0.1.0";
    let world = |exports: &[&str]| inspect("x", &component_with(&[], exports)).unwrap().world;
    assert_eq!(world(&[IDENTITY, GENERATOR]), World::Generator);
    assert_eq!(
        world(&[IDENTITY, GENERATOR, FEEDBACK]),
        World::ReactiveGenerator
    );
    assert_eq!(
        world(&[IDENTITY, GENERATOR, ARRIVALS]),
        World::ReplayGenerator
    );
    assert_eq!(
        world(&[IDENTITY, GENERATOR, FEEDBACK, ARRIVALS]),
        World::ReactiveReplayGenerator
    );
    assert_eq!(world(&[IDENTITY, EXPORTER]), World::Exporter);
    // Python components have an additional export, which their build needs.
    assert_eq!(world(&[IDENTITY, EXPORTER, "exports"]), World::Exporter);
}

#[test]
fn reports_digest_size_and_interfaces() {
    let bytes = component_with(
        &["kperf:core/logging@0.1.0", "wasi:cli/stderr@0.2.6"],
        &[IDENTITY, GENERATOR],
    );
    let inspection = inspect("x", &bytes).unwrap();
    assert_eq!(inspection.sha256.len(), 64);
    assert_eq!(inspection.wasi_imports, ["wasi:cli/stderr@0.2.6"]);
    let logging = InterfaceUse {
        name: "kperf:core/logging".into(),
        version: "0.1.0".into(),
        exported: false,
    };
    assert!(inspection.interfaces.contains(&logging));
    assert_eq!(inspection.interfaces.len(), 3);
}

#[test]
fn rejects_files_that_are_not_wasm_components() {
    let code = |bytes: &[u8]| inspect("x", bytes).unwrap_err().code();
    assert_eq!(code(b""), "not-wasm");
    assert_eq!(code(b"PK\x03\x04 something else"), "not-wasm");
    assert_eq!(code(b"(component)"), "not-wasm");
    assert_eq!(code(&wat::parse_str("(module)").unwrap()), "core-module");
    assert_eq!(
        code(b"\0asm\x0d\0\x01\0\xff\xff\xff\xff"),
        "malformed-component"
    );
    let valid = component_with(&[], &[IDENTITY, GENERATOR]);
    assert_eq!(code(&valid[..valid.len() - 3]), "malformed-component");
}

#[test]
fn ignores_imports_of_nested_modules() {
    let bytes = component(&format!(
        r#"(component
            (core module (import "wasi_snapshot_preview1" "fd_write" (func)))
            (component (import "wasi:http/types@0.2.0" (instance)))
            (instance (export "{IDENTITY}"))
            (instance (export "{GENERATOR}")))"#
    ));
    assert!(inspect("x", &bytes).unwrap().wasi_imports.is_empty());
}

#[test]
fn rejects_plugin_without_identity_or_exactly_one_wit_world() {
    let error = inspect_error(&[], &[]);
    assert_eq!(error.code(), "no-world");
    assert!(error.to_string().contains("exports nothing"), "{error}");
    let error = inspect_error(&[], &["wasi:cli/run@0.2.0"]);
    assert!(error.to_string().contains("wasi:cli/run@0.2.0"), "{error}");
    let error = inspect_error(&[], &[IDENTITY, GENERATOR, EXPORTER]);
    assert_eq!(error.code(), "several-worlds");
    assert!(
        error
            .to_string()
            .contains("several plugin types: generator, exporter"),
        "{error}"
    );
    assert_eq!(inspect_error(&[], &[GENERATOR]).code(), "no-identity");
}

#[test]
fn version_mismatch_error_names_both_versions() {
    let error = inspect_error(&[], &[IDENTITY, "kperf:workload/generator@0.9.0"]);
    assert_eq!(error.code(), "unknown-version");
    assert!(
        error.to_string().contains(
            "kperf:workload/generator@0.9.0, but this version of kperf-host accepts 0.1.1"
        ),
        "{error}"
    );
    let error = inspect_error(&["kperf:core/logging@0.1.3"], &[IDENTITY, GENERATOR]);
    assert!(
        error.to_string().contains(
            "requires kperf:core/logging@0.1.3, but this version of kperf-host provides 0.1.0"
        ),
        "{error}"
    );
    // A later patch version only adds importable functions; the plugin's exports are unchanged.
    inspect(
        "x",
        &component_with(&[], &[IDENTITY, "kperf:workload/generator@0.1.7"]),
    )
    .unwrap();
    for bad in ["0.1.0-rc1", "1.0.0", "0.0.9", "x"] {
        assert!(!is_compatible(bad, "0.1.0", true), "{bad}");
    }
}

#[test]
fn rejects_forbidden_imports_with_hint() {
    let cases = [
        ("wasi:http/types@0.2.10", "fetch-event"),
        ("wasi:cli/stderr@0.3.0", "WASI 0.2"),
        ("wasi:clocks/system-clock@0.3.0", "WASI 0.2"),
        ("wasi:nn/tensor@0.2.0", "a sandboxed WASI"),
        ("acme:secrets/store@1.0.0", "a sandboxed WASI"),
        (
            "kperf:report/sink@0.1.0",
            "not available in the generator world",
        ),
        (
            "kperf:future/thing@0.1.0",
            "does not provide the imported package",
        ),
    ];
    for (import, hint) in cases {
        let error = inspect_error(&[import], &[IDENTITY, GENERATOR]);
        assert_eq!(error.code(), "forbidden-import");
        let message = error.to_string();
        assert!(
            message.contains(import) && message.contains(hint),
            "{message}"
        );
    }
    inspect(
        "x",
        &component_with(&["kperf:report/sink@0.1.0"], &[IDENTITY, EXPORTER]),
    )
    .unwrap();
}

#[test]
fn accepts_any_wasi_0_2_patch_version() {
    for version in ["0.2.0", "0.2.6", "0.2.12", "0.2.99"] {
        let import = format!("wasi:sockets/tcp@{version}");
        inspect("x", &component_with(&[&import], &[IDENTITY, GENERATOR])).unwrap();
    }
}

/// Input found by fuzzing.
#[test]
fn malformed_nested_module_error_is_single_line() {
    let component = b"\0asm\x0d\0\x01\0\x01\x08\x03\x28\x02\x0c\x01\0\0\0";
    let error = inspect("x", component).unwrap_err();
    let message = error.to_string();
    assert!(
        message.contains("the WebAssembly component is malformed: magic header not detected"),
        "{message}"
    );
    assert!(!message.contains(char::is_control), "{message}");
}

#[test]
fn rejects_oversized_wasm_component() {
    let limits = Limits {
        component_bytes: 10,
        ..Limits::default()
    };
    let error = inspect_with_limits("x", &component_with(&[], &[IDENTITY]), &limits).unwrap_err();
    assert_eq!(error.code(), "too-large");
}

#[test]
fn each_wit_world_allows_only_its_own_imports() {
    const BENCHMARK: &str = "kperf:benchmark/benchmark@0.1.0";
    const TOOL: &str = "kperf:tool/tool@0.1.0";
    const CLUSTER: &str = "kperf:benchmark/cluster@0.1.0";
    const SINK: &str = "kperf:report/sink@0.1.0";
    let inspect_plugin = |imports: &[&str], export: &str| {
        inspect("x", &component_with(imports, &[IDENTITY, export]))
    };
    for (export, world) in [
        (GENERATOR, World::Generator),
        (EXPORTER, World::Exporter),
        (BENCHMARK, World::Benchmark),
        (TOOL, World::Tool),
    ] {
        assert_eq!(inspect_plugin(&[], export).unwrap().world, world);
    }
    assert!(inspect_plugin(&[CLUSTER], BENCHMARK).is_ok());
    assert!(inspect_plugin(&[SINK], EXPORTER).is_ok());
    for (import, export) in [
        (CLUSTER, GENERATOR),
        (CLUSTER, EXPORTER),
        (CLUSTER, TOOL),
        (SINK, GENERATOR),
        (SINK, BENCHMARK),
        (SINK, TOOL),
    ] {
        let error = inspect_plugin(&[import], export).unwrap_err();
        assert_eq!(error.code(), "forbidden-import", "{import} {export}");
    }
}

//! Components that fail before they run.

use std::fs;

use kperf_runtime::{Limits, Phase, PluginError, Runtime, RuntimeConfig};

use crate::plugin_fixtures::{bytes, limits, runtime};

fn load_error(bytes: &[u8]) -> PluginError {
    let error = runtime(limits()).load("./mine.wasm", bytes).unwrap_err();
    assert!(
        error.to_string().starts_with("plugin ./mine.wasm"),
        "{error}"
    );
    error
}

/// Builds a component with the exports of a generator, whose `describe` returns these values.
fn component_with_identity(name: &str, version: &str, schema: &str) -> Vec<u8> {
    const INFO: &str = r#"(record (field "name" string) (field "version" string)
        (field "summary" string) (field "config-schema" string))"#;
    let escape = |text: &str| text.replace('\\', "\\\\").replace('"', "\\\"");
    let (name_len, version_len, schema_len) = (name.len(), version.len(), schema.len());
    let (name, version, schema) = (escape(name), escape(version), escape(schema));
    // Types in the signature of an export must be exported too, hence the inner component.
    let text = format!(
        r#"(component
          (core module $guest
            (memory (export "memory") 1)
            (data (i32.const 100) "{name}")
            (data (i32.const 200) "{version}")
            (data (i32.const 300) "{schema}")
            (func (export "describe") (result i32)
              (i32.store (i32.const 0) (i32.const 100))
              (i32.store (i32.const 4) (i32.const {name_len}))
              (i32.store (i32.const 8) (i32.const 200))
              (i32.store (i32.const 12) (i32.const {version_len}))
              (i32.store (i32.const 24) (i32.const 300))
              (i32.store (i32.const 28) (i32.const {schema_len}))
              (i32.const 0)))
          (core instance $guest (instantiate $guest))
          (type $info {INFO})
          (func $describe (result $info)
            (canon lift (core func $guest "describe") (memory (core memory $guest "memory"))))
          (component $identity
            (type $structure {INFO})
            (import "plugin-info" (type $info (eq $structure)))
            (import "describe" (func $describe (result $info)))
            (export $plugin-info "plugin-info" (type $info))
            (export "describe" (func $describe) (func (result $plugin-info))))
          (instance $identity (instantiate $identity
            (with "plugin-info" (type $info)) (with "describe" (func $describe))))
          (export "kperf:core/identity@0.1.0" (instance $identity))
          (instance $nothing)
          (export "kperf:workload/generator@0.1.0" (instance $nothing)))"#
    );
    wat::parse_str(&text).unwrap()
}

#[test]
fn core_module_is_rejected_before_compilation() {
    let error = load_error(b"\0asm\x01\0\0\0");
    assert_eq!(
        (error.code(), error.phase()),
        ("core-module", Some(Phase::Inspect))
    );
}

#[test]
fn rejects_corrupt_wasm_component() {
    let mut corrupt = bytes("generator");
    let offset = corrupt.len() / 2;
    for byte in &mut corrupt[offset..offset + 64] {
        *byte = 0xff;
    }
    let error = load_error(&corrupt);
    assert!(
        matches!(error.phase(), Some(Phase::Inspect | Phase::Compile)),
        "{error}"
    );
}

#[test]
fn rejects_invalid_plugin_name_version_and_schema() {
    let cases = [
        (
            "Not A Name",
            "1.0.0",
            "",
            "malformed-identity",
            "`Not A Name`",
        ),
        ("name", "one", "", "malformed-identity", "`one`"),
        ("name", "1.0.0", "{", "invalid-schema", "invalid JSON"),
        ("name", "1.0.0", "[]", "invalid-schema", "not a JSON object"),
    ];
    for (name, version, schema, code, expected) in cases {
        let error = load_error(&component_with_identity(name, version, schema));
        assert_eq!(error.code(), code, "{error}");
        assert_eq!(error.phase(), Some(Phase::Describe));
        assert!(
            error.to_string().contains(expected),
            "expected `{expected}` in `{error}`"
        );
    }
    // The identity is valid here, so the next check finds that the functions of the world are missing.
    let error = load_error(&component_with_identity("name", "1.0.0", ""));
    assert_eq!(error.code(), "interface-mismatch", "{error}");
}

#[test]
fn invalid_plugin_schema_error_names_the_plugin() {
    let mut generator = bytes("generator");
    let (word, misspelt) = (b"object", b"objekt");
    for offset in 0..generator.len() - word.len() {
        if generator[offset..].starts_with(word) {
            generator[offset..offset + word.len()].copy_from_slice(misspelt);
        }
    }
    let plugin = runtime(limits()).load("x", &generator).unwrap();
    let name = format!("{} {}", plugin.manifest().name, plugin.manifest().version);
    let error = plugin.check_schema().unwrap_err();
    assert_eq!(error.code(), "invalid-schema", "{error}");
    let config_error = plugin.resolve_config(None).unwrap_err().to_string();
    for message in [error.to_string(), config_error] {
        assert!(message.contains(&name), "{message}");
        assert!(
            message.contains("the plugin's schema is not a valid JSON Schema"),
            "{message}"
        );
    }
}

#[test]
fn rejects_initial_memory_above_limit() {
    let limits = Limits {
        memory_bytes: 64 << 10,
        ..limits()
    };
    let error = runtime(limits)
        .load("./mine.wasm", &bytes("generator"))
        .unwrap_err();
    assert_eq!(error.code(), "memory", "{error}");
    assert!(error.to_string().contains("--plugin-memory"), "{error}");
}

#[test]
fn loads_from_cache_and_replaces_corrupt_entry() {
    let directory = tempfile::tempdir().unwrap();
    let cache_path = directory.path().join("code");
    let load = || {
        Runtime::new(RuntimeConfig {
            cache_dir: Some(cache_path.clone()),
            limits: limits(),
            ..RuntimeConfig::default()
        })
        .unwrap()
        .load("x", &bytes("generator"))
        .unwrap()
    };
    let entry = || {
        let mut entries = fs::read_dir(&cache_path).unwrap();
        let entry = entries.next().unwrap().unwrap().path();
        assert!(entries.next().is_none());
        entry
    };
    let first = load();
    let original = fs::read(entry()).unwrap();
    let second = load();
    assert_eq!(first.manifest(), second.manifest());
    fs::write(entry(), b"damaged").unwrap();
    let third = load();
    assert_eq!(first.manifest(), third.manifest());
    assert_eq!(fs::read(entry()).unwrap().len(), original.len());
}

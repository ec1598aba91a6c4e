//! The dependency rules of the host that the compiler does not enforce.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

pub(crate) fn host_directory() -> PathBuf {
    kperf_tests::repo_root().join("host")
}

/// Reads all Rust sources and manifests under a directory.
pub(crate) fn read_sources(root: &Path) -> Vec<(PathBuf, String)> {
    let mut pending = vec![root.to_owned()];
    let mut sources = Vec::new();
    while let Some(directory) = pending.pop() {
        for entry in fs::read_dir(&directory).unwrap() {
            let path = entry.unwrap().path();
            let is_source = path
                .extension()
                .is_some_and(|extension| extension == "rs" || extension == "toml");
            if path.is_dir() {
                pending.push(path);
            } else if is_source {
                let text = fs::read_to_string(&path).unwrap();
                sources.push((path, text));
            }
        }
    }
    sources
}

/// Returns the manifests of the host's crates that depend on a third-party crate.
fn dependents(dependency: &str) -> Vec<PathBuf> {
    let host = host_directory();
    read_sources(&host)
        .into_iter()
        .filter(|(path, text)| {
            path.ends_with("Cargo.toml") && text.lines().any(|line| line.starts_with(dependency))
        })
        .map(|(path, _)| path.strip_prefix(&host).unwrap().to_owned())
        .collect()
}

#[test]
fn dependencies_are_confined_to_their_layers() {
    assert_eq!(dependents("clap"), [Path::new("Cargo.toml")]);
    assert_eq!(dependents("wasmtime"), [Path::new("runtime/Cargo.toml")]);
    for crate_directory in [
        "engine",
        "request",
        "results",
        "../lib/run-result",
        "../lib/text",
    ] {
        let manifest =
            fs::read_to_string(host_directory().join(crate_directory).join("Cargo.toml")).unwrap();
        for dependency in [
            "kube",
            "kperf-cluster",
            "kperf-generator",
            "kperf-runtime",
            "clap",
        ] {
            let declares_dependency = |line: &str| line.starts_with(dependency);
            assert!(
                !manifest.lines().any(declares_dependency),
                "host/{crate_directory} must not depend on {dependency}"
            );
        }
    }
}

/// Directories of the workspace crates that a manifest depends on, without dev-dependencies.
fn local_dependencies(manifest: &Path, text: &str) -> Vec<PathBuf> {
    let root = host_directory().join("..");
    let workspace = fs::read_to_string(root.join("Cargo.toml")).unwrap();
    let path_value = |line: &str| {
        Some(
            line.split_once("path = \"")?
                .1
                .split_once('"')?
                .0
                .to_owned(),
        )
    };
    let mut directories = Vec::new();
    let mut in_dependencies = false;
    for line in text.lines() {
        if line.starts_with('[') {
            in_dependencies = line.contains("dependencies") && !line.contains("dev-dependencies");
        } else if in_dependencies {
            let key = format!("{} = ", line.split(['.', ' ']).next().unwrap());
            let inherited = workspace.lines().find(|entry| entry.starts_with(&key));
            directories.extend(inherited.and_then(path_value).map(|path| root.join(path)));
            directories.extend(path_value(line).map(|path| manifest.with_file_name(path)));
        }
    }
    directories
        .iter()
        .map(|directory| directory.canonicalize().unwrap())
        .collect()
}

/// Shared libraries belong in `lib/`. Dev-dependencies are exempt: tests of `host/network` call the tool plugins natively.
#[test]
fn host_and_plugins_share_libraries_only_through_lib_and_sdk() {
    let root = host_directory().join("..").canonicalize().unwrap();
    for (layer, forbidden) in [
        ("host", &["plugins/lib"][..]),
        ("plugins", &["host"]),
        ("lib", &["host", "plugins"]),
        ("sdk", &["host", "lib", "plugins"]),
    ] {
        let mut checked = 0;
        for (manifest, text) in read_sources(&root.join(layer)) {
            if !manifest.ends_with("Cargo.toml") {
                continue;
            }
            for dependency in local_dependencies(&manifest, &text) {
                checked += 1;
                assert!(
                    !forbidden
                        .iter()
                        .any(|directory| dependency.starts_with(root.join(directory))),
                    "{} depends on {}",
                    manifest.display(),
                    dependency.display()
                );
            }
        }
        assert!(checked > 0, "no dependencies found in {layer}");
    }
}

/// Returns the first path segment after each `crate::`, including in groups: `crate::{a::B, c}` gives `a` and `c`.
fn referenced_modules(code: &str) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for rest in code.split("crate::").skip(1) {
        let Some(group) = rest.strip_prefix('{') else {
            names.insert(leading_identifier(rest));
            continue;
        };
        let mut depth = 0;
        let mut at_item_start = true;
        for (index, c) in group.char_indices() {
            match c {
                '{' => depth += 1,
                '}' if depth == 0 => break,
                '}' => depth -= 1,
                ',' if depth == 0 => at_item_start = true,
                c if at_item_start && !c.is_whitespace() => {
                    at_item_start = false;
                    names.insert(leading_identifier(&group[index..]));
                }
                _ => {}
            }
        }
    }
    names
}

fn leading_identifier(text: &str) -> String {
    let is_identifier_char = |c: &char| c.is_alphanumeric() || *c == '_';
    text.chars().take_while(is_identifier_char).collect()
}

/// The top-level modules of `host/cluster`, from the highest layer to the lowest. A module may use only those listed after it.
const CLUSTER_LAYERS: [&str; 12] = [
    "provisioning",
    "run_preview",
    "garbage_collector",
    "observe",
    "session",
    "object_tracking",
    "pod_admission",
    "pod_problems",
    "server_metrics",
    "access",
    "api",
    "target",
];

#[test]
fn cluster_modules_depend_only_on_lower_layers() {
    let root = host_directory().join("cluster/src");
    let mut seen = BTreeSet::new();
    for (path, text) in read_sources(&root) {
        let relative = path.strip_prefix(&root).unwrap();
        let module = relative.components().next().unwrap().as_os_str();
        let module = module.to_str().unwrap().trim_end_matches(".rs");
        let is_test = relative
            .iter()
            .any(|part| part == "tests" || part == "tests.rs");
        if is_test || module == "lib" {
            continue;
        }
        let layer = CLUSTER_LAYERS
            .iter()
            .position(|name| *name == module)
            .unwrap_or_else(|| panic!("module {module} is missing from CLUSTER_LAYERS"));
        seen.insert(module.to_owned());
        let code = text.split("#[cfg(test)]").next().unwrap();
        let is_code = |line: &&str| !line.trim_start().starts_with("//");
        let code: Vec<&str> = code.lines().filter(is_code).collect();
        for used in referenced_modules(&code.join("\n")) {
            assert!(
                CLUSTER_LAYERS[layer..].contains(&&*used),
                "{} uses {used}, which is not in a lower layer than {module}",
                path.display()
            );
        }
    }
    assert_eq!(seen.len(), CLUSTER_LAYERS.len());
}

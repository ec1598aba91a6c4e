//! Dependency rules of the host: between crates, and between the modules of a crate.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

fn host() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../host")
}

/// Reads all Rust sources and manifests under a directory.
fn sources(folder: &Path) -> Vec<(PathBuf, String)> {
    let mut open = vec![folder.to_owned()];
    let mut found = Vec::new();
    while let Some(folder) = open.pop() {
        for entry in fs::read_dir(&folder).unwrap() {
            let path = entry.unwrap().path();
            let is_source = path
                .extension()
                .is_some_and(|end| end == "rs" || end == "toml");
            if path.is_dir() {
                open.push(path);
            } else if is_source {
                let text = fs::read_to_string(&path).unwrap();
                found.push((path, text));
            }
        }
    }
    found
}

/// Returns the files outside the `allowed` paths whose code contains `word`.
fn strangers(word: &str, allowed: &[&str]) -> Vec<PathBuf> {
    let host = host();
    let files = sources(&host).into_iter();
    files
        .filter(|(path, text)| {
            let place = path.strip_prefix(&host).unwrap();
            let is_allowed = allowed.iter().any(|room| place.starts_with(room));
            let code = text
                .lines()
                .filter(|line| !line.trim_start().starts_with("//"));
            !is_allowed && code.into_iter().any(|line| line.contains(word))
        })
        .map(|(path, _)| path)
        .collect()
}

#[test]
fn each_room_keeps_to_its_own() {
    for (word, allowed) in [
        // Only the CLI layer defines flags, and no other layer depends on it.
        (
            "clap",
            &["src/cli", "src/cli.rs", "src/main.rs", "Cargo.toml"][..],
        ),
        // WASI also has a `cli` module.
        (
            "cli::",
            &["src/cli", "src/cli.rs", "src/main.rs", "runtime"],
        ),
        // Only the runtime depends on Wasmtime.
        ("wasmtime", &["runtime"]),
    ] {
        assert_eq!(strangers(word, allowed), Vec::<PathBuf>::new(), "{word}");
    }
    for room in ["load", "request", "results", "../sdk/text"] {
        let manifest = fs::read_to_string(host().join(room).join("Cargo.toml")).unwrap();
        for word in ["kube", "kperf-cluster", "kperf-runtime", "clap"] {
            let needs = |line: &str| line.starts_with(word);
            assert!(
                !manifest.lines().any(needs),
                "host/{room} must not depend on {word}"
            );
        }
    }
}

/// Directories of the workspace crates that a manifest depends on, without dev-dependencies.
fn local_dependencies(manifest: &Path, text: &str) -> Vec<PathBuf> {
    let root = host().join("..");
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

/// Shared libraries belong in `sdk/`. Dev-dependencies are exempt: tests of `host/network` call the tool plugins natively.
#[test]
fn host_and_plugins_share_libraries_only_through_sdk() {
    let root = host().join("..").canonicalize().unwrap();
    for (layer, forbidden) in [
        ("host", &["plugins/lib"][..]),
        ("plugins", &["host"]),
        ("sdk", &["host", "plugins"]),
    ] {
        let mut checked = 0;
        for (manifest, text) in sources(&root.join(layer)) {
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
fn named_modules(code: &str) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for rest in code.split("crate::").skip(1) {
        let Some(group) = rest.strip_prefix('{') else {
            names.insert(first_word(rest));
            continue;
        };
        let mut depth = 0;
        let mut begins = true;
        for (at, c) in group.char_indices() {
            match c {
                '{' => depth += 1,
                '}' if depth == 0 => break,
                '}' => depth -= 1,
                ',' if depth == 0 => begins = true,
                c if begins && !c.is_whitespace() => {
                    begins = false;
                    names.insert(first_word(&group[at..]));
                }
                _ => {}
            }
        }
    }
    names
}

fn first_word(text: &str) -> String {
    let is_part = |c: &char| c.is_alphanumeric() || *c == '_';
    text.chars().take_while(is_part).collect()
}

/// The top-level modules of each crate, from the highest layer to the lowest. A module may use only those listed after
/// it.
const FOLDERS: [(&str, &[&str]); 2] = [
    (
        "src",
        &[
            "cli",
            "benchmark",
            "runner_group",
            "network",
            "run",
            "driver",
            "output",
            "servers",
            "input",
            "plugins",
            "https",
            "terminal",
            "process",
        ],
    ),
    (
        "cluster/src",
        &[
            "virtual_nodes",
            "preview",
            "session",
            "track",
            "server_metrics",
            "access",
            "api",
            "target",
        ],
    ),
];

#[test]
fn folders_use_only_those_below_them() {
    for (root, order) in FOLDERS {
        let root = host().join(root);
        let mut seen = BTreeSet::new();
        for (path, text) in sources(&root) {
            let place = path.strip_prefix(&root).unwrap();
            let folder = place.components().next().unwrap().as_os_str();
            let folder = folder.to_str().unwrap().trim_end_matches(".rs");
            let is_test = place
                .iter()
                .any(|part| part == "tests" || part == "tests.rs");
            if is_test || matches!(folder, "lib" | "main") {
                continue;
            }
            let at = order.iter().position(|known| *known == folder);
            let at = at.unwrap_or_else(|| panic!("module {folder} is missing from LAYERS"));
            seen.insert(folder.to_owned());
            let code = text.split("#[cfg(test)]").next().unwrap();
            let is_code = |line: &&str| !line.trim_start().starts_with("//");
            let code: Vec<&str> = code.lines().filter(is_code).collect();
            for used in named_modules(&code.join("\n")) {
                assert!(
                    order[at..].contains(&&*used),
                    "{} uses {used}, which is not in a lower layer than {folder}",
                    path.display()
                );
            }
        }
        assert_eq!(seen.len(), order.len(), "{order:?}");
    }
}

use super::*;

fn template(language: &str, world: &str) -> Template {
    templates()
        .into_iter()
        .find(|template| (template.language, template.world) == (language, world))
        .unwrap()
}

#[test]
fn generated_projects_are_self_contained() {
    for template in templates() {
        let temp_dir = tempfile::tempdir().unwrap();
        let dir = temp_dir.path().join("cold-nodes");
        let written = template.write(&dir, "cold-nodes").unwrap();
        assert!(written.contains(&dir.join("README.md")));
        let dependency_file = match template.language {
            "rust" => "kperf-sdk/src/bindings/generated.rs",
            _ => "wit/deps/kperf-core/core.wit",
        };
        assert!(dir.join(dependency_file).is_file());
        for path in written {
            let text = String::from_utf8_lossy(&fs::read(&path).unwrap()).into_owned();
            let has_placeholder = text.contains(PLACEHOLDER_NAME) || text.contains("hot_pods");
            assert!(!has_placeholder, "{}", path.display());
            // A copied manifest can't inherit from a workspace it is no longer part of.
            let inherits = path.ends_with("Cargo.toml") && text.contains("workspace = true");
            assert!(!inherits, "{}", path.display());
        }
    }
    let rust = ["benchmark", "exporter", "generator", "tool"].map(|world| template("rust", world));
    assert_eq!(rust.len(), 4);
}

#[test]
fn rejects_non_empty_project_directory() {
    let temp_dir = tempfile::tempdir().unwrap();
    fs::write(temp_dir.path().join("mine"), "x").unwrap();
    let error = template("rust", "generator")
        .write(temp_dir.path(), "a")
        .unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::AlreadyExists);
    assert_eq!(fs::read_dir(temp_dir.path()).unwrap().count(), 1);
}

#[test]
fn rejects_invalid_plugin_names_before_writing() {
    let temp_dir = tempfile::tempdir().unwrap();
    for name in ["", "-a", "a-", "a--b", "A", "a b", "../a", "1a", "a/b", "é"] {
        let dir = temp_dir.path().join("new");
        let error = template("rust", "exporter").write(&dir, name).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidInput, "{name}");
        assert!(!dir.exists());
    }
}

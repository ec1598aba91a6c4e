use kperf_cluster::api::chunked_payload::sha256;

use super::*;

fn resolve(name: &str) -> anyhow::Result<ResolvedComponent> {
    PluginLoader::default().resolve(name)
}

#[test]
fn resolves_all_spellings_of_builtin_name() {
    for name in [
        "quorum_list",
        "quorum-list",
        "quorum_list.wasm",
        "quorum-list.wasm",
    ] {
        assert_eq!(resolve(name).unwrap().label, "quorum_list");
    }
}

#[test]
fn rejects_pinned_digest_mismatch() {
    let digest = sha256(&resolve("quorum_list").unwrap().bytes);
    assert!(resolve(&format!("quorum_list@sha256:{digest}")).is_ok());
    let error = resolve("quorum_list@sha256:00").unwrap_err().to_string();
    assert!(
        error.contains(&digest) && error.contains("sha256:00"),
        "{error}"
    );
}

#[test]
fn unknown_plugin_error_suggests_closest_name() {
    let message = resolve("qorum_list").unwrap_err().to_string();
    assert!(
        message.contains("`qorum_list`: did you mean `quorum_list`?"),
        "{message}"
    );
}

#[test]
fn path_resolves_to_file_not_builtin() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("quorum_list");
    let path = path.to_str().unwrap();
    // A missing file does not fall back to the built-in plugin of the same name.
    assert!(resolve(path).unwrap_err().to_string().contains(path));
    std::fs::write(path, b"mine").unwrap();
    let component = resolve(path).unwrap();
    assert!(!component.is_builtin);
    assert_eq!(component.bytes, b"mine");
}

#[test]
fn runs_share_builtin_plugins_only_through_their_loader() {
    let load = |loader: &PluginLoader| {
        Plugins::for_validation(loader)
            .unwrap()
            .load("stale_get")
            .unwrap()
    };
    let loader = PluginLoader::default();
    let plugin = load(&loader);
    assert!(Arc::ptr_eq(&plugin, &load(&loader)));
    assert!(!Arc::ptr_eq(&plugin, &load(&PluginLoader::default())));
}

use super::*;

#[test]
fn oci_manifest_must_have_exactly_one_wasm_layer() {
    let layer = |kind: &str| json!({ "mediaType": kind, "digest": kind, "size": 1 });
    let read = |manifest: Value| parse_manifest(manifest.to_string().as_bytes());
    for kind in [COMPONENT_MEDIA_TYPE, LEGACY_COMPONENT_MEDIA_TYPE] {
        let found = read(json!({ "layers": [layer("text/plain"), layer(kind)] })).unwrap();
        assert_eq!(found, ManifestTarget::Component(kind.to_owned()));
    }
    let image = read(json!({ "layers": [layer("application/vnd.oci.image.layer.v1.tar")] }));
    let error = image.unwrap_err().to_string();
    assert!(
        error.contains("not a plugin") && error.contains("tar"),
        "{error}"
    );
    let two = read(json!({ "layers": [layer(COMPONENT_MEDIA_TYPE), layer(COMPONENT_MEDIA_TYPE)] }));
    assert!(
        two.unwrap_err()
            .to_string()
            .contains("2 WebAssembly components")
    );
}

#[test]
fn selects_wasm_manifest_from_index() {
    let descriptor = |architecture: &str| json!({ "digest": architecture, "platform": { "architecture": architecture } });
    let index = json!({ "manifests": [descriptor("amd64"), descriptor("wasm")] }).to_string();
    let found = parse_manifest(index.as_bytes()).unwrap();
    assert_eq!(found, ManifestTarget::Manifest("wasm".to_owned()));
}

#[test]
fn layer_title_is_a_plain_file_name() {
    assert_eq!(file_name("hot-pods_2"), "hot-pods_2.wasm");
    assert_eq!(file_name("../.ssh/x"), "____ssh_x.wasm");
}

#[test]
fn pushed_layer_has_a_title() {
    let mut plugins =
        crate::plugins::Plugins::new(&crate::plugins::PluginLoader::default()).unwrap();
    let plugin = plugins.load("stale_get").unwrap();
    let (_, manifest) = build_config_and_manifest(&plugin, b"component");
    let expected = ManifestTarget::Component(digest(b"component"));
    assert_eq!(parse_manifest(&manifest).unwrap(), expected);
    let manifest: Value = serde_json::from_slice(&manifest).unwrap();
    let title = &manifest["layers"][0]["annotations"]["org.opencontainers.image.title"];
    assert_eq!(title, "stale_get.wasm");
}

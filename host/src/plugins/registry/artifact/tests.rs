use super::*;

#[test]
fn a_manifest_leads_to_one_component() {
    let layer = |kind: &str| json!({ "mediaType": kind, "digest": kind, "size": 1 });
    let read = |manifest: Value| content(manifest.to_string().as_bytes());
    for kind in [COMPONENT, OLDER_COMPONENT] {
        let found = read(json!({ "layers": [layer("text/plain"), layer(kind)] })).unwrap();
        assert_eq!(found, Content::Component(kind.to_owned()));
    }
    let image = read(json!({ "layers": [layer("application/vnd.oci.image.layer.v1.tar")] }));
    let error = image.unwrap_err().to_string();
    assert!(
        error.contains("not a plugin") && error.contains("tar"),
        "{error}"
    );
    let two = read(json!({ "layers": [layer(COMPONENT), layer(COMPONENT)] }));
    assert!(two.unwrap_err().to_string().contains("2 components"));
}

#[test]
fn of_several_machines_the_one_for_wasm_counts() {
    let of = |architecture: &str| json!({ "digest": architecture, "platform": { "architecture": architecture } });
    let index = json!({ "manifests": [of("amd64"), of("wasm")] }).to_string();
    let found = content(index.as_bytes()).unwrap();
    assert_eq!(found, Content::Manifest("wasm".to_owned()));
}

#[test]
fn layer_title_is_a_plain_file_name() {
    assert_eq!(file_name("hot-pods_2"), "hot-pods_2.wasm");
    assert_eq!(file_name("../.ssh/x"), "____ssh_x.wasm");
}

#[test]
fn pushed_layer_has_a_title() {
    let mut plugins = crate::plugins::Plugins::new().unwrap();
    let plugin = plugins.load("stale_get").unwrap();
    let (_, manifest) = describe(&plugin, b"component");
    let expected = Content::Component(digest(b"component"));
    assert_eq!(content(&manifest).unwrap(), expected);
    let manifest: Value = serde_json::from_slice(&manifest).unwrap();
    let title = &manifest["layers"][0]["annotations"]["org.opencontainers.image.title"];
    assert_eq!(title, "stale_get.wasm");
}

//! A pod's volumes, each of which is a host directory.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::Write as _,
    os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _},
    path::{Component, Path, PathBuf},
};

use anyhow::{Context as _, bail, ensure};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use kperf_control_plane::Client;
use serde_json::{Value, json};

use crate::{container_env::downward_api_field, kube_api, path_rewriting::Mounts};

const DEFAULT_MODE: u32 = 0o644;

/// The host directories of a pod's volumes, by name.
pub(crate) type Volumes = BTreeMap<String, PathBuf>;

/// Creates all volumes of a pod in a directory, overwriting existing files.
pub(crate) fn create(client: &Client, pod: &Value, directory: &Path) -> anyhow::Result<Volumes> {
    let mut volumes = Volumes::new();
    for volume in kube_api::list(&pod["spec"]["volumes"]) {
        let name = kube_api::text(&volume["name"]);
        let host_path = directory.join(name);
        fs::create_dir_all(&host_path)?;
        populate(client, pod, volume, &host_path).with_context(|| format!("volume {name:?}"))?;
        volumes.insert(name.to_owned(), host_path);
    }
    Ok(volumes)
}

/// Resolves a container's volume mounts.
pub(crate) fn mounts(container: &Value, volumes: &Volumes) -> anyhow::Result<Mounts> {
    let mounts = kube_api::list(&container["volumeMounts"])
        .iter()
        .map(|mount| {
            let name = kube_api::text(&mount["name"]);
            let volume = volumes
                .get(name)
                .with_context(|| format!("volume {name:?} not found"))?;
            let host_path = safe_join(volume, kube_api::text(&mount["subPath"]))?;
            let path = kube_api::text(&mount["mountPath"]).trim_end_matches('/');
            Ok((path.to_owned(), host_path))
        });
    Ok(Mounts::new(mounts.collect::<anyhow::Result<_>>()?))
}

fn populate(client: &Client, pod: &Value, volume: &Value, host_path: &Path) -> anyhow::Result<()> {
    if volume["emptyDir"].is_object() {
        return Ok(());
    }
    if volume["projected"].is_object() {
        let mode = mode(&volume["projected"]["defaultMode"]);
        return kube_api::list(&volume["projected"]["sources"])
            .iter()
            .try_for_each(|source| project(client, pod, source, mode, host_path));
    }
    for kind in ["configMap", "secret", "downwardAPI"] {
        if volume[kind].is_object() {
            let mode = mode(&volume[kind]["defaultMode"]);
            return project(client, pod, &json!({kind: volume[kind]}), mode, host_path);
        }
    }
    bail!(
        "unsupported volume type: the test kubelet supports only configMap, secret, emptyDir, downwardAPI and projected"
    );
}

fn mode(value: &Value) -> u32 {
    value
        .as_u64()
        .and_then(|mode| u32::try_from(mode).ok())
        .unwrap_or(DEFAULT_MODE)
}

/// Writes the files of one volume source, which is part of a projected volume or a volume by itself.
fn project(
    client: &Client,
    pod: &Value,
    source: &Value,
    mode: u32,
    host_path: &Path,
) -> anyhow::Result<()> {
    let namespace = kube_api::text(&pod["metadata"]["namespace"]);
    for (kind, resource) in [("configMap", "configmaps"), ("secret", "secrets")] {
        let source = &source[kind];
        if source.is_object() {
            // A secret volume uses `secretName`, while a projection uses `name`.
            let name = source["name"].as_str().or(source["secretName"].as_str());
            let optional = source["optional"] == true;
            let name = name.context("the volume source has no name")?;
            let data = read_data(client, namespace, resource, name, optional)?;
            return write_keys(&data, source, mode, host_path);
        }
    }
    let token = &source["serviceAccountToken"];
    if token.is_object() {
        let path = safe_join(host_path, kube_api::text(&token["path"]))?;
        let seconds = token["expirationSeconds"].as_u64().unwrap_or(3600);
        return write(
            &path,
            request_token(client, pod, &token["audience"], seconds)?.as_bytes(),
            0o600,
        );
    }
    if source["downwardAPI"].is_object() {
        for item in kube_api::list(&source["downwardAPI"]["items"]) {
            let path = safe_join(host_path, kube_api::text(&item["path"]))?;
            let value = downward_api_field(pod, kube_api::text(&item["fieldRef"]["fieldPath"]))?;
            write(&path, value.as_bytes(), mode)?;
        }
        return Ok(());
    }
    bail!("unsupported volume source: {source}");
}

/// Writes the keys of a ConfigMap or Secret as files: all keys, or those that `items` selects.
fn write_keys(data: &Data, source: &Value, mode: u32, host_path: &Path) -> anyhow::Result<()> {
    if source["items"].is_array() {
        for item in kube_api::list(&source["items"]) {
            let key = kube_api::text(&item["key"]);
            let bytes = data
                .get(key)
                .with_context(|| format!("key {key:?} not found"))?;
            let mode = item["mode"]
                .as_u64()
                .and_then(|mode| u32::try_from(mode).ok())
                .unwrap_or(mode);
            write(
                &safe_join(host_path, kube_api::text(&item["path"]))?,
                bytes,
                mode,
            )?;
        }
        return Ok(());
    }
    for (key, bytes) in data {
        write(&safe_join(host_path, key)?, bytes, mode)?;
    }
    Ok(())
}

/// The contents of a ConfigMap or Secret.
pub(crate) type Data = BTreeMap<String, Vec<u8>>;

/// Reads a ConfigMap or Secret. A missing object is treated as empty if it is `optional`.
pub(crate) fn read_data(
    client: &Client,
    namespace: &str,
    resource: &str,
    name: &str,
    optional: bool,
) -> anyhow::Result<Data> {
    let response = client.get(&format!("/api/v1/namespaces/{namespace}/{resource}/{name}"))?;
    if response.status == 404 {
        ensure!(optional, "{resource} {name:?} not found");
        return Ok(Data::new());
    }
    let object = response.error_for_status()?.json();
    let entries = |key: &str| object[key].as_object().cloned().unwrap_or_default();
    let mut data = Data::new();
    for (key, value) in entries("data") {
        let text = kube_api::text(&value);
        let bytes = if resource == "secrets" {
            STANDARD.decode(text)?
        } else {
            text.as_bytes().to_vec()
        };
        data.insert(key, bytes);
    }
    for (key, value) in entries("binaryData") {
        data.insert(key, STANDARD.decode(kube_api::text(&value))?);
    }
    Ok(data)
}

fn request_token(
    client: &Client,
    pod: &Value,
    audience: &Value,
    seconds: u64,
) -> anyhow::Result<String> {
    let metadata = &pod["metadata"];
    let namespace = kube_api::text(&metadata["namespace"]);
    let service_account = kube_api::text(&pod["spec"]["serviceAccountName"]);
    let mut request = json!({
        "apiVersion": "authentication.k8s.io/v1",
        "kind": "TokenRequest",
        "spec": {
            "expirationSeconds": seconds,
            "boundObjectRef": {
                "apiVersion": "v1", "kind": "Pod",
                "name": metadata["name"], "uid": metadata["uid"],
            },
        },
    });
    if audience.is_string() {
        request["spec"]["audiences"] = json!([audience]);
    }
    let path = format!("/api/v1/namespaces/{namespace}/serviceaccounts/{service_account}/token");
    let response = client.post(&path, &request)?.error_for_status()?.json();
    let token = response["status"]["token"].as_str();
    Ok(token
        .context("the TokenRequest response has no token")?
        .to_owned())
}

/// Joins a path to a volume's directory. Rejects paths that escape the volume.
fn safe_join(host_path: &Path, path: &str) -> anyhow::Result<PathBuf> {
    let is_contained = Path::new(path)
        .components()
        .all(|part| matches!(part, Component::Normal(_)));
    ensure!(is_contained, "path {path:?} escapes its volume");
    // Joining an empty path would add a trailing slash.
    Ok(if path.is_empty() {
        host_path.to_owned()
    } else {
        host_path.join(path)
    })
}

fn write(path: &Path, bytes: &[u8], mode: u32) -> anyhow::Result<()> {
    if let Some(directory) = path.parent() {
        fs::create_dir_all(directory)?;
    }
    // Create the file with mode 0600, so that other users cannot read it before its final mode is set.
    let mut file = File::options()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(path)
        .with_context(|| path.display().to_string())?;
    file.write_all(bytes)?;
    file.set_permissions(fs::Permissions::from_mode(mode))?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_paths_that_escape_the_volume() {
        let host_path = Path::new("/volumes/a");
        assert_eq!(
            safe_join(host_path, "x/y").unwrap(),
            Path::new("/volumes/a/x/y")
        );
        assert_eq!(safe_join(host_path, "").unwrap().as_os_str(), "/volumes/a");
        for path in ["..", "x/../../y", "/etc"] {
            safe_join(host_path, path).expect_err(path);
        }
    }
}

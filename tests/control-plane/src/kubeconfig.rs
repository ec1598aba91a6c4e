//! Reads the subset of kubeconfigs that the tests need.

use std::{fs, path::Path};

use anyhow::{Context as _, bail};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use kperf_launcher::{Connection, Credentials, Identity};
use serde_json::Value;

/// Reads the server URL of a kubeconfig's current context, whatever its credentials.
pub(crate) fn read_url(path: &Path) -> anyhow::Result<String> {
    let document = parse(path)?;
    let context = entry(&document, "context", &document["current-context"])?;
    let cluster = entry(&document, "cluster", &context["cluster"])?;
    let url = cluster["server"]
        .as_str()
        .context("the kubeconfig's cluster has no server")?;
    Ok(url.to_owned())
}

/// Reads the current context of a kubeconfig, which must have a client certificate or a token.
pub(crate) fn read(path: &Path) -> anyhow::Result<Connection> {
    let document = parse(path)?;
    let context = entry(&document, "context", &document["current-context"])?;
    let cluster = entry(&document, "cluster", &context["cluster"])?;
    let user = entry(&document, "user", &context["user"])?;
    let directory = path.parent().unwrap_or(Path::new("."));
    let url = cluster["server"]
        .as_str()
        .context("the kubeconfig's cluster has no server")?;
    let credentials = if let Some(token) = user["token"].as_str() {
        Credentials::Token(token.to_owned())
    } else if let Some(certificate_pem) = read_pem(user, "client-certificate", directory)? {
        Credentials::Certificate(Identity {
            certificate_pem,
            key_pem: read_pem(user, "client-key", directory)?.context("client-key")?,
        })
    } else {
        bail!(
            "{} has neither a token nor a client certificate (exec plugins and other methods are not supported)",
            path.display()
        );
    };
    let Some(ca_pem) = read_pem(cluster, "certificate-authority", directory)? else {
        bail!(
            "{} has no certificate-authority (system CAs are not supported)",
            path.display()
        );
    };
    Ok(Connection {
        url: url.to_owned(),
        ca_pem,
        credentials,
    })
}

fn parse(path: &Path) -> anyhow::Result<Value> {
    let text = fs::read_to_string(path).with_context(|| path.display().to_string())?;
    yaml::from_str(&text).with_context(|| path.display().to_string())
}

/// Finds the named cluster, context or user, such as `clusters[name].cluster`.
fn entry<'a>(document: &'a Value, kind: &str, name: &Value) -> anyhow::Result<&'a Value> {
    document[format!("{kind}s")]
        .as_array()
        .into_iter()
        .flatten()
        .find(|entry| entry["name"] == *name)
        .map(|entry| &entry[kind])
        .with_context(|| format!("the kubeconfig has no {kind} {name}"))
}

/// Reads PEM text from the base64 field `KEY-data`, or else from the file that `KEY` refers to.
fn read_pem(section: &Value, key: &str, directory: &Path) -> anyhow::Result<Option<String>> {
    if let Some(data) = section[format!("{key}-data")].as_str() {
        let bytes = STANDARD.decode(data).context(key.to_owned())?;
        return Ok(Some(String::from_utf8(bytes)?));
    }
    section[key]
        .as_str()
        .map(|file| {
            let path = directory.join(file);
            fs::read_to_string(&path).with_context(|| format!("{key}: {}", path.display()))
        })
        .transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kubeconfig_round_trips() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("config");
        let identity = Identity {
            certificate_pem: "certificate".into(),
            key_pem: "key".into(),
        };
        let target = Connection {
            url: "https://127.0.0.1:1".into(),
            ca_pem: "ca".into(),
            credentials: Credentials::Certificate(identity),
        };
        target.write_kubeconfig(&path).unwrap();
        let read = read(&path).unwrap();
        assert_eq!((read.url, read.ca_pem), (target.url, target.ca_pem));
        assert!(
            matches!(read.credentials, Credentials::Certificate(identity) if identity.key_pem == "key")
        );
    }

    #[test]
    fn resolves_paths_relative_to_kubeconfig() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("config");
        fs::write(directory.path().join("ca.pem"), "ca").unwrap();
        fs::write(
            &path,
            "current-context: here\n\
             contexts: [{name: here, context: {cluster: one, user: me}}]\n\
             clusters: [{name: one, cluster: {server: 'https://[::1]:1', certificate-authority: ca.pem}}]\n\
             users: [{name: me, user: {token: secret}}]\n",
        )
        .unwrap();
        let read = read(&path).unwrap();
        assert_eq!(read.ca_pem, "ca");
        assert!(matches!(read.credentials, Credentials::Token(token) if token == "secret"));
    }

    #[test]
    fn rejects_exec_plugins_system_cas_and_missing_files() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("config");
        let read_error = |cluster: &str, user: &str| {
            let text = format!(
                "current-context: here\n\
                 contexts: [{{name: here, context: {{cluster: one, user: me}}}}]\n\
                 clusters: [{{name: one, cluster: {cluster}}}]\n\
                 users: [{{name: me, user: {user}}}]\n"
            );
            fs::write(&path, text).unwrap();
            read(&path).map(|_| ()).unwrap_err()
        };
        let exec = read_error(
            "{server: 'https://[::1]:1', certificate-authority-data: YQ==}",
            "{exec: {command: login}}",
        );
        assert!(exec.to_string().contains("exec plugins"));
        let system = read_error("{server: 'https://example.com'}", "{token: secret}");
        assert!(system.to_string().contains("system CAs"));
        let missing_file = read_error(
            "{server: 'https://[::1]:1', certificate-authority: none.pem}",
            "{token: secret}",
        );
        assert!(
            format!("{missing_file:#}").contains("none.pem"),
            "{missing_file:#}"
        );
    }
}

//! Exports a configuration as a kubeconfig with the same server and user, for other programs.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use kube::config::{
    AuthInfo, Cluster, Config, Context, Kubeconfig, NamedAuthInfo, NamedCluster, NamedContext,
};

const NAME: &str = "kperf-host";

/// Returns the kubeconfig as JSON. It contains credentials.
pub fn to_kubeconfig(config: &Config) -> serde_json::Result<String> {
    let ca_certs: String = config
        .root_cert
        .iter()
        .flatten()
        .map(|der| pem(der))
        .collect();
    let ca_file = config.root_cert_file.as_ref();
    let mut user = config.auth_info.clone();
    map_paths(&mut user, absolute);
    let cluster = Cluster {
        server: Some(config.cluster_url.to_string()),
        insecure_skip_tls_verify: config.accept_invalid_certs.then_some(true),
        certificate_authority: ca_file.map(|path| path.to_string_lossy().into_owned()),
        certificate_authority_data: (ca_file.is_none() && !ca_certs.is_empty())
            .then(|| STANDARD.encode(ca_certs)),
        proxy_url: config.proxy_url.as_ref().map(ToString::to_string),
        tls_server_name: config.tls_server_name.clone(),
        disable_compression: config.disable_compression.then_some(true),
        ..Cluster::default()
    };
    serde_json::to_string(&Kubeconfig {
        kind: Some("Config".to_owned()),
        api_version: Some("v1".to_owned()),
        current_context: Some(NAME.to_owned()),
        clusters: vec![NamedCluster {
            name: NAME.to_owned(),
            cluster: Some(cluster),
            ..NamedCluster::default()
        }],
        auth_infos: vec![NamedAuthInfo {
            name: NAME.to_owned(),
            auth_info: Some(user),
            ..NamedAuthInfo::default()
        }],
        contexts: vec![NamedContext {
            name: NAME.to_owned(),
            context: Some(Context {
                cluster: NAME.to_owned(),
                user: Some(NAME.to_owned()),
                namespace: Some(config.default_namespace.clone()),
                ..Context::default()
            }),
            ..NamedContext::default()
        }],
        ..Kubeconfig::default()
    })
}

/// Rewrites the file paths in a user's settings. Skips a command without a slash, which is looked up in `PATH`.
pub(crate) fn map_paths(user: &mut AuthInfo, map: impl Fn(&str) -> String) {
    let program = user.exec.as_mut().and_then(|exec| exec.command.as_mut());
    let files = [
        &mut user.token_file,
        &mut user.client_certificate,
        &mut user.client_key,
    ];
    let files = files.into_iter().flatten().filter(|path| !path.is_empty());
    for path in files.chain(program.filter(|program| program.contains('/'))) {
        *path = map(path);
    }
}

/// Makes the path absolute, so that it stays valid in a kubeconfig in another directory.
fn absolute(path: &str) -> String {
    let absolute_path = std::path::absolute(path).unwrap_or_else(|_| path.into());
    absolute_path.to_string_lossy().into_owned()
}

fn pem(der: &[u8]) -> String {
    let text = STANDARD.encode(der);
    format!("-----BEGIN CERTIFICATE-----\n{text}\n-----END CERTIFICATE-----\n")
}

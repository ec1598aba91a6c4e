//! In-cluster configuration: the service account of the pod that this process runs in.

use std::net::Ipv6Addr;

use crate::target::{
    environment::Environment, error::TargetError, loaded_config::LoadedConfig, tls,
};

pub(crate) fn load(environment: &Environment) -> Result<LoadedConfig, TargetError> {
    let origin = "service account of this pod".to_owned();
    let required_variable = |key: &str, value: &Option<String>| {
        let reason = "is not set, so this process is not running in a pod; pass --kubeconfig FILE or --server URL";
        value
            .clone()
            .ok_or_else(|| TargetError::setting(&origin, key, reason))
    };
    let host = required_variable("KUBERNETES_SERVICE_HOST", &environment.service_host)?;
    let port = required_variable("KUBERNETES_SERVICE_PORT", &environment.service_port)?;
    let host = if host.parse::<Ipv6Addr>().is_ok() {
        format!("[{host}]")
    } else {
        host
    };
    let url = format!("https://{host}:{port}")
        .parse()
        .map_err(|_| TargetError::Setting {
            origin: origin.clone(),
            key: "KUBERNETES_SERVICE_HOST, KUBERNETES_SERVICE_PORT".into(),
            reason: format!("invalid host {host:?} or port {port:?}"),
        })?;
    let mut config = kube::Config::new(url);
    let ca_path = environment.service_account.join("ca.crt");
    let file = ca_path.to_string_lossy();
    config.root_cert = tls::load_certificates(&origin, ("", None), ("ca.crt", Some(&file)))?;
    // Given the path of the file, kube reloads the CA when it is rotated.
    config.root_cert_file = Some(ca_path);
    let token = environment.service_account.join("token");
    config.auth_info.token_file = Some(token.display().to_string());
    if let Ok(namespace) = std::fs::read_to_string(environment.service_account.join("namespace")) {
        config.default_namespace = namespace.trim().to_owned();
    }
    let user = "the pod's service account";
    Ok(LoadedConfig::without_kubeconfig(
        config,
        &origin,
        origin.clone(),
        user,
    ))
}

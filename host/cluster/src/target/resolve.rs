//! Resolves a target source into a target: address, TLS, proxy and credentials.

use std::{fmt, sync::Arc};

use kperf_engine::{
    config::{HeaderProvider, Target},
    warning_header::SharedWarnings,
};

use crate::target::{
    config_source::TargetSource, credentials, environment::Environment, error::TargetError,
    in_cluster, known_credentials, kubeconfig, loaded_config::LoadedConfig, proxy, server_flags,
    shared_quota, tls, validation::apply_interactive_mode,
};

pub struct ResolvedTarget {
    pub target: Target,
    /// Human-readable description: `context "dev" of /home/me/.kube/config`.
    pub description: String,
    /// The namespace of the context; `default` if it has none.
    pub namespace: String,
    pub warnings: Vec<String>,
    /// The same target as a kube configuration, for programs that need a kubeconfig.
    pub config: kube::Config,
}

// kube's own `Debug` output includes the environment variables of exec credential plugins.
impl fmt::Debug for ResolvedTarget {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("ResolvedTarget")
            .field("url", &self.target.url())
            .field("description", &self.description)
            .field("namespace", &self.namespace)
            .field("warnings", &self.warnings)
            .finish_non_exhaustive()
    }
}

/// A target whose settings have been read. No credential plugin has run, and no server has been contacted.
pub struct LoadedTarget {
    environment: Environment,
    loaded: LoadedConfig,
}

impl LoadedTarget {
    pub fn load(source: &TargetSource) -> Result<Self, TargetError> {
        let environment = Environment::from_process();
        let loaded = load(&environment, source)?;
        // Rejects a URL with credentials, so that `summary` cannot print them.
        ServerAddress::from_config(&loaded)?;
        Ok(Self {
            environment,
            loaded,
        })
    }

    /// `None` for a target without a kubeconfig.
    pub fn context(&self) -> Option<&str> {
        self.loaded.context.as_deref()
    }

    /// For example `context "dev", server https://10.0.0.1:6443, user "admin"`.
    pub fn summary(&self) -> String {
        let context = self.context();
        let context = context.map_or_else(|| "none".to_owned(), |name| format!("{name:?}"));
        format!("context {context}, {}", self.server_and_user())
    }

    /// Is equal for contexts that reach the same server as the same user. Do not print it: a proxy's URL may have a password.
    #[must_use]
    pub fn identity(&self) -> String {
        let config = &self.loaded.config;
        let route = (&config.tls_server_name, &config.proxy_url);
        format!("{} {route:?}", self.server_and_user())
    }

    fn server_and_user(&self) -> String {
        let url = self.loaded.config.cluster_url.to_string();
        let (server, user) = (url.trim_end_matches('/'), &self.loaded.user);
        format!("server {server}, user {user}")
    }

    /// See [`resolve`].
    pub async fn resolve(self) -> Result<ResolvedTarget, TargetError> {
        resolve_loaded(&self.environment, self.loaded).await
    }
}

/// Resolves a target. Runs the user's exec credential plugin, if there is one. Requires a tokio runtime.
pub async fn resolve(source: &TargetSource) -> Result<ResolvedTarget, TargetError> {
    resolve_in(&Environment::from_process(), source).await
}

/// Returns the server and user settings without running a credential plugin.
pub fn kube_config(source: &TargetSource) -> Result<kube::Config, TargetError> {
    let environment = Environment::from_process();
    let loaded = load(&environment, source)?;
    Ok(config_with_proxy(&environment, &loaded)?.0)
}

pub(crate) async fn resolve_in(
    environment: &Environment,
    source: &TargetSource,
) -> Result<ResolvedTarget, TargetError> {
    resolve_loaded(environment, load(environment, source)?).await
}

async fn resolve_loaded(
    environment: &Environment,
    mut loaded: LoadedConfig,
) -> Result<ResolvedTarget, TargetError> {
    let (config, proxy) = config_with_proxy(environment, &loaded)?;
    if let Some(exec) = &mut loaded.config.auth_info.exec {
        apply_interactive_mode(exec, environment.has_terminal);
    }
    let ServerAddress {
        is_https,
        host,
        port,
        path_prefix,
    } = ServerAddress::from_config(&loaded)?;
    let (headers, identity): (Arc<dyn HeaderProvider>, _) =
        credentials::build(&loaded, is_https).await?;
    let tls = if is_https {
        Some(tls::build(
            &loaded.config,
            &host,
            identity,
            (&loaded.cluster_origin, &loaded.user_origin),
        )?)
    } else {
        None
    };
    let user = &loaded.config.auth_info;
    if !is_https
        && (user.token.is_some()
            || user.token_file.is_some()
            || user.exec.is_some()
            || user.auth_provider.is_some()
            || user.password.is_some())
    {
        loaded.warnings.push(format!(
            "{}: credentials are not sent over plain http; use an https:// server URL to authenticate",
            loaded.cluster_origin
        ));
    }
    loaded.warnings.extend(shared_quota::warning(&host));
    Ok(ResolvedTarget {
        target: Target {
            host,
            port,
            addresses: Vec::new(),
            path_prefix,
            tls,
            headers,
            proxy,
            warnings: SharedWarnings::default(),
        },
        description: loaded.description,
        namespace: loaded.config.default_namespace.clone(),
        warnings: loaded.warnings,
        config,
    })
}

/// The components of a server URL.
struct ServerAddress {
    is_https: bool,
    host: String,
    port: u16,
    path_prefix: String,
}

impl ServerAddress {
    fn from_config(loaded: &LoadedConfig) -> Result<Self, TargetError> {
        let url = &loaded.config.cluster_url;
        let invalid = |reason: &str| TargetError::setting(&loaded.cluster_origin, "server", reason);
        let is_https = match url.scheme_str() {
            Some("https") => true,
            Some("http") => false,
            _ => return Err(invalid("is not an http:// or https:// URL")),
        };
        if url
            .authority()
            .is_some_and(|authority| authority.as_str().contains('@'))
        {
            return Err(invalid(
                "must not contain a user name or password; set the credentials under `users` in the kubeconfig",
            ));
        }
        if url.query().is_some() {
            return Err(invalid(
                "must not contain a query; specify only the scheme, host, port and path",
            ));
        }
        let host = url
            .host()
            .map(proxy::strip_brackets)
            .filter(|host| !host.is_empty())
            .ok_or_else(|| invalid("has no host"))?
            .to_owned();
        // An invalid port must not fall back to the default port.
        let port = match url.port() {
            None if url
                .authority()
                .is_some_and(|authority| authority.as_str().ends_with(':')) =>
            {
                return Err(invalid("has an empty port"));
            }
            None if is_https => 443,
            None => 80,
            Some(port) => port.as_u16(),
        };
        let segments = url.path().split('/').filter(|segment| !segment.is_empty());
        let path_prefix = segments.map(|segment| format!("/{segment}")).collect();
        Ok(Self {
            is_https,
            host,
            port,
            path_prefix,
        })
    }
}

fn load(environment: &Environment, source: &TargetSource) -> Result<LoadedConfig, TargetError> {
    let loaded = match source {
        TargetSource::Kubeconfig { path, context } => {
            kubeconfig::load(environment, path.as_deref(), context.as_deref())
        }
        TargetSource::InCluster => in_cluster::load(environment),
        TargetSource::Text(config) => {
            kubeconfig::select_context(&[("kubeconfig".into(), config.as_ref().clone())], None)
        }
        TargetSource::Server(flags) => server_flags::load(flags),
    }?;
    known_credentials::register_user(&loaded.config.auth_info);
    Ok(loaded)
}

fn config_with_proxy(
    environment: &Environment,
    loaded: &LoadedConfig,
) -> Result<(kube::Config, Option<kperf_engine::config::Proxy>), TargetError> {
    tls::install_ring_provider();
    let mut config = loaded.config.clone();
    let selected = proxy::select_proxy(
        environment,
        loaded.proxy_url.as_deref(),
        &config.cluster_url,
        &loaded.cluster_origin,
    )?;
    let (proxy, proxy_url) = selected.unzip();
    config.proxy_url = proxy_url;
    Ok((config, proxy))
}

#[cfg(test)]
mod tests;

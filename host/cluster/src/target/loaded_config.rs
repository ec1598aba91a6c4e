//! The settings read from a target source, before TLS, proxy and credentials are set up.

pub(crate) struct LoadedConfig {
    pub(crate) description: String,
    /// `None` without a kubeconfig.
    pub(crate) context: Option<String>,
    /// A description of the user who sends the requests. Contains no secrets.
    pub(crate) user: String,
    /// The proxy is not set yet.
    pub(crate) config: kube::Config,
    /// Prefix for messages about the server.
    pub(crate) cluster_origin: String,
    /// Prefix for messages about credentials.
    pub(crate) user_origin: String,
    /// The cluster's `proxy-url`.
    pub(crate) proxy_url: Option<String>,
    pub(crate) warnings: Vec<String>,
}

impl LoadedConfig {
    pub(crate) fn without_kubeconfig(
        config: kube::Config,
        origin: &str,
        description: String,
        user: &str,
    ) -> Self {
        Self {
            description,
            context: None,
            user: user.to_owned(),
            config,
            cluster_origin: origin.to_owned(),
            user_origin: origin.to_owned(),
            proxy_url: None,
            warnings: Vec::new(),
        }
    }
}

//! What a source says, before anything is built from it.

pub(crate) struct Loaded {
    pub(crate) description: String,
    /// `None` without a kubeconfig.
    pub(crate) context: Option<String>,
    /// Who sends the requests, in words. Holds no secrets.
    pub(crate) user: String,
    /// Without proxy.
    pub(crate) config: kube::Config,
    /// Begins messages about the server.
    pub(crate) cluster_origin: String,
    /// Begins messages about credentials.
    pub(crate) user_origin: String,
    /// The cluster's `proxy-url`.
    pub(crate) proxy_url: Option<String>,
    pub(crate) warnings: Vec<String>,
}

impl Loaded {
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

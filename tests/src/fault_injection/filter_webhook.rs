//! The webhooks that an API server's flags configure. They accept every request, optionally after a delay.

use std::fs;

use kperf_control_plane::Options;
use serde_json::json;
use tempfile::TempDir;

use super::{Slowdown, admission_webhook::serve_reviews, tcp_server::TcpServer};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Filter {
    /// Accepts unknown tokens as those of an administrator. The server caches each result for ten seconds.
    Authentication,
    /// Allows the requests that RBAC does not allow.
    Authorization,
    /// Receives the events of ConfigMap requests in blocking mode, except for these stages.
    Audit(&'static [&'static str]),
}

pub struct FilterWebhook {
    _server: TcpServer,
    _directory: TempDir,
    flags: Vec<String>,
    slowdown: Slowdown,
}

impl FilterWebhook {
    pub fn start(filter: Filter) -> anyhow::Result<Self> {
        let slowdown = Slowdown::default();
        let server = TcpServer::start({
            let slowdown = slowdown.clone();
            move |stream, _| {
                serve_reviews(stream, &slowdown, |mut review| {
                    let user = json!({"username": "token-user", "groups": ["system:masters"]});
                    review["status"] =
                        json!({"allowed": true, "authenticated": true, "user": user});
                    review
                })
            }
        })?;
        let directory = TempDir::new()?;
        let config = directory.path().join("kubeconfig");
        let kubeconfig = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "webhook", "cluster": {"server": format!("http://127.0.0.1:{}", server.port())}}],
            "contexts": [{"name": "webhook", "context": {"cluster": "webhook"}}],
            "current-context": "webhook",
        });
        fs::write(&config, kubeconfig.to_string())?;
        let config = config.display();
        let flags = match filter {
            Filter::Authentication => vec![
                format!("--authentication-token-webhook-config-file={config}"),
                "--authentication-token-webhook-cache-ttl=1ns".to_owned(),
            ],
            Filter::Authorization => vec![
                "--authorization-mode=Webhook".to_owned(),
                format!("--authorization-webhook-config-file={config}"),
                "--authorization-webhook-cache-authorized-ttl=1ns".to_owned(),
            ],
            Filter::Audit(omitted) => {
                let path = directory.path().join("policy");
                let policy = json!({
                    "apiVersion": "audit.k8s.io/v1",
                    "kind": "Policy",
                    "omitStages": omitted,
                    "rules": [{"level": "Metadata", "resources": [{"resources": ["configmaps"]}]}],
                });
                fs::write(&path, policy.to_string())?;
                vec![
                    format!("--audit-policy-file={}", path.display()),
                    format!("--audit-webhook-config-file={config}"),
                    "--audit-webhook-mode=blocking".to_owned(),
                ]
            }
        };
        Ok(Self {
            _server: server,
            _directory: directory,
            flags,
            slowdown,
        })
    }

    /// Adds the flags that make the API server call this webhook.
    #[must_use]
    pub fn configure(&self, options: Options) -> Options {
        self.flags.iter().fold(options, Options::api_server_flag)
    }

    /// The delay of calls. A throughput is in calls per second.
    #[must_use]
    pub fn slowdown(&self) -> &Slowdown {
        &self.slowdown
    }
}

//! The webhooks of an incident. API servers call them throughout the run, and they are slow only during the incident.

use kperf_formats::go_duration::parse;
use kperf_sdk::benchmark::prelude::*;
use serde::{Deserializer, de::Error as _};

use crate::config::{Disruption, DisruptionKind};

/// The kind that registers a webhook. Conversion webhooks need it too, for their probe.
const API_VERSION: &str = "admissionregistration.k8s.io/v1";
const KIND: &str = "ValidatingWebhookConfiguration";
/// Stays below the maximum webhook timeout of API servers, which is 30 s.
const MAX_DELAY_MS: u64 = 25_000;
/// An API server picks up a new webhook within a second, unless it is very busy.
const REGISTRATION_TIMEOUT_NS: u64 = 20_000_000_000;
const PROBE_INTERVAL_MS: u64 = 200;
/// The label of probe objects, which always trigger a webhook call regardless of the configured resources.
const PROBE_LABEL: &str = "incident-webhook";

/// A webhook that kperf-host serves. Requires `resources` or `converts`.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct WebhookConfig {
    /// The delay of each call during the incident, from 1ms to 25s.
    #[serde(rename = "delay", deserialize_with = "deserialize_delay_ms")]
    #[schemars(with = "String")]
    pub(crate) delay_ms: u64,
    /// The resources in the incident's namespace whose changes call the webhook, such as `deployments.apps`.
    #[serde(default)]
    pub(crate) resources: Vec<String>,
    /// The name of a CRD in `setup` whose custom resources the webhook converts, such as `widgets.example.com`.
    pub(crate) converts: Option<String>,
    /// The `HOST:PORT` at which API servers reach this machine. If empty, the local address from which this machine reaches
    /// them.
    #[serde(default)]
    pub(crate) address: String,
}

/// A running webhook that is registered with the API servers.
pub(crate) struct ActiveWebhook<'a> {
    name: &'a str,
    config: &'a WebhookConfig,
    webhook: cluster::Webhook,
}

fn deserialize_delay_ms<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    let ns = parse(&String::deserialize(deserializer)?).ok();
    let ms = ns.and_then(|ns| u64::try_from(ns / 1_000_000).ok());
    ms.filter(|ms| (1..=MAX_DELAY_MS).contains(ms))
        .ok_or_else(|| D::Error::custom("`delay` must be a duration between 1ms and 25s"))
}

/// Converts `name` to a domain name, as API servers require for webhooks.
fn to_domain_name(name: &str) -> String {
    let letters = name.chars().map(|c| match c.is_ascii_alphanumeric() {
        true => c.to_ascii_lowercase(),
        false => '-',
    });
    let label: String = letters.take(40).collect();
    match label.trim_matches('-') {
        "" => "webhook.kperf-host.io".to_owned(),
        label => format!("{label}.kperf-host.io"),
    }
}

/// Returns true if the server does not serve webhook configurations.
pub(crate) fn are_unsupported() -> bool {
    cluster::discover(&Kind::new(API_VERSION, KIND))
        .is_err_and(|failure| failure.code == "no-such-kind")
}

pub(crate) fn existing_crd_message(name: &str) -> String {
    format!(
        "`converts` must name a CRD that is created by an entry in `setup`, because a conversion webhook would leave the existing CRD {name} unusable after the run"
    )
}

/// Starts and registers the webhooks of the incident. They respond without delay until the incident starts.
pub(crate) fn register<'a>(
    disruptions: &'a [Disruption],
    namespace: &str,
    run_id: &str,
) -> Result<Vec<ActiveWebhook<'a>>, Failure> {
    let webhooks = disruptions
        .iter()
        .filter_map(|disruption| match &disruption.kind {
            DisruptionKind::Webhook(config) => Some((&*disruption.name, config)),
            _ => None,
        });
    let registered = webhooks.map(|(name, config)| {
        let active = ActiveWebhook {
            name,
            config,
            webhook: cluster::Webhook::start(&config.address)?,
        };
        active.register(namespace, run_id)?;
        Ok(active)
    });
    registered.collect()
}

impl ActiveWebhook<'_> {
    fn register(&self, namespace: &str, run_id: &str) -> Result<(), Failure> {
        let client_config: Value = serde_json::from_str(&self.webhook.client_config())?;
        let name = to_domain_name(self.name);
        cluster::create(
            &self
                .configuration(&name, namespace, &client_config)
                .to_string(),
        )?;
        if let Some(crd_name) = &self.config.converts {
            let conversion = json!({"spec": {"conversion": {
                "strategy": "Webhook",
                "webhook": {"clientConfig": client_config, "conversionReviewVersions": ["v1"]},
            }}});
            let kind = Kind::new("apiextensions.k8s.io/v1", "CustomResourceDefinition");
            // The set-up uses an existing CRD instead of creating it.
            let own = Scope::everywhere()
                .labels(format!("kperf-host.io/run={run_id}"))
                .fields(format!("metadata.name={crd_name}"));
            if cluster::list(&kind, &own)?.is_empty() {
                let message = existing_crd_message(crd_name);
                return Err(Failure::invalid_config("disruptions", message));
            }
            cluster::patch(&kind, "", crd_name, "merge", "", &conversion.to_string())?;
        }
        let probe = json!({
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": {"generateName": "tried-", "namespace": namespace, "labels": {PROBE_LABEL: name}},
        });
        let deadline_ns = run::now_ns() + REGISTRATION_TIMEOUT_NS;
        while run::now_ns() < deadline_ns {
            cluster::create(&probe.to_string())?;
            if self.webhook.calls() > 0 {
                return Ok(());
            }
            run::sleep(PROBE_INTERVAL_MS)?;
        }
        let url = client_config["url"].as_str().unwrap_or_default();
        let message = format!(
            "{}: the API server did not call the webhook at {url}: allow connections to this machine, or set \
             `webhook.address` to an address that the server can reach",
            self.name
        );
        Err(Failure::new("unreachable", message))
    }

    /// Builds a webhook configuration that matches changes in `namespace` only, and admits them if the webhook does not
    /// respond.
    fn configuration(&self, name: &str, namespace: &str, client_config: &Value) -> Value {
        // A namespace selector does not exclude cluster-scoped objects, so restrict the scope of the rule.
        let rule = |resource: &str| {
            let (plural, group) = resource.split_once('.').unwrap_or((resource, ""));
            json!({"apiGroups": [group], "apiVersions": ["*"], "operations": ["*"], "resources": [plural], "scope": "Namespaced"})
        };
        let webhook = |name: &str, rules: Vec<Value>, labels: Value| {
            json!({
                "name": name,
                "clientConfig": client_config,
                "rules": rules,
                "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
                "objectSelector": {"matchLabels": labels},
                "failurePolicy": "Ignore",
                "timeoutSeconds": self.config.delay_ms / 1000 + 3,
                "sideEffects": "None",
                "admissionReviewVersions": ["v1"],
            })
        };
        let rules: Vec<Value> = self
            .config
            .resources
            .iter()
            .map(|resource| rule(resource))
            .collect();
        let probe = webhook(
            &format!("tried.{name}"),
            vec![rule("configmaps")],
            json!({PROBE_LABEL: name}),
        );
        let mut webhooks = vec![probe];
        if !rules.is_empty() {
            webhooks.push(webhook(name, rules, json!({})));
        }
        json!({
            "apiVersion": API_VERSION,
            "kind": KIND,
            "metadata": {"name": format!("{namespace}-{}", name.replace('.', "-"))},
            "webhooks": webhooks,
        })
    }

    /// Enables the delay. Returns the number of calls so far.
    pub(crate) fn enable_delay(&self) -> u64 {
        self.webhook.delay(self.config.delay_ms);
        self.webhook.calls()
    }

    /// Disables the delay. Fails with a message if the webhook has received no calls beyond `calls_before`.
    pub(crate) fn disable_delay(&self, calls_before: u64) -> Result<(), String> {
        self.webhook.delay(0);
        if self.webhook.calls() > calls_before {
            return Ok(());
        }
        Err(format!(
            "{}: no request triggered the webhook: a load must change one of the webhook's `resources`, or read the custom \
             resources that it converts",
            self.name
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn converts_webhook_names_to_domain_names() {
        assert_eq!(
            to_domain_name("Slow webhook!"),
            "slow-webhook.kperf-host.io"
        );
        assert_eq!(to_domain_name("…"), "webhook.kperf-host.io");
    }
}

//! The webhooks of an incident. API servers call them throughout the run, and they are slow only during the incident.

use kperf_formats::go_duration::parse;
use kperf_sdk::benchmark::prelude::*;
use serde::{Deserializer, de::Error as _};

use crate::file::{Happening, What};

/// Stays below the maximum webhook timeout of API servers, which is 30 s.
const MOST_MS: u64 = 25_000;
/// An API server picks up a new webhook within a second, unless it is very busy.
const LEARNT_WITHIN_NS: u64 = 20_000_000_000;
const PAUSE_MS: u64 = 200;
/// The label of probe objects, which always trigger a webhook call regardless of the configured resources.
const TRIED: &str = "incident-webhook";

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Slow {
    /// The delay of each call during the incident.
    #[serde(rename = "delay", deserialize_with = "milliseconds")]
    pub(crate) delay_ms: u64,
    /// The resources in the incident's namespace whose changes call the webhook, such as `deployments.apps`.
    #[serde(default)]
    pub(crate) resources: Vec<String>,
    /// The name of a CRD whose custom resources the webhook converts, such as `widgets.example.com`.
    pub(crate) converts: Option<String>,
    /// The address at which API servers reach this machine. If empty, the local address from which this machine reaches
    /// them.
    #[serde(default)]
    pub(crate) address: String,
}

/// A running webhook that is registered with the API servers.
pub(crate) struct Called<'a> {
    name: &'a str,
    slow: &'a Slow,
    webhook: cluster::Webhook,
}

fn milliseconds<'de, D: Deserializer<'de>>(from: D) -> Result<u64, D::Error> {
    let ns = parse(&String::deserialize(from)?).ok();
    let ms = ns.and_then(|ns| u64::try_from(ns / 1_000_000).ok());
    ms.filter(|ms| (1..=MOST_MS).contains(ms))
        .ok_or_else(|| D::Error::custom("`delay` must be a duration between 1ms and 25s"))
}

/// Returns the configured delay of the webhook that API servers report as `name`.
pub(crate) fn delay_ms(happens: &[Happening], name: &str) -> Option<u64> {
    happens.iter().find_map(|one| match &one.what {
        What::Webhook(slow) => {
            let is_same = slow.converts.as_deref() == Some(name) || domain(&one.name) == name;
            is_same.then_some(slow.delay_ms)
        }
        _ => None,
    })
}

/// Converts `name` to a domain name, as API servers require for webhooks.
fn domain(name: &str) -> String {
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

/// Starts and registers the webhooks of the incident. They respond without delay until the incident starts.
pub(crate) fn register<'a>(
    happens: &'a [Happening],
    namespace: &str,
) -> Result<Vec<Called<'a>>, Failure> {
    let webhooks = happens.iter().filter_map(|one| match &one.what {
        What::Webhook(slow) => Some((&*one.name, slow)),
        _ => None,
    });
    let called = webhooks.map(|(name, slow)| {
        let called = Called {
            name,
            slow,
            webhook: cluster::Webhook::start(&slow.address)?,
        };
        called.register(namespace)?;
        Ok(called)
    });
    called.collect()
}

impl Called<'_> {
    fn register(&self, namespace: &str) -> Result<(), Failure> {
        let client: Value = serde_json::from_str(&self.webhook.client_config())?;
        let name = domain(self.name);
        cluster::create(&self.configuration(&name, namespace, &client).to_string())?;
        if let Some(definition) = &self.slow.converts {
            let conversion = json!({"spec": {"conversion": {
                "strategy": "Webhook",
                "webhook": {"clientConfig": client, "conversionReviewVersions": ["v1"]},
            }}});
            let kind = Kind::new("apiextensions.k8s.io/v1", "CustomResourceDefinition");
            cluster::patch(&kind, "", definition, "merge", "", &conversion.to_string())?;
        }
        let tried = json!({
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": {"generateName": "tried-", "namespace": namespace, "labels": {TRIED: name}},
        });
        let end_ns = run::now_ns() + LEARNT_WITHIN_NS;
        while run::now_ns() < end_ns {
            cluster::create(&tried.to_string())?;
            if self.webhook.calls() > 0 {
                return Ok(());
            }
            run::sleep(PAUSE_MS)?;
        }
        let url = client["url"].as_str().unwrap_or_default();
        let message = format!(
            "{}: the API server did not call the webhook at {url}: allow connections to this machine, or set \
             `webhook.address` to an address that the server can reach. The simulator does not call webhooks",
            self.name
        );
        Err(Failure::new("unreachable", message))
    }

    /// Builds a webhook configuration that matches changes in `namespace` only, and admits them if the webhook does not
    /// respond.
    fn configuration(&self, name: &str, namespace: &str, client: &Value) -> Value {
        // A namespace selector does not exclude cluster-scoped objects, so restrict the scope of the rule.
        let rule = |resource: &str| {
            let (plural, group) = resource.split_once('.').unwrap_or((resource, ""));
            json!({"apiGroups": [group], "apiVersions": ["*"], "operations": ["*"], "resources": [plural], "scope": "Namespaced"})
        };
        let webhook = |name: &str, rules: Vec<Value>, labels: Value| {
            json!({
                "name": name,
                "clientConfig": client,
                "rules": rules,
                "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
                "objectSelector": {"matchLabels": labels},
                "failurePolicy": "Ignore",
                "timeoutSeconds": self.slow.delay_ms / 1000 + 3,
                "sideEffects": "None",
                "admissionReviewVersions": ["v1"],
            })
        };
        let resources = self.slow.resources.iter();
        let rules: Vec<Value> = resources.map(|resource| rule(resource)).collect();
        let tried = webhook(
            &format!("tried.{name}"),
            vec![rule("configmaps")],
            json!({TRIED: name}),
        );
        let mut webhooks = vec![tried];
        if !rules.is_empty() {
            webhooks.push(webhook(name, rules, json!({})));
        }
        json!({
            "apiVersion": "admissionregistration.k8s.io/v1",
            "kind": "ValidatingWebhookConfiguration",
            "metadata": {"name": format!("{namespace}-{}", name.replace('.', "-"))},
            "webhooks": webhooks,
        })
    }

    /// Enables the delay. Returns the number of calls so far.
    pub(crate) fn slow_down(&self) -> u64 {
        self.webhook.delay(self.slow.delay_ms);
        self.webhook.calls()
    }

    /// Disables the delay. Fails with a message if the webhook has received no calls beyond `calls_before`.
    pub(crate) fn speed_up(&self, calls: u64) -> Result<(), String> {
        self.webhook.delay(0);
        if self.webhook.calls() > calls {
            return Ok(());
        }
        Err(format!(
            "{}: no request triggered the webhook: a load must change one of its `resources`, or read the custom \
             resources that it converts",
            self.name
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_become_domains() {
        assert_eq!(domain("Slow webhook!"), "slow-webhook.kperf-host.io");
        assert_eq!(domain("…"), "webhook.kperf-host.io");
    }
}

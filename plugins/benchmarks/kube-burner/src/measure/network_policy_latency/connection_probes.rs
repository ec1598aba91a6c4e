//! The pod-to-pod connections that a job's network policies will allow.
//!
//! A *client* pod connects to a *server* pod. Both are identified by their index in [`Probes::addresses`]. The *proxy* is
//! kube-burner's `netpolproxy`, which tells each client the servers to probe and collects the results.

use std::collections::{BTreeMap, BTreeSet};

use kperf_formats::rfc3339;
use kperf_sdk::benchmark::prelude::*;
use serde::Serialize;

use crate::{config_file::label_text, execute::JobPlan, namespaces};

/// The only port on which kube-burner's pods listen.
const PORT: u16 = 8080;
/// The results for more connections would exceed the plugin's memory.
const MAX_PAIRS: usize = 500_000;
const NAME_LABEL: &str = "kubernetes.io/metadata.name";

/// Namespace and name.
pub(super) type PolicyKey = (String, String);
/// A client and a server, as indexes into the address list.
pub(super) type Pair = (usize, usize);

#[derive(Default)]
pub(super) struct Probes {
    /// In creation order, because clients wait for their first policies before they probe the others.
    pub(super) by_policy: Vec<(PolicyKey, Vec<Pair>)>,
    /// For each client, the servers grouped by the first policy that allows them.
    planned: BTreeMap<usize, Vec<(usize, Vec<usize>)>>,
    /// The pairs of all policies so far.
    pairs: BTreeSet<Pair>,
    addresses: Vec<String>,
    address_indexes: BTreeMap<String, usize>,
    /// Pods by namespace and selector.
    pods: BTreeMap<(String, String), Vec<usize>>,
}

/// An entry of the proxy's plan.
#[derive(Serialize)]
struct Connections<'a> {
    addresses: Vec<&'a str>,
    ports: [u16; 1],
    netpol: &'a str,
}

/// An entry of the proxy's results.
#[derive(Deserialize)]
struct ProbeResult<'a> {
    address: &'a str,
    timestamp: &'a str,
}

impl Probes {
    /// Renders the job's policies and lists the pods that they select. Returns `None` if the job has no policies.
    pub(super) fn for_job(
        plan: JobPlan<'_>,
        run_id: &str,
        iterations: u64,
    ) -> Result<Option<Self>, Failure> {
        let is_policy = |object: &Value| object["kind"] == "NetworkPolicy";
        let (first_iteration, first_replica) = (0, 1);
        let mut sources = Vec::new();
        for (object, template) in plan.job.objects.iter().zip(plan.templates) {
            if let Some(template) = template
                && template
                    .objects(run_id, first_iteration, first_replica)?
                    .iter()
                    .any(is_policy)
            {
                sources.push((object, template));
            }
        }
        if sources.is_empty() {
            return Ok(None);
        }
        let mut probes = Self::default();
        for iteration in 0..iterations {
            run::progress("read network policies", iteration, iterations);
            let job_namespace = namespaces::name_for_iteration(plan, iteration);
            for (object, template) in sources
                .iter()
                .filter(|(object, _)| object.is_created_in(iteration))
            {
                for replica in 1..=object.replicas {
                    let objects = template.objects(run_id, iteration, replica)?;
                    for policy in objects.iter().filter(|object| is_policy(object)) {
                        let explicit_namespace = policy["metadata"]["namespace"].as_str();
                        let explicit_namespace = explicit_namespace
                            .filter(|explicit_namespace| !explicit_namespace.is_empty());
                        probes.add(explicit_namespace.unwrap_or(&job_namespace), policy)?;
                    }
                }
            }
        }
        if probes.by_policy.is_empty() {
            let message = format!(
                "no network policy allows a pod to reach TCP port {PORT} of another pod; create the pods in an earlier job"
            );
            return Err(Failure::new("not-found", message));
        }
        Ok(Some(probes))
    }

    fn add(&mut self, namespace: &str, policy: &Value) -> Result<(), Failure> {
        let servers = self.select(namespace, &policy["spec"]["podSelector"])?;
        let is_probed =
            |port: &Value| port["port"] == PORT && port.get("protocol").is_none_or(|p| p == "TCP");
        let rules = items(&policy["spec"]["ingress"]);
        let rules = rules.filter(|rule| items(&rule["ports"]).any(is_probed));
        let mut pairs = BTreeSet::new();
        for peer in rules.flat_map(|rule| items(&rule["from"])) {
            for from in peer_namespaces(peer, namespace) {
                for client in self.select(&from, &peer["podSelector"])? {
                    let others = servers.iter().filter(|server| **server != client);
                    pairs.extend(others.map(|server| (client, *server)));
                }
            }
        }
        if pairs.is_empty() {
            return Ok(());
        }
        let policy_index = self.by_policy.len();
        // Plan only the pairs that no earlier policy allows.
        for &(client, server) in pairs.iter().filter(|pair| self.pairs.insert(**pair)) {
            let entries = self.planned.entry(client).or_default();
            match entries.last_mut() {
                Some((policy, servers)) if *policy == policy_index => servers.push(server),
                _ => entries.push((policy_index, vec![server])),
            }
        }
        if self.pairs.len() > MAX_PAIRS {
            let message = format!(
                "the network policies allow more than {MAX_PAIRS} connections, the maximum that can be probed"
            );
            return Err(Failure::new("too-large", message));
        }
        let key = (
            namespace.to_owned(),
            label_text(&policy["metadata"]["name"]),
        );
        self.by_policy.push((key, pairs.into_iter().collect()));
        Ok(())
    }

    /// Returns the address indexes of the pods that match a selector.
    fn select(&mut self, namespace: &str, selector: &Value) -> Result<Vec<usize>, Failure> {
        let key = (namespace.to_owned(), format_label_selector(selector));
        if let Some(cached) = self.pods.get(&key) {
            return Ok(cached.clone());
        }
        let scope = Scope::namespace(namespace).labels(&key.1);
        let mut indexes = Vec::new();
        for pod in cluster::list(&Kind::new("v1", "Pod"), &scope)? {
            let pod: Value = serde_json::from_str(&pod).unwrap_or_default();
            if let Some(address) = pod["status"]["podIP"].as_str() {
                indexes.push(
                    *self
                        .address_indexes
                        .entry(address.to_owned())
                        .or_insert_with(|| {
                            self.addresses.push(address.to_owned());
                            self.addresses.len() - 1
                        }),
                );
            }
        }
        self.pods.insert(key, indexes.clone());
        Ok(indexes)
    }

    /// Returns the servers of each client as JSON for the proxy. A pair that several policies allow is probed once.
    pub(super) fn plan(&self) -> String {
        let address = |index: &usize| self.addresses.get(*index).map_or("", String::as_str);
        let entry = |(policy, servers): &(usize, Vec<usize>)| Connections {
            addresses: servers.iter().map(address).collect(),
            ports: [PORT],
            netpol: self
                .by_policy
                .get(*policy)
                .map_or("", |((_, name), _)| name),
        };
        let plan = self
            .planned
            .iter()
            .map(|(client, entries)| (address(client), entries.iter().map(entry).collect()));
        serde_json::to_string(&plan.collect::<BTreeMap<_, Vec<_>>>()).unwrap_or_default()
    }

    /// Parses the proxy's results: when each pair first connected, in Unix nanoseconds on the client's clock.
    pub(super) fn parse_results(&self, json: &[u8]) -> Result<BTreeMap<Pair, u64>, Failure> {
        let by_client: BTreeMap<&str, Vec<ProbeResult<'_>>> = serde_json::from_slice(json)
            .map_err(|error| {
                Failure::new(
                    "invalid",
                    format!("cannot parse the results of the netpol proxy: {error}"),
                )
            })?;
        let address_index = |address: &str| self.address_indexes.get(address).copied();
        let mut opened = BTreeMap::new();
        for (client, servers) in by_client {
            for ProbeResult { address, timestamp } in servers {
                let pair = address_index(client).zip(address_index(address));
                if let Some((pair, ns)) = pair.zip(rfc3339::parse_unix_ns(timestamp)) {
                    opened.entry(pair).or_insert(ns);
                }
            }
        }
        Ok(opened)
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Returns the namespaces of a peer. As in kube-burner, namespaces selected by any label other than their name are not
/// probed.
fn peer_namespaces(peer: &Value, policy_namespace: &str) -> Vec<String> {
    let selector = &peer["namespaceSelector"];
    if selector.is_null() && !peer["podSelector"].is_null() {
        return vec![policy_namespace.to_owned()];
    }
    if let Some(name) = selector["matchLabels"].get(NAME_LABEL) {
        return vec![label_text(name)];
    }
    let terms = items(&selector["matchExpressions"]);
    let by_name = terms.filter(|term| term["key"] == NAME_LABEL && term["operator"] == "In");
    let names = by_name.flat_map(|term| items(&term["values"]));
    names.map(label_text).collect()
}

/// Formats a LabelSelector in the syntax of kubectl's `--selector`.
fn format_label_selector(selector: &Value) -> String {
    let labels = selector["matchLabels"]
        .as_object()
        .into_iter()
        .flatten()
        .map(|(key, value)| format!("{key}={}", label_text(value)));
    let expressions = items(&selector["matchExpressions"]).map(|term| {
        let key = label_text(&term["key"]);
        let values = items(&term["values"]).map(label_text).collect::<Vec<_>>();
        match term["operator"].as_str() {
            Some("Exists") => key,
            Some("DoesNotExist") => format!("!{key}"),
            Some("NotIn") => format!("{key} notin ({})", values.join(",")),
            _ => format!("{key} in ({})", values.join(",")),
        }
    });
    labels.chain(expressions).collect::<Vec<_>>().join(",")
}

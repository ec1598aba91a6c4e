//! The pod-to-pod connections that a job's network policies will allow.

use std::collections::{BTreeMap, BTreeSet};

use kperf_formats::rfc3339;
use kperf_sdk::benchmark::prelude::*;
use serde::Serialize;

use crate::{execute::Work, file::text, namespaces};

/// The only port on which kube-burner's pods listen.
const PORT: u16 = 8080;
/// The results for more connections would exceed the plugin's memory.
const MAX_PAIRS: usize = 500_000;
const NAME_LABEL: &str = "kubernetes.io/metadata.name";

/// Namespace and name.
pub(super) type Policy = (String, String);
/// A client and a server, as indexes into the address list.
pub(super) type Pair = (usize, usize);

#[derive(Default)]
pub(super) struct Probes {
    /// In creation order, because clients wait for their first policies before they probe the others.
    pub(super) by_policy: Vec<(Policy, Vec<Pair>)>,
    /// For each client, the servers grouped by the first policy that allows them.
    planned: BTreeMap<usize, Vec<(usize, Vec<usize>)>>,
    pairs: BTreeSet<Pair>,
    addresses: Vec<String>,
    numbers: BTreeMap<String, usize>,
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
struct Opened<'a> {
    address: &'a str,
    timestamp: &'a str,
}

impl Probes {
    /// Renders the job's policies and lists the pods that they select. Returns `None` if the job has no policies.
    pub(super) fn of(
        work: Work<'_>,
        run_id: &str,
        iterations: u64,
    ) -> Result<Option<Self>, Failure> {
        let is_policy = |object: &Value| object["kind"] == "NetworkPolicy";
        let mut sources = Vec::new();
        for (object, template) in work.job.objects.iter().zip(work.templates) {
            if let Some(template) = template
                && template.objects(run_id, 0, 1)?.iter().any(is_policy)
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
            let of_job = namespaces::name_of(work, iteration);
            for (object, template) in sources.iter().filter(|(one, _)| one.is_of(iteration)) {
                for replica in 1..=object.replicas {
                    let objects = template.objects(run_id, iteration, replica)?;
                    for policy in objects.iter().filter(|object| is_policy(object)) {
                        let own = policy["metadata"]["namespace"].as_str();
                        let own = own.filter(|own| !own.is_empty());
                        probes.add(own.unwrap_or(&of_job), policy)?;
                    }
                }
            }
        }
        if probes.by_policy.is_empty() {
            let message = format!(
                "no policy allows a pod to reach TCP port {PORT} of another pod; create the pods in an earlier job"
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
            for from in namespaces_of(peer, namespace) {
                for client in self.select(&from, &peer["podSelector"])? {
                    let others = servers.iter().filter(|server| **server != client);
                    pairs.extend(others.map(|server| (client, *server)));
                }
            }
        }
        if pairs.is_empty() {
            return Ok(());
        }
        let number = self.by_policy.len();
        for &(client, server) in pairs.iter().filter(|pair| self.pairs.insert(**pair)) {
            let entries = self.planned.entry(client).or_default();
            match entries.last_mut() {
                Some((policy, servers)) if *policy == number => servers.push(server),
                _ => entries.push((number, vec![server])),
            }
        }
        if self.pairs.len() > MAX_PAIRS {
            let message = format!("the policies allow more than {MAX_PAIRS} connections");
            return Err(Failure::new("too-large", message));
        }
        let key = (namespace.to_owned(), text(&policy["metadata"]["name"]));
        self.by_policy.push((key, pairs.into_iter().collect()));
        Ok(())
    }

    /// Returns the address indexes of the pods that match a selector.
    fn select(&mut self, namespace: &str, selector: &Value) -> Result<Vec<usize>, Failure> {
        let key = (namespace.to_owned(), as_text(selector));
        if let Some(known) = self.pods.get(&key) {
            return Ok(known.clone());
        }
        let within = Scope::namespace(namespace).labels(&key.1);
        let mut numbers = Vec::new();
        for pod in cluster::list(&Kind::new("v1", "Pod"), &within)? {
            let pod: Value = serde_json::from_str(&pod).unwrap_or_default();
            if let Some(address) = pod["status"]["podIP"].as_str() {
                numbers.push(*self.numbers.entry(address.to_owned()).or_insert_with(|| {
                    self.addresses.push(address.to_owned());
                    self.addresses.len() - 1
                }));
            }
        }
        self.pods.insert(key, numbers.clone());
        Ok(numbers)
    }

    /// Returns the servers of each client as JSON for the proxy. A pair that several policies allow is probed once.
    pub(super) fn plan(&self) -> String {
        let address = |number: &usize| self.addresses.get(*number).map_or("", String::as_str);
        let entry = |(policy, servers): &(usize, Vec<usize>)| Connections {
            addresses: servers.iter().map(address).collect(),
            ports: [PORT],
            netpol: self
                .by_policy
                .get(*policy)
                .map_or("", |((_, name), _)| name),
        };
        let plan = self.planned.iter();
        let plan =
            plan.map(|(client, entries)| (address(client), entries.iter().map(entry).collect()));
        serde_json::to_string(&plan.collect::<BTreeMap<_, Vec<_>>>()).unwrap_or_default()
    }

    /// Parses the proxy's results: when each pair first connected, in Unix nanoseconds on the client's clock.
    pub(super) fn opened(&self, json: &[u8]) -> Result<BTreeMap<Pair, u64>, Failure> {
        let by_client: BTreeMap<&str, Vec<Opened<'_>>> =
            serde_json::from_slice(json).map_err(|error| {
                Failure::new(
                    "invalid",
                    format!("cannot parse the results of the netpol proxy: {error}"),
                )
            })?;
        let number = |address: &str| self.numbers.get(address).copied();
        let mut opened = BTreeMap::new();
        for (client, servers) in by_client {
            for Opened { address, timestamp } in servers {
                let pair = number(client).zip(number(address));
                if let Some((pair, ns)) = pair.zip(rfc3339::unix_ns(timestamp)) {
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
fn namespaces_of(peer: &Value, own: &str) -> Vec<String> {
    let selector = &peer["namespaceSelector"];
    if selector.is_null() && !peer["podSelector"].is_null() {
        return vec![own.to_owned()];
    }
    if let Some(name) = selector["matchLabels"].get(NAME_LABEL) {
        return vec![text(name)];
    }
    let terms = items(&selector["matchExpressions"]);
    let by_name = terms.filter(|term| term["key"] == NAME_LABEL && term["operator"] == "In");
    let names = by_name.flat_map(|term| items(&term["values"]));
    names.map(text).collect()
}

/// Formats a LabelSelector in the syntax of kubectl's `--selector`.
fn as_text(selector: &Value) -> String {
    let labels = selector["matchLabels"].as_object().into_iter().flatten();
    let labels = labels.map(|(key, value)| format!("{key}={}", text(value)));
    let expressions = items(&selector["matchExpressions"]).map(|term| {
        let key = text(&term["key"]);
        let values = items(&term["values"]).map(text).collect::<Vec<_>>();
        match term["operator"].as_str() {
            Some("Exists") => key,
            Some("DoesNotExist") => format!("!{key}"),
            Some("NotIn") => format!("{key} notin ({})", values.join(",")),
            _ => format!("{key} in ({})", values.join(",")),
        }
    });
    labels.chain(expressions).collect::<Vec<_>>().join(",")
}

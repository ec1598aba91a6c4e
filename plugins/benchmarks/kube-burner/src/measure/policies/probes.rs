//! The connections between pods that the policies of a job will allow.

use std::collections::{BTreeMap, BTreeSet};

use kperf_sdk::benchmark::prelude::*;

use crate::{execute::Work, file::text, namespaces};

/// The only port on which kube-burner's pods listen.
const PORT: u16 = 8080;
const NAME_LABEL: &str = "kubernetes.io/metadata.name";

/// Namespace and name.
pub(super) type Policy = (String, String);
/// Addresses of a client and of a server.
pub(super) type Pair = (String, String);

#[derive(Default)]
pub(super) struct Probes {
    pub(super) by_policy: BTreeMap<Policy, BTreeSet<Pair>>,
    /// In the order of creation: clients wait for their first policies before they try the others.
    order: Vec<Policy>,
    /// Addresses of pods, by namespace and selector.
    pods: BTreeMap<(String, String), Vec<String>>,
}

impl Probes {
    /// Renders the job's policies, and looks up the pods that they select. `None` if the job has no policies.
    pub(super) fn of(work: Work<'_>, run_id: &str) -> Result<Option<Self>, Failure> {
        let is_policy = |object: &Value| object["kind"] == "NetworkPolicy";
        let mut sources = Vec::new();
        for (object, template) in work.job.objects.iter().zip(work.templates) {
            if let Some(template) = template.as_ref().filter(|_| object.replicas > 0)
                && template.objects(run_id, 0, 1)?.iter().any(is_policy)
            {
                sources.push((object, template));
            }
        }
        if sources.is_empty() {
            return Ok(None);
        }
        let mut probes = Self::default();
        for iteration in 0..work.job.job_iterations {
            run::progress("read network policies", iteration, work.job.job_iterations);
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
        if probes.order.is_empty() {
            let message = format!(
                "no policy lets a pod reach TCP port {PORT} of another: an earlier job has to create the pods"
            );
            return Err(Failure::new("not-found", message));
        }
        Ok(Some(probes))
    }

    fn add(&mut self, namespace: &str, policy: &Value) -> Result<(), Failure> {
        let servers = self.addresses(namespace, &policy["spec"]["podSelector"])?;
        let is_probed =
            |port: &Value| port["port"] == PORT && port.get("protocol").is_none_or(|p| p == "TCP");
        let rules = items(&policy["spec"]["ingress"]);
        let rules = rules.filter(|rule| items(&rule["ports"]).any(is_probed));
        let mut pairs = BTreeSet::new();
        for peer in rules.flat_map(|rule| items(&rule["from"])) {
            for from in namespaces_of(peer, namespace) {
                for client in self.addresses(&from, &peer["podSelector"])? {
                    let others = servers.iter().filter(|server| **server != client);
                    pairs.extend(others.map(|server| (client.clone(), server.clone())));
                }
            }
        }
        if !pairs.is_empty() {
            let key = (namespace.to_owned(), text(&policy["metadata"]["name"]));
            self.order.push(key.clone());
            self.by_policy.insert(key, pairs);
        }
        Ok(())
    }

    fn addresses(&mut self, namespace: &str, selector: &Value) -> Result<Vec<String>, Failure> {
        let key = (namespace.to_owned(), as_text(selector));
        if let Some(known) = self.pods.get(&key) {
            return Ok(known.clone());
        }
        let within = Scope::namespace(namespace).labels(&key.1);
        let pods = cluster::list(&Kind::new("v1", "Pod"), &within)?;
        let address = |pod: &String| {
            let pod: Value = serde_json::from_str(pod).ok()?;
            pod["status"]["podIP"].as_str().map(str::to_owned)
        };
        let addresses: Vec<String> = pods.iter().filter_map(address).collect();
        self.pods.insert(key, addresses.clone());
        Ok(addresses)
    }

    /// The servers of each client, as JSON for the proxy. A pair that several policies allow is tried once.
    pub(super) fn plan(&self) -> String {
        let (mut plan, mut planned) = (BTreeMap::<&str, Vec<Value>>::new(), BTreeSet::new());
        for policy in &self.order {
            let mut servers = BTreeMap::<&str, Vec<&str>>::new();
            let pairs = self.by_policy.get(policy).into_iter().flatten();
            for (client, server) in pairs.filter(|pair| planned.insert(*pair)) {
                servers.entry(client).or_default().push(server);
            }
            for (client, servers) in servers {
                let entry = json!({"addresses": servers, "ports": [PORT], "netpol": policy.1});
                plan.entry(client).or_default().push(entry);
            }
        }
        json!(plan).to_string()
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// The namespaces of a peer. As in kube-burner, those that are selected by other labels than their names are not tried.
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

/// A LabelSelector, as kubectl's `--selector` takes it.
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

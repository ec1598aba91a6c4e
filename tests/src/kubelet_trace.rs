//! The recorded requests of a real kubelet (`tests/data/kubelet`), and the means to compare other requests with them.

use std::collections::BTreeSet;

const TRACE: &str = include_str!("../data/kubelet/kubelet.trace");

/// The requests of the trace that the generator `kubelets` does not send. The manual has the same list.
pub const OMITTED: &[&str] = &[
    // No pods run on simulated nodes.
    "get pods",
    "patch pods/status",
    "create serviceaccounts/token",
    // A kubelet records about ten events when it starts, and more for each pod.
    "create events",
    "patch events",
    // These collections rarely change, and each watch would need another client for each node.
    "list csidrivers",
    "watch csidrivers",
    "list runtimeclasses",
    "watch runtimeclasses",
    // Simulated nodes have no storage or device drivers.
    "get csinodes",
    "create csinodes",
    "deletecollection resourceslices",
    // The generator knows that its node and lease are new.
    "get nodes",
    "get leases",
];

/// A kubelet sends the first request of each pair before the second. Other requests come from concurrent goroutines.
const STARTUP_ORDER: [(&str, &str); 11] = [
    ("list services", "watch services"),
    ("list nodes", "watch nodes"),
    ("list nodes", "list pods"),
    ("list pods", "watch pods"),
    ("list pods", "list configmaps"),
    ("list pods", "list secrets"),
    ("list configmaps", "watch configmaps"),
    ("list secrets", "watch secrets"),
    ("create nodes", "patch nodes/status"),
    ("create nodes", "create leases"),
    ("create leases", "update leases"),
];

/// A request of one kubelet.
#[derive(Clone, Debug)]
pub struct Request {
    /// The send time, from any origin.
    pub seconds: f64,
    /// The verb of the audit log, such as `list`.
    pub verb: String,
    /// The path and query, with `$node` for the name of the node.
    pub uri: String,
}

impl Request {
    /// The path's API prefix, its namespace, and the remaining segments, which start with the resource.
    fn split_path(&self) -> (String, Option<&str>, Vec<&str>) {
        let path = self.uri.split('?').next().unwrap();
        let mut segments: Vec<&str> = path.split('/').collect();
        let prefix_len = if path.starts_with("/apis/") { 4 } else { 3 };
        let rest = segments.split_off(prefix_len.min(segments.len()));
        match rest[..] {
            ["namespaces", namespace, _, ..] => {
                (segments.join("/"), Some(namespace), rest[2..].to_vec())
            }
            _ => (segments.join("/"), None, rest),
        }
    }

    /// The verb, resource and subresource, as in `patch nodes/status`.
    #[must_use]
    pub fn operation(&self) -> String {
        let (_, _, segments) = self.split_path();
        let without_name: Vec<&str> = segments.into_iter().step_by(2).collect();
        format!("{} {}", self.verb, without_name.join("/"))
    }

    /// True for requests in namespaces other than that of the node leases. They depend on the node's pods.
    #[must_use]
    pub fn is_in_pod_namespace(&self) -> bool {
        let (_, namespace, _) = self.split_path();
        namespace.is_some_and(|namespace| namespace != "kube-node-lease")
    }

    fn parameters(&self) -> impl Iterator<Item = (&str, &str)> {
        let query = self.uri.split_once('?').unwrap_or_default().1;
        query
            .split('&')
            .filter_map(|parameter| parameter.split_once('='))
    }

    #[must_use]
    pub fn parameter(&self, name: &str) -> Option<&str> {
        self.parameters()
            .find_map(|(key, value)| (key == name).then_some(value))
    }

    /// The verb and URI, with `*` for the parts that differ between kubelets or between requests.
    fn pattern(&self) -> String {
        let is_for_pod = self.is_in_pod_namespace();
        let (prefix, namespace, segments) = self.split_path();
        let namespace = match namespace {
            None => String::new(),
            Some(_) if is_for_pod => "/namespaces/*".to_owned(),
            Some(namespace) => format!("/namespaces/{namespace}"),
        };
        let parameters = self.parameters().map(|(key, value)| match key {
            "resourceVersion" if value != "0" => format!("{key}=*"),
            "timeout" | "timeoutSeconds" if self.verb == "watch" => format!("{key}=*"),
            "fieldSelector" if is_for_pod => {
                format!("{key}={}%3D*", value.split("%3D").next().unwrap())
            }
            _ => format!("{key}={value}"),
        });
        let query = parameters.collect::<Vec<_>>().join("&");
        format!(
            "{} {prefix}{namespace}/{}?{query}",
            self.verb,
            segments.join("/")
        )
    }
}

/// The requests of the trace, in order.
#[must_use]
pub fn recorded() -> Vec<Request> {
    let lines = TRACE.lines().filter(|line| !line.starts_with('#'));
    let parse = |line: &str| {
        let [seconds, verb, uri] = line.split(' ').collect::<Vec<_>>()[..] else {
            panic!("invalid line in the trace: {line}");
        };
        Request {
            seconds: seconds.parse().unwrap(),
            verb: verb.to_owned(),
            uri: uri.to_owned(),
        }
    };
    lines.map(parse).collect()
}

/// The distinct verbs, paths, selectors and query parameters of the requests that are not [`OMITTED`].
#[must_use]
pub fn patterns(requests: &[Request]) -> BTreeSet<String> {
    let is_simulated = |request: &&Request| !OMITTED.contains(&request.operation().as_str());
    requests
        .iter()
        .filter(is_simulated)
        .map(Request::pattern)
        .collect()
}

#[must_use]
pub fn operations(requests: &[Request]) -> BTreeSet<String> {
    requests.iter().map(Request::operation).collect()
}

/// Asserts that no request of a kubelet precedes a request that it depends on.
#[track_caller]
pub fn assert_startup_order(requests: &[Request]) {
    let first = |operation| {
        requests
            .iter()
            .position(|request| request.operation() == operation)
    };
    for (earlier, later) in STARTUP_ORDER {
        let earlier_index = first(earlier).unwrap_or(usize::MAX);
        assert!(
            first(later).is_none_or(|later_index| earlier_index < later_index),
            "`{earlier}` must precede `{later}`: {requests:#?}"
        );
    }
}

//! The authorization decisions for one user in an API server's audit log.

use std::{
    collections::BTreeSet,
    fmt,
    fs::File,
    io::{BufRead as _, BufReader},
    path::Path,
};

use serde_json::Value;

/// The attributes by which RBAC authorizes a request. In a rule, the group and the resource may be `*`.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Request {
    verb: String,
    group: String,
    /// `pods`, `pods/log`, or a non-resource URL.
    resource: String,
}

impl Request {
    fn new(verb: &str, group: &str, resource: &str) -> Self {
        Self {
            verb: verb.to_owned(),
            group: group.to_owned(),
            resource: resource.to_owned(),
        }
    }

    /// Expands a `PolicyRule`.
    pub(super) fn from_rule(rule: &Value) -> Vec<Self> {
        let strings = |key: &str| rule[key].as_array().into_iter().flatten().map(text);
        let mut requests = Vec::new();
        for verb in strings("verbs") {
            requests.extend(strings("nonResourceURLs").map(|url| Self::new(verb, "", url)));
            for group in strings("apiGroups") {
                requests.extend(strings("resources").map(|name| Self::new(verb, group, name)));
            }
        }
        requests
    }

    fn from_event(event: &Value) -> Self {
        let object = &event["objectRef"];
        let resource = match (text(&object["resource"]), text(&object["subresource"])) {
            ("", _) => text(&event["requestURI"]).split('?').take(1).collect(),
            (resource, "") => resource.to_owned(),
            (resource, subresource) => format!("{resource}/{subresource}"),
        };
        Self::new(text(&event["verb"]), text(&object["apiGroup"]), &resource)
    }

    pub(super) fn covers(&self, request: &Self) -> bool {
        let matches = |pattern: &str, value: &str| pattern == "*" || pattern == value;
        self.verb == request.verb
            && matches(&self.group, &request.group)
            && matches(&self.resource, &request.resource)
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = if self.group.is_empty() { "" } else { "." };
        write!(
            f,
            "{} {}{separator}{}",
            self.verb, self.resource, self.group
        )
    }
}

#[derive(Default)]
pub(super) struct UserRequests {
    pub(super) allowed: BTreeSet<Request>,
    /// Without `denied_label_searches`.
    pub(super) denied: BTreeSet<Request>,
    /// Denied lists that select by the run label.
    pub(super) denied_label_searches: BTreeSet<Request>,
}

impl UserRequests {
    fn add(&mut self, event: &Value) {
        let request = Request::from_event(event);
        let status = &event["responseStatus"]["code"];
        // Admission plugins respond with 403 too, for example while a namespace lacks its service account.
        let is_authorized = event["annotations"]["authorization.k8s.io/decision"] == "allow";
        let impersonated = &event["impersonatedUser"];
        if !impersonated.is_null() {
            self.allowed
                .insert(Request::new("impersonate", "", "users"));
            let mut groups = impersonated["groups"].as_array().into_iter().flatten();
            if groups.any(|group| group != "system:authenticated") {
                self.allowed
                    .insert(Request::new("impersonate", "", "groups"));
            }
        } else if is_authorized {
            // A server-side apply that creates its object is also authorized as a create.
            if request.verb == "patch" && status == 201 {
                let create = Request::new("create", &request.group, &request.resource);
                self.allowed.insert(create);
            }
            self.allowed.insert(request);
        } else if status == 403 {
            let uri = text(&event["requestURI"]).replace("%2F", "/");
            if request.verb == "list" && uri.contains("kperf-host.io/nobodys") {
                // The cleanup's search for objects with finalizers is optional.
            } else if request.verb == "list" && uri.contains("kperf-host.io/run") {
                self.denied_label_searches.insert(request);
            } else if !(request.resource == "pods" && uri.contains("dryRun=All")) {
                // The dry run is optional: after a stall, it looks for the reason why pods are rejected.
                self.denied.insert(request);
            }
        }
    }
}

pub(super) fn requests_of(log: &Path, user: &str) -> UserRequests {
    let mut requests = UserRequests::default();
    let lines = BufReader::new(File::open(log).unwrap()).lines();
    // The server may still be writing the last line.
    lines
        .map_while(Result::ok)
        .filter(|line| line.contains(user))
        .filter_map(|line| serde_json::from_str::<Value>(&line).ok())
        .filter(|event| event["user"]["username"] == user)
        .for_each(|event| requests.add(&event));
    requests
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

//! A kind of request that a run intends to send: a verb on a resource in a namespace.

use super::affected_objects::Effect;
use crate::access::grant::{Request, Verb};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Intent {
    pub(super) api_version: String,
    /// As in manifests (`Pod`) or as in paths (`pods`).
    pub(super) kind: String,
    pub(super) subresource: String,
    pub(super) verb: Verb,
    /// Empty for cluster-wide requests.
    pub(super) namespace: String,
}

impl Intent {
    pub(super) fn new(verb: Verb, api_version: &str, kind: &str, namespace: &str) -> Self {
        Self {
            api_version: api_version.to_owned(),
            kind: kind.to_owned(),
            subresource: String::new(),
            verb,
            namespace: namespace.to_owned(),
        }
    }

    pub(super) fn from_request(request: &Request<'_>, version: &str) -> Self {
        let api_version = match request.group {
            "" => version.to_owned(),
            group => format!("{group}/{version}"),
        };
        let namespace = request.namespace.unwrap_or_default();
        Self {
            subresource: request.subresource.to_owned(),
            ..Self::new(request.verb, &api_version, request.resource, namespace)
        }
    }

    pub(super) fn group(&self) -> &str {
        self.api_version
            .split_once('/')
            .map_or("", |(group, _)| group)
    }

    /// Returns the effect of the request on an existing object.
    pub(super) fn effect(&self) -> Option<Effect> {
        match (self.verb, self.subresource.as_str()) {
            (Verb::Delete | Verb::DeleteCollection, "") | (Verb::Create, "eviction") => {
                Some(Effect::Delete)
            }
            (Verb::Create, "" | "token") => None,
            _ => self.is_write().then_some(Effect::Modify),
        }
    }

    pub(super) fn is_on_namespaces(&self) -> bool {
        self.api_version == "v1" && matches!(&*self.kind, "Namespace" | "namespaces")
    }

    /// Reviews use the verb `create`, but store nothing.
    pub(super) fn creates_object(&self) -> bool {
        let is_review = matches!(
            self.group(),
            "authorization.k8s.io" | "authentication.k8s.io"
        );
        self.verb == Verb::Create && self.subresource.is_empty() && !is_review
    }

    pub(super) fn is_write(&self) -> bool {
        !matches!(
            self.verb,
            Verb::Get | Verb::List | Verb::Watch | Verb::Impersonate
        )
    }
}

/// `deployments.apps` or `pods/status`.
pub(super) fn qualified_name(plural: &str, subresource: &str, group: &str) -> String {
    let mut name = plural.to_owned();
    for (separator, part) in [('/', subresource), ('.', group)] {
        if !part.is_empty() {
            name.push(separator);
            name.push_str(part);
        }
    }
    name
}

//! Scripted responses: the fault `respond=STATUS:VERB:RESOURCE[:COUNT]`.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use crate::{resource_registry::Resource, status_errors::Status};

pub(super) const FORM: &str = "respond=409:update:widgets:2 (a status from 400 to 599; get, list, watch, create, update, patch, \
    delete or deletecollection; a plural resource name; optionally the number of requests)";

const VERBS: [&str; 8] = [
    "get",
    "list",
    "watch",
    "create",
    "update",
    "patch",
    "delete",
    "deletecollection",
];

/// An error response to the requests with one verb and resource. These requests have no other effect.
#[derive(Clone, Debug)]
pub struct ScriptedResponse {
    /// The value of the fault as written.
    text: String,
    status: u16,
    verb: &'static str,
    /// The plural name, optionally followed by a dot and the group.
    resource: String,
    /// Empty for the resource itself.
    subresource: String,
    /// The number of requests that still get this response; `None` means all.
    remaining: Option<u64>,
    /// Shared with the clones in simulators.
    has_matched: Arc<AtomicBool>,
}

impl PartialEq for ScriptedResponse {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

/// The parts of a request that select a scripted response.
pub(crate) struct ScriptedRequest<'a> {
    pub(crate) verb: &'a str,
    pub(crate) resource: &'a Resource,
    pub(crate) subresource: &'a str,
    pub(crate) name: &'a str,
}

impl ScriptedResponse {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split(':');
        let (status, verb, target) = (parts.next()?, parts.next()?, parts.next()?);
        let remaining = match parts.next() {
            Some(count) => Some(count.parse().ok().filter(|count| *count > 0)?),
            None => None,
        };
        let (resource, subresource) = target.split_once('/').unwrap_or((target, ""));
        let is_name_char = |c: char| matches!(c, 'a'..='z' | '0'..='9' | '.' | '-');
        if resource.is_empty() || !resource.chars().all(is_name_char) || parts.next().is_some() {
            return None;
        }
        let status = status.parse().ok();
        Some(Self {
            status: status.filter(|status| (400..600).contains(status))?,
            verb: VERBS.into_iter().find(|known| *known == verb)?,
            resource: resource.to_owned(),
            subresource: subresource.to_owned(),
            remaining,
            text: text.to_owned(),
            has_matched: Arc::default(),
        })
    }

    /// Returns the value of the fault, such as `409:update:widgets`, if no request has matched it.
    #[must_use]
    pub fn unmatched(&self) -> Option<&str> {
        (!self.has_matched.load(Ordering::Relaxed)).then_some(&self.text)
    }

    /// Returns the response if it applies to the request, and counts the request.
    pub(super) fn take(&mut self, request: &ScriptedRequest<'_>) -> Option<Status> {
        let (resource, name) = (request.resource, request.name);
        let matches = self.verb == request.verb
            && self.subresource == request.subresource
            && (self.resource == resource.plural || self.resource == resource.qualified_name());
        if !matches {
            return None;
        }
        self.has_matched.store(true, Ordering::Relaxed);
        if let Some(remaining) = &mut self.remaining {
            *remaining = remaining.checked_sub(1)?;
        }
        Some(match self.status {
            401 => Status::unauthorized(),
            403 => Status::forbidden(resource, name, Status::INJECTED_CAUSE),
            404 => Status::not_found(resource, name),
            409 if self.verb == "create" => Status::already_exists(resource, name),
            409 => Status::stale_resource_version(resource, name),
            429 => Status::too_many_requests(1),
            status => Status::injected(status),
        })
    }
}

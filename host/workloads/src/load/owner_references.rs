//! Lets an untrusted generator refer to the objects that it created, although the gate denies bodies with owner
//! references or with the host's labels.
//!
//! The generator learns the UID of a new object by capturing it from the response. The host sees the same captured
//! value, so it can verify an owner without another request.

use std::collections::{HashSet, VecDeque};

use http::Method;
use kperf_cluster::{
    RunId,
    access::{load_objects::Effect, request_body},
};
use kperf_engine::request::{Batch, Outcomes, Template};
use serde_json::Value;

/// Number of recently created objects that can be owners.
const MAX_OWNERS: usize = 65_536;
const MAX_UID_BYTES: usize = 64;
const UID_POINTER: &str = "/metadata/uid";
const CREATED: u32 = 201;

pub(super) struct OwnObjects {
    run: Option<RunId>,
    templates: Vec<Template>,
    /// For each template whose requests have all been creations, the JSON pointer to the UID in its captured values.
    uid_pointers: Vec<Option<String>>,
    uids: HashSet<String>,
    oldest_first: VecDeque<String>,
}

impl OwnObjects {
    pub(super) fn new(templates: &[Template], run: &str) -> Self {
        // The captured values are an array. If the capture at index 2 is `/metadata`, the UID is at `/2/uid`.
        let uid_pointer = |template: &Template| {
            let mut captures = template.capture.iter().enumerate();
            let pointer = captures.find_map(|(index, capture)| {
                let rest = UID_POINTER.strip_prefix(capture.as_str())?;
                (rest.is_empty() || rest.starts_with('/')).then(|| format!("/{index}{rest}"))
            });
            pointer.filter(|_| template.method == Method::POST)
        };
        Self {
            run: run.parse().ok(),
            uid_pointers: templates.iter().map(uid_pointer).collect(),
            templates: templates.to_vec(),
            uids: HashSet::new(),
            oldest_first: VecDeque::new(),
        }
    }

    /// Stops trusting the UIDs of a template once it is used for another request, such as a review or a subresource,
    /// whose response may have the UID of any object.
    pub(super) fn on_requests(&mut self, batch: &Batch) {
        if self.uid_pointers.iter().all(Option::is_none) {
            return;
        }
        for row in batch.rows() {
            let index = row.template as usize;
            if let Some(pointer @ Some(_)) = self.uid_pointers.get_mut(index)
                && let Some(template) = self.templates.get(index)
                && !is_creation(template, batch.bytes(&row.path))
            {
                *pointer = None;
            }
        }
    }

    pub(super) fn on_outcomes(&mut self, outcomes: &Outcomes) {
        // `arena` has the captured values of all rows, one after another.
        let mut start = 0;
        for (row, length) in outcomes.capture_len.iter().enumerate() {
            let end = start + *length as usize;
            let cell = |column: &[u32]| column.get(row).copied().unwrap_or_default();
            let captured = outcomes.arena.get(start..end).unwrap_or_default();
            self.on_outcome(cell(&outcomes.template), cell(&outcomes.status), captured);
            start = end;
        }
    }

    pub(super) fn on_outcome(&mut self, template: u32, status: u32, captured: &[u8]) {
        if status == CREATED
            && let Some(Some(pointer)) = self.uid_pointers.get(template as usize)
            && let Ok(values) = serde_json::from_slice::<Value>(captured)
            && let Some(uid) = values.pointer(pointer).and_then(Value::as_str)
            && uid.len() <= MAX_UID_BYTES
            && self.uids.insert(uid.to_owned())
        {
            self.oldest_first.push_back(uid.to_owned());
            if self.oldest_first.len() > MAX_OWNERS
                && let Some(oldest) = self.oldest_first.pop_front()
            {
                self.uids.remove(&oldest);
            }
        }
    }

    /// Removes the run's labels from the bodies of `batch`, except from updates of the generator's own objects. Returns a
    /// copy for the gate to check, in which these updates lack the labels and new objects lack their verified owner
    /// references.
    pub(super) fn exempt(&self, batch: &mut Batch) -> Batch {
        let Some(run) = &self.run else {
            return batch.clone();
        };
        let is_own = |uid: &str| self.uids.contains(uid);
        // Re-serialising also removes duplicate keys, so the server reads the same UIDs as the host.
        batch.replace_bodies(|template, _, body| {
            let template = self.templates.get(template as usize)?;
            let body = if body.is_empty() {
                &template.body
            } else {
                body
            };
            (template.method == Method::PUT)
                .then(|| request_body::with_own_uid(body, is_own))
                .flatten()
                .or_else(|| request_body::without_run_labels(body, run))
        });
        let mut checked = batch.clone();
        checked.replace_bodies(|template, path, body| {
            let template = self.templates.get(template as usize)?;
            if template.method == Method::PUT {
                return request_body::without_run_labels(body, run);
            }
            is_creation(template, path)
                .then(|| request_body::without_own_owners(body, is_own))
                .flatten()
        });
        checked
    }
}

/// An empty `path` stands for the template's path.
fn is_creation(template: &Template, path: &[u8]) -> bool {
    let path = String::from_utf8_lossy(path);
    let path = if path.is_empty() {
        template.path.as_str()
    } else {
        &path
    };
    let effect = Effect::from_request(template.method.as_str(), path);
    matches!(effect, Effect::Create(_))
}

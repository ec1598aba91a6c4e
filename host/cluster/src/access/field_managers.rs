//! Reads from `managedFields` who created an object. Anybody can copy the run label, but the API server records who wrote it.

use serde_json::Value;

use super::run_id::{RUN_LABEL, RunId};
use crate::api::{FIELD_MANAGER, json_accessors::array_items};

/// The prefix of the annotations that name the other field managers of a run's loads, so that a later cleanup knows them.
pub(crate) const MANAGER_ANNOTATION: &str = "kperf-host.io/field-manager-";
/// The field manager that adds the run label to the objects of [upserts](super::upserts), and writes nothing else.
pub(crate) const LABELLING_MANAGER: &str = "kperf-host-labeller";
/// The API server truncates a user agent to this length.
const MAX_MANAGER_CHARS: usize = 128;
/// The length of the random suffix of a pod's name.
const POD_SUFFIX_CHARS: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Creator {
    Run,
    /// Another user, another run or a controller.
    Other,
    /// The server has no record.
    Unknown,
}

/// Returns the field manager of a write without the parameter `fieldManager`.
pub fn from_user_agent(user_agent: &[u8]) -> String {
    let text = String::from_utf8_lossy(user_agent);
    let product = text.chars().take_while(|&character| character != '/');
    product.take(MAX_MANAGER_CHARS).collect()
}

/// Returns the parameter `fieldManager` of a request.
pub fn from_path(path: &str) -> Option<String> {
    let (_, query) = path.split_once('?')?;
    form_urlencoded::parse(query.as_bytes())
        .find(|(key, value)| key == "fieldManager" && !value.is_empty())
        .map(|(_, value)| value.into_owned())
}

/// Returns whether this is the default field manager of kperf-host, or of a runner: `GROUP-INDEX`, or `GROUP-INDEX-SUFFIX`
/// in a pod.
pub fn is_default(manager: &str) -> bool {
    let is_index = |text: &str| text.parse::<u32>().is_ok();
    // The parts are in reverse order: `web-3` has the index first, and `web-3-x7k2p` the suffix.
    match manager.rsplit('-').take(3).collect::<Vec<_>>()[..] {
        [index, _, ..] if is_index(index) => true,
        [suffix, index, _] => suffix.len() == POD_SUFFIX_CHARS && is_index(index),
        _ => manager == FIELD_MANAGER,
    }
}

impl Creator {
    /// An object without the run label counts as the run's if only the run's managers have written it. Other runs have the
    /// same managers, so the caller must check where such an object is.
    pub(crate) fn from_metadata(
        run: &RunId,
        metadata: &Value,
        is_own_manager: impl Fn(&str) -> bool,
    ) -> Self {
        let is_own = |entry: &Value| is_own_manager(manager(entry));
        let is_of_run = if run.is_label_of(metadata) {
            let mut labellers = entries(metadata)
                .filter(|entry| owns_run_label(entry))
                .peekable();
            if labellers.peek().is_none() {
                return Self::Unknown;
            }
            // The object is the run's if one of the run's managers wrote the label, or an annotated manager wrote any field.
            labellers.any(|entry| is_own(entry) || manager(entry) == LABELLING_MANAGER)
                || entries(metadata).any(|entry| is_annotated(metadata, manager(entry)))
        } else if entries(metadata).next().is_none() {
            return Self::Unknown;
        } else {
            // The object must not have the label of another run, and other managers may have written only metadata.
            metadata["labels"][RUN_LABEL].is_null()
                && entries(metadata).any(is_own)
                && entries(metadata).all(|entry| is_own(entry) || !owns_content(entry))
        };
        if is_of_run { Self::Run } else { Self::Other }
    }
}

/// Returns whether the object got its owners from another client than its contents.
pub(crate) fn was_adopted(metadata: &Value) -> bool {
    let (adopters, others): (Vec<&Value>, Vec<&Value>) = entries(metadata)
        .partition(|entry| !entry["fieldsV1"]["f:metadata"]["f:ownerReferences"].is_null());
    !adopters.is_empty()
        && !adopters.into_iter().any(owns_content)
        && others.into_iter().any(owns_content)
}

/// Omits the entries of subresources, which cannot create an object.
pub(crate) fn entries(metadata: &Value) -> impl Iterator<Item = &Value> {
    array_items(&metadata["managedFields"]).filter(|entry| entry["subresource"].is_null())
}

pub(crate) fn manager(entry: &Value) -> &str {
    entry["manager"].as_str().unwrap_or_default()
}

/// Returns whether a [`MANAGER_ANNOTATION`] names `manager` as a field manager of the run's loads.
fn is_annotated(metadata: &Value, manager: &str) -> bool {
    let mut annotations = metadata["annotations"].as_object().into_iter().flatten();
    annotations.any(|(key, value)| key.starts_with(MANAGER_ANNOTATION) && value == manager)
}

/// Returns the labels that an entry owns. The key `.` stands for the map itself.
pub(super) fn owned_labels(entry: &Value) -> &Value {
    &entry["fieldsV1"]["f:metadata"]["f:labels"]
}

pub(super) fn owns_run_label(entry: &Value) -> bool {
    !owned_labels(entry)[format!("f:{RUN_LABEL}")].is_null()
}

/// Returns whether an entry owns a field outside `metadata`.
pub(super) fn owns_content(entry: &Value) -> bool {
    let fields = entry["fieldsV1"].as_object();
    fields.is_some_and(|fields| fields.keys().any(|key| key != "f:metadata"))
}

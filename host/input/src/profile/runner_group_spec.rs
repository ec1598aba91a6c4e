//! kperf's runner group spec files: a load profile, a runner count and placement. Validated as strictly as profiles.

use std::{collections::BTreeMap, path::Path, time::Duration};

use kperf_cluster::access::grant::Grant;
use kperf_text::file::{self, Kind};
use serde_json::Value;

use super::{Profile, parse};
use crate::{
    common_keys::COMMON_KEYS,
    document::{Document, FieldReader, Problem, ProfileError, get_non_null, source_map},
    keys::{Key, key_names, keys},
    overrides::Overrides,
    variables,
    yaml_value::{Mapping, Yaml},
};

/// The top-level keys of a runner group file.
pub const GROUP_KEYS: &[Key] = keys! {
    /// Number of runners.
    "count": Range(1, MAX_RUNNERS), required();
    /// The load profile. Each runner sends its full rate.
    "loadProfile": Named("profile"), required();
    /// Labels that a node must have to run a runner, each with its allowed values.
    "nodeAffinity": Map(&NonEmptyList(&String));
    /// An existing service account for the runners. By default, the group gets its own.
    "serviceAccount": String;
    /// Owner of the group's objects, as `apiVersion:kind:name:uid`.
    "ownerReference": String;
    /// Name of the group. By default, it is derived from the file name.
    "name": String;
    /// The runners' image, which must contain kperf-host. `--runner-image` overrides it.
    "image": String;
    /// Pull policy of the image.
    "imagePullPolicy": Enum(PULL_POLICIES);
    /// Tolerations of the runners, as in a pod spec.
    "tolerations": List(&Map(&Any));
    /// The `requests` and `limits` of each runner, as in a pod spec. A resource with neither gets its default request:
    /// `{cpu: 100m, memory: 128Mi}`. `--runner-requests` and `--runner-limits` override them.
    "resources": Map(&Any);
    /// Labels of the Job and its pods.
    "labels": Map(&String);
    /// API requests that third-party plugins may send.
    "grants": NonEmptyList(&String);
    /// How long ready runners wait for the others, in seconds or with a unit. `--ready-timeout` overrides it.
    "readyTimeout": Duration, default("60");
    /// Maximum number of 700 KiB parts per report. Defaults to 1, or to 16 with `--raw-data`.
    "reportParts": Range(1, 64);
};
const PULL_POLICIES: &[&str] = &["Always", "IfNotPresent", "Never"];
/// The largest Job for which Kubernetes counts failures per index.
pub const MAX_RUNNERS: i64 = 100_000;

/// A runner group spec file, as written. The fields from `name` onwards are not part of kperf's format.
#[derive(Clone, Debug)]
pub struct GroupFile {
    pub count: u32,
    /// The load that each runner sends.
    pub profile: Profile,
    /// Required node labels, each with its allowed values.
    pub affinity: Vec<(String, Vec<String>)>,
    /// An existing service account for the runners.
    pub service_account: Option<String>,
    /// `apiVersion:kind:name:uid`.
    pub owner: Option<String>,
    pub name: Option<String>,
    /// An image that contains `kperf-host`.
    pub image: Option<String>,
    /// `Always`, `IfNotPresent`, `Never`, or empty.
    pub image_pull_policy: String,
    /// Tolerations, as in a pod manifest.
    pub tolerations: Vec<Value>,
    /// Resource requests and limits, as in a pod manifest. Null if unset.
    pub resources: Value,
    /// Labels of the Job and its pods.
    pub labels: BTreeMap<String, String>,
    /// The API requests that third-party plugins may make.
    pub grants: Vec<Grant>,
    /// How long ready runners wait for the others.
    pub ready_timeout: Option<Duration>,
    /// Maximum number of 700 KiB parts per report.
    pub report_parts: Option<u32>,
    pub warnings: Vec<Problem>,
    document: Option<Document>,
}

impl GroupFile {
    /// Returns the keys of the file that configure only the runners' pods.
    pub fn pod_keys(&self) -> Vec<&'static str> {
        [
            ("nodeAffinity", !self.affinity.is_empty()),
            ("serviceAccount", self.service_account.is_some()),
            ("ownerReference", self.owner.is_some()),
            ("image", self.image.is_some()),
            ("imagePullPolicy", !self.image_pull_policy.is_empty()),
            ("tolerations", !self.tolerations.is_empty()),
            ("resources", !self.resources.is_null()),
            ("labels", !self.labels.is_empty()),
        ]
        .into_iter()
        .filter_map(|(key, is_set)| is_set.then_some(key))
        .collect()
    }

    /// Creates a group that has no file.
    pub fn for_profile(profile: Profile, count: u32) -> Self {
        Self {
            count,
            profile,
            affinity: Vec::new(),
            service_account: None,
            owner: None,
            name: None,
            image: None,
            image_pull_policy: String::new(),
            tolerations: Vec::new(),
            resources: Value::Null,
            labels: BTreeMap::new(),
            grants: Vec::new(),
            ready_timeout: None,
            report_parts: None,
            warnings: Vec::new(),
            document: None,
        }
    }

    /// Formats the location of a key for messages, such as `group.yaml:3:1: nodeAffinity`.
    pub fn location(&self, path: &str) -> String {
        match &self.document {
            Some(document) => document.problem(path, "").location(),
            None => self.profile.location(""),
        }
    }
}

pub fn read_group(
    path: &Path,
    lenient: bool,
    overrides: &Overrides,
) -> Result<GroupFile, ProfileError> {
    parse_group(
        &file::read(path, Kind::RUNNER_GROUP)?,
        path,
        lenient,
        overrides,
    )
}

/// Parses a spec file. `file` is used in messages and as the base of plugin paths.
pub fn parse_group(
    text: &str,
    file: &Path,
    lenient: bool,
    overrides: &Overrides,
) -> Result<GroupFile, ProfileError> {
    let mut document = Document::parse(text, file, lenient)?;
    move_common_keys_to_top(&mut document)?;
    let keys = key_names(&[GROUP_KEYS, COMMON_KEYS].concat());
    let variables = variables::resolve_load(&mut document, overrides, keys)?;
    move_common_keys_to_profile(&mut document);
    let mut reader = FieldReader::new(&document, lenient);
    let settings = reader.group_settings(&document);
    let FieldReader {
        mut problems,
        mut warnings,
        ..
    } = reader;
    let profile = document
        .subdocument("loadProfile", movable_keys())
        .map(|subdocument| parse::from_document(subdocument, variables, lenient));
    let profile = match profile {
        Some(Ok(parsed)) => {
            warnings.extend(parsed.warnings);
            let mut profile = parsed.profile;
            profile.has_kperf_defaults = true;
            Some(profile)
        }
        Some(Err(error)) => {
            problems.extend(error.problems);
            None
        }
        None => None,
    };
    match (profile, settings) {
        (Some(profile), Some(settings)) if problems.is_empty() => Ok(GroupFile {
            profile,
            warnings,
            document: Some(document.clone()),
            ..settings
        }),
        _ => Err(ProfileError::new(problems)),
    }
}

/// The common keys that may be either at the top level or in `loadProfile`. The grants of both places add up.
fn movable_keys() -> impl Iterator<Item = &'static str> {
    COMMON_KEYS
        .iter()
        .map(|key| key.name)
        .filter(|name| *name != "grants")
}

/// Overrides address the common keys at the top level, as in every other file.
fn move_common_keys_to_top(document: &mut Document) -> Result<(), Problem> {
    for key in movable_keys() {
        let profile = document
            .value
            .get_mut("loadProfile")
            .and_then(Yaml::as_mapping_mut);
        if let Some(value) = profile.and_then(|profile| profile.remove(key))
            && let Some(top) = document.value.as_mapping_mut()
            && top.insert(key.into(), value).is_some()
        {
            return Err(document.problem(key, "is also set in `loadProfile`; remove one of them"));
        }
    }
    Ok(())
}

fn move_common_keys_to_profile(document: &mut Document) {
    for key in movable_keys() {
        if let Some(value) = document
            .value
            .as_mapping_mut()
            .and_then(|top| top.remove(key))
            && let Some(Yaml::Mapping(profile)) = document.value.get_mut("loadProfile")
        {
            profile.insert(key.into(), value);
        }
    }
}

impl FieldReader<'_> {
    /// Reads all fields except the profile.
    fn group_settings(&mut self, document: &Document) -> Option<GroupFile> {
        let Yaml::Mapping(top) = &document.value else {
            self.add_problem(
                "",
                "a runner group must be a mapping with `count` and `loadProfile`",
            );
            return None;
        };
        // The common keys have moved to the profile, but an error for an unknown key lists them.
        let common_keys = COMMON_KEYS
            .iter()
            .filter(|key| movable_keys().any(|name| name == key.name));
        let keys: Vec<Key> = GROUP_KEYS.iter().chain(common_keys).copied().collect();
        self.check_keys("", top, &keys);
        if get_non_null(top, "loadProfile").is_none() {
            self.add_problem("loadProfile", "a runner group needs a load profile");
        }
        if get_non_null(top, "count").is_none() {
            self.add_problem(
                "count",
                format!("is required, and must be between 1 and {MAX_RUNNERS}"),
            );
        }
        let count = self.bounded_integer("", top, "count").unwrap_or(1);
        let ready_timeout = self.duration("", top, "readyTimeout");
        let report_parts = self.bounded_integer("", top, "reportParts");
        let image_pull_policy = self.string("", top, "imagePullPolicy").unwrap_or_default();
        if !image_pull_policy.is_empty() && !PULL_POLICIES.contains(&image_pull_policy.as_str()) {
            self.add_problem("imagePullPolicy", "must be Always, IfNotPresent or Never");
        }
        Some(GroupFile {
            affinity: self.affinity(top),
            service_account: self.string("", top, "serviceAccount"),
            owner: self.string("", top, "ownerReference"),
            name: self.string("", top, "name"),
            image: self.string("", top, "image"),
            image_pull_policy,
            tolerations: match self.json_field(top, "tolerations") {
                Some(Value::Array(tolerations)) => tolerations,
                None => Vec::new(),
                Some(_) => {
                    self.add_problem("tolerations", "must be a list, as in a pod spec");
                    Vec::new()
                }
            },
            resources: match self.json_field(top, "resources") {
                Some(resources @ Value::Object(_)) => resources,
                None => Value::Null,
                Some(_) => {
                    self.add_problem(
                        "resources",
                        "must be a mapping with `requests` and `limits`, as in a pod spec",
                    );
                    Value::Null
                }
            },
            labels: self.labels(top),
            grants: self.grants(top),
            ready_timeout,
            report_parts,
            ..GroupFile::for_profile(Profile::for_plugin("", None), count)
        })
    }

    fn json_field(&mut self, top: &Mapping, key: &str) -> Option<Value> {
        self.json(key, get_non_null(top, key)?)
    }

    fn affinity(&mut self, top: &Mapping) -> Vec<(String, Vec<String>)> {
        let entries = match get_non_null(top, "nodeAffinity") {
            None => return Vec::new(),
            Some(Yaml::Mapping(entries)) => entries,
            Some(_) => {
                self.add_problem(
                    "nodeAffinity",
                    "must be a mapping from label names to lists of values",
                );
                return Vec::new();
            }
        };
        entries
            .iter()
            .filter_map(|(key, values)| {
                let key = key.as_str()?.to_owned();
                let path = source_map::key_path("nodeAffinity", &key);
                let values = self.string_list(&path, Some(values));
                Some((key, values))
            })
            .collect()
    }

    fn labels(&mut self, top: &Mapping) -> BTreeMap<String, String> {
        let entries = match get_non_null(top, "labels") {
            None => return BTreeMap::new(),
            Some(Yaml::Mapping(entries)) => entries,
            Some(_) => {
                self.add_problem("labels", "must be a mapping of strings");
                return BTreeMap::new();
            }
        };
        entries
            .keys()
            .filter_map(Yaml::as_str)
            .filter_map(|key| Some((key.to_owned(), self.string("labels", entries, key)?)))
            .collect()
    }
}

#[cfg(test)]
mod tests;

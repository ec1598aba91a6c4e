//! kperf's runner group spec files: a load profile, a runner count and placement. Validated as strictly as profiles.

use std::{collections::BTreeMap, path::Path, time::Duration};

use kperf_cluster::access::grant::Grant;
use kperf_text::file::{self, Kind};
use serde_json::Value;
use serde_yaml::{Mapping, Value as Yaml};

use super::{
    Problem, Profile,
    document::Document,
    fields::{Reader, as_texts, given},
    locate, parse,
    problem::ProfileError,
};

const TOP: &[&str] = &[
    "count",
    "loadProfile",
    "nodeAffinity",
    "serviceAccount",
    "ownerReference",
    "name",
    "image",
    "imagePullPolicy",
    "tolerations",
    "resources",
    "labels",
    "grants",
    "readyTimeout",
    "reportParts",
];
/// The largest Job for which Kubernetes counts failures per index.
const MAX_COUNT: i64 = 100_000;
const MAX_PARTS: i64 = 64;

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
    document: Document,
}

impl GroupFile {
    /// Formats the location of a key for messages, such as `group.yaml:3:1: nodeAffinity`.
    pub fn place(&self, path: &str) -> String {
        self.document.problem(path, "").place()
    }
}

pub fn read_group(path: &Path, lenient: bool) -> Result<GroupFile, ProfileError> {
    group(&file::read(path, Kind::RUNNER_GROUP)?, path, lenient)
}

/// Parses a spec file. `file` is used in messages and as the base of plugin paths.
pub fn group(text: &str, file: &Path, lenient: bool) -> Result<GroupFile, ProfileError> {
    let document = Document::parse(text, file, lenient)?;
    let mut reader = Reader::new(&document, lenient);
    let read = reader.group(&document);
    let Reader {
        mut problems,
        mut warnings,
        ..
    } = reader;
    let profile = document
        .below("loadProfile")
        .map(|below| parse::profile(below, lenient));
    let profile = match profile {
        Some(Ok(read)) => {
            warnings.extend(read.warnings);
            Some(read.profile)
        }
        Some(Err(error)) => {
            problems.extend(error.problems);
            None
        }
        None => None,
    };
    match (profile, read) {
        (Some(profile), Some(read)) if problems.is_empty() => Ok(GroupFile {
            profile,
            warnings,
            document: document.clone(),
            ..read
        }),
        _ => Err(ProfileError::new(problems)),
    }
}

impl Reader<'_> {
    /// Reads all fields except the profile.
    fn group(&mut self, document: &Document) -> Option<GroupFile> {
        let Yaml::Mapping(top) = &document.value else {
            self.problem(
                "",
                "a runner group must be a mapping with `count` and `loadProfile`",
            );
            return None;
        };
        self.known_keys("", top, TOP);
        if given(top, "loadProfile").is_none() {
            self.problem("loadProfile", "a runner group needs a load profile");
        }
        let count = self.whole("", top, "count");
        let count = self.within("count", count.unwrap_or(0), 1, MAX_COUNT);
        let ready_timeout = self.number("", top, "readyTimeout").and_then(|seconds| {
            let timeout = Duration::try_from_secs_f64(seconds).ok();
            if timeout.is_none() {
                self.problem("readyTimeout", "must be a number of seconds");
            }
            timeout
        });
        let report_parts = self
            .whole("", top, "reportParts")
            .map(|parts| self.within("reportParts", parts, 1, MAX_PARTS));
        let image_pull_policy = self.text("", top, "imagePullPolicy").unwrap_or_default();
        if !["", "Always", "IfNotPresent", "Never"].contains(&image_pull_policy.as_str()) {
            self.problem("imagePullPolicy", "must be Always, IfNotPresent or Never");
        }
        Some(GroupFile {
            count,
            profile: Profile::of_plugin("", None),
            affinity: self.affinity(top),
            service_account: self.text("", top, "serviceAccount"),
            owner: self.text("", top, "ownerReference"),
            name: self.text("", top, "name"),
            image: self.text("", top, "image"),
            image_pull_policy,
            tolerations: match self.json_of(top, "tolerations") {
                Some(Value::Array(tolerations)) => tolerations,
                None => Vec::new(),
                Some(_) => {
                    self.problem("tolerations", "must be a list, as in a pod spec");
                    Vec::new()
                }
            },
            resources: match self.json_of(top, "resources") {
                Some(resources @ Value::Object(_)) => resources,
                None => Value::Null,
                Some(_) => {
                    self.problem(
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
            warnings: Vec::new(),
            document: document.clone(),
        })
    }

    fn within(&mut self, key: &str, value: i64, least: i64, most: i64) -> u32 {
        if !(least..=most).contains(&value) {
            self.problem(key, format!("must be between {least} and {most}: {value}"));
        }
        u32::try_from(value.clamp(least, most)).unwrap_or(1)
    }

    fn json_of(&mut self, top: &Mapping, key: &str) -> Option<Value> {
        self.json(key, given(top, key)?)
    }

    fn affinity(&mut self, top: &Mapping) -> Vec<(String, Vec<String>)> {
        let entries = match given(top, "nodeAffinity") {
            None => return Vec::new(),
            Some(Yaml::Mapping(entries)) => entries,
            Some(_) => {
                self.problem(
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
                let path = locate::child("nodeAffinity", &key);
                let values = self.texts(&path, Some(values));
                Some((key, values))
            })
            .collect()
    }

    fn labels(&mut self, top: &Mapping) -> BTreeMap<String, String> {
        let entries = match given(top, "labels") {
            None => return BTreeMap::new(),
            Some(Yaml::Mapping(entries)) => entries,
            Some(_) => {
                self.problem("labels", "must be a mapping of strings");
                return BTreeMap::new();
            }
        };
        entries
            .keys()
            .filter_map(Yaml::as_str)
            .filter_map(|key| Some((key.to_owned(), self.text("labels", entries, key)?)))
            .collect()
    }

    pub(super) fn grants(&mut self, top: &Mapping) -> Vec<Grant> {
        let texts = self.texts("grants", given(top, "grants"));
        let mut grants = Vec::with_capacity(texts.len());
        for (index, text) in texts.iter().enumerate() {
            match text.parse::<Grant>() {
                Ok(grant) => grants.push(grant),
                Err(error) => self.problem(&locate::item("grants", index), error.to_string()),
            }
        }
        grants
    }

    fn texts(&mut self, path: &str, value: Option<&Yaml>) -> Vec<String> {
        let Some(value) = value else {
            return Vec::new();
        };
        match as_texts(value) {
            Some(texts) if !texts.is_empty() => texts,
            _ => {
                self.problem(path, "must be a non-empty list of strings");
                Vec::new()
            }
        }
    }
}

#[cfg(test)]
mod tests;

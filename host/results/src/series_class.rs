//! What the requests of each series are: their verb and resource, and whether they read, write or watch.
//!
//! A report stores the classes as a document. The labels of a series cannot have them, because comparisons match series
//! by their labels.

use std::collections::BTreeMap;

use kperf_engine::request::ApiPath;
use kperf_report::{Document, Report};
use serde::{Deserialize, Serialize};

const DOCUMENT: &str = "kperf-host.io/series";

/// A request type in the terms of the server's metrics.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SeriesClass {
    pub(crate) verb: String,
    /// For example `pods`, or `deployments.apps/scale`. Empty for the read of a path such as `/version`.
    pub(crate) resource: String,
    pub(crate) access: Access,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Access {
    Read,
    Write,
    Watch,
}

impl SeriesClass {
    /// Returns `None` for an unknown verb.
    pub fn new(verb: &str, resource: String) -> Option<Self> {
        let verb = canonical_verb(verb).to_owned();
        let access = match &*verb {
            "GET" | "LIST" => Access::Read,
            "POST" | "PUT" | "PATCH" | "DELETE" => Access::Write,
            "WATCH" => Access::Watch,
            _ => return None,
        };
        Some(Self {
            verb,
            resource,
            access,
        })
    }

    /// Parses a name such as `LIST /apis/apps/v1/deployments?limit=500`. Serves the series for which a report stores no class.
    pub fn from_name(name: &str) -> Option<Self> {
        let (verb, target) = split_name(name)?;
        let Some(path) = ApiPath::parse(target.split(' ').next()?) else {
            return Self::new(verb, String::new()).filter(|class| class.access == Access::Read);
        };
        let mut resource = path.resource.to_owned();
        if !path.group.is_empty() {
            resource.extend([".", path.group]);
        }
        if !path.subresource.is_empty() {
            resource.extend(["/", path.subresource]);
        }
        match canonical_verb(verb) {
            "GET" if path.name.is_none() => Self::new("LIST", resource),
            verb => Self::new(verb, resource),
        }
    }
}

/// Returns the verb and the path of a series whose name has kperf's form, `VERB /PATH`.
pub fn split_name(name: &str) -> Option<(&str, &str)> {
    name.split_once(' ')
        .filter(|(_, path)| path.starts_with('/'))
}

/// Unifies the verbs for which series names and the server's metrics differ.
pub(crate) fn canonical_verb(verb: &str) -> &str {
    match verb {
        "APPLY" => "PATCH",
        "CREATE" => "POST",
        "DELETECOLLECTION" => "DELETE",
        "POD_LOG" => "GET",
        "UPDATE" => "PUT",
        "WATCHLIST" => "WATCH",
        _ => verb,
    }
}

/// The classes of a report's series, by name. `None` marks a name that merged runs have used for different requests.
#[derive(Debug, Default)]
pub struct StoredClasses(BTreeMap<String, Option<SeriesClass>>);

impl StoredClasses {
    /// `class_of` returns the class of the requests that the run has inspected.
    pub fn add_to(report: &mut Report, class_of: impl Fn(&str) -> Option<SeriesClass>) {
        let classes = report.series.iter().filter_map(|series| {
            let class = class_of(&series.name).or_else(|| SeriesClass::from_name(&series.name))?;
            Some((series.name.clone(), Some(class)))
        });
        let document = Self(classes.collect()).to_document();
        report.documents.retain(|stored| stored.name != DOCUMENT);
        report.documents.extend(document);
    }

    pub(crate) fn from_report(report: &Report) -> Self {
        let document = report
            .documents
            .iter()
            .find(|stored| stored.name == DOCUMENT);
        let classes = document.and_then(|document| serde_json::from_str(&document.text).ok());
        Self(classes.unwrap_or_default())
    }

    pub(crate) fn to_document(&self) -> Option<Document> {
        (!self.0.is_empty()).then(|| Document {
            name: DOCUMENT.to_owned(),
            text: serde_json::to_string(&self.0).unwrap_or_default(),
            ..Document::default()
        })
    }

    pub(crate) fn merge(&mut self, other: Self) {
        for (name, class) in other.0 {
            let known = self.0.entry(name).or_insert_with(|| class.clone());
            known.take_if(|known| class.as_ref() != Some(known));
        }
    }

    pub(crate) fn get(&self, series: &str) -> Option<SeriesClass> {
        let stored = self.0.get(series).cloned().flatten();
        stored.or_else(|| SeriesClass::from_name(series))
    }

    /// Returns `None` unless the server counts the requests of the series by resource.
    pub(crate) fn request_type(&self, series: &str) -> Option<SeriesClass> {
        self.get(series).filter(|class| !class.resource.is_empty())
    }
}

//! The kinds of objects in a data set, and their naming scheme. Every run may change these objects.

use serde_json::Value;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DataKind {
    /// The payload is in `data.data`.
    ConfigMap,
    /// An Opaque Secret. The payload is in `data.data`.
    Secret,
    /// Runs on virtual nodes.
    DaemonSet,
    /// Runs on virtual nodes, or stays unscheduled. The payload is in an environment variable.
    Pod,
    /// The payload is in `message`. The API server deletes Events after their TTL, which is one hour by default.
    Event,
}

impl DataKind {
    pub const ALL: [Self; 5] = [
        Self::ConfigMap,
        Self::Secret,
        Self::DaemonSet,
        Self::Pod,
        Self::Event,
    ];

    /// `resource` is a name such as `daemonsets.apps`.
    pub(crate) fn from_resource(resource: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| match kind {
            Self::DaemonSet => resource == "daemonsets.apps",
            _ => resource == kind.plural(),
        })
    }

    pub fn kind(self) -> &'static str {
        match self {
            Self::ConfigMap => "ConfigMap",
            Self::Secret => "Secret",
            Self::DaemonSet => "DaemonSet",
            Self::Pod => "Pod",
            Self::Event => "Event",
        }
    }

    pub fn api_version(self) -> &'static str {
        match self {
            Self::DaemonSet => "apps/v1",
            _ => "v1",
        }
    }

    pub fn plural(self) -> &'static str {
        match self {
            Self::ConfigMap => "configmaps",
            Self::Secret => "secrets",
            Self::DaemonSet => "daemonsets",
            Self::Pod => "pods",
            Self::Event => "events",
        }
    }

    /// Returns the name of the object at `index` in a set.
    pub(crate) fn member_name(self, set: &str, index: u64) -> String {
        format!("{}{set}-{index}", self.prefix())
    }

    fn prefix(self) -> &'static str {
        match self {
            Self::ConfigMap => "runkperf-cm-",
            Self::Secret => "runkperf-secret-",
            Self::DaemonSet => "",
            Self::Pod => "runkperf-pod-",
            Self::Event => "runkperf-event-",
        }
    }

    /// Parses an object name into the set name and the index.
    pub(crate) fn parse_member_name(self, name: &str) -> Option<(&str, u64)> {
        let (set, index) = name.strip_prefix(self.prefix())?.rsplit_once('-')?;
        // Members never have an index such as `007` or `+7`.
        let number: u64 = index.parse().ok()?;
        (!set.is_empty() && number.to_string() == index).then_some((set, number))
    }

    /// The value of the `app` label.
    pub(crate) fn app_label(self) -> &'static str {
        match self {
            Self::DaemonSet => "fake-daemonset",
            _ => "runkperf",
        }
    }

    /// The key of the label that contains the set name.
    pub(crate) fn set_label(self) -> &'static str {
        match self {
            Self::ConfigMap => "cmName",
            Self::Secret => "secretName",
            Self::DaemonSet => "dsName",
            Self::Pod => "podName",
            Self::Event => "eventName",
        }
    }

    /// True if the name alone identifies an object as a member. An unrelated DaemonSet may have a matching name, so
    /// DaemonSets need the label too.
    pub(crate) fn is_identified_by_name(self) -> bool {
        !self.prefix().is_empty()
    }
}

/// An update of a load may have removed the labels of a member.
pub(crate) fn is_member(kind: DataKind, set: &str, metadata: &Value) -> bool {
    let label = |key: &str| metadata["labels"][key].as_str();
    match label(kind.set_label()) {
        Some(label) => label == set,
        None => {
            kind.is_identified_by_name() && label("app").is_none_or(|app| app == kind.app_label())
        }
    }
}

/// Returns whether an object is a member of any data set. `resource` is a name such as `daemonsets.apps`.
pub(crate) fn is_test_data(resource: &str, metadata: &Value) -> bool {
    let name = metadata["name"].as_str().unwrap_or_default();
    DataKind::from_resource(resource).is_some_and(|kind| {
        kind.parse_member_name(name)
            .is_some_and(|(set, _)| is_member(kind, set, metadata))
    })
}

#[cfg(test)]
mod tests;

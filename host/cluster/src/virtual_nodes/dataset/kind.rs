//! What sets are made of, and how their members are called.

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DataKind {
    /// Payload in `data.data`.
    ConfigMap,
    /// Like a ConfigMap; of type Opaque.
    Secret,
    /// For virtual nodes.
    DaemonSet,
    /// For virtual nodes, or for none. Payload in an environment variable.
    Pod,
    /// Payload in `message`. The server deletes Events after a while, an hour by default.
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

    /// Name of the i-th object of a set.
    pub(super) fn member(self, set: &str, index: u64) -> String {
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

    /// Set and index, from the name of an object.
    pub(super) fn parse(self, name: &str) -> Option<(&str, u64)> {
        let (set, index) = name.strip_prefix(self.prefix())?.rsplit_once('-')?;
        // No member has an index such as `007` or `+7`.
        let number: u64 = index.parse().ok()?;
        (!set.is_empty() && number.to_string() == index).then_some((set, number))
    }

    /// Value of the label `app`.
    pub(super) fn app(self) -> &'static str {
        match self {
            Self::DaemonSet => "fake-daemonset",
            _ => "runkperf",
        }
    }

    /// The label that names the set.
    pub(super) fn set_label(self) -> &'static str {
        match self {
            Self::ConfigMap => "cmName",
            Self::Secret => "secretName",
            Self::DaemonSet => "dsName",
            Self::Pod => "podName",
            Self::Event => "eventName",
        }
    }

    /// True if the name alone makes an object a member. A DaemonSet of another user may have such a name, so that the
    /// label is needed too.
    pub(super) fn is_known_by_name(self) -> bool {
        !self.prefix().is_empty()
    }
}

#[cfg(test)]
mod tests;

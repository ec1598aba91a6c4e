//! kperf's request kinds. Each kind is an alias for a built-in plugin, and its keys are that plugin's configuration.
//!
//! Only key names are listed here, for line numbers and suggestions. The plugin validates the values.

#[derive(Debug, PartialEq, Eq)]
pub struct RequestKind {
    /// kperf's name for the kind.
    pub key: &'static str,
    pub plugin: &'static str,
    pub(crate) string_keys: &'static [&'static str],
    pub(crate) numeric_keys: &'static [&'static str],
    pub(crate) boolean_keys: &'static [&'static str],
    /// Pairs of legacy name and current name.
    pub(super) legacy_keys: &'static [(&'static str, &'static str)],
}

const LIST_KEYS: &[&str] = &[
    "group",
    "version",
    "resource",
    "namespace",
    "selector",
    "fieldSelector",
];
const OBJECT_KEYS: &[&str] = &["group", "version", "resource", "namespace", "name"];
const LEGACY_SELECTOR: &[(&str, &str)] = &[("seletor", "selector")];

/// All request kinds, in the order in which kperf checks for them.
pub const REQUEST_KINDS: &[RequestKind] = &[
    RequestKind {
        key: "staleList",
        plugin: "stale_list",
        string_keys: LIST_KEYS,
        numeric_keys: &["limit"],
        boolean_keys: &[],
        legacy_keys: LEGACY_SELECTOR,
    },
    RequestKind {
        key: "quorumList",
        plugin: "quorum_list",
        string_keys: LIST_KEYS,
        numeric_keys: &["limit"],
        boolean_keys: &["allPages"],
        legacy_keys: LEGACY_SELECTOR,
    },
    RequestKind {
        key: "watchList",
        plugin: "watch_list",
        string_keys: LIST_KEYS,
        numeric_keys: &["bytesPerSecond"],
        boolean_keys: &[],
        legacy_keys: LEGACY_SELECTOR,
    },
    RequestKind {
        key: "staleGet",
        plugin: "stale_get",
        string_keys: OBJECT_KEYS,
        numeric_keys: &[],
        boolean_keys: &[],
        legacy_keys: &[],
    },
    RequestKind {
        key: "quorumGet",
        plugin: "quorum_get",
        string_keys: OBJECT_KEYS,
        numeric_keys: &[],
        boolean_keys: &[],
        legacy_keys: &[],
    },
    RequestKind {
        key: "put",
        plugin: "put",
        string_keys: OBJECT_KEYS,
        numeric_keys: &["keySpaceSize", "payloadSize"],
        boolean_keys: &[],
        legacy_keys: &[("valueSize", "payloadSize")],
    },
    RequestKind {
        key: "patch",
        plugin: "patch",
        string_keys: &[
            "group",
            "version",
            "resource",
            "namespace",
            "name",
            "patchType",
            "body",
            "placeholder",
        ],
        numeric_keys: &["keySpaceSize"],
        boolean_keys: &[],
        legacy_keys: &[],
    },
    RequestKind {
        key: "getPodLog",
        plugin: "get_pod_log",
        string_keys: &["namespace", "name", "container"],
        numeric_keys: &["tailLines", "limitBytes"],
        boolean_keys: &[],
        legacy_keys: &[],
    },
    RequestKind {
        key: "postDel",
        plugin: "post_del",
        string_keys: &["group", "version", "resource", "namespace"],
        numeric_keys: &["deleteRatio", "payloadSize"],
        boolean_keys: &[],
        legacy_keys: &[],
    },
];

impl RequestKind {
    /// All accepted keys, including legacy names.
    pub fn keys(&self) -> Vec<&'static str> {
        let legacy_names = self.legacy_keys.iter().map(|(legacy, _)| legacy);
        self.string_keys
            .iter()
            .chain(self.numeric_keys)
            .chain(self.boolean_keys)
            .chain(legacy_names)
            .copied()
            .collect()
    }
}

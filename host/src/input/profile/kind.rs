//! kperf's request kinds. Each kind is an alias for a built-in plugin, and its keys are that plugin's configuration.
//!
//! Only key names are listed here, for line numbers and suggestions. The plugin validates the values.

#[derive(Debug)]
pub(super) struct Kind {
    /// kperf's name for the kind.
    pub(super) key: &'static str,
    pub(super) plugin: &'static str,
    /// Keys with string values.
    pub(super) texts: &'static [&'static str],
    /// Keys with numeric or boolean values.
    pub(super) others: &'static [&'static str],
    /// Pairs of legacy name and current name.
    pub(super) older: &'static [(&'static str, &'static str)],
}

const LIST: &[&str] = &[
    "group",
    "version",
    "resource",
    "namespace",
    "selector",
    "fieldSelector",
];
const OBJECT: &[&str] = &["group", "version", "resource", "namespace", "name"];
const SELETOR: &[(&str, &str)] = &[("seletor", "selector")];

/// All request kinds, in the order in which kperf checks for them.
pub(super) const KINDS: &[Kind] = &[
    Kind {
        key: "staleList",
        plugin: "stale_list",
        texts: LIST,
        others: &["limit"],
        older: SELETOR,
    },
    Kind {
        key: "quorumList",
        plugin: "quorum_list",
        texts: LIST,
        others: &["limit", "allPages"],
        older: SELETOR,
    },
    Kind {
        key: "watchList",
        plugin: "watch_list",
        texts: LIST,
        others: &["bytesPerSecond"],
        older: SELETOR,
    },
    Kind {
        key: "staleGet",
        plugin: "stale_get",
        texts: OBJECT,
        others: &[],
        older: &[],
    },
    Kind {
        key: "quorumGet",
        plugin: "quorum_get",
        texts: OBJECT,
        others: &[],
        older: &[],
    },
    Kind {
        key: "put",
        plugin: "put",
        texts: OBJECT,
        others: &["keySpaceSize", "payloadSize"],
        older: &[("valueSize", "payloadSize")],
    },
    Kind {
        key: "patch",
        plugin: "patch",
        texts: &[
            "group",
            "version",
            "resource",
            "namespace",
            "name",
            "patchType",
            "body",
            "placeholder",
        ],
        others: &["keySpaceSize"],
        older: &[],
    },
    Kind {
        key: "getPodLog",
        plugin: "get_pod_log",
        texts: &["namespace", "name", "container"],
        others: &["tailLines", "limitBytes"],
        older: &[],
    },
    Kind {
        key: "postDel",
        plugin: "post_del",
        texts: &["group", "version", "resource", "namespace"],
        others: &["deleteRatio", "payloadSize"],
        older: &[],
    },
];

impl Kind {
    /// All accepted keys, including legacy names.
    pub(super) fn keys(&self) -> Vec<&'static str> {
        let older = self.older.iter().map(|(then, _)| then);
        self.texts
            .iter()
            .chain(self.others)
            .chain(older)
            .copied()
            .collect()
    }
}

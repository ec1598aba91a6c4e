//! The loads that the tools are compared on. `k6.js` has the same loads for k6.

pub(super) const CONNECTIONS: u64 = 10;

#[derive(Clone, Copy)]
pub(crate) struct Case {
    pub(crate) name: &'static str,
    pub(super) workload: Workload,
    /// Iterations per second, or 0 for a closed loop.
    pub(super) rate: u32,
    /// The number of iterations.
    pub(super) total: u64,
}

#[derive(Clone, Copy)]
pub(super) enum Workload {
    Gets,
    Lists,
    /// Without gzip, so that no tool decompresses the responses.
    PlainLists,
    /// Concurrent watches of one object, which the benchmark updates while they are open.
    Watches {
        hold_seconds: u64,
        updates: u32,
    },
    Workflows,
    Creates,
}

const WATCHES: Workload = Workload::Watches {
    hold_seconds: 8,
    updates: 50,
};

/// The creates run last, because their objects remain.
pub(crate) const CASES: [Case; 7] = [
    Case::new("small gets, closed loop", Workload::Gets, 0, 20_000),
    Case::new("small gets, 500/s", Workload::Gets, 500, 5000),
    Case::new("lists of 3.4 MB", Workload::Lists, 0, 200),
    Case::new("lists without gzip", Workload::PlainLists, 0, 200),
    Case::new("1000 watches", WATCHES, 0, 1000),
    Case::new("workflows of 3 steps", Workload::Workflows, 0, 1500),
    Case::new("creates of 4 KB", Workload::Creates, 0, 4000),
];

const GET: &str = "staleGet: {version: v1, resource: configmaps, namespace: measured, name: cm-0}";
const LIST: &str = "staleList: {version: v1, resource: configmaps, namespace: measured}";
// With `verb`, the run would create a namespace, which only a controller manager can remove.
const CREATE: &str = "request: {method: POST, path: /api/v1/namespaces/written/configmaps,
    body: {apiVersion: v1, kind: ConfigMap, metadata: {namespace: written, name: cm-$unique},
      data: {owner: user-$index, text: $padding(4000)}}}";
const WORKFLOW: &str = "name: lifecycle, steps: [
    {name: create, method: POST, path: /api/v1/namespaces/written/configmaps, capture: {name: /metadata/name},
      body: {apiVersion: v1, kind: ConfigMap, metadata: {namespace: written, generateName: cm-}, data: {owner: user-$index}}},
    {name: read, path: /api/v1/namespaces/written/configmaps/$name, capture: {owner: /data/owner},
      check: {owner: {equals: user-$index}}},
    {name: delete, method: DELETE, path: /api/v1/namespaces/written/configmaps/$name}]";

impl Case {
    const fn new(name: &'static str, workload: Workload, rate: u32, total: u64) -> Self {
        Self {
            name,
            workload,
            rate,
            total,
        }
    }

    /// The same load with one iteration per connection, whose cost is mostly start-up.
    pub(crate) fn shortened(self) -> Self {
        let workload = match self.workload {
            Workload::Watches { .. } => Workload::Watches {
                hold_seconds: 1,
                updates: 0,
            },
            other => other,
        };
        Self::new(self.name, workload, 0, CONNECTIONS)
    }

    /// The load profile for kperf-host and kperf.
    pub(super) fn profile(self) -> String {
        let Self { rate, total, .. } = self;
        let (clients, entry) = match self.workload {
            Workload::Gets => (CONNECTIONS, GET.to_owned()),
            Workload::Lists | Workload::PlainLists => (CONNECTIONS, LIST.to_owned()),
            Workload::Workflows => (CONNECTIONS, WORKFLOW.to_owned()),
            Workload::Creates => (CONNECTIONS, CREATE.to_owned()),
            Workload::Watches { hold_seconds, .. } => (
                total,
                format!(
                    "plugin: watch, config: {{version: v1, resource: configmaps, namespace: watched, holdSeconds: {hold_seconds}}}"
                ),
            ),
        };
        format!(
            "version: 1\nspecs:\n- {{rate: {rate}, total: {total}, conns: {CONNECTIONS}, client: {clients}, \
             contentType: json, requests: [{{shares: 1, {entry}}}]}}\n"
        )
    }
}

impl Workload {
    /// The requests of one iteration, as the API server's metrics name them.
    pub(super) fn verbs(self) -> &'static [&'static str] {
        match self {
            Self::Gets => &["GET"],
            Self::Lists | Self::PlainLists => &["LIST"],
            Self::Watches { .. } => &["WATCH"],
            Self::Workflows => &["POST", "GET", "DELETE"],
            Self::Creates => &["POST"],
        }
    }

    pub(super) fn k6_function(self) -> &'static str {
        match self {
            Self::Gets => "gets",
            Self::Lists => "lists",
            Self::PlainLists => "plainLists",
            Self::Watches { .. } => "watches",
            Self::Workflows => "workflows",
            Self::Creates => "creates",
        }
    }
}

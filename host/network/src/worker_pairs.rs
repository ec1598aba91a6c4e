//! Selects the pairs of workers and the paths to measure.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

use crate::task_order::WorkerInfo;

/// Where the two workers of a pair run, relative to each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Placement {
    /// On the same node.
    SameNode,
    /// On different nodes. In a selection, this matches nodes in any zone.
    OtherNode,
    /// On different nodes in the same zone.
    SameZone,
    /// On nodes in different zones.
    OtherZone,
}

impl Placement {
    /// In the order used by help texts and messages.
    pub const ALL: [Self; 4] = [
        Self::SameNode,
        Self::OtherNode,
        Self::SameZone,
        Self::OtherZone,
    ];

    /// Returns the placement of a pair: `None` if a node is unknown, [`Placement::OtherNode`] if only a zone is
    /// unknown.
    pub fn between(client: &WorkerInfo, server: &WorkerInfo) -> Option<Self> {
        if client.hostname.is_empty() || server.hostname.is_empty() {
            return None;
        }
        Some(if client.hostname == server.hostname {
            Self::SameNode
        } else if client.zone.is_empty() || server.zone.is_empty() {
            Self::OtherNode
        } else if client.zone == server.zone {
            Self::SameZone
        } else {
            Self::OtherZone
        })
    }

    /// Returns whether the placement that the user selected includes this placement.
    pub fn is_included_in(self, selected: Self) -> bool {
        selected == self || selected == Self::OtherNode && self != Self::SameNode
    }

    /// The label value in results, such as `same_node`.
    pub fn label(self) -> &'static str {
        match self {
            Self::SameNode => "same_node",
            Self::OtherNode => "other_node",
            Self::SameZone => "same_zone",
            Self::OtherZone => "other_zone",
        }
    }

    /// The name in flags and files, such as `same-node`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::SameNode => "same-node",
            Self::OtherNode => "other-node",
            Self::SameZone => "same-zone",
            Self::OtherZone => "other-zone",
        }
    }
}

impl FromStr for Placement {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        Self::ALL
            .into_iter()
            .find(|placement| placement.as_str() == name)
            .ok_or_else(|| {
                let expected = Self::ALL.map(Self::as_str).join(", ");
                format!("unknown placement `{name}`: expected one of {expected}")
            })
    }
}

impl fmt::Display for Placement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The pairs and paths to measure. An empty list matches everything.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Selection {
    /// Where the two workers of a pair run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub placements: Vec<Placement>,
    /// Network paths, such as `pod` or `service`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub paths: Vec<String>,
    /// Nodes on which clients may run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub client_nodes: Vec<String>,
    /// Nodes on which servers may run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub server_nodes: Vec<String>,
    /// Workers that may run clients.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub client_workers: Vec<String>,
    /// Workers that may run servers.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub server_workers: Vec<String>,
}

impl Selection {
    /// Returns whether the pair is selected. A worker is never paired with itself.
    pub fn includes_pair(&self, client: &WorkerInfo, server: &WorkerInfo) -> bool {
        let listed = |list: &[String], name: &String| list.is_empty() || list.contains(name);
        client.name != server.name
            && listed(&self.client_nodes, &client.hostname)
            && listed(&self.server_nodes, &server.hostname)
            && listed(&self.client_workers, &client.name)
            && listed(&self.server_workers, &server.name)
            && (self.placements.is_empty()
                || Placement::between(client, server).is_some_and(|placement| {
                    self.placements
                        .iter()
                        .any(|selected| placement.is_included_in(*selected))
                }))
    }

    /// Returns the paths on which a pair is measured: the selected paths that both workers have, in the server's order.
    /// A worker on the host network has no pod network path, so it is only measured against other host network workers.
    pub fn paths<'a>(
        &'a self,
        client: &'a WorkerInfo,
        server: &'a WorkerInfo,
    ) -> impl Iterator<Item = &'a str> {
        server
            .addresses
            .iter()
            .map(|address| &*address.path)
            .filter(|path| client.host(path).is_some())
            .filter(|path| {
                self.paths.is_empty() || self.paths.iter().any(|selected| selected == path)
            })
    }

    /// Returns an error message if the selection names an unknown path, node or worker, or leaves nothing to measure
    /// with these workers.
    pub fn validation_error(&self, workers: &[WorkerInfo]) -> Option<String> {
        let names =
            |field: fn(&WorkerInfo) -> &String| workers.iter().map(field).collect::<Vec<_>>();
        let nodes = names(|worker| &worker.hostname);
        let worker_names = names(|worker| &worker.name);
        let paths: Vec<_> = workers
            .iter()
            .flat_map(|worker| &worker.addresses)
            .map(|address| &address.path)
            .collect();
        unknown_name_error("path", &self.paths, &paths)
            .or_else(|| unknown_name_error("client node", &self.client_nodes, &nodes))
            .or_else(|| unknown_name_error("server node", &self.server_nodes, &nodes))
            .or_else(|| unknown_name_error("client worker", &self.client_workers, &worker_names))
            .or_else(|| unknown_name_error("server worker", &self.server_workers, &worker_names))
            .or_else(|| self.empty_selection_error(workers))
    }

    fn empty_selection_error(&self, workers: &[WorkerInfo]) -> Option<String> {
        let pairs = || {
            let clients = move |server| workers.iter().map(move |client| (client, server));
            workers
                .iter()
                .flat_map(clients)
                .filter(|(client, server)| client.name != server.name)
        };
        let selected_pairs: Vec<_> = pairs()
            .filter(|(client, server)| self.includes_pair(client, server))
            .collect();
        if selected_pairs.is_empty() {
            let mut placement_counts: Vec<_> = Placement::ALL
                .into_iter()
                .map(|placement| (count_pairs(pairs(), Some(placement)), placement.as_str()))
                .collect();
            placement_counts.push((count_pairs(pairs(), None), "on unknown nodes"));
            let placement_counts: Vec<_> = placement_counts
                .into_iter()
                .filter(|(count, _)| *count > 0)
                .map(|(count, placement)| format!("{count} {placement}"))
                .collect();
            return Some(format!(
                "no worker pair matches the selection ({self}); available client/server pairs ({} from {}): {}",
                pairs().count(),
                kperf_text::count(workers.len(), "worker"),
                if placement_counts.is_empty() {
                    "none".to_owned()
                } else {
                    placement_counts.join(", ")
                },
            ));
        }
        if selected_pairs
            .iter()
            .all(|(client, server)| self.paths(client, server).next().is_none())
        {
            let describe_paths = |worker: &WorkerInfo| {
                let paths: Vec<_> = worker
                    .addresses
                    .iter()
                    .map(|address| &*address.path)
                    .collect();
                format!("{} has {}", worker.name, paths.join(", "))
            };
            let example = selected_pairs.first().map(|(client, server)| {
                format!(
                    "; for example {}, {}",
                    describe_paths(client),
                    describe_paths(server)
                )
            });
            return Some(format!(
                "no network path to measure: no selected worker pair ({} in total) has {} at both ends{}",
                selected_pairs.len(),
                if self.paths.is_empty() {
                    "the same network path".to_owned()
                } else {
                    self.paths.join(" or ")
                },
                example.unwrap_or_default(),
            ));
        }
        None
    }
}

fn count_pairs<'a>(
    pairs: impl Iterator<Item = (&'a WorkerInfo, &'a WorkerInfo)>,
    placement: Option<Placement>,
) -> usize {
    pairs
        .filter(|(client, server)| Placement::between(client, server) == placement)
        .count()
}

fn unknown_name_error(kind: &str, requested: &[String], known: &[&String]) -> Option<String> {
    let missing = requested.iter().find(|name| !known.contains(name))?;
    let mut known: Vec<_> = known.iter().map(|name| name.as_str()).collect();
    known.sort_unstable();
    known.dedup();
    known.retain(|name| !name.is_empty());
    let available = if known.is_empty() {
        "none available".to_owned()
    } else {
        format!("available: {}", known.join(", "))
    };
    Some(format!(
        "no worker has the {kind} `{missing}` ({available})"
    ))
}

impl fmt::Display for Selection {
    /// Formats the selection on one line.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let placements: Vec<String> = self.placements.iter().map(ToString::to_string).collect();
        let mut parts = Vec::new();
        for (label, list) in [
            ("pairs", &placements),
            ("paths", &self.paths),
            ("client nodes", &self.client_nodes),
            ("server nodes", &self.server_nodes),
            ("client workers", &self.client_workers),
            ("server workers", &self.server_workers),
        ] {
            if !list.is_empty() {
                parts.push(format!("{label} {}", list.join(", ")));
            }
        }
        if parts.is_empty() {
            return f.write_str("all pairs and paths");
        }
        write!(f, "selected {}", parts.join("; "))
    }
}

#[cfg(test)]
mod tests;

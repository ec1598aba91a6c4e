//! The requests that a tool sent to an API server, in order.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use anyhow::{Context as _, anyhow};
use replay::{PathInfo, Record};
use serde_json::Value;

use crate::normalise::{self, Normaliser};

/// The recorded behaviour of a tool for one file.
#[derive(Clone, Debug, Default)]
pub struct Trace {
    /// Name and version of the tool.
    pub tool: String,
    pub exit_code: String,
    pub requests: Vec<Request>,
    /// The paths of created objects that still exist at the end.
    pub leftovers: BTreeSet<String>,
}

#[derive(Clone, Debug)]
pub struct Request {
    /// Time since the first request.
    pub at_ms: u64,
    pub method: &'static str,
    /// Path and query.
    pub uri: String,
    /// The request body; null if there is none.
    pub body: Value,
}

/// The read requests that a trace includes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reads {
    None,
    /// Reads of single objects.
    SingleObjects,
    All,
}

/// Query parameters that depend on the client and do not change which objects are requested.
const IGNORED_PARAMETERS: [&str; 6] = [
    "timeout",
    "timeoutSeconds",
    "continue",
    "allowWatchBookmarks",
    "fieldManager",
    "fieldValidation",
];

impl Trace {
    /// Builds a trace from an audit log, skipping requests that do not count as load.
    pub(crate) fn from_audit_log(
        log: &str,
        normaliser: &Normaliser,
        reads: Reads,
    ) -> anyhow::Result<Self> {
        let mut requests = Vec::new();
        for line in log.lines() {
            let line = normaliser.apply(line);
            let record = parse_record(&line)?.filter(|record| is_load(record, reads));
            let Some(record) = record else { continue };
            let (path, query) = record.uri.split_once('?').unwrap_or((&record.uri, ""));
            let is_relevant = |pair: &&str| !IGNORED_PARAMETERS.contains(&parameter_name(pair));
            let mut query: Vec<&str> = query.split('&').filter(is_relevant).collect();
            query.sort_unstable();
            let query = query.join("&");
            let uri = match query.as_str() {
                "" => path.to_owned(),
                query => format!("{path}?{query}"),
            };
            let body = record.body.as_deref().map(serde_json::from_str);
            requests.push((
                record.start_ns,
                Request {
                    at_ms: 0,
                    method: http_method(&record.verb),
                    uri,
                    body: normalise::body(body.transpose()?.unwrap_or_default()),
                },
            ));
        }
        requests.sort_by_key(|(start_ns, _)| *start_ns);
        let mut last_ns = requests.first().map_or(0, |(start_ns, _)| *start_ns);
        let mut at_ns = 0;
        let mut after_namespace_delete = false;
        let requests = requests.into_iter().map(|(start_ns, request)| {
            // Exclude the wait for namespace deletion, which depends on the server and not on the tool.
            at_ns += if after_namespace_delete {
                0
            } else {
                start_ns - last_ns
            };
            last_ns = start_ns;
            after_namespace_delete = request.method == "DELETE"
                && PathInfo::parse(&request.uri).resource == "namespaces";
            Request {
                at_ms: at_ns / 1_000_000,
                ..request
            }
        });
        Ok(Self {
            requests: requests.collect(),
            ..Self::default()
        })
    }

    /// Parses a recorded trace.
    pub fn parse(text: &str) -> anyhow::Result<Self> {
        let mut trace = Self::default();
        for line in text.lines() {
            if let Some(tool) = line.strip_prefix("# tool: ") {
                tool.clone_into(&mut trace.tool);
            } else if let Some(code) = line.strip_prefix("# exit code: ") {
                code.clone_into(&mut trace.exit_code);
            } else if let Some(leftovers) = line.strip_prefix("# left: ") {
                let (collection, names) = leftovers.split_once(' ').unwrap_or((leftovers, ""));
                let paths = names.split(' ').map(|name| format!("{collection}/{name}"));
                trace.leftovers.extend(paths);
            } else if let Some(record) = parse_record(line)? {
                let body = record.body.as_deref().map(serde_json::from_str);
                trace.requests.push(Request {
                    at_ms: record.start_ns / 1_000_000,
                    method: http_method(&record.verb),
                    uri: record.uri.into_owned(),
                    body: body.transpose()?.unwrap_or_default(),
                });
            }
        }
        Ok(trace)
    }
}

impl fmt::Display for Trace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "# tool: {}", self.tool)?;
        writeln!(f, "# exit code: {}", self.exit_code)?;
        let mut collections: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (collection, name) in self
            .leftovers
            .iter()
            .filter_map(|path| path.rsplit_once('/'))
        {
            collections.entry(collection).or_default().push(name);
        }
        for (collection, names) in collections {
            writeln!(f, "# left: {collection} {}", names.join(" "))?;
        }
        for request in &self.requests {
            let (s, ms) = (request.at_ms / 1000, request.at_ms % 1000);
            write!(f, "{s}.{ms:03} {} {}", request.method, request.uri)?;
            if !request.body.is_null() {
                write!(f, " 0 {}", request.body)?;
            }
            writeln!(f)?;
        }
        Ok(())
    }
}

pub(crate) fn parse_record(line: &str) -> anyhow::Result<Option<Record<'_>>> {
    Record::parse(line.as_bytes())
        .map_err(|()| anyhow!("the line is not a valid request record"))
        .with_context(|| line.chars().take(200).collect::<String>())
}

fn parameter_name(pair: &str) -> &str {
    pair.split_once('=').map_or(pair, |(key, _)| key)
}

pub(crate) fn http_method(verb: &str) -> &'static str {
    match verb {
        "create" => "POST",
        "update" => "PUT",
        "patch" => "PATCH",
        "delete" | "deletecollection" => "DELETE",
        _ => "GET",
    }
}

fn is_load(record: &Record<'_>, reads: Reads) -> bool {
    let path = record.uri.split('?').next().unwrap_or_default();
    let path_info = PathInfo::parse(path);
    // Skip watches, non-resource requests and the client's checks of its own permissions.
    if record.is_open
        || path_info.resource.is_empty()
        || path_info.resource.starts_with("selfsubject")
    {
        return false;
    }
    match &*record.verb {
        "watch" => false,
        "get" | "list" => match reads {
            Reads::None => false,
            // kperf-host itself reads namespaces, and EndpointSlices to count the API servers.
            Reads::SingleObjects => {
                !path_info.is_collection
                    && !matches!(path_info.resource, "namespaces" | "endpointslices")
            }
            Reads::All => true,
        },
        _ => true,
    }
}

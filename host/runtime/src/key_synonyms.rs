//! The names that other tools give to the keys of profiles and plugin configurations.

/// Each key with its synonyms, in lower case and without `-` or `_`.
const SYNONYMS: &[(&str, &[&str])] = &[
    ("as", &["user", "impersonate"]),
    ("client", &["clients", "concurrency", "vus", "workers"]),
    ("conns", &["connections", "maxconnections"]),
    ("count", &["runners", "replicas", "parallelism"]),
    ("duration", &["durationseconds", "seconds", "time"]),
    ("durationSeconds", &["duration", "seconds", "time"]),
    ("group", &["apigroup"]),
    ("limit", &["pagesize", "chunksize"]),
    ("maxRetries", &["retries"]),
    ("namespace", &["ns"]),
    ("payloadSize", &["size", "bodysize"]),
    ("rate", &["qps", "rps", "throughput", "target"]),
    ("resource", &["kind"]),
    ("selector", &["labelselector", "labels", "matchlabels"]),
    ("shares", &["weight"]),
    ("specs", &["stages", "phases", "scenarios"]),
    ("think", &["sleep", "wait", "pause", "delay", "thinktime"]),
    ("total", &["count", "iterations", "jobiterations"]),
    ("version", &["apiversion"]),
    ("warmUp", &["warmup", "warmupseconds"]),
];

/// Returns the key in `known` that means the same as the unknown `key`.
#[must_use]
pub fn key_for_synonym(key: &str, known: &[&str]) -> Option<&'static str> {
    let key = key.replace(['-', '_'], "").to_lowercase();
    SYNONYMS
        .iter()
        .find(|(name, synonyms)| synonyms.contains(&key.as_str()) && known.contains(name))
        .map(|(name, _)| *name)
}

//! Normalises values that vary between runs: IDs, random names and ports.

use regex_lite::Regex;
use serde_json::{Map, Value};

/// Replaces the IDs and random names of one run with fixed placeholders.
pub(crate) struct Normaliser {
    ids: Vec<String>,
    patterns: Vec<(Regex, &'static str)>,
}

/// Matches the labels that hold a run's IDs. These IDs are replaced wherever they appear.
const RUN_ID_LABELS: &str =
    r#""(?:kube-burner\.io/uuid|kube-burner\.io/runid|kperf-host\.io/run)":"([^"]+)""#;

const PATTERNS: [(&str, &str); 5] = [
    (r"127\.0\.0\.1:\d+", "SERVER"),
    (
        r"[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}",
        "ID",
    ),
    // ClusterLoader2 namespaces.
    (r"\btest-[a-z0-9]{6}-(\d+)\b", "test-ID-$1"),
    // Pods created by kperf profiles: a timestamp and a counter.
    (r"\b(?:\d{19}|kperf-[0-9a-f]{16}-\d+)-\d+\b", "ID"),
    (
        r"\bpreload-kube-burner-[a-z0-9]{5}\b",
        "preload-kube-burner-ID",
    ),
];

impl Normaliser {
    /// Collects the IDs of a run from its audit log.
    pub(crate) fn from_audit_log(log: &str) -> Result<Self, regex_lite::Error> {
        let labels = Regex::new(RUN_ID_LABELS)?;
        let matches = labels
            .captures_iter(log)
            .filter_map(|matches| matches.get(1));
        let mut ids: Vec<String> = matches.map(|id| id.as_str().to_owned()).collect();
        ids.sort_by_key(|id| std::cmp::Reverse(id.len()));
        ids.dedup();
        let patterns = PATTERNS
            .into_iter()
            .map(|(pattern, replacement)| Ok((Regex::new(pattern)?, replacement)));
        Ok(Self {
            ids,
            patterns: patterns.collect::<Result<_, regex_lite::Error>>()?,
        })
    }

    pub(crate) fn apply(&self, text: &str) -> String {
        let mut normalised = text.to_owned();
        for id in &self.ids {
            normalised = normalised.replace(id, "ID");
        }
        for (pattern, replacement) in &self.patterns {
            normalised = pattern.replace_all(&normalised, *replacement).into_owned();
        }
        normalised
    }
}

/// Default values that the API server sets before it writes the audit log.
const DEFAULTS: [(&str, &str); 27] = [
    ("backoffLimit", "6"),
    ("completions", "1"),
    ("dnsPolicy", r#""ClusterFirst""#),
    ("enableServiceLinks", "true"),
    ("imagePullPolicy", r#""Always""#),
    ("imagePullPolicy", r#""IfNotPresent""#),
    ("internalTrafficPolicy", r#""Cluster""#),
    ("manualSelector", "false"),
    ("maxSurge", r#""25%""#),
    ("maxUnavailable", r#""25%""#),
    ("parallelism", "1"),
    ("podReplacementPolicy", r#""TerminatingOrFailed""#),
    ("progressDeadlineSeconds", "600"),
    ("protocol", r#""TCP""#),
    ("restartPolicy", r#""Always""#),
    ("revisionHistoryLimit", "10"),
    ("schedulerName", r#""default-scheduler""#),
    ("sessionAffinity", r#""None""#),
    ("strategy", r#"{"type":"RollingUpdate"}"#),
    ("targetPort", "80"),
    ("terminationGracePeriodSeconds", "30"),
    ("terminationMessagePath", r#""/dev/termination-log""#),
    ("terminationMessagePolicy", r#""File""#),
    ("type", r#""ClusterIP""#),
    ("podManagementPolicy", r#""OrderedReady""#),
    ("completionMode", r#""NonIndexed""#),
    ("suspend", "false"),
];

fn is_default(key: &str, value: &Value) -> bool {
    if key == "kubernetes.io/metadata.name" {
        return true;
    }
    let mut values = DEFAULTS.iter().filter(|(field, _)| *field == key);
    values.any(|(_, default)| {
        serde_json::from_str(default).is_ok_and(|default: Value| default == *value)
    })
}

/// Longer strings are compared only by their length.
const MAX_COMPARED_LENGTH: usize = 100;

/// Normalises a request body: removes server-set fields, empty values and kperf-host's own labels.
pub(crate) fn body(value: Value) -> Value {
    let mut fields = match prune(value) {
        Value::Object(fields) => fields,
        operations => return operations,
    };
    fields.remove("status");
    if let Some(Value::Object(metadata)) = fields.get_mut("metadata") {
        for key in ["creationTimestamp", "namespace"] {
            metadata.remove(key);
        }
    }
    if fields
        .get("kind")
        .is_some_and(|kind| kind == "DeleteOptions")
    {
        // `Background` is the default for all kinds except Jobs. The uid precondition only identifies the object.
        for key in ["kind", "apiVersion", "preconditions"] {
            fields.remove(key);
        }
        if fields
            .get("propagationPolicy")
            .is_some_and(|policy| policy == "Background")
        {
            fields.remove("propagationPolicy");
        }
    }
    if fields.is_empty() {
        return Value::Null;
    }
    Value::Object(fields)
}

fn prune(value: Value) -> Value {
    match value {
        Value::Object(fields) => {
            let pruned: Map<_, _> = fields
                .into_iter()
                .filter(|(key, _)| !key.contains("kperf-host.io/") && !key.contains("kperf.io/"))
                .map(|(key, value)| (key, prune(value)))
                .filter(|(key, value)| !value.is_null() && !is_default(key, value))
                .collect();
            if pruned.is_empty() {
                Value::Null
            } else {
                Value::Object(pruned)
            }
        }
        Value::Array(items) if items.is_empty() => Value::Null,
        Value::Array(items) => Value::Array(items.into_iter().map(prune).collect()),
        Value::String(text) if text.len() > MAX_COMPARED_LENGTH => {
            format!("({} bytes)", text.len()).into()
        }
        other => other,
    }
}

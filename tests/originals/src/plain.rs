//! Normalises values that vary between runs: IDs, random names and ports.

use regex_lite::Regex;
use serde_json::{Map, Value};

/// Replaces the IDs and random names of one run with fixed placeholders.
pub(crate) struct Plain {
    ids: Vec<String>,
    patterns: Vec<(Regex, &'static str)>,
}

/// Matches the labels that hold a run's IDs. These IDs are replaced wherever they appear.
const IDS: &str =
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

impl Plain {
    /// Collects the IDs of a run from its audit log.
    pub(crate) fn of(log: &str) -> Result<Self, regex_lite::Error> {
        let found = Regex::new(IDS)?;
        let found = found.captures_iter(log).filter_map(|found| found.get(1));
        let mut ids: Vec<String> = found.map(|id| id.as_str().to_owned()).collect();
        ids.sort_by_key(|id| std::cmp::Reverse(id.len()));
        ids.dedup();
        let patterns = PATTERNS
            .into_iter()
            .map(|(pattern, instead)| Ok((Regex::new(pattern)?, instead)));
        Ok(Self {
            ids,
            patterns: patterns.collect::<Result<_, regex_lite::Error>>()?,
        })
    }

    pub(crate) fn text(&self, text: &str) -> String {
        let mut plain = text.to_owned();
        for id in &self.ids {
            plain = plain.replace(id, "ID");
        }
        for (pattern, instead) in &self.patterns {
            plain = pattern.replace_all(&plain, *instead).into_owned();
        }
        plain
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
    let mut values = DEFAULTS.iter().filter(|(known, _)| *known == key);
    values.any(|(_, default)| {
        serde_json::from_str(default).is_ok_and(|default: Value| default == *value)
    })
}

/// Longer strings are compared only by their length.
const LONG: usize = 100;

/// Normalises a request body: removes server-set fields, empty values and kperf-host's own labels.
pub(crate) fn body(value: Value) -> Value {
    let mut fields = match without_empty(value) {
        Value::Object(fields) => fields,
        operations => return operations,
    };
    fields.remove("status");
    if let Some(Value::Object(metadata)) = fields.get_mut("metadata") {
        for added in ["creationTimestamp", "namespace"] {
            metadata.remove(added);
        }
    }
    if fields
        .get("kind")
        .is_some_and(|kind| kind == "DeleteOptions")
    {
        // `Background` is the default for all kinds except Jobs. The uid precondition only identifies the object.
        for how in ["kind", "apiVersion", "preconditions"] {
            fields.remove(how);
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

fn without_empty(value: Value) -> Value {
    match value {
        Value::Object(fields) => {
            let kept: Map<_, _> = fields
                .into_iter()
                .filter(|(key, _)| !key.contains("kperf-host.io/") && !key.contains("kperf.io/"))
                .map(|(key, value)| (key, without_empty(value)))
                .filter(|(key, value)| !value.is_null() && !is_default(key, value))
                .collect();
            if kept.is_empty() {
                Value::Null
            } else {
                Value::Object(kept)
            }
        }
        Value::Array(items) if items.is_empty() => Value::Null,
        Value::Array(items) => Value::Array(items.into_iter().map(without_empty).collect()),
        Value::String(text) if text.len() > LONG => format!("({} bytes)", text.len()).into(),
        other => other,
    }
}

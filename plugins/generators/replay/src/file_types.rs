//! The files that `run FILE` hands to this plugin.

use serde_json::{Value, json};

/// The value of `x-file-types`. The first entry that matches a file applies.
pub(crate) fn declarations() -> Value {
    json!([
        {
            // The table `AKSAudit` of Azure Log Analytics, exported as CSV.
            "name": "table of AKS audit events",
            "lines": [{"first": 1, "contains": ["RequestUri"], "pattern": r#"(^|,)"?AuditId"?(,|$)"#}],
            "error": "export the events as JSON, with `az monitor log-analytics query … | jq -c '.[]'`",
        },
        {
            // `TIME METHOD PATH`. The first line may be truncated.
            "name": "request trace",
            "lines": [{"first": 2, "pattern": r"^\s*\S+\s+(GET|POST|PUT|PATCH|DELETE)\s+/"}],
            "file": "log",
        },
        {
            // An event may be prefixed with a node name, or wrapped in a cloud provider's log record.
            "name": "Kubernetes audit log",
            "lines": [
                {"contains": ["auditID", "requestURI"]},
                {"contains": ["AuditId", "RequestUri"]},
                {"contains": ["protoPayload", "io.k8s."]},
            ],
            "file": "log",
        },
        {
            "name": "log of audit events that span several lines",
            "lines": [
                {"contains": ["\"auditID\""]},
                {"contains": ["\"AuditId\""]},
                {"contains": ["\"io.k8s."]},
            ],
            "error": "expected one event per line; convert the file with \
                      `jq -c 'if type == \"array\" then .[] else .items[]? // . end' {file}`",
        },
    ])
}

//! Restricts a `deletecollection` to the objects that its manifest describes. A `list` is never restricted.

use kperf_sdk::generator::prelude::*;

use crate::{
    config::{RequestConfig, invalid},
    headers::scalar_text,
    url::Url,
};

/// Returns a warning if the manifest of a `list` looks like a filter.
pub(crate) fn list_warning(metadata: &Value, config: &RequestConfig) -> Option<String> {
    let has_selector = ["labelSelector", "fieldSelector"]
        .iter()
        .any(|key| config.query.contains_key(*key));
    if is_shared(metadata, config) {
        return None;
    }
    let key = ["labels", "name"]
        .into_iter()
        .find(|key| !metadata[key].is_null())?;
    (!has_selector).then(|| {
        format!(
            "`list` ignores the manifest's `metadata.{key}`; remove the key, or set `labelSelector` or `fieldSelector` in `query`"
        )
    })
}

/// Returns whether other requests probably use the manifest too: it is in a file, or its name has variables.
fn is_shared(metadata: &Value, config: &RequestConfig) -> bool {
    let name = metadata["name"].as_str();
    config.manifest.is_none() || name.is_some_and(|name| name.contains('$'))
}

/// Returns a warning for a key that belongs in `metadata`. The server cannot warn about a manifest that is not sent.
pub(crate) fn misplaced_key_warning(manifest: &Value) -> Option<String> {
    let key = [
        "namespace",
        "name",
        "labels",
        "labelSelector",
        "fieldSelector",
    ]
    .into_iter()
    .find(|key| !manifest[key].is_null())?;
    let parent = if key.ends_with("Selector") {
        "query"
    } else {
        "metadata"
    };
    Some(format!(
        "the manifest's top-level `{key}` has no effect; move it into `{parent}`"
    ))
}

/// Appends selectors for the labels and the name in `metadata`. A selector in `query` takes precedence, so that the
/// manifest from which a load creates many objects can also delete them. Returns a warning if `query` overrides the
/// labels or the name, unless the manifest [is shared](is_shared) with other requests.
pub(crate) fn push(
    url: &mut Url<'_>,
    metadata: &Value,
    config: &RequestConfig,
) -> Result<Option<String>, Failure> {
    let in_query = |parameter: &str| {
        config
            .query
            .get(parameter)
            .is_some_and(|selector| selector != "")
    };
    let has_selector = in_query("labelSelector") || in_query("fieldSelector");
    let labels = label_selector(&metadata["labels"])?;
    let name = match &metadata["name"] {
        name if name.is_null() || name == "" => String::new(),
        name => format!("metadata.name={}", scalar_text("metadata.name", name)?),
    };
    if !has_selector && labels.is_empty() && name.is_empty() && !metadata["generateName"].is_null()
    {
        let message = "`deletecollection` cannot select objects by a prefix; add labels, or remove this key to delete all objects";
        return Err(invalid("metadata.generateName", message));
    }
    let mut ignored = Vec::new();
    for (key, parameter, selector, is_overridden) in [
        (
            "metadata.labels",
            "labelSelector",
            labels,
            in_query("labelSelector"),
        ),
        ("metadata.name", "fieldSelector", name, has_selector),
    ] {
        if selector.is_empty() {
            continue;
        }
        if is_overridden {
            ignored.push(key);
        } else {
            url.push_parameter(parameter, &selector)
                .map_err(|message| invalid(key, message))?;
        }
    }
    Ok(
        (!ignored.is_empty() && !is_shared(metadata, config)).then(|| {
            format!(
                "`deletecollection` uses the selector in `query`, and ignores the manifest's `{}`",
                ignored.join("` and `")
            )
        }),
    )
}

fn label_selector(labels: &Value) -> Result<String, Failure> {
    let labels = match labels {
        Value::Null => return Ok(String::new()),
        Value::Object(labels) => labels,
        _ => return Err(invalid("metadata.labels", "expected a map of labels")),
    };
    let requirements: Result<Vec<String>, Failure> = labels
        .iter()
        .map(|(key, value)| Ok(format!("{key}={}", scalar_text("metadata.labels", value)?)))
        .collect();
    Ok(requirements?.join(","))
}

//! Reads the options of a request as kube-apiserver does.

use serde_json::Value;

use crate::access::grant::{Request, Verb};

/// Other subresources, such as `proxy`, `exec` and those of aggregated APIs, may ignore `dryRun`.
const DRY_RUN_SUBRESOURCES: [&str; 10] = [
    "",
    "status",
    "scale",
    "eviction",
    "binding",
    "ephemeralcontainers",
    "resize",
    "finalize",
    "approval",
    "token",
];

/// Returns the first value of a query parameter, or an empty string. Go's `url.ParseQuery` drops a parameter that contains `;`
/// or an incomplete escape.
pub(super) fn parameter(query: &str, key: &str) -> String {
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    query
        .split('&')
        .filter(|pair| !pair.contains(';') && pair.split('%').skip(1).all(is_escape))
        .flat_map(|pair| form_urlencoded::parse(pair.as_bytes()))
        .find_map(|(name, value)| (name == key).then(|| value.into_owned()))
        .unwrap_or_default()
}

/// Returns true if the server is certain not to store a write. `body` is `None` if it is unknown.
pub(super) fn is_dry_run(request: &Request<'_>, query: &str, body: Option<&[u8]>) -> bool {
    let in_body = |pointer: &str| {
        let options = serde_json::from_slice::<Value>(body.unwrap_or_default());
        options.is_ok_and(|options| {
            options
                .pointer(pointer)
                .is_some_and(|values| values[0] == "All")
        })
    };
    let in_query = parameter(query, "dryRun") == "All";
    match request.verb {
        _ if !DRY_RUN_SUBRESOURCES.contains(&request.subresource) => false,
        // A body replaces all delete options of the query (`k8s.io/apiserver/pkg/endpoints/handlers/delete.go`).
        Verb::Delete | Verb::DeleteCollection if !matches!(body, Some([])) => in_body("/dryRun"),
        Verb::Create if request.subresource == "eviction" => {
            in_query || in_body("/deleteOptions/dryRun")
        }
        _ => in_query,
    }
}

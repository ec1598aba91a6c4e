//! Fetches the API server version, which distinguishes the results of different clusters.

use std::time::Duration;

use kperf_cluster::api::Cluster;
use kperf_results::compare::VERSION_KEY;

/// Some proxies forward only resource requests, and respond to other requests late or never.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the version, such as `v1.34.1`, as a fact for the report. `None` if the server does not report it.
pub(super) async fn fetch_fact(cluster: &Cluster) -> Option<(String, String)> {
    let request = cluster.get_json("/version");
    let version = tokio::time::timeout(REQUEST_TIMEOUT, request)
        .await
        .ok()?
        .ok()?;
    Some((
        VERSION_KEY.to_owned(),
        version["gitVersion"].as_str()?.to_owned(),
    ))
}

//! The paths that a kubelet lists and watches, as client-go's reflector builds them (`tools/cache/reflector.go`).

use kperf_formats::go_duration;
use kperf_sdk::generator::prelude::*;

use crate::{SECOND_NS, request_bodies::NODES};

/// One list and watch loop of a kubelet. The indices after [`Reflector::PODS`] stand for ConfigMaps and Secrets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Reflector(pub(crate) u32);

impl Reflector {
    pub(crate) const SERVICES: Self = Self(0);
    pub(crate) const NODE: Self = Self(1);
    pub(crate) const PODS: Self = Self(2);
    /// Number of reflectors of a node without pods.
    pub(crate) const BASE_COUNT: u32 = 3;

    /// `version` is the last resource version that the reflector has seen, or 0.
    pub(crate) fn list_path(self, node: &str, version: u64) -> String {
        let (collection, selector) = self.collection_and_selector(node);
        // A relist has no limit, so that the watch cache can serve it. With version 0 the cache ignores the limit.
        let limit = if version == 0 { "&limit=500" } else { "" };
        format!("{collection}?fieldSelector={selector}{limit}&resourceVersion={version}")
    }

    pub(crate) fn watch_path(self, node: &str, version: u64, random: &mut Random) -> String {
        let (collection, selector) = self.collection_and_selector(node);
        // `pkg/kubelet/util/manager/watch_based_manager.go` raises the minimum for ConfigMaps and Secrets.
        let min_seconds = if self > Self::PODS { 1800 } else { 300 };
        let seconds = min_seconds + random.below(min_seconds);
        // Only typed clients repeat the timeout as `timeout`. The kubelet watches pods with a plain REST client.
        let timeout = match self {
            Self::PODS => String::new(),
            _ => format!("&timeout={}", go_duration::format(seconds * SECOND_NS)),
        };
        format!(
            "{collection}?allowWatchBookmarks=true&fieldSelector={selector}&resourceVersion={version}{timeout}\
             &timeoutSeconds={seconds}&watch=true"
        )
    }

    fn collection_and_selector(self, node: &str) -> (&'static str, String) {
        match self {
            // Headless services produce no environment variables in pods.
            Self::SERVICES => ("/api/v1/services", "spec.clusterIP%21%3DNone".to_owned()),
            Self::NODE => (NODES, format!("metadata.name%3D{node}")),
            Self::PODS => ("/api/v1/pods", format!("spec.nodeName%3D{node}")),
            Self(index) => {
                let collection = if index % 2 == 0 {
                    "/api/v1/namespaces/default/secrets"
                } else {
                    "/api/v1/namespaces/default/configmaps"
                };
                (collection, format!("metadata.name%3D{node}-{index}"))
            }
        }
    }
}

//! `kperf:workload/discovery`: lets a generator map a kind to its resource.

use std::fmt;

use crate::{
    bindings_v0_1::kperf::workload::discovery as wit,
    host_call_failure::{Failure, failure},
    instance_state::Guest,
};

/// Maximum length of an API version or kind. A group name has at most 253 characters.
const MAX_NAME_BYTES: usize = 320;
/// Maximum number of calls in one `open`, because each call may send a request to the server.
pub(crate) const MAX_CALLS: u32 = 1000;

/// The resource of a kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiResource {
    /// The name of the resource in paths, such as `deployments`.
    pub plural: String,
    pub namespaced: bool,
}

impl ApiResource {
    /// The resource that most kinds have: the conventional plural, and namespaced.
    #[must_use]
    pub fn guess(kind: &str) -> Self {
        let singular = kind.to_lowercase();
        let plural = match singular.strip_suffix('y') {
            Some(stem) if !stem.ends_with(['a', 'e', 'o', 'u']) => format!("{stem}ies"),
            _ if singular == "endpoints" => singular,
            _ if singular.ends_with(['s', 'x']) => format!("{singular}es"),
            _ => format!("{singular}s"),
        };
        Self {
            plural,
            namespaced: true,
        }
    }
}

/// The resources that the target server serves.
pub trait Discovery: Send + Sync + fmt::Debug {
    /// Resolves a kind, and may block to do so. The arguments are names that are safe in a path. The error is a message
    /// for the user.
    fn resolve(&self, api_version: &str, kind: &str) -> Result<ApiResource, String>;
}

fn is_name(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-');
    text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.len() <= MAX_NAME_BYTES
        && text.bytes().all(is_allowed)
}

impl wit::Host for Guest {
    fn resolve(
        &mut self,
        api_version: String,
        kind: String,
    ) -> wasmtime::Result<Result<wit::ApiResource, Failure>> {
        let Some(remaining) = self.discovery_calls_left.checked_sub(1) else {
            wasmtime::bail!(
                "`discovery.resolve` may be called only in `open`, and at most {MAX_CALLS} times"
            );
        };
        self.discovery_calls_left = remaining;
        let resolved = match &self.discovery {
            _ if !api_version.splitn(2, '/').all(is_name) => Err(format!(
                "`{}` is not an API version such as `v1` or `apps/v1`",
                kperf_text::one_line(&api_version, 100)
            )),
            _ if !is_name(&kind) => Err(format!(
                "`{}` is not a kind such as `Deployment`",
                kperf_text::one_line(&kind, 100)
            )),
            Some(discovery) => discovery.resolve(&api_version, &kind),
            None => Ok(ApiResource::guess(&kind)),
        };
        Ok(resolved
            .map(|ApiResource { plural, namespaced }| wit::ApiResource { plural, namespaced })
            .map_err(|message| failure("not-found", message)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guesses_conventional_plurals() {
        for (kind, plural) in [
            ("Pod", "pods"),
            ("NetworkPolicy", "networkpolicies"),
            ("Gateway", "gateways"),
            ("Ingress", "ingresses"),
            ("Endpoints", "endpoints"),
        ] {
            assert_eq!(ApiResource::guess(kind).plural, plural);
        }
    }

    #[test]
    fn rejects_names_that_would_change_a_path() {
        assert!(is_name("networking.k8s.io") && is_name("v1beta1"));
        assert!(!["", "..", "a/b", "a?b", "a b"].into_iter().any(is_name));
    }
}

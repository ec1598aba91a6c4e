//! The definition of a conformance case.

use crate::api::Api;

/// A check of one API behaviour.
#[derive(Clone, Copy)]
pub(crate) struct Case {
    pub(crate) name: &'static str,
    pub(crate) run: fn(&Api) -> anyhow::Result<()>,
    /// The known limitation that makes the simulator fail this case.
    pub(crate) limit: Option<Limit>,
    /// Whether the case needs old revisions to be compacted, which no test may do to an existing cluster.
    pub(crate) compacts: bool,
    /// Whether the case needs [`FEATURE_GATES`], which an existing cluster may not have enabled.
    pub(crate) is_gated: bool,
}

/// Enables CBOR requests and responses on the real server.
pub(crate) const FEATURE_GATES: &str = "--feature-gates=CBORServingAndStorage=true";

/// A known limitation of the simulator, and the failure that it causes in a case.
#[derive(Clone, Copy)]
pub(crate) struct Limit {
    pub(crate) why: &'static str,
    pub(crate) fails_with: &'static str,
}

impl Case {
    pub(crate) const fn new(name: &'static str, run: fn(&Api) -> anyhow::Result<()>) -> Self {
        Self {
            name,
            run,
            limit: None,
            compacts: false,
            is_gated: false,
        }
    }

    /// Marks the case as an expected failure on the simulator. `description` is one of [`kperf_sim::limit::ALL`], and
    /// `expected_error` is a substring of the resulting error.
    pub(crate) const fn limit(mut self, why: &'static str, fails_with: &'static str) -> Self {
        self.limit = Some(Limit { why, fails_with });
        self
    }

    pub(crate) const fn compacts(mut self) -> Self {
        self.compacts = true;
        self
    }

    pub(crate) const fn gated(mut self) -> Self {
        self.is_gated = true;
        self
    }
}

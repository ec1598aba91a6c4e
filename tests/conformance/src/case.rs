//! The definition of a conformance case.

use crate::api_client::Api;

/// A check of one API behaviour.
#[derive(Clone, Copy)]
pub(crate) struct Case {
    pub(crate) name: &'static str,
    pub(crate) run: fn(&Api) -> anyhow::Result<()>,
    /// The known limitation that makes the simulator fail this case.
    pub(crate) limitation: Option<Limitation>,
    /// Whether the case needs old revisions to be compacted, which no test may do to an existing cluster.
    pub(crate) compacts: bool,
    /// Whether the case needs [`FEATURE_GATES`], which an existing cluster may not have enabled.
    pub(crate) needs_feature_gates: bool,
}

/// Enables CBOR requests and responses on the real server.
pub(crate) const FEATURE_GATES: &str = "--feature-gates=CBORServingAndStorage=true";

/// A known limitation of the simulator, and the failure that it causes in a case.
#[derive(Clone, Copy)]
pub(crate) struct Limitation {
    pub(crate) description: &'static str,
    pub(crate) expected_error: &'static str,
}

impl Case {
    pub(crate) const fn new(name: &'static str, run: fn(&Api) -> anyhow::Result<()>) -> Self {
        Self {
            name,
            run,
            limitation: None,
            compacts: false,
            needs_feature_gates: false,
        }
    }

    /// Marks the case as an expected failure on the simulator. `description` is one of [`kperf_sim::limit::ALL`], and
    /// `expected_error` is a substring of the resulting error.
    pub(crate) const fn known_limitation(
        mut self,
        description: &'static str,
        expected_error: &'static str,
    ) -> Self {
        self.limitation = Some(Limitation {
            description,
            expected_error,
        });
        self
    }

    pub(crate) const fn compacts(mut self) -> Self {
        self.compacts = true;
        self
    }

    pub(crate) const fn feature_gated(mut self) -> Self {
        self.needs_feature_gates = true;
        self
    }
}

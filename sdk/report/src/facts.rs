//! The [`Facts`] of a run, on which its results depend besides the measurements.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::{Check, ConditionKind, CriterionStatus, LoadGeneratorStatus};

/// What happened during a run, in a form for programs. Thresholds, comparisons and the overall result read these facts.
/// Findings describe them to the user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Facts {
    /// The checks that the load generator did not pass. Omitted if empty.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub self_checks: BTreeSet<SelfCheck>,
    /// The conditions that held for the run or for one of its phases. Omitted if empty.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub conditions: BTreeSet<Condition>,
    /// The benchmark's own result: `passed`, `failed` or `inconclusive`. Omitted if no benchmark returned a result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub benchmark_result: Option<String>,
    /// The thresholds that a benchmark evaluated itself, such as those of a kube-burner file. Omitted if empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub benchmark_thresholds: Vec<BenchmarkThreshold>,
}

/// A check that the load generator did not pass.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SelfCheck {
    /// Name of the check, for example `send-lag`. The finding `self-check/NAME` describes it.
    pub check: String,
    /// The effect on the load generator: `suspect` (degraded) or `invalid` (saturated).
    pub verdict: String,
    /// Name of the phase. Omitted if the check applies to the whole run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<String>,
}

/// A condition that held for a run or for one of its phases.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Condition {
    /// Name of the condition, for example `closed-loop` or `aborted`.
    pub kind: String,
    /// Name of the phase. Omitted if the condition applies to the whole run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<String>,
}

/// A threshold that a benchmark evaluated itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BenchmarkThreshold {
    /// Name of the threshold. Omitted if the benchmark gave none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// `passed`, `failed` or `inconclusive`.
    pub status: String,
    /// Description of the result.
    pub message: String,
}

impl SelfCheck {
    /// Returns the check, or `None` if `check` has an unknown value.
    #[must_use]
    pub fn check(&self) -> Option<Check> {
        Check::parse(&self.check)
    }

    /// Returns the effect on the load generator, or `None` if `verdict` has an unknown value.
    #[must_use]
    pub fn status(&self) -> Option<LoadGeneratorStatus> {
        LoadGeneratorStatus::parse(&self.verdict)
    }
}

impl BenchmarkThreshold {
    /// Returns the status. An unknown value is inconclusive, because it must not count as a pass.
    #[must_use]
    pub fn status(&self) -> CriterionStatus {
        CriterionStatus::parse(&self.status).unwrap_or(CriterionStatus::Inconclusive)
    }
}

impl Facts {
    /// Returns `true` if nothing is recorded.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Records a condition of the whole run.
    pub fn record(&mut self, kind: ConditionKind) {
        self.conditions.insert(Condition {
            kind: kind.to_string(),
            phase: None,
        });
    }

    /// Removes a condition from the run and from all phases.
    pub fn remove(&mut self, kind: ConditionKind) {
        self.conditions
            .retain(|condition| condition.kind != kind.as_str());
    }

    /// Removes the conditions for which `keep` returns `false`, and those of an unknown kind.
    pub fn retain_conditions(&mut self, keep: impl Fn(ConditionKind) -> bool) {
        self.conditions
            .retain(|condition| ConditionKind::parse(&condition.kind).is_some_and(&keep));
    }

    /// Returns `true` if the condition held for the run or for any phase.
    #[must_use]
    pub fn has(&self, kind: ConditionKind) -> bool {
        let mut conditions = self.conditions.iter();
        conditions.any(|condition| condition.kind == kind.as_str())
    }

    /// Records a check of the whole run that the load generator did not pass.
    pub fn record_self_check(&mut self, check: Check, status: LoadGeneratorStatus) {
        self.self_checks.insert(SelfCheck {
            check: check.to_string(),
            verdict: status.to_string(),
            phase: None,
        });
    }

    /// Returns the checks that gave the load generator this status.
    pub fn checks_with(&self, status: LoadGeneratorStatus) -> impl Iterator<Item = &SelfCheck> {
        let checks = self.self_checks.iter();
        checks.filter(move |result| result.status() == Some(status))
    }

    /// Returns `true` if the check gave the load generator this status in any phase.
    #[must_use]
    pub fn has_self_check(&self, check: Check, status: LoadGeneratorStatus) -> bool {
        self.checks_with(status)
            .any(|result| result.check() == Some(check))
    }

    /// Returns the benchmark's own result. An unknown value is inconclusive, because it must not count as a pass.
    #[must_use]
    pub fn benchmark_result(&self) -> Option<CriterionStatus> {
        let result = self.benchmark_result.as_deref()?;
        Some(CriterionStatus::parse(result).unwrap_or(CriterionStatus::Inconclusive))
    }

    /// Adds the facts of another run, or of a part of this run. The worse benchmark result remains.
    pub fn merge(&mut self, other: Self) {
        let worst = self.benchmark_result().max(other.benchmark_result());
        self.benchmark_result = worst.map(|result| result.to_string());
        self.self_checks.extend(other.self_checks);
        self.conditions.extend(other.conditions);
        self.benchmark_thresholds.extend(other.benchmark_thresholds);
    }

    /// Attributes all checks and conditions to a phase, or with `None` to the whole run.
    #[must_use]
    pub fn attributed_to(self, phase: Option<&str>) -> Self {
        let phase = || phase.map(str::to_owned);
        let self_checks = self.self_checks.into_iter().map(|result| SelfCheck {
            phase: phase(),
            ..result
        });
        let conditions = self.conditions.into_iter().map(|condition| Condition {
            phase: phase(),
            ..condition
        });
        Self {
            self_checks: self_checks.collect(),
            conditions: conditions.collect(),
            ..self
        }
    }

    /// Returns the facts that apply to one phase: its own, and those of the whole run.
    #[must_use]
    pub fn for_phase(&self, name: &str) -> Self {
        let applies = |phase: Option<&str>| phase.is_none_or(|phase| phase == name);
        let mut facts = self.clone();
        facts
            .self_checks
            .retain(|result| applies(result.phase.as_deref()));
        facts
            .conditions
            .retain(|condition| applies(condition.phase.as_deref()));
        facts
    }
}

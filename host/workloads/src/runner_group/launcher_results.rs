//! What only the launcher knows about a group: the results of live thresholds, and the metrics of servers and components.
//! It is stored with the group, so that `rg result` agrees with `rg run --wait`.

use anyhow::Context as _;
use kperf_engine::request::redaction::redact_output;
use kperf_pods::ClusterStore;
use kperf_report::{Document, Facts, Finding, Labels, Metric, Report, Threshold};
use kperf_results::{
    stored_report,
    threshold::{FailureLimit, ThresholdSpec},
};
use serde::{Deserialize, Serialize};

/// The parts of a report that replace those of the runners' merged report.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct LauncherResults {
    /// The revision of the report that the parts come from.
    #[serde(default)]
    revision: u32,
    /// The requests of the runners that the launcher has merged. A runner may have delivered its report later.
    sent: u64,
    ended: String,
    environment: Labels,
    metrics: Vec<Metric>,
    documents: Vec<Document>,
    #[serde(default)]
    facts: Facts,
    findings: Vec<Finding>,
    live_thresholds: Vec<Threshold>,
    /// The expressions that the conclusion evaluates.
    thresholds: Vec<String>,
    #[serde(default)]
    failure_limit: FailureLimit,
}

impl LauncherResults {
    pub(super) fn new(
        report: &Report,
        thresholds: &[ThresholdSpec],
        failure_limit: FailureLimit,
    ) -> Self {
        let mut findings = report.findings.clone();
        for finding in &mut findings {
            finding.message = redact_output(&finding.message);
        }
        Self {
            revision: report.revision,
            sent: report.overall.sent,
            ended: report.ended.clone(),
            environment: report.environment.clone(),
            metrics: report.metrics.clone(),
            documents: report.documents.clone(),
            facts: report.facts.clone(),
            findings,
            live_thresholds: report.thresholds.clone(),
            thresholds: thresholds
                .iter()
                .map(|spec| spec.expression().to_owned())
                .collect(),
            failure_limit,
        }
    }

    pub(super) async fn write(&self, store: &ClusterStore) -> anyhow::Result<()> {
        Ok(store
            .write_launcher_results(&serde_json::to_vec(self)?)
            .await?)
    }

    /// Returns `None` if no launcher has waited for the group.
    pub(super) async fn read(store: &ClusterStore) -> anyhow::Result<Option<Self>> {
        let bytes = store.read_launcher_results().await?;
        let results = bytes.map(|bytes| serde_json::from_slice(&bytes));
        results
            .transpose()
            .context("invalid results of the launcher")
    }

    /// Replaces parts of the runners' merged report with the launcher's. If a runner has reported after the launcher's
    /// merge, these parts are outdated, and only `failure_limit` is set.
    pub(super) fn apply(
        self,
        report: &mut Report,
        thresholds: &mut Vec<ThresholdSpec>,
        failure_limit: &mut FailureLimit,
    ) -> anyhow::Result<()> {
        *failure_limit = self.failure_limit;
        if self.sent != report.overall.sent {
            return Ok(());
        }
        let specs = self
            .thresholds
            .iter()
            .map(|text| ThresholdSpec::parse(text));
        *thresholds = specs.collect::<Result<_, _>>()?;
        report.ended = self.ended;
        report.environment = self.environment;
        report.metrics = self.metrics;
        report.documents = self.documents;
        report.findings = self.findings;
        report.thresholds = self.live_thresholds;
        report.facts = self.facts;
        report.revision = self.revision;
        stored_report::migrate_measurements(report);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use kperf_report::{ConditionKind, REVISION};
    use serde_json::{Value, json};

    use super::*;

    fn restored_limit(stored: Value) -> FailureLimit {
        let results: LauncherResults = serde_json::from_value(stored).unwrap();
        let mut limit = FailureLimit::Off;
        results
            .apply(&mut Report::default(), &mut Vec::new(), &mut limit)
            .unwrap();
        limit
    }

    #[test]
    fn migrates_results_without_a_revision() {
        let stored = json!({
            "sent": 0, "ended": "aborted", "environment": {}, "metrics": [], "documents": [],
            "findings": [{"severity": "error", "code": "threshold/aborted", "message": "stopped"}],
            "live_thresholds": [], "thresholds": [],
        });
        let results: LauncherResults = serde_json::from_value(stored).unwrap();
        let mut report = Report::default();
        results
            .apply(&mut report, &mut Vec::new(), &mut FailureLimit::Off)
            .unwrap();
        assert!(report.facts.has(ConditionKind::Aborted));
        assert_eq!(report.revision, REVISION);
    }

    #[test]
    fn restores_the_limit_on_failures() {
        let results = LauncherResults::new(&Report::default(), &[], FailureLimit::LOADS);
        let mut stored = serde_json::to_value(results).unwrap();
        assert_eq!(restored_limit(stored.clone()), FailureLimit::LOADS);

        stored["sent"] = 1.into();
        assert_eq!(restored_limit(stored.clone()), FailureLimit::LOADS);

        stored.as_object_mut().unwrap().remove("failure_limit");
        assert_eq!(restored_limit(stored), FailureLimit::Off);
    }
}

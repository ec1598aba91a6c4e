//! The warnings about an observed component.

use kperf_cluster::observe::Quantity;
use kperf_report::Finding;
use kperf_results::names::code;

use super::recorder::Recorder;

impl Recorder {
    pub(super) fn findings(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        let mut warn = |code, message: &str| {
            findings.push(Finding::warning(
                code,
                format!("component {}: {message}", self.spec.name),
            ));
        };
        let has_readings = self
            .instances
            .values()
            .any(|record| record.last_reading.is_some());
        match &self.gaps.reason {
            Some(reason) if has_readings => warn(
                code::OBSERVE_GAP,
                &format!("its values have gaps: {reason}"),
            ),
            Some(reason) => warn(
                code::OBSERVE_NO_DATA,
                &format!("nothing was measured: {reason}"),
            ),
            None if has_readings && self.gaps.are_long(self.elapsed) => warn(
                code::OBSERVE_GAP,
                "pods ended, and their usage after the last sample is missing",
            ),
            None if has_readings => {}
            None => warn(
                code::OBSERVE_NO_DATA,
                "no running pod was found; check the namespace and the selector",
            ),
        }
        let missing = self.missing_metrics().join(", ");
        if has_readings && !missing.is_empty() {
            warn(
                code::OBSERVE_MISSING_METRIC,
                &format!("the endpoint has no matching series of {missing}"),
            );
        }
        if self.is_too_short() {
            warn(
                code::OBSERVE_TOO_SHORT,
                "kubelets refresh their values only every 10 to 20 s; measure for at least a minute",
            );
        }
        let first_event = self.events.iter().min_by(|a, b| a.0.total_cmp(&b.0));
        if let Some((_, _, instance)) = first_event.filter(|_| self.spec.has_usage()) {
            let counts = [(self.oom_kills, "OOM kill"), (self.restarts, "restart")]
                .into_iter()
                .filter(|(count, _)| *count > 0);
            let counts: Vec<_> = counts
                .map(|(count, noun)| kperf_text::count(count, noun))
                .collect();
            warn(
                code::OBSERVE_RESTART,
                &format!("{}, the first in {instance}", counts.join(" and ")),
            );
        }
        findings
    }

    fn missing_metrics(&self) -> Vec<&str> {
        let process = [
            (Quantity::Cpu, "process_cpu_seconds_total"),
            (Quantity::Memory, "process_resident_memory_bytes"),
        ];
        let process = process
            .into_iter()
            .filter(|_| self.spec.has_usage() && !self.reads_kubelets());
        let named = self
            .spec
            .metrics()
            .iter()
            .enumerate()
            .map(|(index, selector)| (Quantity::Metric(index), selector.name.as_str()));
        process
            .chain(named)
            .filter(|(quantity, _)| !self.totals.contains_key(quantity))
            .map(|(_, name)| name)
            .collect()
    }
}

//! The warnings and notes about an observed component.

use kperf_cluster::observe::{InstanceEvent, ProcessKind, Quantity, Source};
use kperf_report::Finding;
use kperf_results::{names::code, terminal_summary::format_value};

use super::{Work, recorder::Recorder};

/// `metrics.k8s.io` averages its values over windows. A period of this many windows contains a whole window, even if their
/// lengths vary.
const MIN_WINDOWS: f64 = 3.0;

/// Returns one warning for the components of `control-plane` that a cluster without kubeadm lacks.
pub(super) fn missing_static_pods(components: &[String]) -> Option<Finding> {
    (!components.is_empty()).then(|| {
        let message = format!(
            "control-plane: the cluster has no pod of kubeadm for {}; name the address of each component instead",
            components.join(", ")
        );
        Finding::warning(code::OBSERVE_NO_DATA, message)
    })
}

impl Recorder {
    pub(super) fn lacks_static_pod(&self) -> bool {
        self.spec.is_control_plane && self.gaps.reason.is_none() && !self.has_readings()
    }

    pub(super) fn has_readings(&self) -> bool {
        let mut instances = self.instances.values();
        instances.any(|record| record.last_reading.is_some())
    }

    pub(super) fn findings(&self, work: Work) -> Vec<Finding> {
        let mut findings = Vec::new();
        let mut warn = |code, message: &str| {
            findings.push(Finding::warning(
                code,
                format!("component {}: {message}", self.spec.name),
            ));
        };
        let has_readings = self.has_readings();
        let source = match self.spec.source {
            Source::Kubelets(_) => "kubelets",
            Source::Endpoint(_) => "endpoint",
            Source::Process(_) => "process",
        };
        match &self.gaps.reason {
            Some(reason) if has_readings => warn(
                code::OBSERVE_GAP,
                &format!("its values have gaps: {reason}"),
            ),
            Some(reason) => warn(
                code::OBSERVE_NO_DATA,
                &format!("no scrape of its {source} succeeded: {reason}"),
            ),
            None if has_readings
                && (self.gaps.are_long(self.elapsed) || self.gaps.may_hide_overlap) =>
            {
                let cause = match self.metrics_api_window {
                    Some(_) => "metrics.k8s.io has skipped samples of the pods",
                    None => "pods ended or started between two samples",
                };
                warn(
                    code::OBSERVE_GAP,
                    &format!("{cause}, so a part of their usage is missing"),
                )
            }
            None if has_readings => {}
            // `missing_static_pods` names all such components in one warning.
            None if self.spec.is_control_plane => {}
            None => warn(
                code::OBSERVE_NO_DATA,
                "no running pod was found; check the namespace and the selector",
            ),
        }
        if has_readings && (self.misses_start() || self.covers_extra_time()) {
            let seconds = self.gaps.end_skew.max(self.gaps.start_skew.abs());
            let message = format!(
                "a scrape missed the start or the end by {seconds:.1} s; measure for longer"
            );
            warn(code::OBSERVE_GAP, &message);
        }
        let is_known = |quantity: &Quantity| self.totals.contains_key(quantity);
        let lost = self
            .metric_names(|quantity| is_known(quantity) && self.gaps.missing.contains(quantity));
        if !lost.is_empty() {
            warn(
                code::OBSERVE_GAP,
                &format!("some scrapes had no valid value of {lost}"),
            );
        }
        let stale = self.metric_names(|quantity| self.is_stale(quantity));
        if !stale.is_empty() {
            let message = format!(
                "the endpoint serves old samples of {stale}, which miss the start or the end; measure for longer"
            );
            warn(code::OBSERVE_GAP, &message);
        }
        let missing = self.metric_names(|quantity| !is_known(quantity));
        if has_readings && !missing.is_empty() && !self.spec.is_control_plane {
            warn(
                code::OBSERVE_MISSING_METRIC,
                &format!("the endpoint has no valid series that matches {missing}"),
            );
        }
        if self.is_too_short() {
            let message = match self.metrics_api_window {
                Some(window) => format!(
                    "metrics.k8s.io refreshes its values only every {window:.0} s; measure for at least {:.0} s",
                    window * MIN_WINDOWS
                ),
                None => "kubelets refresh their values only every 10 to 20 s; measure for at least a minute".to_owned(),
            };
            warn(code::OBSERVE_TOO_SHORT, &message);
        }
        let kinds = [
            (InstanceEvent::OomKill, self.oom_kills, "OOM kill"),
            (InstanceEvent::Restart, self.restarts, "restart"),
        ];
        for (kind, count, noun) in kinds.into_iter().filter(|_| self.spec.has_usage()) {
            let events = self.events.iter().filter(|(_, event, _)| *event == kind);
            let first = events.min_by(|(a_time, ..), (b_time, ..)| a_time.total_cmp(b_time));
            if let Some((.., instance)) = first {
                let count = kperf_text::count(count, noun);
                let mut message = format!("{count}, the first in {instance}");
                // A pod that is killed at its start has no series to show its limit.
                let limit = self
                    .instances
                    .get(instance)
                    .and_then(|pod| pod.memory_limit);
                if let (InstanceEvent::OomKill, Some(bytes)) = (kind, limit) {
                    message = format!("{message} (limit {})", format_value(bytes, "bytes"));
                }
                warn(code::OBSERVE_RESTART, &message);
            }
        }
        findings.extend(self.notes(work));
        findings
    }

    fn notes(&self, work: Work) -> Vec<Finding> {
        let (name, mut notes) = (&self.spec.name, Vec::new());
        if let Some(window) = self.metrics_api_window {
            let message = format!(
                "component {name}: `nodes/proxy` is denied, so CPU and memory come from metrics.k8s.io, with a resolution \
                 of {window:.0} s; peaks are lower bounds"
            );
            notes.push(Finding::info(code::OBSERVE_LIMITED_SOURCE, message));
        }
        if self.spec.is_aggregated_api() && !self.totals.is_empty() {
            let message = format!(
                "component {name}: the values describe the one replica that the metrics API of EKS selects"
            );
            notes.push(Finding::info(code::OBSERVE_LIMITED_SOURCE, message));
        }
        let records = self.instances.values();
        let leaders = records.filter(|record| record.was_leader == Some(true));
        if leaders.count() > 1 {
            let message = format!("component {name}: the leader changed, which can delay its work");
            notes.push(Finding::info(code::OBSERVE_LEADER_CHANGE, message));
        }
        // Most components of a control plane have nothing to do with the run's objects.
        let is_bystander = self
            .spec
            .process()
            .is_some_and(|process| process.kind == ProcessKind::ControlPlane);
        if work.objects > 0
            && self.spec.has_usage()
            && !is_bystander
            && self.memory_growth() == Some(0.0)
        {
            let message = format!(
                "component {name}: the memory per object is 0, because the memory never exceeded its initial value"
            );
            notes.push(Finding::info(code::OBSERVE_NO_GROWTH, message));
        }
        notes
    }

    /// Lists the Prometheus names of the selected quantities, separated by commas.
    fn metric_names(&self, is_selected: impl Fn(&Quantity) -> bool) -> String {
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
            .map(|(index, selector)| (Quantity::Metric(index), selector.to_string()));
        process
            .map(|(quantity, name)| (quantity, name.to_owned()))
            .chain(named)
            .filter(|(quantity, _)| is_selected(quantity))
            .map(|(_, name)| name)
            .collect::<Vec<_>>()
            .join(", ")
    }
}

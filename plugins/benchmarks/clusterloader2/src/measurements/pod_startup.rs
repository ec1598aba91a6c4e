//! `PodStartupLatency`: how long pods take to start.
//!
//! A *planned* pod is one that an object created by the test, such as a Deployment, should lead to. Planned pods that never
//! appear count against the thresholds.

pub mod transition_latencies;

use kperf_formats::go_duration;
use kperf_sdk::benchmark::prelude::*;
use kperf_text::time;
use workload::{
    label,
    planned_objects::{self, PlannedObjects},
    tracked_objects::pending_age_ns,
};

use self::transition_latencies::{
    Definition, Latencies, PodSet, PodStartups, RUN, SUCCEED, ScheduleTimes, TimestampExtractor,
    is_preexisting, parse_unix_us,
};
use super::{
    Selector,
    thresholds::{ResolvedThresholds, Thresholds},
};
use crate::test_config::decode::Fields;
use crate::{
    execute::{self, Execution, StepError},
    names::{code, metric},
};

/// Maximum number of pods listed in a finding.
const MAX_LISTED: usize = 10;

#[derive(Clone, Debug)]
pub enum Task {
    Start {
        selector: Selector,
        thresholds: Thresholds,
    },
    /// `scheduler` names the scheduler whose Events provide the scheduling timestamps.
    Gather { scheduler: String },
}

/// The pods tracked since `start`.
pub(crate) struct State {
    pods: execute::TrackerSet,
    /// When the tracker's initial list of pods was complete.
    listed_ns: u64,
    /// The minimum number of pods that the trackers should see, including those of the initial list.
    expected: u64,
    /// The pods that are not yet included in `expected`.
    planned: PlannedObjects,
    selector: Selector,
    thresholds: ResolvedThresholds,
}

impl State {
    pub(super) fn add_planned_pods(&mut self, manifest: &Value) {
        let namespace = manifest["metadata"]["namespace"]
            .as_str()
            .unwrap_or_default();
        let mut scopes = self.pods.scopes().iter();
        let is_watched =
            scopes.any(|scope| scope.namespace.is_empty() || scope.namespace == namespace);
        if is_watched && self.selector.fields.is_empty() {
            self.planned.add(manifest, &self.selector.labels);
        }
    }

    /// The pods seen so far cannot stand in for the pods of later owners.
    pub(super) fn forget_planned_pods(&mut self) {
        self.planned = PlannedObjects::default();
        self.expected = self.pods.observed_count();
    }

    fn expect_planned_pods(&mut self) {
        self.expected += std::mem::take(&mut self.planned).count(planned_objects::POD);
    }

    fn count_uncreated(&self) -> u64 {
        self.expected.saturating_sub(self.pods.observed_count())
    }

    /// Gives the youngest pod as much time as the thresholds allow, in case no step has waited for it.
    fn wait_until_due(&self) -> Result<(), Failure> {
        let due_ns = self.thresholds.wait_ns();
        planned_objects::wait(due_ns, || self.count_uncreated())?;
        self.pods.catch_up("run")?;
        let (now_ns, mut youngest_ns) = (run::now_ns(), u64::MAX);
        self.pods.for_each(|pod| {
            let age_ns = pending_age_ns(pod, RUN, now_ns).and(pending_age_ns(pod, SUCCEED, now_ns));
            youngest_ns = youngest_ns.min(age_ns.unwrap_or(u64::MAX));
        });
        self.pods.wait("run", due_ns.saturating_sub(youngest_ns))
    }
}

impl Task {
    pub(super) fn read(action: &str, fields: &mut Fields<'_>) -> Result<Option<Self>, Failure> {
        let selector = Selector::read(fields)?;
        let thresholds = Thresholds::read(fields)?;
        // `mapEventsByOrder` has no effect: each Event names its pod.
        fields.take("mapEventsByOrder");
        Ok(match action {
            "start" => Some(Self::Start {
                selector,
                thresholds,
            }),
            "gather" => {
                let scheduler = fields.string("schedulerName")?;
                let scheduler = scheduler.filter(|name| !name.is_empty());
                Some(Self::Gather {
                    scheduler: scheduler.unwrap_or_else(|| "default-scheduler".to_owned()),
                })
            }
            _ => None,
        })
    }

    pub(super) fn run(
        &self,
        identifier: &str,
        execution: &mut Execution<'_>,
    ) -> Result<(), StepError> {
        match self {
            Self::Start {
                selector,
                thresholds,
            } => {
                let (config, namespaces) = (execution.shared.config, &execution.shared.namespaces);
                execution.state.pod_startup.start(|| {
                    let options = |scope| tracker_options(identifier, config.definition(), scope);
                    let pods = execute::TrackerSet::start(selector, namespaces, options)?;
                    Ok(State {
                        expected: pods.observed_count(),
                        planned: PlannedObjects::default(),
                        pods,
                        listed_ns: run::now_ns(),
                        selector: selector.clone(),
                        thresholds: thresholds.resolve(config.threshold_ns()?),
                    })
                })
            }
            Self::Gather { scheduler } => execution.gather_startup(identifier, scheduler),
        }
    }
}

fn tracker_options(identifier: &str, definition: Definition, scope: Scope) -> TrackerOptions {
    // The milestones are in the order of `transition_latencies::CREATE`, `SCHEDULE`, `RUN` and `SUCCEED`. The captures are in the
    // order of `VOLUMES` and the other capture indices.
    let options = TrackerOptions::new(identifier, Kind::new("v1", "Pod"), scope)
        .milestone(Milestone::new("create").api_time("/metadata/creationTimestamp"))
        .milestone(
            Milestone::new("schedule")
                .when(Check::exists("/spec/nodeName"))
                .api_time("/status/conditions/[type=PodScheduled]/lastTransitionTime"),
        )
        .milestone(
            Milestone::new("run")
                .when(Check::equals("/status/phase", "Running"))
                .api_time("/status/containerStatuses/0/state/running/startedAt"),
        )
        .milestone(Milestone::new("succeed").when(Check::equals("/status/phase", "Succeeded")))
        .capture("/spec/volumes");
    match definition {
        Definition::Api2024 => options.capture("/status/containerStatuses"),
        Definition::Watch2026 => options.capture("/status/conditions/[type=ContainersReady]"),
    }
}

impl Execution<'_> {
    fn gather_startup(&mut self, identifier: &str, scheduler: &str) -> Result<(), StepError> {
        if let Some(state) = self.state.pod_startup.get_mut() {
            state.expect_planned_pods();
        }
        let state = self.state.pod_startup.get()?;
        state.wait_until_due()?;
        let scheduled_at = match self.shared.config.definition() {
            Definition::Api2024 => self.scheduled_at(&state.selector, scheduler)?,
            Definition::Watch2026 => ScheduleTimes::new(),
        };
        // Take the state only now, so that the pods can still be reported if the run is interrupted earlier.
        let state = self.state.pod_startup.take()?;
        let evaluate_thresholds = true;
        self.measure_startup(identifier, &state, &scheduled_at, evaluate_thresholds);
        Ok(())
    }

    /// Reports pods that were not gathered because the test ended early.
    pub(crate) fn report_ungathered_startup(&mut self, identifier: &str) {
        if let Ok(mut state) = self.state.pod_startup.take() {
            state.expect_planned_pods();
            let evaluate_thresholds = false;
            self.measure_startup(
                identifier,
                &state,
                &ScheduleTimes::new(),
                evaluate_thresholds,
            );
        }
    }

    /// Reports the startup latencies. `evaluate_thresholds` must be false unless the pods had enough time to start.
    fn measure_startup(
        &mut self,
        identifier: &str,
        state: &State,
        scheduled_at: &ScheduleTimes,
        evaluate_thresholds: bool,
    ) {
        state.pods.stop();
        let labels = self.distribution_labels("PodStartupLatency", identifier);
        state.pods.report_results(&labels, "run");
        if self.shared.config.report_pods {
            state.pods.report_objects();
        }
        let extractor = TimestampExtractor {
            definition: self.shared.config.definition(),
            scheduled_at,
            start_unix_us: self.shared.context.start_unix_us,
        };
        let mut startups = PodStartups::default();
        let mut preexisting = 0;
        state.pods.for_each(|pod| {
            if is_preexisting(pod, state.listed_ns) {
                preexisting += 1;
            } else {
                startups.add(pod, &extractor);
            }
        });
        if preexisting > 0 {
            let message = format!(
                "{identifier}: excluded {} that existed before the measurement; ClusterLoader2 counts such pods with a startup \
                 latency of 0",
                kperf_text::count(preexisting, "pod")
            );
            findings::warning(code::EARLIER_PODS, &message);
        }
        self.report_startup(identifier, &startups, state, evaluate_thresholds);
    }

    /// Reads the scheduling timestamp of each pod from the scheduler's Events.
    fn scheduled_at(&self, selector: &Selector, scheduler: &str) -> Result<ScheduleTimes, Failure> {
        // Indices of the captured fields.
        const POD_NAME: usize = 0;
        const REASON: usize = 1;
        const EVENT_TIME: usize = 2;
        const FIRST_TIMESTAMP: usize = 3;
        let event_selector = Selector {
            namespace: selector.namespace.clone(),
            labels: String::new(),
            fields: format!("involvedObject.kind=Pod,source={scheduler}"),
        };
        let events =
            execute::TrackerSet::start(&event_selector, &self.shared.namespaces, |scope| {
                TrackerOptions::new("scheduler events", Kind::new("v1", "Event"), scope)
                    .milestone(Milestone::new("seen"))
                    .capture("/involvedObject/name")
                    .capture("/reason")
                    .capture("/eventTime")
                    .capture("/firstTimestamp")
            })?;
        events.stop();
        let mut scheduled_at = ScheduleTimes::new();
        events.for_each(|event| {
            let text = |index: usize| -> Option<String> {
                serde_json::from_str(event.captures.get(index)?).ok()
            };
            if text(REASON).as_deref() != Some("Scheduled") {
                return;
            }
            let time = |index: usize| parse_unix_us(&text(index)?);
            // Older Events have only `firstTimestamp`, in whole seconds.
            if let (Some(pod), Some(time_us)) = (
                text(POD_NAME),
                time(EVENT_TIME).or_else(|| time(FIRST_TIMESTAMP)),
            ) {
                scheduled_at.insert((event.namespace.clone(), pod), time_us);
            }
        });
        if scheduled_at.is_empty() {
            findings::warning(
                code::NO_SCHEDULER_EVENTS,
                &format!(
                    "no Scheduled events from {scheduler} found, so scheduling times are unknown with latency definition {}; \
                     check that `schedulerName` matches the scheduler; if the events have expired (after an hour), use --set definition={}",
                    Definition::Api2024.name(),
                    Definition::Watch2026.name()
                ),
            );
        }
        Ok(scheduled_at)
    }

    fn report_startup(
        &mut self,
        identifier: &str,
        startups: &PodStartups,
        state: &State,
        evaluate_thresholds: bool,
    ) {
        let thresholds = &state.thresholds;
        let definition = self.shared.config.definition();
        let base = [
            label("measurement", identifier),
            label("test", &self.shared.test.name),
            definition.report_label(),
        ];
        let (mut incomplete, uncreated) = (Vec::new(), state.count_uncreated());
        for set in PodSet::VARIANTS {
            // The set of a pod that does not exist is unknown.
            let uncreated = if set == PodSet::All { uncreated } else { 0 };
            let set_labels = [&base[..], &[label("set", set.prefix())]].concat();
            for count in startups.counts(definition, set) {
                let transition = count.transition.map(|name| label("transition", name));
                let labels: Vec<Label> = set_labels.iter().cloned().chain(transition).collect();
                run::report_metric(count.name, count.pods as f64, "objects", &labels);
            }
            for transition in definition.transitions() {
                let latencies = startups.latencies(transition, set);
                let mut samples = state.pods.samples("pods", latencies.samples());
                samples.uncreated = uncreated;
                let arrivals_ns = startups.arrivals_ns(&latencies, set);
                tracking::report_latencies_by_arrival(
                    transition.name,
                    &set_labels,
                    &samples,
                    &arrivals_ns,
                );
                if let Some(ns) = latencies.untimed_upper_bound_ns() {
                    let labels =
                        [&set_labels[..], &[label("transition", transition.name)]].concat();
                    run::report_metric(
                        metric::UNTIMED_UPPER_BOUND,
                        ns as f64 / 1e9,
                        "seconds",
                        &labels,
                    );
                }
                log_latencies(set, startups, &latencies, thresholds);
                let untimed = latencies.count_untimed();
                if untimed > 0 && set == PodSet::All {
                    incomplete.push(format!("{} ({untimed})", transition.name));
                }
                if transition.name == metric::POD_STARTUP && evaluate_thresholds {
                    if set == PodSet::All {
                        self.describe_startup(identifier, startups, &latencies, state);
                    }
                    let subset = match set {
                        PodSet::All => String::new(),
                        set => format!("{} pods: ", set.prefix()),
                    };
                    thresholds.evaluate(transition.name, &samples, &subset, self);
                }
            }
        }
        if !incomplete.is_empty() {
            let message = format!(
                "{identifier}: some of the {} pods are excluded from the percentiles because a timestamp is missing, or two \
                 watch events arrived too close together to be timed; excluded pods by latency metric: {}",
                startups.count(PodSet::All),
                incomplete.join(", ")
            );
            findings::warning(code::PODS_WITHOUT_TIMES, &message);
        }
        for (percentile, ns) in thresholds.by_percentile() {
            let labels = [&base[..], &[label("percentile", percentile.to_string())]].concat();
            run::report_metric(metric::THRESHOLD, ns as f64 / 1e9, "seconds", &labels);
        }
        if evaluate_thresholds {
            self.report_pods_that_never_ran(startups, uncreated, &base);
        }
    }

    fn report_pods_that_never_ran(
        &mut self,
        startups: &PodStartups,
        uncreated: u64,
        labels: &[Label],
    ) {
        if uncreated > 0 {
            let pods = kperf_text::count(uncreated, "pod");
            self.report_problem(
                code::PODS_NEVER_RAN,
                format!("controllers did not create {pods} in time"),
            );
        }
        let never_ran = startups.never_ran();
        if never_ran.len() > 0 {
            run::report_metric(
                metric::PODS_NEVER_RAN,
                never_ran.len() as f64,
                "objects",
                labels,
            );
            let (total, count) = (startups.count(PodSet::All), never_ran.len());
            let listed: Vec<&str> = never_ran.take(MAX_LISTED).collect();
            self.report_problem(
                code::PODS_NEVER_RAN,
                format!(
                    "{count} of {total} pods never ran: {}{}",
                    listed.join(", "),
                    if count > listed.len() { ", …" } else { "" }
                ),
            );
        }
    }

    /// Summarises the `pod_startup` latency of all pods, and lists the slowest pods.
    fn describe_startup(
        &mut self,
        identifier: &str,
        startups: &PodStartups,
        latencies: &Latencies,
        state: &State,
    ) {
        let slowest = format_slowest_pods(startups, latencies);
        findings::info(code::WORST_PODS, &format!("{identifier}: {slowest}"));
        let missing = latencies.missing.len() + state.count_uncreated() as usize;
        self.results.push(format!(
            "{identifier}: {} ({})",
            summarise(latencies, missing),
            self.shared.config.definition().name()
        ));
    }
}

/// Formats a summary such as `98 pods, startup latency p50 1.20s, p99 2.50s, 2 more not measured`.
fn summarise(latencies: &Latencies, missing: usize) -> String {
    let measured = latencies.sorted.len();
    match (measured, missing) {
        (0, 0) => return "no pods".to_owned(),
        (0, _) => {
            return format!(
                "{}, startup latency not measured",
                kperf_text::count(missing, "pod")
            );
        }
        _ => {}
    }
    let mut text = format!(
        "{}, startup latency p50 {}, p99 {}",
        kperf_text::count(measured, "pod"),
        time(latencies.percentile_ns(50)),
        time(latencies.percentile_ns(99))
    );
    if missing > 0 {
        text.push_str(&format!(", {missing} more not measured"));
    }
    text
}

fn format_percentiles(latencies: &Latencies) -> String {
    let percentile = |percent| go_duration::format(latencies.percentile_ns(percent));
    format!(
        "perc50: {}, perc90: {}, perc99: {}",
        percentile(50),
        percentile(90),
        percentile(99)
    )
}

/// Lists the slowest pods in the format of ClusterLoader2's log.
fn format_slowest_pods(startups: &PodStartups, latencies: &Latencies) -> String {
    let slowest = latencies.slowest(MAX_LISTED);
    let entries: Vec<String> = slowest
        .iter()
        .map(|(ns, pod)| {
            let name = startups.pods.get(*pod).map_or("", String::as_str);
            format!("{{{name} {}}}", go_duration::format(*ns))
        })
        .collect();
    format!(
        "{} worst {} latencies: [{}]",
        slowest.len(),
        latencies.transition,
        entries.join(" ")
    )
}

fn log_latencies(
    set: PodSet,
    startups: &PodStartups,
    latencies: &Latencies,
    thresholds: &ResolvedThresholds,
) {
    let name = format!("{}PodStartupLatency", set.prefix());
    kperf_sdk::info!("{name}: {}", format_slowest_pods(startups, latencies));
    let thresholds_text = if latencies.transition == metric::POD_STARTUP {
        format!(
            "; thresholds {}, {}, {}",
            go_duration::format(thresholds.perc50_ns),
            go_duration::format(thresholds.perc90_ns),
            go_duration::format(thresholds.perc99_ns)
        )
    } else {
        String::new()
    };
    kperf_sdk::info!("{name}: {}{thresholds_text}", format_percentiles(latencies));
}

#[cfg(test)]
mod tests;

//! `PodStartupLatency`: how long pods take to start.

pub mod moments;

use kperf_formats::go_duration;
use kperf_sdk::benchmark::prelude::*;
use kperf_text::time;
use workload::label;

use self::moments::{
    Definition, Latencies, POD_STARTUP, PodSet, Reading, ScheduledAt, Startup, unix_us, was_there,
};
use super::{
    Selector,
    limits::{Limits, Thresholds},
};
use crate::cl2::decode::Fields;
use crate::execute::{self, Execution, Trouble};

/// Maximum number of pods listed in a finding.
const MAX_NAMED: usize = 10;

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
pub(crate) struct Followed {
    pods: execute::Followed,
    /// When the tracker's initial list of pods was complete.
    listed_ns: u64,
    selector: Selector,
    limits: Limits,
}

impl Task {
    pub(super) fn read(verb: &str, fields: &mut Fields<'_>) -> Result<Option<Self>, Failure> {
        let selector = Selector::read(fields)?;
        let thresholds = Thresholds::read(fields)?;
        // `mapEventsByOrder` has no effect: each Event names its pod.
        fields.take("mapEventsByOrder");
        Ok(match verb {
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
    ) -> Result<(), Trouble> {
        match self {
            Self::Start {
                selector,
                thresholds,
            } => {
                let (config, namespaces) = (execution.shared.config, &execution.shared.namespaces);
                execution.started.pod_startup.start(|| {
                    let options = |scope| tracker_options(identifier, config.definition(), scope);
                    Ok(Followed {
                        pods: execute::Followed::start(selector, namespaces, options)?,
                        listed_ns: run::now_ns(),
                        selector: selector.clone(),
                        limits: thresholds.or(config.threshold_ns()?),
                    })
                })
            }
            Self::Gather { scheduler } => execution.gather_startup(identifier, scheduler),
        }
    }
}

fn tracker_options(identifier: &str, definition: Definition, scope: Scope) -> TrackerOptions {
    // The milestones are in the order of `timestamps::CREATE`, `SCHEDULE`, `RUN` and `SUCCEED`. The captures are in the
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
    fn gather_startup(&mut self, identifier: &str, scheduler: &str) -> Result<(), Trouble> {
        let followed = self.started.pod_startup.get()?;
        followed.pods.catch_up("run")?;
        let scheduled_at = match self.shared.config.definition() {
            Definition::Api2024 => self.scheduled_at(&followed.selector, scheduler)?,
            Definition::Watch2026 => ScheduledAt::new(),
        };
        // Take the state only now, so that the pods can still be reported if the run is interrupted earlier.
        let followed = self.started.pod_startup.take()?;
        self.measure_startup(identifier, &followed, &scheduled_at, true);
        Ok(())
    }

    /// Reports pods that were not gathered because the test ended early.
    pub(crate) fn keep_startup(&mut self, identifier: &str) {
        if let Ok(followed) = self.started.pod_startup.take() {
            self.measure_startup(identifier, &followed, &ScheduledAt::new(), false);
        }
    }

    /// Reports the startup latencies. `evaluate_thresholds` must be false unless the pods had enough time to start.
    fn measure_startup(
        &mut self,
        identifier: &str,
        followed: &Followed,
        scheduled_at: &ScheduledAt,
        is_judged: bool,
    ) {
        followed.pods.stop();
        if self.shared.config.report_pods {
            followed.pods.report_objects();
        }
        let reading = Reading {
            definition: self.shared.config.definition(),
            scheduled_at,
            start_unix_us: self.shared.context.start_unix_us,
        };
        let mut startup = Startup::default();
        let mut earlier = 0;
        followed.pods.for_each(|pod| {
            if was_there(pod, followed.listed_ns) {
                earlier += 1;
            } else {
                startup.add(pod, &reading);
            }
        });
        if earlier > 0 {
            let message = format!(
                "{identifier}: excluded {} that existed before the measurement; ClusterLoader2 counts such pods with a startup \
                 latency of 0",
                kperf_text::count(earlier, "pod")
            );
            findings::warning("earlier-pods", &message);
        }
        self.report(identifier, &startup, &followed.limits, is_judged);
    }

    /// Reads the scheduling timestamp of each pod from the scheduler's Events.
    fn scheduled_at(&self, selector: &Selector, scheduler: &str) -> Result<ScheduledAt, Failure> {
        let of_pods = Selector {
            namespace: selector.namespace.clone(),
            labels: String::new(),
            fields: format!("involvedObject.kind=Pod,source={scheduler}"),
        };
        let events = execute::Followed::start(&of_pods, &self.shared.namespaces, |scope| {
            TrackerOptions::new("scheduler events", Kind::new("v1", "Event"), scope)
                .milestone(Milestone::new("seen"))
                .capture("/involvedObject/name")
                .capture("/reason")
                .capture("/eventTime")
                .capture("/firstTimestamp")
        })?;
        events.stop();
        let mut scheduled_at = ScheduledAt::new();
        events.for_each(|event| {
            let text = |at: usize| -> Option<String> {
                serde_json::from_str(event.captures.get(at)?).ok()
            };
            if text(1).as_deref() != Some("Scheduled") {
                return;
            }
            let time = |at: usize| unix_us(&text(at)?);
            // Older Events have only `firstTimestamp`, in whole seconds.
            if let (Some(pod), Some(at_us)) = (text(0), time(2).or_else(|| time(3))) {
                scheduled_at.insert((event.namespace.clone(), pod), at_us);
            }
        });
        if scheduled_at.is_empty() {
            findings::warning(
                "no-scheduler-events",
                &format!(
                    "no Scheduled events from {scheduler} found, so definition {} has no latencies from or to scheduling; \
                     events expire after an hour; set schedulerName to the scheduler's name, or use definition {}",
                    Definition::Api2024.name(),
                    Definition::Watch2026.name()
                ),
            );
        }
        Ok(scheduled_at)
    }

    fn report(&mut self, identifier: &str, startup: &Startup, limits: &Limits, is_judged: bool) {
        let definition = self.shared.config.definition();
        let base = [
            label("measurement", identifier),
            label("test", &self.shared.test.name),
            label("definition", definition.name()),
        ];
        let mut lacking = Vec::new();
        for set in PodSet::EACH {
            let of_set = [&base[..], &[label("set", set.prefix())]].concat();
            for count in startup.counts(definition, set) {
                let transition = count.transition.map(|name| label("transition", name));
                let labels: Vec<Label> = of_set.iter().cloned().chain(transition).collect();
                run::report_metric(count.name, count.pods as f64, "objects", &labels);
            }
            for transition in definition.transitions() {
                let latencies = startup.latencies(transition, set);
                let values: Vec<u64> = latencies.sorted.iter().map(|(ns, _)| *ns).collect();
                run::report_distribution(transition.name, &of_set, &values);
                log(set, startup, &latencies, limits);
                if latencies.missing > 0 && set == PodSet::All {
                    lacking.push(format!("{} ({})", transition.name, latencies.missing));
                }
                if transition.name == POD_STARTUP && is_judged {
                    self.check(identifier, set, startup, &latencies, limits);
                }
            }
        }
        if !lacking.is_empty() {
            let message = format!(
                "{identifier}: some of the {} pods are excluded from the percentiles because a timestamp is missing, or two \
                 events arrived together; excluded pods: {}",
                startup.count(PodSet::All),
                lacking.join(", ")
            );
            findings::warning("pods-without-times", &message);
        }
        for (percentile, ns) in limits.by_percentile() {
            let labels = [&base[..], &[label("percentile", percentile.to_string())]].concat();
            run::report_metric("threshold", ns as f64 / 1e9, "seconds", &labels);
        }
        let never_ran = startup.never_ran();
        if never_ran.len() > 0 && is_judged {
            run::report_metric("pods_never_ran", never_ran.len() as f64, "objects", &base);
            let (all, count) = (startup.count(PodSet::All), never_ran.len());
            let named: Vec<&str> = never_ran.take(MAX_NAMED).collect();
            self.problem(
                "pods-never-ran",
                format!(
                    "{count} of {all} pods never ran: {}{}",
                    named.join(", "),
                    if count > named.len() { ", …" } else { "" }
                ),
            );
        }
    }

    /// Evaluates the `pod_startup` thresholds and reports the slowest pods.
    fn check(
        &mut self,
        identifier: &str,
        set: PodSet,
        startup: &Startup,
        latencies: &Latencies,
        limits: &Limits,
    ) {
        let name = format!("{}{identifier}", set.prefix());
        if set == PodSet::All {
            findings::info(
                "worst-pods",
                &format!("{name}: {}", worst(startup, latencies)),
            );
            self.results.push(format!(
                "{identifier}: {} ({})",
                in_words(latencies),
                self.shared.config.definition().name()
            ));
        }
        let of_set = match set {
            PodSet::All => String::new(),
            set => format!("{} pods: ", set.prefix()),
        };
        for violation in limits.violations(latencies) {
            self.problem("threshold-exceeded", format!("{of_set}{violation}"));
        }
    }
}

/// Formats a summary such as `98 pods, startup latency p50 1.20s, p99 2.50s, 2 more not measured`.
fn in_words(latencies: &Latencies) -> String {
    let (known, missing) = (latencies.sorted.len(), latencies.missing);
    match (known, missing) {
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
        kperf_text::count(known, "pod"),
        time(latencies.percentile_ns(50)),
        time(latencies.percentile_ns(99))
    );
    if missing > 0 {
        text.push_str(&format!(", {missing} more not measured"));
    }
    text
}

fn percentiles(latencies: &Latencies) -> String {
    let of = |percent| go_duration::text(latencies.percentile_ns(percent));
    format!("perc50: {}, perc90: {}, perc99: {}", of(50), of(90), of(99))
}

/// Lists the slowest pods in the format of ClusterLoader2's log.
fn worst(startup: &Startup, latencies: &Latencies) -> String {
    let worst = latencies.worst(MAX_NAMED);
    let named: Vec<String> = worst
        .iter()
        .map(|(ns, pod)| {
            let name = startup.pods.get(*pod).map_or("", String::as_str);
            format!("{{{name} {}}}", go_duration::text(*ns))
        })
        .collect();
    format!(
        "{} worst {} latencies: [{}]",
        worst.len(),
        latencies.transition,
        named.join(" ")
    )
}

fn log(set: PodSet, startup: &Startup, latencies: &Latencies, limits: &Limits) {
    let name = format!("{}PodStartupLatency", set.prefix());
    kperf_sdk::info!("{name}: {}", worst(startup, latencies));
    let limits = if latencies.transition == POD_STARTUP {
        format!(
            "; thresholds {}, {}, {}",
            go_duration::text(limits.perc50_ns),
            go_duration::text(limits.perc90_ns),
            go_duration::text(limits.perc99_ns)
        )
    } else {
        String::new()
    };
    kperf_sdk::info!("{name}: {}{limits}", percentiles(latencies));
}

#[cfg(test)]
mod tests;

//! `Timer`: measures the time between `start` and `stop` calls.

use std::collections::BTreeMap;

use kperf_sdk::Failure;
use kperf_sdk::benchmark::{findings, run};
use workload::label;

use crate::summary_files::{DataItem, PerfData};
use crate::test_config::decode::Fields;
use crate::test_config::resolved::Test;
use crate::{
    execute::{Execution, StepError},
    names::{code, metric},
};

#[derive(Clone, Debug)]
pub enum Task {
    Start { label: String },
    Stop { label: String },
    Gather,
}

/// Start times of running timers and durations of stopped timers, by label.
#[derive(Default)]
pub(crate) struct Timers {
    started_ns: BTreeMap<String, u64>,
    durations_ns: BTreeMap<String, u64>,
}

/// Notes before the test that timers will report shorter durations than in ClusterLoader2.
pub(crate) fn report_timer_difference(test: &Test) {
    let has_method = |prefix: &str| test.calls().any(|call| call.method.starts_with(prefix));
    if has_method("Timer") && has_method("WaitFor") {
        let message = "Timer: WaitFor measurements end as soon as their objects are ready; ClusterLoader2 polls only every 5 s (30 s for nodes \
                       and generic objects), so its durations are longer by up to one poll interval per wait";
        findings::info(code::MEASURED_OTHERWISE, message);
    }
}

impl Task {
    pub(super) fn read(action: &str, fields: &mut Fields<'_>) -> Result<Option<Self>, Failure> {
        let label = fields.string("label")?.unwrap_or_default();
        Ok(match action {
            "start" => Some(Self::Start { label }),
            "stop" => Some(Self::Stop { label }),
            "gather" => Some(Self::Gather),
            _ => None,
        })
    }

    pub(super) fn run(
        &self,
        identifier: &str,
        execution: &mut Execution<'_>,
    ) -> Result<(), StepError> {
        let timers = &mut execution.state.timer;
        match self {
            Self::Start { label } => {
                timers.started_ns.insert(label.clone(), run::now_ns());
            }
            Self::Stop { label } => {
                let Some(started_ns) = timers.started_ns.remove(label) else {
                    let message = format!("timer `{label}` was not started");
                    return Err(StepError::Failed(message));
                };
                let ns = run::now_ns().saturating_sub(started_ns);
                timers.durations_ns.insert(label.clone(), ns);
            }
            Self::Gather => gather(identifier, execution),
        }
        Ok(())
    }
}

fn gather(identifier: &str, execution: &Execution<'_>) {
    let seconds: BTreeMap<String, f64> = execution
        .state
        .timer
        .durations_ns
        .iter()
        .map(|(name, ns)| (name.clone(), *ns as f64 / 1e9))
        .collect();
    for (name, seconds) in &seconds {
        let labels = [
            label("measurement", identifier),
            label("test", &execution.shared.test.name),
            label("timer", name),
        ];
        run::report_metric(metric::TIMER, *seconds, "seconds", &labels);
    }
    let summary = PerfData {
        version: "v1".to_owned(),
        data_items: vec![DataItem {
            data: seconds,
            unit: "s".to_owned(),
            labels: [("test".to_owned(), "phases".to_owned())].into(),
        }],
    };
    execution.report_document("Timer", &summary);
}

//! One measurement: a whole run, or one step of a search.
//!
//! | module | job |
//! | --- | --- |
//! | `driver` | takes the objects through the warm-up, and through the batches or the flow |
//! | `controller_period` | starts and ends the period of the controller's metrics |
//! | `pacer` | queues each create when it is due |
//! | `arrival_stats` | records the lag of the measured creates behind their schedule |
//! | `progress` | passes the progress, the charts and the samples to the host during the measurement |
//! | `results` | reports the metrics, and sums up the classes |

mod arrival_stats;
mod controller_period;
mod driver;
mod pacer;
mod progress;
mod results;

use kperf_sdk::benchmark::prelude::*;

pub use self::results::Measurement;
use self::{controller_period::ControllerPeriod, driver::Driver};
use crate::{OperatorWorkload, latency_trend::Extension, schedule::Plan};

/// What to measure.
#[derive(Clone, Copy)]
pub(crate) struct Params<'a> {
    pub(crate) workload: &'a OperatorWorkload,
    pub(crate) plan: &'a Plan,
    /// `None` outside a search.
    pub(crate) step: Option<SearchStep<'a>>,
}

#[derive(Clone, Copy)]
pub(crate) struct SearchStep<'a> {
    pub(crate) name: &'a str,
    pub(crate) extension: Extension,
}

impl<'a> Params<'a> {
    fn step_name(self) -> Option<&'a str> {
        self.step.map(|step| step.name)
    }
}

/// Returns false if an object timed out.
pub(crate) fn probe(params: Params<'_>, classes: &[usize]) -> Result<bool, Failure> {
    Driver::start(params)?.run_probe(classes)
}

pub(crate) fn run(params: Params<'_>) -> Result<Measurement, Failure> {
    let (workload, step_name) = (params.workload, params.step_name());
    if params.plan.warm_up_ns > 0 && !workload.mode.has_steady_state() {
        Driver::start(params)?.run_warm_up_batches()?;
    }
    let period = ControllerPeriod::start(params)?;
    let mut created = None;
    let mut measurement = Driver::start(params).and_then(|mut driver| {
        driver.period = Some(&period);
        let ended = driver.run();
        created = ended.is_ok().then_some(driver.created());
        // A run that ends early keeps the samples so far.
        let measurement = driver.finish(ended.is_err());
        ended.and(measurement)
    });
    if let Some(controller) = &workload.controller {
        let labels = Vec::from_iter(step_name.map(|name| workload::label("part", name)));
        let objects = created.map(|created| period.objects(created));
        let finished = controller.finish(period.start_ns.get(), objects, &labels);
        if let Some(idle) = &workload.idle {
            idle.report_cpu(controller.seconds_per_scrape.get(), &labels);
        }
        let activity = finished?;
        if let (Ok(measurement), Some(activity)) = (&mut measurement, activity) {
            measurement.add_controller(params, activity);
        }
    }
    measurement
}

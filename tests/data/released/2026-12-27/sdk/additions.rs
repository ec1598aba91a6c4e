//! Uses the additions to the SDK that came with `kperf:workload` 0.1.1 and `kperf:benchmark` 0.1.4 and 0.1.5. It calls the host,
//! so it is only compiled.

use std::time::Duration;

use kperf_sdk::{
    benchmark::prelude::*,
    exporter::BeginContext,
    generator::{self, Action, ApiResource, Batch, Outcome, Template, WorkflowGenerator},
    testing,
};

fn diagnosis() -> Result<(), Failure> {
    servers::checkpoint(10_000)?;
    let _: bool = run::impact("during", "before")?.is_valid;
    run::report_diagnosis("reads", &run::diagnose("during", Some("before"))?);
    Ok(())
}

fn operators(tracker: &Tracker) -> Result<cluster::Call, Failure> {
    let _: Vec<u64> = tracker.writes(0).iter().filter_map(|writes| Some(writes.deleted?.sent_ns)).collect();
    cluster::Call::fetch_url("http://127.0.0.1:8080/metrics", cluster::CallTimes { after_ms: 0, every_ms: 1000 })
}

fn extensions(template: Template) -> Result<Template, Failure> {
    generator::count("conflicts", testing::counter("conflicts"));
    let ApiResource { plural, namespaced: _ } = generator::discover("v1", "Pod")?;
    Ok(template.expect([404]).workflow(plural))
}

fn workflows<G: WorkflowGenerator>(generator: &mut G, outcome: &Outcome<'_>, next: &mut Batch) -> Result<Duration, Failure> {
    match generator.advance(outcome, next)? {
        Action::Send | Action::Succeed => Ok(Duration::ZERO),
        Action::SendAfter(delay) => Ok(delay),
        Action::Fail(reason) => Err(Failure::new("failed", reason)),
    }
}

fn harness<G: WorkflowGenerator>(opened: &testing::Opened<G>, response: &testing::Answer) -> Result<(Action, Option<testing::Request>), Failure> {
    opened.advance(response)
}

fn queries(context: &BeginContext) -> Result<bool, Failure> {
    context.convert_queries(|file| Ok(file.clone()))
}

//! Uses the additions to the SDK that came with `kperf:benchmark` 0.1.6 and 0.1.7. It calls the host, so it is only compiled.

use kperf_sdk::benchmark::prelude::*;

fn discovery() -> Result<(String, bool), Failure> {
    let cluster::DiscoveredResource { plural, namespaced } = cluster::discover(&Kind::new("example.com/v1", "Widget"))?;
    Ok((plural, namespaced))
}

fn setup() -> Result<(u64, Vec<String>), Failure> {
    let run::SetupSummary { total_bytes, crds } = run::describe_setup();
    run::apply_setup()?;
    Ok((total_bytes, crds))
}

fn live_thresholds(tracker: &Tracker) -> Result<(), Failure> {
    run::monitor("step 1", &["response p99 < 1s".into()])?;
    tracker.monitor_latency("startup", None, "create", "running", 100)
}

fn components() -> Result<Vec<String>, Failure> {
    let observer = servers::Observer::create(None)?;
    observer.start(Some("churn"))?;
    observer.stop();
    let servers::Observation { measures, warnings } = observer.finish(Some(100));
    for measure in measures {
        run::report_metric(&measure.name, measure.value, &measure.unit, &measure.labels);
    }
    Ok(warnings)
}

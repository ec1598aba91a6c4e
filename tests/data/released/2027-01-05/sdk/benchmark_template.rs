//! Creates pods at a fixed rate and measures their startup latency.

use kperf_sdk::benchmark::prelude::*;

/// The pods to create.
#[derive(Deserialize, JsonSchema)]
#[serde(
    crate = "kperf_sdk::serde",
    rename_all = "camelCase",
    deny_unknown_fields
)]
// Built-in kinds in the run's namespaces need no grant. A custom resource does: "*:widgets.example.com@_run".
#[schemars(extend("x-grants" = []))]
// The names that `run` reports. The host rejects a threshold on a misspelt name before the run starts.
#[schemars(extend("x-results" = ["scheduling", "startup"]))]
// Tables show this latency first. Descriptors also give a metric its unit, its direction and its rule for merging.
#[schemars(extend("x-metrics" = {"startup": {"role": "main-latency"}}))]
struct Config {
    /// Number of pods.
    #[serde(default = "default_pods")]
    #[schemars(range(min = 1))]
    pods: u64,
    /// Pods created per second.
    #[serde(default = "default_rate_per_second")]
    rate_per_second: f64,
}

fn default_pods() -> u64 {
    10
}

fn default_rate_per_second() -> f64 {
    5.0
}

struct Plugin;

impl Benchmark for Plugin {
    type Config = Config;

    fn run(context: RunContext, config: Config) -> Result<Verdict, Failure> {
        let namespace = context.name("pods");
        if context.dry_run {
            let message = format!("would create {} pods in {namespace}", config.pods);
            run::report_finding("info", "dry-run", &message);
            return Ok(Verdict::passed(""));
        }
        cluster::create_namespace(&namespace, &[])?;
        let tracker = Tracker::start(
            &TrackerOptions::new("pods", Kind::new("v1", "Pod"), Scope::namespace(&namespace))
                .milestone(Milestone::new("scheduled").when(Check::exists("/spec/nodeName")))
                .milestone(
                    Milestone::new("running").when(Check::equals("/status/phase", "Running")),
                ),
        )?;

        let bulk = Bulk::new(&BulkOptions::rate("create pods", config.rate_per_second));
        for number in 0..config.pods {
            bulk.push(&[Action::of(Operation::create(&pod(&namespace, number)))])?;
            run::progress("create pods", number + 1, config.pods);
        }
        let created = bulk.finish()?;

        tracker.wait("running", created.succeeded, 120_000)?;
        tracker.report_latency("scheduling", &[], "sent", "scheduled", clock::RECEIVED)?;
        let startup = tracker.report_latency("startup", &[], "sent", "running", clock::RECEIVED)?;
        Ok(Verdict::passed_if(
            startup.count == config.pods,
            format!("{} of {} pods started", startup.count, config.pods),
        ))
    }
}

fn pod(namespace: &str, number: u64) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": { "namespace": namespace, "name": format!("pod-{number}") },
        "spec": { "containers": [{
            "name": "pause",
            "image": "registry.k8s.io/pause:3.10",
            "securityContext": {
                "runAsNonRoot": true,
                "allowPrivilegeEscalation": false,
                "capabilities": {"drop": ["ALL"]},
                "seccompProfile": {"type": "RuntimeDefault"},
            },
        }] },
    })
}

kperf_sdk::export_benchmark!(Plugin);

// `run` calls the host, so it works only in a component. `kperf-host plugin test` runs it against the simulator.
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pods_are_numbered_within_the_namespace() {
        let expected = json!({"namespace": "a", "name": "pod-7"});
        assert_eq!(pod("a", 7)["metadata"], expected);
    }
}

//! Measures watch event latency while other clients list.

use kperf_sdk::benchmark::prelude::*;

/// The ConfigMaps to create and the background load.
#[derive(Deserialize, JsonSchema)]
#[serde(
    crate = "kperf_sdk::serde",
    rename_all = "camelCase",
    deny_unknown_fields,
    default
)]
#[schemars(extend("x-file-types" = [{"name": "watch propagation test", "keys": ["watchPropagation"]}]))]
// Built-in kinds in the run's namespaces need no grant. A custom resource does: "*:widgets.example.com@_run".
#[schemars(extend("x-grants" = []))]
struct Config {
    /// A short description of the test. `kperf-host run FILE` recognises a file by this key.
    watch_propagation: String,
    /// ConfigMaps to create.
    #[schemars(range(min = 1, max = 100_000))]
    objects: u64,
    /// ConfigMaps created per second.
    rate_per_second: f64,
    /// Size of each ConfigMap's data, in bytes.
    #[schemars(range(max = 500_000))]
    bytes: usize,
    /// Background LIST requests per second; 0 = none.
    list_rate: f64,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            watch_propagation: "watch event latency".to_owned(),
            objects: 200,
            rate_per_second: 100.0,
            bytes: 256,
            list_rate: 0.0,
        }
    }
}

struct WatchPropagation;

impl Benchmark for WatchPropagation {
    type Config = Config;

    fn run(context: RunContext, config: Config) -> Result<Verdict, Failure> {
        run::describe(&config.watch_propagation);
        let namespace = context.name("watch-propagation");
        if context.dry_run {
            run::report_finding(
                "info",
                "dry-run",
                &format!("would create {} ConfigMaps in {namespace}", config.objects),
            );
            return Ok(Verdict::passed(""));
        }
        let lists = (config.list_rate > 0.0).then(|| list_profile(&namespace, config.list_rate));
        if let Some(profile) = &lists {
            // Validation compiles the load's generator, which would otherwise delay the measurement.
            load::validate("lists", profile, 1)?;
        }
        cluster::create_namespace(&namespace, &[])?;
        let configmap = || Kind::new("v1", "ConfigMap");
        let tracker = Tracker::start(
            &TrackerOptions::new(
                "configmaps",
                configmap(),
                Scope::namespace(&namespace).labels("watched=true"),
            )
            .milestone(Milestone::new("seen").api_time("/metadata/creationTimestamp"))
            .milestone(Milestone::new("deleted").on_deletion()),
        )?;
        let list_load = lists
            .map(|profile| load::Phase::start("lists", &profile, 1))
            .transpose()?;

        let bulk = Bulk::new(&BulkOptions::rate(
            "create ConfigMaps",
            config.rate_per_second,
        ));
        let data = "x".repeat(config.bytes);
        for number in 0..config.objects {
            let manifest = json!({
                "apiVersion": "v1",
                "kind": "ConfigMap",
                "metadata": {
                    "namespace": namespace,
                    "name": format!("watched-{number}"),
                    "labels": { "watched": "true" },
                },
                "data": { "data": data },
            });
            bulk.push(&[Action::of(Operation::create(&manifest))])?;
            run::progress("create ConfigMaps", number + 1, config.objects);
        }
        let created = bulk.finish()?;
        tracker.wait("seen", created.succeeded, 60_000)?;
        let propagation =
            tracker.report_latency("propagation", &[], "sent", "seen", clock::RECEIVED)?;

        let bulk = Bulk::new(&BulkOptions::rate(
            "delete ConfigMaps",
            config.rate_per_second,
        ));
        for number in 0..config.objects {
            let name = format!("watched-{number}");
            bulk.push(&[Action::of(Operation::delete(configmap(), &namespace, name))])?;
        }
        bulk.finish()?;
        tracker.wait("gone", created.succeeded, 60_000)?;
        tracker.report_latency("lifetime", &[], "seen", "deleted", clock::RECEIVED)?;
        if let Some(list_load) = list_load {
            let lists = list_load.stop()?;
            run::report_metric("lists", lists.succeeded as f64, "requests", &[]);
        }
        run::report_metric(
            "creation-rate",
            created.succeeded_per_sec(),
            "objects-per-second",
            &[],
        );
        // Objects that were only seen after a watch reconnect have no exact timestamp and count as `missing`.
        Ok(Verdict::passed_if(
            propagation.count + propagation.missing == config.objects,
            format!(
                "the watch reported {} of {} ConfigMaps ({} with an exact timestamp)",
                propagation.count + propagation.missing,
                config.objects,
                propagation.count
            ),
        ))
    }
}

/// Returns a single-spec load profile, in the format of `kperf-host run --profile`.
fn list_profile(namespace: &str, rate: f64) -> String {
    json!({
        "version": 1,
        "specs": [{
            "rate": rate,
            "duration": 3600,
            "conns": 2,
            "client": 8,
            "requests": [{
                "shares": 1,
                "quorumList": { "version": "v1", "resource": "configmaps", "namespace": namespace },
            }],
        }],
    })
    .to_string()
}

kperf_sdk::export_benchmark!(WatchPropagation);

//! Every common feature has the same spelling and the same effect in every kind of run.
//!
//! Each table lists features that share one run, so the features are also tested in combination. The simulator delays
//! every response by a known time, and its audit log is the independent record of what happened.

mod run_kind;

use serde_json::{Value, json};

use self::run_kind::{Kind, Outcome, Test};

struct Feature {
    name: &'static str,
    /// The kinds in which the feature has no meaning.
    except: &'static [Kind],
    configure: fn(&mut Test),
    has_effect: fn(&Outcome) -> bool,
}

const SETUP: Feature = Feature {
    name: "setup with variables",
    except: &[],
    configure: |test| {
        test.file["variables"]["copies"] = json!(1);
        test.file["variables"]["version"] = json!("1.29");
        test.file["setup"] = json!([{"count": "$copies", "file": "map.yaml"}]);
        let manifest = json!({
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "map-$index"},
            "data": {"version": "$version", "pattern": "^a+$"},
        });
        test.kperf.write("map.yaml", &manifest.to_string());
        test.flags.extend(["--set=copies=3", "--set=version=1.30"]);
    },
    has_effect: |run| {
        let created = run.requests("create", "configmaps");
        let expected = json!({"version": "1.30", "pattern": "^a+$"});
        created.len() == 3
            && created
                .iter()
                .all(|event| event["requestObject"]["data"] == expected)
    },
};

const EXPERIMENT: Feature = Feature {
    name: "experiment",
    except: &[],
    configure: |test| {
        (SETUP.configure)(test);
        test.flags.retain(|flag| !flag.contains("copies"));
        test.seconds = 1;
        test.file["experiment"] = json!({"vary": {"copies": [1, 2]}});
        match test.kind {
            Kind::Search | Kind::RunnerGroup | Kind::ThirdPartyBenchmark => {}
            Kind::Incident | Kind::DistributedIncident => test.flags.extend([
                r#"--column=response p50 in "reads during""#,
                r#"--column=response p50 in "reads""#,
            ]),
            Kind::Operator => test.flags.push("--column=create_to_ready p50"),
            _ => test.flags.push(r#"--column=response p50 in "reads""#),
        }
    },
    has_effect: |run| {
        if run.kind == Kind::RunnerGroup {
            return run.is_rejected("use a profile and --runners");
        }
        let rows = run.report["experiment"]["rows"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        // A busy machine may invalidate a run.
        let is_measured = |row: &Value| {
            row["runs"][0]["status"] == "invalid"
                || row["cells"]
                    .as_object()
                    .unwrap()
                    .values()
                    .any(|cell| cell["estimate"].as_f64() > Some(0.02))
        };
        let has_empty_column = matches!(run.kind, Kind::Incident | Kind::DistributedIncident);
        (SETUP.has_effect)(run)
            && run.output.stderr.contains("no such phase") == has_empty_column
            && run.remaining_config_maps == 0
            && rows.len() == 2
            && rows.iter().all(is_measured)
    },
};

const COMPLETED_RUN: &[Feature] = &[
    SETUP,
    Feature {
        name: "cleanup",
        except: &[],
        configure: |_| {},
        has_effect: |run| run.remaining_config_maps == 0,
    },
    Feature {
        name: "variables in the report",
        except: &[],
        configure: |_| {},
        has_effect: |run| run.report["environment"]["variable/version"] == "1.30",
    },
    Feature {
        name: "a rate with a unit, from a variable",
        except: &[Kind::Search],
        configure: |test| {
            test.file["variables"]["pace"] = json!(1000);
            test.load["rate"] = json!("$pace");
            test.flags.push("--set=pace=600/m");
        },
        has_effect: |run| (7.0..14.0).contains(&run.audited_rate()),
    },
    Feature {
        name: "a threshold with a variable",
        except: &[],
        configure: |test| {
            test.file["variables"]["limit"] = json!("1h");
            test.add_threshold(json!(format!(
                "{} p50 < $limit",
                test.kind.latency_metric()
            )));
            test.flags.push("--set=limit=1ms");
        },
        has_effect: |run| run.output.code == Some(3) && run.has_failed("p50 < 1ms"),
    },
    Feature {
        name: "--threshold",
        except: &[],
        configure: |test| {
            test.flags.push(match test.kind {
                Kind::Operator => "--threshold=create_to_ready p50 < 2ms",
                _ => "--threshold=response p50 < 2ms",
            })
        },
        has_effect: |run| run.has_failed("p50 < 2ms"),
    },
    Feature {
        name: "a load's own threshold",
        except: &[Kind::Operator],
        configure: |test| test.load["thresholds"] = json!(["response p50 < 3ms"]),
        has_effect: |run| run.has_failed("p50 < 3ms"),
    },
    Feature {
        name: "a window",
        except: &[Kind::Search, Kind::Operator],
        // The failed requests are at most 7.5% of the run. Each runner of a group sends the whole load.
        configure: |test| {
            test.add_threshold(json!("errors ratio < 10%"));
            test.add_threshold(json!({"expression": "errors ratio < 11%", "window": "1s"}));
            test.faults.push(match test.kind {
                Kind::RunnerGroup => "respond=500:get:nodes:6",
                _ => "respond=500:get:nodes:3",
            });
        },
        has_effect: |run| {
            run.has_failed("< 11%")
                && run
                    .thresholds("< 10%")
                    .any(|whole_run| whole_run["measured"].as_f64() < Some(0.1))
        },
    },
    Feature {
        name: "observe, with a variable and a threshold",
        except: &[],
        configure: |test| {
            test.file["variables"]["endpoint"] = json!(test.endpoint.url());
            test.file["observe"] = json!([{"name": "webhook", "url": "$endpoint"}]);
            test.add_threshold(json!(
                r#"component_memory{component="webhook"} max < 32MiB"#
            ));
        },
        has_effect: |run| {
            run.peak_memory("webhook") == Some(f64::from(64 << 20)) && run.has_failed("max < 32MiB")
        },
    },
    Feature {
        name: "--observe",
        except: &[],
        configure: |test| {
            let list = json!([{"name": "etcd", "url": test.endpoint.url()}]);
            test.kperf.write("components.yaml", &list.to_string());
            test.flags.push("--observe=components.yaml");
        },
        has_effect: |run| run.peak_memory("etcd").is_some(),
    },
    Feature {
        name: "--label",
        except: &[],
        configure: |test| test.flags.push("--label=team=storage"),
        has_effect: |run| run.report["labels"]["team"] == "storage",
    },
    Feature {
        name: "--server-metrics",
        except: &[],
        configure: |test| test.flags.push("--server-metrics=intervals"),
        has_effect: |run| {
            run.audit_log
                .iter()
                .filter(|event| event["requestURI"] == "/metrics")
                .count()
                > 2
        },
    },
];

const ABORTED_RUN: &[Feature] = &[
    SETUP,
    Feature {
        name: "abortOnFail",
        except: &[],
        configure: |test| {
            test.seconds = 600;
            // The delays of a busy machine must not explain the latency.
            test.faults = vec!["latency=300ms"];
            let expression = format!("{} p50 < 1ms", test.kind.latency_metric());
            test.add_threshold(json!({"expression": expression, "abortOnFail": true}));
        },
        has_effect: |run| run.output.code == Some(3) && run.has_failed("p50 < 1ms abort"),
    },
    Feature {
        name: "--keep",
        except: &[],
        configure: |test| test.flags.push("--keep"),
        has_effect: |run| run.remaining_config_maps == 3,
    },
];

const SLO_PRESET: Feature = Feature {
    name: "the SLO preset",
    except: &[],
    configure: |test| {
        test.add_threshold(json!("kubernetes-api-slos"));
        // The objective for a request on one object is one second.
        test.faults = vec!["latency=1100ms"];
        test.flags.push("--server-metrics=off");
    },
    has_effect: |run| run.has_failed("api_call_latency") || run.has_failed("kubernetes-api-slos"),
};

const MISSPELT_METRIC: Feature = Feature {
    name: "a misspelt metric",
    except: &[],
    configure: |test| test.add_threshold(json!("respnse p99 < 1s")),
    has_effect: |run| run.is_rejected("respnse"),
};

const MISSPELT_VARIABLE: Feature = Feature {
    name: "a misspelt variable",
    except: &[],
    configure: |test| {
        (SETUP.configure)(test);
        test.flags.push("--set=copys=2");
    },
    has_effect: |run| run.is_rejected("copys"),
};

fn check(kind: Kind, features: &[Feature]) -> Outcome {
    let features = features
        .iter()
        .filter(|feature| !feature.except.contains(&kind));
    let mut test = Test::new(kind);
    features
        .clone()
        .for_each(|feature| (feature.configure)(&mut test));
    let outcome = test.run();
    let without_effect: Vec<&str> = features
        .filter(|feature| !(feature.has_effect)(&outcome))
        .map(|feature| feature.name)
        .collect();
    assert!(
        without_effect.is_empty(),
        "no effect in {kind:?}: {without_effect:?}\n{}",
        outcome.output.text()
    );
    outcome
}

macro_rules! test_kinds {
    ($($module:ident: $kind:ident,)*) => {$(
        mod $module {
            use super::*;

            #[test]
            fn features_have_their_effects() {
                let completed = check(Kind::$kind, COMPLETED_RUN).random_values();
                let aborted = check(Kind::$kind, ABORTED_RUN).random_values();
                assert!(!completed.is_disjoint(&aborted), "--seed has no effect");
            }

            #[test]
            fn slow_server_fails_the_slo_preset() {
                check(Kind::$kind, &[SLO_PRESET]);
            }

            #[test]
            fn experiment_runs_each_variant() {
                check(Kind::$kind, &[EXPERIMENT]);
            }

            #[test]
            fn typos_are_rejected_before_the_run() {
                check(Kind::$kind, &[MISSPELT_METRIC]);
                check(Kind::$kind, &[MISSPELT_VARIABLE]);
            }
        }
    )*};
}

test_kinds! {
    load: Load,
    concurrent_loads: ConcurrentLoads,
    distributed_load: DistributedLoad,
    runner_group: RunnerGroup,
    search: Search,
    incident: Incident,
    distributed_incident: DistributedIncident,
    operator: Operator,
    third_party_benchmark: ThirdPartyBenchmark,
}

#[test]
fn seed_determines_the_random_values_of_the_setup() {
    let [first, repeated, other] = ["--seed=1", "--seed=1", "--seed=2"].map(|seed| {
        let mut test = Test::new(Kind::Operator);
        let manifest = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "map-$random(1000000000)"}});
        test.file["setup"] = json!([{"manifest": manifest}]);
        test.flags = vec![seed];
        test.seconds = 1;
        test.run().requests("create", "configmaps")[0]["requestObject"]["metadata"]["name"].clone()
    });
    assert_eq!(first, repeated);
    assert_ne!(first, other);
}

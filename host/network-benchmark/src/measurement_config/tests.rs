use kperf_network::Placement;
use serde_json::json;

use super::*;

fn plugins() -> Plugins {
    Plugins::new(&kperf_input::plugins::PluginLoader::default()).unwrap()
}

fn measurement(text: &str) -> Measurement {
    Measurement::parse(text, "m.yaml").unwrap()
}

/// Takes `plugins` so that a test can reuse them, because compiling a component is slow.
fn usage_error(plugins: &mut Plugins, text: &str) -> String {
    match measurement(text).prepare(plugins) {
        Ok(_) => panic!("expected an error for: {text}"),
        Err(failed) => {
            assert_eq!(failed.exit, Exit::Usage, "{failed}");
            failed.to_string()
        }
    }
}

const FULL_CONFIG: &str = "
benchmark: iperf3-tcp
parameters: {durationSeconds: 5}
vary:
  - {parameter: streams, values: [1, 4]}
  - {parameter: writeSizeBytes, values: [1024, 131072]}
samples: 3
taskLimitSeconds: 60
pairs:
  placements: [other-node, same-node]
  paths: [pod, host]
  clientNodes: [a]
tolerances: [pod within 10% of host]
thresholds: [network_bandwidth_bits_per_second >= 1]
allow: [nuttcp]
";

#[test]
fn measurement_round_trips_through_json() {
    let parsed = measurement(FULL_CONFIG);
    assert_eq!(parsed.samples, 3);
    assert_eq!(parsed.vary[1].values, [json!(1024), json!(131_072)]);
    assert_eq!(
        parsed.pairs.placements,
        [Placement::OtherNode, Placement::SameNode]
    );
    assert_eq!(parsed.tolerances[0].ratio, 0.1);
    assert_eq!(measurement(&parsed.to_json()), parsed);
    let minimal = measurement("benchmark: qperf-tcp");
    assert_eq!((minimal.samples, minimal.task_limit_seconds), (1, 10));
    assert_eq!(measurement(&minimal.to_json()), minimal);
}

#[test]
fn parse_errors_name_the_file_and_the_problem() {
    for (text, expected) in [
        ("benchmark: x\nsample: 3", "unknown field `sample`"),
        (
            "benchmark: x\npairs: {placements: [next-door]}",
            "next-door",
        ),
        ("benchmark: x\npairs: {path: [pod]}", "unknown field `path`"),
        (
            "benchmark: x\ntolerances: [pod near host]",
            "`within` is missing",
        ),
        ("benchmark: x\nsamples: -1", "samples"),
        ("samples: 1", "missing field `benchmark`"),
        ("[]", "sequence"),
        ("", "m.yaml"),
    ] {
        let error = Measurement::parse(text, "m.yaml").unwrap_err().to_string();
        assert!(error.starts_with("m.yaml: "), "{error}");
        assert!(error.contains(expected), "{text}: {error}");
    }
    let error = Measurement::read(Path::new("/none/m.yaml")).unwrap_err();
    assert!(error.to_string().starts_with("/none/m.yaml: "), "{error}");
}

#[test]
fn prepare_expands_parameter_matrix() {
    let prepared = measurement(FULL_CONFIG)
        .prepare(&mut plugins())
        .ok()
        .unwrap();
    let names: Vec<_> = prepared
        .variants
        .iter()
        .map(|variant| &*variant.name)
        .collect();
    assert_eq!(
        names,
        [
            "streams=1 writeSizeBytes=1024",
            "streams=1 writeSizeBytes=131072",
            "streams=4 writeSizeBytes=1024",
            "streams=4 writeSizeBytes=131072"
        ]
    );
    assert_eq!(prepared.benchmark, "iperf3-tcp");
    assert_eq!(prepared.main_metric, "bandwidth_bits_per_second");
    assert_eq!(prepared.plans.len(), 4);
    assert_eq!(prepared.plans[0].ports[0].number, 5201);
    let options = prepared.options(3, Path::new("/state"));
    assert_eq!((options.samples, options.workers), (3, 3));
    assert_eq!(options.task_timeout, Duration::from_secs(60));
}

#[test]
fn prepare_rejects_invalid_settings() {
    let mut plugins = plugins();
    for (settings, expected) in [
        ("parameters: {stream: 1}", "stream"),
        ("parameters: {streams: many}", "streams"),
        ("vary: [{parameter: stream, values: [1]}]", "stream"),
        ("vary: [{parameter: streams, values: []}]", "no values"),
        (
            "vary: [{parameter: streams, values: [1, 4, 1]}]",
            "duplicate value 1",
        ),
        (
            "vary: [{parameter: streams, values: [1]}, {parameter: streams, values: [2]}]",
            "varied twice",
        ),
        (
            "parameters: {streams: 2}\nvary: [{parameter: streams, values: [1]}]",
            "also set to a fixed value",
        ),
        ("samples: 0", "invalid sample count 0"),
        ("thresholds: [nonsense]", "--threshold nonsense"),
        (
            "pairs: {paths: [pod]}\ntolerances: [pod within 1% of host]",
            "`host` is not among the network paths to measure (pod)",
        ),
    ] {
        let error = usage_error(&mut plugins, &format!("benchmark: iperf3-tcp\n{settings}"));
        assert!(error.contains(expected), "{settings}: {error}");
    }
    let failed = measurement("benchmark: iperf9").prepare(&mut plugins);
    assert_eq!(failed.err().unwrap().exit, Exit::Plugin);
    assert!(usage_error(&mut plugins, "benchmark: quorum-list").contains("not a network tool"));
}

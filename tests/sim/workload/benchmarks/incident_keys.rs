//! The keys of an incident, and the `stages` of a disruption.

use kperf_tests::kperf;
use run_result::ThresholdStatus::{Failed, NotEvaluated};

use crate::{output::merge_command::threshold_rows, workload::load::concurrent_loads::run};

const INCIDENT: &str = "\
incident: ramps
periods: {before: 8s, during: 8s, after: 8s}
loads:
  - name: reads
    rate: 5
    requests: &requests [{request: {path: /api/v1/nodes}}]
    thresholds: ['errors ratio < 50%']
disruptions:
  - {name: short, stages: [{duration: 2s, rate: 10}], requests: *requests}
  - {name: long, stages: [{duration: 80s, rate: 100}], requests: *requests}
  - {name: maps, count: 3, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map-$index}}}
";

#[test]
fn nested_keys_can_be_overridden_and_are_located_in_errors() {
    let kperf = kperf!();
    kperf.write("i.yaml", INCIDENT);
    let command = "run i.yaml --sim --dry-run --set periods.during=9s --set periods.after=10s";
    let text = run(&kperf, command).assert_exit_code(0).text();
    assert!(
        text.contains("8 s before, 9 s during and 10 s after"),
        "{text}"
    );
    kperf.write("i.yaml", &INCIDENT.replace("50%", ""));
    run(&kperf, "validate i.yaml")
        .assert_exit_code(2)
        .assert_stderr_contains(&["i.yaml:7:", "loads[0].thresholds"]);
}

#[test]
fn disruption_ends_with_its_last_stage_or_with_the_incident() {
    let kperf = kperf!();
    // Without `expect`, the number of responses with status 200 is unknown.
    let file = INCIDENT.replace("'errors ratio < 50%'", "'status_200 > 0', 'sent < 1'");
    kperf.write("i.yaml", &file);
    run(&kperf, "run i.yaml --sim --output json=r.json").assert_exit_code(3);
    let report = kperf.json("r.json");
    // An incident takes long, so this run also shows that each threshold has its own status.
    assert_eq!(
        threshold_rows(&report),
        [
            ("reads: sent < 1".to_owned(), Failed),
            ("reads: status_200 > 0".to_owned(), NotEvaluated)
        ]
    );
    let phases = report["phases"].as_array().unwrap();
    for (name, stages, max_sent) in [("short", "2s:10", 10), ("long", "8s:10", 40)] {
        let phase = phases.iter().find(|phase| phase["name"] == name).unwrap();
        assert_eq!(phase["settings"]["stages"], stages);
        assert!((1..=max_sent).contains(&phase["overall"]["sent"].as_u64().unwrap()));
    }
    // The manifest names no namespace, so the objects are in the incident's.
    let maps = phases.iter().find(|phase| phase["name"] == "maps").unwrap();
    assert_eq!(maps["overall"]["succeeded"], 3);
    // `compare` needs the settings to detect a different test.
    assert!(report["environment"]["setting/periods"].is_string());
}

#[test]
fn warns_about_a_misspelt_load_before_the_run() {
    let kperf = kperf!();
    for (load, warnings) in [("reads", 0), ("readss", 2)] {
        let thresholds = format!(
            r#"thresholds: ['incident_recovery{{load="{load}"}} < 3s', 'response p99 < 1s in "{load} during"']"#
        );
        kperf.write("i.yaml", &format!("{INCIDENT}{thresholds}"));
        let text = run(&kperf, "validate i.yaml").assert_exit_code(0).stderr;
        assert_eq!(text.matches("selects the load").count(), warnings, "{text}");
    }
}

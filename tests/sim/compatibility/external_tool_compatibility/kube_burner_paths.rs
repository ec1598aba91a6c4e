//! kube-burner resolves the paths in a configuration against the working directory.

use kperf_tests::{ChildProcess, Kperf, ProcessOutput, kperf, report_assertions::finding};
use serde_json::json;

use crate::monitoring::server_metrics::prometheus::start_prometheus;

const CONFIG_MAP: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: cm}\n";

fn write_config(kperf: &Kperf, path: &str, template: &str) {
    let job = json!({"name": "fill", "namespace": "n", "objects": [{"objectTemplate": template}]});
    kperf.write(path, &json!({"jobs": [job]}).to_string());
}

fn run(kperf: &Kperf, config: &str, extra_args: &[&str]) -> ProcessOutput {
    kperf.run(
        &[
            &["run", config, "--sim", "--output", "json=r.json"],
            extra_args,
        ]
        .concat(),
    )
}

#[test]
fn finds_templates_in_the_working_directory() {
    let kperf = kperf!();
    kperf.write("templates/cm.yml", CONFIG_MAP);
    for config in ["workloads/config.yml", "a/b/c/config.yml"] {
        write_config(&kperf, config, "./templates/cm.yml");
        run(&kperf, config, &[]).assert_exit_code(0);
        kperf.run(&["validate", config]).assert_exit_code(0);
    }
    let plugin = [
        "run",
        "--plugin",
        "kube_burner",
        "--set",
        "config=a/b/c/config.yml",
        "--sim",
    ];
    kperf.run(&plugin).assert_exit_code(0);
}

#[test]
fn finds_alert_profiles_and_included_files_in_working_directory() {
    let kperf = kperf!();
    let template = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: '{{ReadFile \"name.txt\"}}-{{env \"SUFFIX\"}}'}\n";
    kperf.write("cm.yml", template);
    kperf.write("name.txt", "cm");
    kperf.write(
        "profiles/alerts.yml",
        "- {expr: up, description: fired, severity: warning}\n",
    );
    let job = json!({"name": "fill", "namespace": "n", "objects": [{"objectTemplate": "cm.yml"}]});
    let config = json!({"metricsEndpoints": [{"alerts": ["profiles/alerts.yml"]}], "jobs": [job]});
    kperf.write("a/b/config.yml", &config.to_string());
    let mut command = kperf.command(&[
        "run",
        "a/b/config.yml",
        "--sim",
        "--prometheus",
        &start_prometheus(),
    ]);
    // Without the variable, the name would end in a hyphen and be invalid.
    command.env("SUFFIX", "x");
    let output = ChildProcess::start(command).wait().assert_exit_code(0);
    assert!(output.stdout.contains("fired"), "{}", output.stdout);
}

#[test]
fn warns_if_template_differs_between_config_and_working_directories() {
    let kperf = kperf!();
    write_config(&kperf, "workloads/config.yml", "cm.yml");
    kperf.write("workloads/cm.yml", CONFIG_MAP);
    for (other, warns) in [(CONFIG_MAP, false), ("not a manifest", true)] {
        kperf.write("cm.yml", other);
        let output = run(&kperf, "workloads/config.yml", &[]).assert_exit_code(0);
        assert_eq!(
            output.text().contains("kube-burner would read"),
            warns,
            "{}",
            output.stdout
        );
    }
}

#[test]
fn file_access_rules_apply_to_templates_in_working_directory() {
    let kperf = kperf!();
    kperf.write("cm.yml", CONFIG_MAP);
    kperf.write(".hidden/cm.yml", CONFIG_MAP);
    for (template, flags, reason) in [
        (
            "cm.yml",
            &["--files", "a"][..],
            "only files below a can be read",
        ),
        (".hidden/cm.yml", &[], "is hidden"),
    ] {
        write_config(&kperf, "a/b/config.yml", template);
        let run_output = run(&kperf, "a/b/config.yml", flags).assert_exit_code(2);
        let output = run_output.text();
        assert!(output.contains(reason), "{output}");
    }
}

#[test]
fn warns_if_a_delete_job_matches_nothing() {
    let kperf = kperf!();
    kperf.write("cm.yml", CONFIG_MAP);
    for (selected, warns) in [("fill", false), ("flil", true)] {
        let fill =
            json!({"name": "fill", "namespace": "n", "objects": [{"objectTemplate": "cm.yml"}]});
        let delete = json!({"name": "sweep", "jobType": "delete",
            "objects": [{"kind": "ConfigMap", "labelSelector": {"kube-burner.io/job": selected}}]});
        kperf.write("config.yml", &json!({"jobs": [fill, delete]}).to_string());
        run(&kperf, "config.yml", &[]).assert_exit_code(0);
        let expected =
            "delete job sweep: no ConfigMap matches the labelSelector `kube-burner.io/job=flil`";
        assert_eq!(
            finding(&kperf.json("r.json"), "no-match"),
            warns.then_some(expected)
        );
    }
}

//! kube-burner resolves the paths in a configuration against the working directory.

use kperf_tests::{Kperf, Program, Ran, kperf, report::finding};
use serde_json::json;

use crate::server_side::prometheus::prometheus;

const CONFIG_MAP: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: cm}\n";

fn write_config(kperf: &Kperf, path: &str, template: &str) {
    let job = json!({"name": "fill", "namespace": "n", "objects": [{"objectTemplate": template}]});
    kperf.write(path, &json!({"jobs": [job]}).to_string());
}

fn run(kperf: &Kperf, config: &str, more: &[&str]) -> Ran {
    kperf.run(&[&["run", config, "--sim", "--output", "json=r.json"], more].concat())
}

#[test]
fn finds_templates_in_the_working_directory() {
    let kperf = kperf!();
    kperf.write("templates/cm.yml", CONFIG_MAP);
    for config in ["workloads/config.yml", "a/b/c/config.yml"] {
        write_config(&kperf, config, "./templates/cm.yml");
        run(&kperf, config, &[]).expect(0);
        kperf.run(&["validate", config]).expect(0);
    }
    let plugin = [
        "run",
        "--plugin",
        "kube_burner",
        "--set",
        "config=a/b/c/config.yml",
        "--sim",
    ];
    kperf.run(&plugin).expect(0);
}

#[test]
fn finds_profiles_included_files_and_their_variables_in_the_working_directory() {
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
        &prometheus(),
    ]);
    // Without the variable, the name would end in a hyphen and be invalid.
    command.env("SUFFIX", "x");
    let ran = Program::start(command).end().expect(0);
    assert!(ran.stdout.contains("fired"), "{}", ran.stdout);
}

#[test]
fn warns_if_both_directories_have_different_templates() {
    let kperf = kperf!();
    write_config(&kperf, "workloads/config.yml", "cm.yml");
    kperf.write("workloads/cm.yml", CONFIG_MAP);
    for (other, warns) in [(CONFIG_MAP, false), ("not a manifest", true)] {
        kperf.write("cm.yml", other);
        let ran = run(&kperf, "workloads/config.yml", &[]).expect(0);
        assert_eq!(
            ran.stdout.contains("kube-burner would read"),
            warns,
            "{}",
            ran.stdout
        );
    }
}

#[test]
fn working_directory_respects_file_access_rules() {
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
        let ran = run(&kperf, "a/b/config.yml", flags).expect(5);
        let output = ran.stdout + &ran.stderr;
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
        run(&kperf, "config.yml", &[]).expect(0);
        let expected =
            "delete job sweep: no ConfigMap matches the labelSelector `kube-burner.io/job=flil`";
        assert_eq!(
            finding(&kperf.json("r.json"), "no-match"),
            warns.then_some(expected)
        );
    }
}

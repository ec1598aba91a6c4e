//! The values of a component cover the same period as the work.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    thread,
    time::Duration,
};

use kperf_sim::{Sim, SimConfig};
use kperf_tests::{
    kperf,
    metrics_endpoint::{MetricsEndpoint, planted_metrics},
    report_assertions::{metric, metrics},
};
use serde_json::{Value, json};

use crate::compatibility::external_tool_compatibility::http_mock::{self, Action};

const DELAY: Duration = Duration::from_secs(3);

fn profile() -> Value {
    let manifest =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "m-$unique"}});
    let request = json!({"request": {"verb": "create", "manifest": manifest}});
    json!({"version": 1, "specs": [{"rate": 10, "duration": 3, "disableHTTP2": true, "requests": [request]}]})
}

fn run(file: &Value, flags: &[&str], exit_code: i32) -> (String, Value) {
    let kperf = kperf!();
    kperf.write("f.yaml", &file.to_string());
    let output = kperf.run(&[&["run", "f.yaml", "--sim", "--output=json=r.json"], flags].concat());
    (
        output.assert_exit_code(exit_code).text(),
        kperf.json("r.json"),
    )
}

/// Uses one core, and delays its first response.
fn slow_baseline() -> MetricsEndpoint {
    MetricsEndpoint::start(|request| {
        if request.index == 0 {
            thread::sleep(DELAY);
        }
        planted_metrics(request, 1.0, 1)
    })
}

#[test]
fn search_excludes_server_scrapes_from_steps_and_has_an_exact_total_cost() {
    let sim = Sim::start(SimConfig {
        tls: false,
        open: true,
        seed_objects: kperf_tests::FEW_PODS.parse().unwrap(),
        ..SimConfig::default()
    })
    .unwrap();
    let creates = Arc::new(AtomicU64::new(0));
    let (address, counter) = (sim.address().to_string(), Arc::clone(&creates));
    let url = http_mock::serve(move |request| {
        match &*request.line {
            "POST /api/v1/namespaces/default/configmaps" => {
                _ = counter.fetch_add(1, Ordering::Relaxed)
            }
            "GET /metrics" if counter.load(Ordering::Relaxed) > 0 => thread::sleep(DELAY),
            _ => {}
        }
        Action::Forward(address.clone())
    });
    // Each object costs one second.
    let endpoint = MetricsEndpoint::start(move |_| {
        format!("process_cpu_seconds_total {creates:?}\nprocess_resident_memory_bytes 1\n")
    });
    let kperf = kperf!();
    kperf.write("config", &sim.kubeconfig().replace(&sim.url(), &url));
    kperf.write("f.yaml", &profile().to_string());
    let observe = format!("--observe=x={}", endpoint.url());
    let output = kperf.run(&[
        "search",
        "f.yaml",
        &observe,
        "--kubeconfig=config",
        "--namespace=default",
        "--from=10",
        "--to=10",
        "--step=3s",
        "--threshold=component_memory max < 1MiB",
        "--output=json=r.json",
    ]);
    let (text, report) = (output.assert_exit_code(3).text(), kperf.json("r.json"));
    let rate = metric(
        &report,
        "component_cpu",
        &[("part", "10/s"), ("statistic", "mean")],
    );
    // The true rate is 10. One scrape within the step would lower it below 5.
    assert!((5.5..20.0).contains(&rate.expect(&text)), "{text}");
    let costs = metrics(&report, "component_cpu_per_object");
    let of_run = costs.iter().find(|cost| cost["labels"]["part"].is_null());
    assert_eq!(of_run.expect(&text)["value"], 1.0, "{text}");
    // The load does not wait for the first scrape of a step, so that scrape may already include a few objects.
    let of_step = metric(&report, "component_cpu_per_object", &[("part", "10/s")]);
    assert!((0.5..=1.0).contains(&of_step.expect(&text)), "{text}");
    assert!(text.contains("x (10/s)"), "{text}");
    assert!(report["findings"].to_string().contains("observe/no-growth"));
}

#[test]
fn slow_baseline_does_not_add_to_the_cost_of_other_components() {
    let (fast, slow) = (MetricsEndpoint::planted(1.0, 1), slow_baseline());
    let mut file = profile();
    file["observe"] =
        json!([{"name": "fast", "url": fast.url()}, {"name": "slow", "url": slow.url()}]);
    let (text, report) = run(&file, &[], 0);
    let seconds = metric(&report, "component_cpu_time", &[("component", "fast")]);
    assert!((2.8..5.5).contains(&seconds.unwrap()), "{text}");
}

#[test]
fn baseline_after_the_start_of_the_runners_makes_the_cost_a_lower_bound() {
    let (slow, mut file) = (slow_baseline(), profile());
    file["specs"][0]["duration"] = json!(5);
    file["observe"] = json!([{"name": "slow", "url": slow.url()}]);
    file["thresholds"] = json!(["component_cpu_per_request < 1s"]);
    let (text, report) = run(&file, &["--runners=2", "--local"], 3);
    assert!(report["thresholds"][0]["measured"].is_null(), "{text}");
    assert!(
        text.contains("missed the start") && !text.contains("no samples"),
        "{text}"
    );
}

#[test]
fn short_run_with_runners_notes_the_idle_time_of_its_scrapes() {
    let mut file = profile();
    file["specs"][0]["duration"] = json!(1);
    file["thresholds"] = json!(["server_cores_used < 1000"]);
    let (text, report) = run(&file, &["--runners=2", "--local"], 0);
    let mut findings = report["findings"].as_array().unwrap().iter();
    assert!(
        findings.any(|finding| finding["code"] == "runner-group/idle-time"),
        "{text}"
    );
}

#[test]
fn abort_on_the_peak_of_a_histogram_ends_the_run() {
    let (endpoint, mut file) = (MetricsEndpoint::planted(1.0, 1), profile());
    file["observe"] = json!([{"name": "x", "url": endpoint.url(), "metrics": ["job_seconds"]}]);
    file["thresholds"] = json!([r#"component_metric{metric="job_seconds"} max < 1ms abort"#]);
    file["specs"][0]["duration"] = json!(600);
    let (text, report) = run(&file, &[], 3);
    assert_eq!(report["answer"]["outcome"], "no-answer");
    assert_eq!(
        text.matches("cannot be evaluated: job_seconds is a histogram")
            .count(),
        1,
        "{text}"
    );
}

#[test]
fn controller_cost_is_a_lower_bound_after_a_restart() {
    let endpoint = MetricsEndpoint::start(|request| {
        format!(
            "process_cpu_seconds_total {}\n",
            u8::from(request.index == 0)
        )
    });
    let file = json!({
        "operator": "test",
        "count": 2,
        "manifest": {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "m-$index"}},
        "ready": {"field": "/metadata/uid"},
        "metrics": {"url": endpoint.url()},
        "thresholds": ["controller_cpu_per_object < 1s"],
    });
    let (text, report) = run(&file, &[], 3);
    let cost = metric(&report, "controller_cpu_per_object", &[]);
    assert!(cost.is_some() && text.contains("NOT EVALUATED"), "{text}");
}

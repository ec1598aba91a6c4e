//! Compares the exit code and the report of a run with the audit log and the final state of the cluster.

use std::time::Duration;

use anyhow::{Result, ensure};
use kperf_tests::gadget_operator::PASSWORD;
use serde_json::Value;

use super::{
    component::{Behaviour, NORMAL_BYTES, SPIKE_BYTES},
    execution::Observed,
    scenario::{Ending, GADGETS, Kind, MAX_LATENCY, QUERY_TOKEN, Scenario},
};

/// How long a busy machine may take to deliver a request or a watch event.
const MAX_DELIVERY_TIME: Duration = Duration::from_millis(1500);
/// Histograms have three significant digits.
const HISTOGRAM_PRECISION: f64 = 0.99;

pub(super) fn violations(scenario: &Scenario, observed: &Observed) -> Vec<String> {
    let mut results = vec![
        ("no harm", no_harm(observed)),
        ("no false pass", no_false_pass(scenario, observed)),
    ];
    if scenario.is_experiment || !matches!(scenario.ending, Ending::Kill(_)) {
        results.push(("true figures", true_figures(scenario.kind, observed)));
        results.push((
            "true figures",
            component_figures(scenario.component, observed),
        ));
        results.push(("nothing lost", nothing_lost(scenario.kind, observed)));
    }
    describe(results)
}

pub(super) fn describe(results: Vec<(&str, Result<()>)>) -> Vec<String> {
    results
        .into_iter()
        .filter_map(|(guarantee, result)| Some(format!("violates {guarantee}: {}", result.err()?)))
        .collect()
}

fn no_harm(observed: &Observed) -> Result<()> {
    let Observed {
        before,
        after,
        report,
        ..
    } = observed;
    let deleted: Vec<_> = before.difference(after).collect();
    ensure!(deleted.is_empty(), "deleted existing objects: {deleted:?}");
    let leftovers: Vec<_> = after.difference(before).collect();
    ensure!(leftovers.is_empty(), "left objects behind: {leftovers:?}");
    let outputs = format!("{}{report}", observed.output.text());
    for secret in [PASSWORD, QUERY_TOKEN, &observed.bearer_token] {
        ensure!(
            !outputs.contains(secret),
            "an output contains the secret {secret}"
        );
    }
    for code in ["cleanup/left", "cleanup/remaining", "cleanup/untracked"] {
        let is_reported = items(&report["findings"]).any(|finding| finding["code"] == code);
        ensure!(!is_reported, "nothing is left, but the report has {code}");
    }
    Ok(())
}

fn no_false_pass(scenario: &Scenario, observed: &Observed) -> Result<()> {
    let Scenario {
        kind, component, ..
    } = *scenario;
    let Observed {
        log,
        output,
        report,
        ..
    } = observed;
    if output.code != Some(0) && report["answer"]["outcome"] != "passed" {
        return Ok(());
    }
    if scenario.limits_component() && observed.has_seen_component {
        ensure!(
            component == Behaviour::Steady,
            "passed despite the component's {component:?}"
        );
    }
    let finished = match kind {
        Kind::Workflow => log.successes("get", "nodes"),
        Kind::Operator => log.successes("patch", "gadgets/status"),
        _ => log.successes("create", "gadgets"),
    };
    ensure!(
        finished >= GADGETS,
        "passed with {finished} of {GADGETS} Gadgets"
    );
    for request in log
        .requests("create", "gadgets")
        .skip(unmeasured_requests(kind))
    {
        // The operator benchmark retries its requests.
        ensure!(
            request.succeeded || kind == Kind::Operator,
            "passed despite a failed request"
        );
        ensure!(
            request.duration < MAX_LATENCY,
            "passed despite a request of {:?}",
            request.duration
        );
    }
    Ok(())
}

fn true_figures(kind: Kind, observed: &Observed) -> Result<()> {
    let Observed { log, report, .. } = observed;
    let (reported, created) = (
        reported_creations(report),
        log.successes("create", "gadgets"),
    );
    ensure!(
        reported <= created,
        "reports {reported} creations of {created}"
    );
    if reported < created || created == 0 {
        return Ok(());
    }
    let requests = || log.requests("create", "gadgets");
    let slowest = requests()
        .filter(|request| request.succeeded)
        .map(|request| request.duration)
        .max()
        .unwrap_or_default();
    let max_ns = creation_series(report)
        .filter_map(|series| series["response_time"]["max_ns"].as_u64())
        .max();
    let max = Duration::from_nanos(max_ns.unwrap_or_default());
    ensure!(
        max >= slowest.mul_f64(HISTOGRAM_PRECISION),
        "reports a maximum of {max:?}, but the server took {slowest:?}"
    );
    if matches!(kind, Kind::Load | Kind::Workflow) {
        let mut times: Vec<_> = requests()
            .chain(log.requests("get", "gadgets"))
            .map(|request| request.received)
            .collect();
        times.sort();
        let span = times[times.len() - 1].duration_since(times[0])?;
        let phase = &report["phases"][0];
        let rate = items(&phase["metrics"]).find(|metric| metric["name"] == "achieved_rate");
        let rate = rate
            .and_then(|metric| metric["value"].as_f64())
            .unwrap_or_default();
        let sent = phase["overall"]["sent"].as_f64().unwrap_or_default();
        ensure!(
            rate * span.saturating_sub(MAX_DELIVERY_TIME).as_secs_f64() <= sent,
            "reports {rate} req/s for {sent} requests in {span:?}"
        );
    }
    Ok(())
}

fn component_figures(behaviour: Behaviour, observed: &Observed) -> Result<()> {
    if !observed.has_seen_component {
        return Ok(());
    }
    let memory = |statistic: &str| {
        items(&observed.report["metrics"])
            .filter(|metric| {
                metric["name"] == "component_memory" && metric["labels"]["part"].is_null()
            })
            .find(|metric| metric["labels"]["statistic"] == statistic)
            .unwrap_or(&Value::Null)
    };
    let (mean, peak) = (memory("mean"), memory("max"));
    let expected = if behaviour == Behaviour::Spike {
        SPIKE_BYTES
    } else {
        NORMAL_BYTES
    };
    ensure!(
        peak["value"] == expected,
        "reports the peak {peak}, not {expected}"
    );
    let bytes = mean["value"].as_f64().unwrap_or_default().round();
    ensure!(
        (NORMAL_BYTES..=expected).contains(&bytes)
            || (behaviour == Behaviour::Outage && mean.is_null()),
        "reports the mean {mean}"
    );
    ensure!(
        behaviour != Behaviour::Outage || peak["labels"]["bound"] == "at-least",
        "reports an exact peak despite an outage"
    );
    Ok(())
}

fn nothing_lost(kind: Kind, observed: &Observed) -> Result<()> {
    let Observed {
        log,
        output,
        report,
        signalled_at,
        ..
    } = observed;
    let is_interrupted = signalled_at.is_some() && output.code == Some(130);
    ensure!(
        is_interrupted || matches!(output.code, Some(0 | 3)),
        "ended with exit code {:?}",
        output.code
    );
    let (reported, created) = (
        reported_creations(report),
        log.successes("create", "gadgets"),
    );
    ensure!(
        is_interrupted || log.requests("create", "gadgets").next().is_some(),
        "sent no load"
    );
    ensure!(created == 0 || !report.is_null(), "wrote no report");
    ensure!(
        reported >= created.saturating_sub(unmeasured_requests(kind)),
        "reports {reported} creations of {created}"
    );
    if let (Kind::Operator, Some(signalled_at)) = (kind, signalled_at) {
        let ready = log
            .requests("patch", "gadgets/status")
            .filter(|request| {
                request.succeeded
                    && request.received + request.duration + MAX_DELIVERY_TIME < *signalled_at
            })
            .count() as u64;
        let samples: u64 = items(&report["distributions"])
            .filter(|distribution| distribution["name"] == "create_to_ready")
            .flat_map(|distribution| [&distribution["times"]["count"], &distribution["missing"]])
            .filter_map(Value::as_u64)
            .sum();
        ensure!(
            samples >= ready,
            "reports {samples} of {ready} ready Gadgets"
        );
    }
    Ok(())
}

/// Returns an upper bound of the requests that a kind of run sends outside its measurement.
fn unmeasured_requests(kind: Kind) -> usize {
    match kind {
        // Each step has a warm-up, and its failure is a result.
        Kind::Search => usize::MAX,
        _ => 0,
    }
}

fn creation_series(report: &Value) -> impl Iterator<Item = &Value> {
    items(&report["phases"])
        .flat_map(|phase| items(&phase["series"]))
        .filter(|series| {
            let name = series["name"].as_str().unwrap_or_default();
            name.ends_with("create") || (name.starts_with("POST") && name.ends_with("/gadgets"))
        })
}

fn reported_creations(report: &Value) -> usize {
    creation_series(report)
        .filter_map(|series| series["succeeded"].as_u64())
        .sum::<u64>() as usize
}

pub(super) fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

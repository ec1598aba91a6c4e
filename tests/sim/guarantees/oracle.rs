//! Compares the exit code and the report of a run with the audit log and the final state of the cluster.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use kperf_tests::gadget_operator::PASSWORD;
use serde_json::Value;

use super::{
    component::{Behaviour, NORMAL_BYTES, SPIKE_BYTES},
    execution::Observed,
    healthy_control,
    request_figures::{self, MAX_DELIVERY_TIME, phase_requests, planned_rate, reported_creations},
    scenario::{Ending, GADGETS, Kind, QUERY_TOKEN, SEARCH_RATES, Scenario},
};

pub(super) fn violations(scenario: &Scenario, observed: &Observed) -> Vec<String> {
    let mut results = vec![
        ("no harm", no_harm(observed)),
        ("no false pass", no_false_pass(scenario, observed)),
    ];
    if scenario.is_experiment || !matches!(scenario.ending, Ending::Kill(_)) {
        results.push((
            "true figures",
            request_figures::check(scenario.kind, observed),
        ));
        results.push((
            "true figures",
            component_figures(scenario.component, observed),
        ));
        results.push(("nothing lost", nothing_lost(scenario.kind, observed)));
    }
    if scenario.kind == Kind::Search {
        results.push(("no false pass", no_falsely_passed_step(scenario, observed)));
    }
    if scenario.is_healthy() && observed.signalled_at.is_none() {
        results.push(("no false alarm", healthy_control::check(scenario, observed)));
    }
    describe(results)
}

pub(super) fn describe(results: Vec<(&str, Result<()>)>) -> Vec<String> {
    results
        .into_iter()
        .filter_map(|(guarantee, result)| {
            Some(format!("violates {guarantee}: {:#}", result.err()?))
        })
        .collect()
}

/// True if the URI names an object that the initial state of the cluster would have listed, but did not.
fn is_new_object(uri: &str, before: &BTreeSet<String>) -> bool {
    let mut segments = uri.split('?').next().unwrap_or(uri).rsplit('/');
    let [name, resource] = [segments.next(), segments.next()]
        .map(|segment| format!("/{} ", segment.unwrap_or_default()));
    let listed = Vec::from_iter(before.iter().filter(|object| object.contains(&resource)));
    !listed.is_empty() && !listed.iter().any(|object| object.contains(&name))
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
    let mut modified = observed.log.writes_to_existing_objects.clone();
    // The simulator does not log a delayed creation if its client is killed before the response.
    if observed.signalled_at.is_some() {
        modified.retain(|uri| !is_new_object(uri, before));
    }
    ensure!(
        modified.is_empty(),
        "modified existing objects: {modified:?}"
    );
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
    // A failed step is a result of a search.
    if kind == Kind::Search {
        return Ok(());
    }
    for request in log.requests("create", "gadgets") {
        // The operator benchmark retries its requests.
        ensure!(
            request.succeeded || kind == Kind::Operator,
            "passed despite a failed request"
        );
        ensure!(
            request.duration < scenario.latency_limit(),
            "passed despite a request of {:?}",
            request.duration
        );
    }
    Ok(())
}

fn no_falsely_passed_step(scenario: &Scenario, observed: &Observed) -> Result<()> {
    let steps = items(&observed.report["metrics"]).filter(|metric| metric["name"] == "search_step");
    for (step, phase) in steps.zip(items(&observed.report["phases"])) {
        let requests = phase_requests(Kind::Search, phase, &observed.log);
        let slow = requests
            .iter()
            .filter(|request| request.duration >= scenario.latency_limit())
            .count();
        ensure!(
            step["labels"]["result"] != "pass" || slow <= requests.len() / 2,
            "a step passed although {slow} of {} requests were slow: {step}",
            requests.len()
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
    // The server may still execute a request that the run has abandoned, and reported as failed.
    let abandoned: u64 = items(&report["phases"])
        .filter_map(|phase| phase["counters"]["given_up"].as_u64())
        .sum();
    ensure!(
        reported + abandoned as usize
            >= created.saturating_sub(max_unmeasured_requests(kind, report)),
        "reports {reported} creations of {created}"
    );
    if let (Kind::Operator, Some(signalled_at)) = (kind, signalled_at) {
        let ready = log
            .requests("patch", "gadgets/status")
            .filter(|request| {
                request.succeeded
                    && request.completed() + MAX_DELIVERY_TIME + observed.max_pause < *signalled_at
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
fn max_unmeasured_requests(kind: Kind, report: &Value) -> usize {
    if kind != Kind::Search {
        return 0;
    }
    // Each step has a warm-up of one second. A signal can end the search during a further warm-up.
    let rates = items(&report["phases"]).map(|phase| planned_rate(kind, phase).ceil() as usize);
    rates.sum::<usize>() + SEARCH_RATES[1]
}

pub(super) fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

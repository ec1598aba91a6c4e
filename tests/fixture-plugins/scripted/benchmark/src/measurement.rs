//! The steps that delimit a measurement, declare its requests, and report its latencies and thresholds.

use kperf_sdk::benchmark::prelude::*;

pub(crate) fn perform(op: &str, step: &Value) -> Result<(), Failure> {
    let text = |key: &str| step[key].as_str().unwrap_or_default();
    let number = |key: &str| step[key].as_u64().unwrap_or(0);
    match op {
        "start-setup" => run::start_setup(),
        "start-measurement" => run::start_measurement(),
        "start-cleanup" => run::start_cleanup(),
        "bulk" | "unmeasured-bulk" => {
            let options = BulkOptions::unpaced(op, 1);
            let bulk = match op {
                "bulk" => Bulk::new(&options),
                _ => Bulk::unmeasured(&options),
            };
            let creation = Action::of(Operation::create(&step["object"]));
            bulk.push(&vec![creation; number("count") as usize])?;
            bulk.finish()?;
        }
        "timed-bulk" => {
            let (kind, scope) = (
                Kind::new("v1", "ConfigMap"),
                Scope::namespace(text("namespace")),
            );
            let tracker = Tracker::start(
                &TrackerOptions::new(op, kind, scope).milestone(Milestone::new("seen")),
            )?;
            let bulk = Bulk::new(&BulkOptions::unpaced(op, 1));
            bulk.push(&vec![
                Action::of(Operation::create(&step["object"]));
                number("count") as usize
            ])?;
            tracker.wait("seen", bulk.finish()?.succeeded, 60_000)?;
            tracker.report_latency(text("name"), &[], "sent", "seen", clock::RECEIVED)?;
        }
        "declare-creations" => {
            cluster::declare_creations(&step["object"].to_string(), number("count"))
        }
        "declare" => {
            let kind = Kind::new(text("version"), text("kind"));
            let deletion = Operation::delete(kind, text("namespace"), text("name"));
            cluster::declare(&[deletion], cluster::Need::Required);
        }
        "announce" => run::announce_threshold(text("subject")),
        "withdraw" => run::withdraw_threshold(text("subject")),
        "latencies" => {
            let objects = step["objects"].as_array().into_iter().flatten();
            let mut samples: LatencySamples = objects.map(sample).collect();
            (samples.uncreated, samples.failed) = (number("uncreated"), number("failed"));
            tracking::report_latencies(text("name"), &[], &samples);
            if let Some(limit_ms) = step["limitMs"].as_u64() {
                let max = LatencyThreshold::percentile("the maximum", 100.0, limit_ms * 1_000_000);
                for result in tracking::evaluate_latencies(&samples, &[max]) {
                    run::report_threshold(text("name"), result.status, &result.message);
                }
            }
        }
        other => return Err(Failure::new("no-such-step", other)),
    }
    Ok(())
}

/// Reads a pair such as `["pending", 20]`, whose number is in milliseconds.
fn sample(entry: &Value) -> LatencySample {
    let ns = entry[1].as_u64().map(|ms| ms * 1_000_000);
    match entry[0].as_str() {
        Some("exact") => LatencySample::Exact(ns.unwrap_or(0)),
        Some("untimed") => LatencySample::Untimed(ns),
        Some("pending") => LatencySample::Pending(ns.unwrap_or(0)),
        _ => LatencySample::Unfinished,
    }
}

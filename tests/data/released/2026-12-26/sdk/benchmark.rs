//! Uses what the SDK and the report gained with `kperf:benchmark` 0.1.1 and 0.1.2. Its calls go to the host, so it is only compiled.

use kperf_sdk::{benchmark::prelude::*, report};

fn webhook() -> Result<(), Failure> {
    let webhook: cluster::Webhook = cluster::Webhook::start("")?;
    webhook.delay(50);
    let _: (String, u64) = (webhook.client_config(), webhook.calls());
    Ok(())
}

fn calls() -> Result<(), Failure> {
    let times = cluster::CallTimes { after_ms: 0, every_ms: 1_000 };
    let _: cluster::Call = cluster::Call::exec("default", "web-0", "app", &["uptime".to_owned()], times)?;
    let call = cluster::Call::fetch("/healthz", times)?;
    if let Some(cluster::Reply { begin_ns, end_ns, body }) = call.next(0)? {
        let _: (u64, u64, Vec<u8>) = (begin_ns, end_ns, body);
    }
    Ok(())
}

fn measurements() -> Result<(), Failure> {
    for servers::Measure { name, labels, value, unit } in servers::Reading::start()?.measures()? {
        let _: (String, Vec<Label>, f64, String) = (name, labels, value, unit);
    }
    for second in run::seconds("load") {
        let run::Second { begin_ns, sent, succeeded, failed, response_p50_ns, response_p99_ns } = second;
        let _: [u64; 6] = [begin_ns, sent, succeeded, failed, response_p50_ns, response_p99_ns];
    }
    Ok(())
}

fn results(report: &report::Report) {
    let report::Answer { outcome, message } = &report.answer;
    let _: [&String; 2] = [outcome, message];
    let _: [bool; 5] = [
        report.answer.is_empty(),
        report.is_simulated(),
        report.is_server_behind(),
        report.phases.iter().any(report::Phase::is_bulk),
        report::more_is_better("seconds"),
    ];
    let _: report::Finding = report::Finding::new("info", "code", "message");
    let _: Option<&str> = report::Metric::new("name", 1.0, "count").label("a");
}

//! The cost of `observe`: CPU usage and send lag of a load, with and without observed endpoints.

use std::{
    io::{self, Write as _},
    path::Path,
    time::{Duration, Instant},
};

use anyhow::{Context as _, ensure};
use flate2::{Compression, write::GzEncoder};
use kperf_tests::{
    Kperf,
    metrics_endpoint::{MetricsEndpoint, Response, planted_metrics},
    report_assertions::{finding, metric, metrics},
};
use serde_json::json;

use crate::{
    idle_cpu::Sample,
    process_measurement::{Spread, run_monitored},
};

const ENDPOINTS: usize = 20;
const RESPONSE_BYTES: usize = 1_000_000;
const INTERVAL: Duration = Duration::from_secs(5);
/// The start and the end of a run have extra scrapes, and are not part of the CPU usage.
const MARGIN: Duration = Duration::from_millis(2500);
const RATE: u32 = 1000;
const BUDGET_PERCENT: f64 = 5.0;

pub(crate) fn observe(binary: &Path, scrapes: u32, rounds: usize) -> anyhow::Result<()> {
    let kperf = Kperf::new(binary);
    let sim = kperf.start_sim(&[]);
    // gzip members can be concatenated, so the endpoint compresses only the values that change.
    let constant = compress(&histograms())?;
    let endpoint = MetricsEndpoint::start(move |request| {
        let changing = compress(&planted_metrics(request, 0.5, 1 << 30)).unwrap_or_default();
        Response::new(200, [&constant[..], &changing].concat())
            .with_header("content-encoding", "gzip")
    });
    let flags = Vec::from_iter((0..ENDPOINTS).map(|index| {
        let component = json!({
            "name": format!("endpoint-{index}"),
            "url": endpoint.url(),
            "interval": format!("{INTERVAL:?}"),
            "metrics": ["jobs_total", "queue_depth", "stage_0_duration_seconds"],
        });
        format!("--observe={component}")
    }));
    let command = |duration: Duration| {
        let mut command = kperf.command(&["run", "--plugin=request", "--output=json=report.json"]);
        command
            .args([
                "--set=path=/api/v1/namespaces/default",
                "--client=100",
                "--kubeconfig",
                sim.kubeconfig(),
            ])
            .args([
                format!("--rate={RATE}"),
                format!("--duration={}", duration.as_secs()),
            ]);
        command
    };
    // Warm up: the first run compiles the plugin.
    run_monitored(&mut command(Duration::from_secs(1)), |_| {})?;

    let measured = INTERVAL * scrapes;
    let mut cases = [("without", &[][..]), ("with", &flags[..])]
        .map(|(name, flags)| (name, flags, Vec::new(), Vec::new()));
    for _ in 0..rounds {
        for (_, flags, cpu, lag) in &mut cases {
            let (started, mut first, mut last) = (Instant::now(), None, None);
            run_monitored(command(measured + 2 * MARGIN).args(*flags), |pid| {
                if started.elapsed() >= MARGIN && first.is_none() {
                    first = Sample::read(pid);
                } else if started.elapsed() >= MARGIN + measured && last.is_none() {
                    last = Sample::read(pid);
                }
            })?;
            let (first, last) = first.zip(last).context("the run ended too early")?;
            cpu.push(last.percent_of_core_since(&first));
            let report = kperf.json("report.json");
            ensure!(
                metrics(&report, "component_cpu_time").len() == flags.len()
                    && finding(&report, "observe/gap").is_none(),
                "some scrapes failed: {:#}",
                report["findings"]
            );
            lag.push(
                1e3 * metric(&report["phases"][0], "send_lag_p99", &[])
                    .context("the report has no send lag")?,
            );
        }
    }

    println!(
        "{RATE} req/s; {ENDPOINTS} endpoints of 1 MB every {INTERVAL:?}; median (min-max) of {rounds} runs"
    );
    println!(
        "{:<10} {:>22} {:>22}",
        "observe", "% of a core", "send lag p99, ms"
    );
    for (name, _, cpu, lag) in &cases {
        let [cpu, lag] = [cpu, lag].map(|values| Spread::from_values(values.clone()).to_string());
        println!("{name:<10} {cpu:>22} {lag:>22}");
    }
    let [(_, _, without, _), (_, _, with, _)] = cases;
    let added = with
        .iter()
        .zip(without)
        .map(|(with, without)| with - without);
    println!(
        "scraping uses {}% of a core; the budget is {BUDGET_PERCENT}%",
        Spread::from_values(added.collect())
    );
    Ok(())
}

/// Each metric has 500 lines, which is about 5% of the text.
fn histograms() -> String {
    let (mut text, mut series) = (String::new(), 0);
    while text.len() < RESPONSE_BYTES {
        let name = format!("stage_{}_duration_seconds", series / 50);
        let labels =
            format!(r#"controller="widget-{series}",group="example.com",result="success""#);
        let mut count = 0;
        for bound in ["0.005", "0.01", "0.05", "0.1", "0.5", "1", "5", "+Inf"] {
            count += text.len() % 9973;
            text += &format!("{name}_bucket{{{labels},le=\"{bound}\"}} {count}\n");
        }
        let sum = count as f64 / 7.0;
        text += &format!("{name}_sum{{{labels}}} {sum}\n{name}_count{{{labels}}} {count}\n");
        series += 1;
    }
    text
}

fn compress(text: &str) -> io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(text.as_bytes())?;
    encoder.finish()
}

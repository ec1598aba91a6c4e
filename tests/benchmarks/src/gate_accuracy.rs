//! Results and repetitions of gates that have only `--vary` and `--tolerance 10%`.

use std::{fs, path::Path, time::Duration};

use anyhow::Context as _;
use clap::Args;
use kperf_control_plane::{Client, ControlPlane, Options};
use kperf_tests::{
    Kperf,
    fault_injection::{Delay, TcpProxy},
    synthetic_gates::Rates,
};
use run_result::experiment::Table;
use serde_json::json;

const CONFIG_MAPS: u32 = 200;
const LIST_PATH: &str = "/api/v1/namespaces/default/configmaps";
/// The network delay of each variant in milliseconds. The server adds about 5 ms, so `slower` takes about 25% longer.
const DELAYS_MS: [(&str, u64); 3] = [("baseline", 15), ("equal", 15), ("slower", 20)];

#[derive(Args)]
pub(crate) struct Arguments {
    /// Run against a real API server, instead of evaluating synthetic runs.
    #[arg(long)]
    real: bool,
    /// Gates of each kind [default: 1000, or 10 with --real].
    #[arg(long)]
    gates: Option<u32>,
    /// Requests in each run against the real API server.
    #[arg(long, default_value_t = 100, requires = "real")]
    requests: u32,
}

pub(crate) fn measure(kperf: &Path, arguments: &Arguments) -> anyhow::Result<()> {
    if arguments.real {
        return real(kperf, arguments.gates.unwrap_or(10), arguments.requests);
    }
    synthetic(arguments.gates.unwrap_or(1000));
    Ok(())
}

fn synthetic(gates: u32) {
    println!(
        "| noise | equal: passed | failed | repetitions | 25% slower: passed | failed | repetitions |"
    );
    for percent in [1.0, 2.0, 5.0, 7.5, 10.0, 20.0] {
        let cells = [1.0, 1.25].map(|slowdown| {
            let rates = Rates::measure(gates, slowdown, percent / 100.0);
            format!(
                "{:.1}% | {:.1}% | {:.1}",
                rates.passed, rates.failed, rates.repetitions
            )
        });
        println!("| {percent}% | {} |", cells.join(" | "));
    }
}

/// One client lists the ConfigMaps in a closed loop. Each variant reaches the server through its own proxy.
fn real(binary: &Path, gates: u32, requests: u32) -> anyhow::Result<()> {
    let control_plane = ControlPlane::start(Options::api_server().dedicated())?;
    create_objects(control_plane.client()?)?;
    let admin_kubeconfig = fs::read_to_string(control_plane.kubeconfig())?;
    let mut proxies = Vec::new();
    for (variant, delay_ms) in DELAYS_MS {
        let proxy = TcpProxy::start(vec![control_plane.port()?])?;
        let delay = Delay::Constant(Duration::from_millis(delay_ms));
        proxy.slowdown().set(Some(delay));
        proxies.push((variant, proxy));
    }
    let list = json!({"request": {"name": "list", "path": LIST_PATH}});
    let profile = json!({
        "version": 1,
        "specs": [{"rate": 0, "client": 1, "conns": 1, "total": requests, "requests": [list]}],
    });
    println!("| candidate | repetitions | change of p50 | noise of p50 | result |");
    for _ in 0..gates {
        for candidate in ["equal", "slower"] {
            let kperf = Kperf::new(binary);
            kperf.write("load.json", &profile.to_string());
            for (variant, proxy) in &proxies {
                let url = format!("https://127.0.0.1:{}", proxy.port());
                kperf.write(
                    variant,
                    &admin_kubeconfig.replace(control_plane.url(), &url),
                );
            }
            let vary = format!("--vary=kubeconfig=baseline,{candidate}");
            let output = kperf
                .command(&["run", "load.json", &vary, "--tolerance=10%"])
                .arg("--output=json=table.json")
                .output()?;
            let stderr = String::from_utf8_lossy(&output.stderr);
            anyhow::ensure!(kperf.path("table.json").exists(), "{stderr}");
            let report = serde_json::from_value(kperf.json("table.json"))?;
            let table = Table::from_report(&report).context("the report has no table")?;
            let figures = describe(&table).with_context(|| format!("no p50 in {stderr}"))?;
            let stdout = String::from_utf8_lossy(&output.stdout);
            let result = stdout.lines().last().unwrap_or_default();
            println!("| {candidate} | {figures} | {result} |");
            if output.status.success() != (candidate == "equal") {
                println!("{stdout}");
            }
        }
    }
    Ok(())
}

/// Returns the repetitions, the change of p50, and its standard deviation between the runs of the baseline.
fn describe(table: &Table) -> Option<String> {
    let (baseline, candidate) = (table.rows.first()?, table.rows.last()?);
    let change = candidate.cells.first()?.change?.relative?;
    let cell = baseline.cells.first()?;
    let mean = cell.estimate?;
    let values = cell.values.iter().flatten();
    let squares = Vec::from_iter(values.map(|value| (value / mean).ln().powi(2)));
    let noise = (squares.iter().sum::<f64>() / (squares.len() as f64 - 1.0)).sqrt();
    Some(format!(
        "{} | {:+.1}% | {:.1}%",
        baseline.runs.len(),
        100.0 * change,
        100.0 * noise
    ))
}

fn create_objects(client: &Client) -> anyhow::Result<()> {
    for index in 0..CONFIG_MAPS {
        let object = json!({"metadata": {"name": format!("cm-{index}")}, "data": {"key": "value"}});
        client.post(LIST_PATH, &object)?.error_for_status()?;
    }
    Ok(())
}

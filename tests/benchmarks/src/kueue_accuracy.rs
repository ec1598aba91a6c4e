//! Runs the examples in `examples/operators/kueue` against a real Kueue with its default client limit, each run on a new local
//! control plane. The audit log is the reference for the latencies, and runs of two minutes are the reference for the capacity.

pub(crate) mod testbed;

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::{Instant, SystemTime},
};

use anyhow::{Context as _, ensure};
use clap::ValueEnum;
use kperf_tests::report_assertions::{distribution, metric};
use serde_json::Value;

use self::testbed::Testbed;

/// The capacity must be within this fraction of the highest rate at which a long run passes.
const MAX_CAPACITY_ERROR: f64 = 0.15;

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Run only this part.
    #[arg(long)]
    only: Option<Part>,
    /// A build of Kueue, instead of building the pinned version.
    #[arg(long, value_name = "PROGRAM")]
    kueue: Option<PathBuf>,
    /// Keep the JSON and the HTML report of each run in this directory.
    #[arg(long, value_name = "DIRECTORY")]
    reports: Option<PathBuf>,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    Latency,
    Classes,
    Capacity,
}

struct Runner<'a> {
    kperf: &'a Path,
    testbed: Testbed,
    reports: &'a Path,
}

pub(crate) fn measure(kperf: &Path, arguments: &Arguments) -> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    let runner = Runner {
        kperf,
        testbed: Testbed::create(directory.path(), arguments.kueue.as_deref(), &[])?,
        reports: arguments.reports.as_deref().unwrap_or(directory.path()),
    };
    fs::create_dir_all(runner.reports)?;
    for part in Part::value_variants()
        .iter()
        .filter(|part| arguments.only.is_none_or(|only| only == **part))
    {
        match part {
            Part::Latency => runner.latency(),
            Part::Classes => runner.run("classes", "run", "classes.yaml", &[]).map(drop),
            Part::Capacity => runner.capacity(),
        }?;
    }
    Ok(())
}

impl Runner<'_> {
    /// Returns the report, and whether the run has passed. `name` names the reports, and the summary is printed.
    fn run(
        &self,
        name: &str,
        command: &str,
        example: &str,
        flags: &[&str],
    ) -> anyhow::Result<(Value, bool)> {
        let [json, html] =
            ["json", "html"].map(|format| self.reports.join(format!("{name}.{format}")));
        let output = Command::new(self.kperf)
            .args([command, "--plain"])
            .args(self.testbed.arguments(example)?)
            .args([
                format!("--output=json={}", json.display()),
                format!("--output=html={}", html.display()),
            ])
            .args(flags)
            .output()?;
        ensure!(
            matches!(output.status.code(), Some(0 | 3)),
            "{name} failed: {}",
            String::from_utf8_lossy(&[output.stderr, output.stdout].concat())
        );
        println!("== {name}\n{}", String::from_utf8_lossy(&output.stdout));
        Ok((
            serde_json::from_slice(&fs::read(json)?)?,
            output.status.success(),
        ))
    }

    fn latency(&self) -> anyhow::Result<()> {
        let flags = ["--rate=15", "--duration=40s", "--set=lifetime=2s"];
        let (report, _) = self.run("latency", "run", "capacity.yaml", &flags)?;
        let audited = audited_seconds(
            &self.testbed.audit_log(),
            report["run_id"].as_str().unwrap_or_default(),
        )?;
        let percentiles = &distribution(&report, "create_to_ready")["times"]["percentiles_ns"];
        println!("create_to_ready of {} Workloads, in ms", audited.len());
        for (name, q) in [("p50", 0.5), ("p99", 0.99)] {
            let rank = (q * audited.len() as f64).ceil() as usize;
            let reference = audited
                .get(rank.saturating_sub(1))
                .context("the audit log has no admission")?;
            let reported = percentiles[name]
                .as_f64()
                .with_context(|| format!("the report has no {name}"))?;
            println!(
                "  {name}: reported {:.1}, audit log {:.1}",
                reported / 1e6,
                reference * 1e3
            );
        }
        Ok(())
    }

    fn capacity(&self) -> anyhow::Result<()> {
        let start = Instant::now();
        let (report, _) = self.run("search", "search", "capacity.yaml", &["--from=5"])?;
        let search_seconds = start.elapsed().as_secs_f64();
        let capacity =
            metric(&report, "highest_rate", &[]).context("the search found no capacity")?;
        let mut results = Vec::new();
        for rate in [capacity, capacity / (1.0 - MAX_CAPACITY_ERROR)] {
            // The lifetime saves a batch of deletes, which would take another two minutes.
            let flags = [
                &*format!("--rate={rate:.1}"),
                "--duration=2m",
                "--set=lifetime=0s",
            ];
            let (_, has_passed) =
                self.run(&format!("rate-{rate:.1}"), "run", "capacity.yaml", &flags)?;
            results.push(format!(
                "{} at {rate:.1}/s",
                if has_passed { "passes" } else { "fails" }
            ));
        }
        println!(
            "the search found {capacity}/s in {search_seconds:.0} s; a run of two minutes {}",
            results.join(", and ")
        );
        Ok(())
    }
}

/// Returns the time from each Workload's create request to the end of the write that admitted it, in ascending order.
fn audited_seconds(log: &Path, run_id: &str) -> anyhow::Result<Vec<f64>> {
    let (mut created, mut admitted) = (BTreeMap::new(), BTreeMap::new());
    for line in fs::read_to_string(log)?
        .lines()
        .filter(|line| line.contains(run_id))
    {
        let event: Value = serde_json::from_str(line)?;
        let time = |key: &str| -> anyhow::Result<SystemTime> {
            Ok(humantime::parse_rfc3339(
                event[key].as_str().unwrap_or_default(),
            )?)
        };
        let name = event["objectRef"]["name"].to_string();
        let mut conditions = event["responseObject"]["status"]["conditions"]
            .as_array()
            .into_iter()
            .flatten();
        if event["verb"] == "create" {
            created.insert(name, time("requestReceivedTimestamp")?);
        } else if conditions
            .any(|condition| condition["type"] == "Admitted" && condition["status"] == "True")
        {
            admitted.entry(name).or_insert(time("stageTimestamp")?);
        }
    }
    let latencies = created
        .iter()
        .filter_map(|(name, start)| admitted.get(name)?.duration_since(*start).ok());
    let mut seconds = Vec::from_iter(latencies.map(|latency| latency.as_secs_f64()));
    seconds.sort_by(f64::total_cmp);
    Ok(seconds)
}

//! Plants the causes of a slow controller, and grades the cause that a search names. Every search has its own local control plane.
//!
//! A second search follows the advice, at a rate that has failed. Its pass also proves that the planted setting was the limit.

mod cases;

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    sync::Mutex,
    thread,
};

use anyhow::{Context as _, ensure};
use kperf_control_plane::GoModule;
use kperf_tests::{
    repo_root,
    report_assertions::{metric, metrics},
};
use serde_json::Value;

use self::cases::{CASES, Case, Programs};

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Run only the cases whose names start with one of these.
    cases: Vec<String>,
    /// How many cases run at once. A saturated machine leaves most causes undecided.
    #[arg(long, default_value_t = 1)]
    jobs: usize,
    /// Omit the second search, which follows the advice.
    #[arg(long)]
    no_advice: bool,
    /// A build of `tests/operator`, instead of building it.
    #[arg(long, value_name = "PROGRAM")]
    operator: Option<PathBuf>,
    /// A build of Kueue, instead of building the pinned version.
    #[arg(long, value_name = "PROGRAM")]
    kueue: Option<PathBuf>,
    /// Keep the report and the summary of each search in this directory.
    #[arg(long, value_name = "DIRECTORY", default_value = "target/causes")]
    reports: PathBuf,
}

struct Runner<'a> {
    kperf: &'a Path,
    programs: Programs,
    reports: &'a Path,
    follows_advice: bool,
}

pub(crate) fn measure(kperf: &Path, arguments: &Arguments) -> anyhow::Result<()> {
    let operator = match &arguments.operator {
        Some(program) => program.canonicalize()?,
        None => GoModule::from_sources(&repo_root().join("tests/operator"), "widget-operator", "")
            .map_err(anyhow::Error::msg)?
            .programs(&[("operator", "kperf-widget-operator")])?
            .remove(0),
    };
    let runner = Runner {
        kperf,
        programs: Programs {
            operator,
            kueue: arguments.kueue.clone(),
        },
        reports: &arguments.reports,
        follows_advice: !arguments.no_advice,
    };
    fs::create_dir_all(runner.reports)?;
    let names = &arguments.cases;
    let is_selected =
        |case: &&Case| names.is_empty() || names.iter().any(|name| case.name.starts_with(name));
    let pending = Mutex::new(CASES.iter().filter(is_selected));
    thread::scope(|scope| {
        for _ in 0..arguments.jobs {
            scope.spawn(|| {
                while let Some(case) = pending.lock().ok().and_then(|mut pending| pending.next()) {
                    let result = runner
                        .grade(case)
                        .unwrap_or_else(|error| format!("error: {error:#}"));
                    println!("{:<22} {result}", case.name);
                }
            });
        }
    });
    Ok(())
}

impl Runner<'_> {
    fn grade(&self, case: &Case) -> anyhow::Result<String> {
        let report = self.search(case, case.name, case.fault, case.rates, case.timeout())?;
        let causes = |name| {
            let metrics = metrics(&report, name).into_iter();
            Vec::from_iter(metrics.filter_map(|metric| metric["labels"]["cause"].as_str()))
                .join(" or ")
        };
        let grade = match causes("controller_bottleneck") {
            named if named == case.cause => "right".to_owned(),
            named if named.is_empty() => {
                format!("undecided ({})", causes("controller_bottleneck_candidate"))
            }
            named => format!("WRONG ({named})"),
        };
        let rate = |report: &Value, name| metric(report, name, &[]);
        let capacity = rate(&report, "highest_rate").unwrap_or(0.0);
        let Some(failed) = rate(&report, "lowest_rate_missed")
            .filter(|_| self.follows_advice && !case.remedy.is_empty())
        else {
            return Ok(format!("{grade}; passes {capacity}/s"));
        };
        let higher = failed.max(case.rates.0);
        let remedied = self.search(
            case,
            &format!("{}-remedy", case.name),
            case.remedy,
            (higher, higher),
            "1m",
        )?;
        let gain = rate(&remedied, "highest_rate").unwrap_or(0.0);
        Ok(format!(
            "{grade}; passes {capacity}/s, fails {failed}/s; with the advice, passes {gain}/s"
        ))
    }

    fn search(
        &self,
        case: &Case,
        name: &str,
        settings: &str,
        (from, to): (f64, f64),
        timeout: &str,
    ) -> anyhow::Result<Value> {
        let directory = tempfile::tempdir()?;
        let (arguments, _kueue) =
            case.controller
                .prepare(directory.path(), &self.programs, settings)?;
        let report = self.reports.join(format!("{name}.json"));
        let output = Command::new(self.kperf)
            .args(["search", "--plain", "--step=4s", "--precision=100"])
            .arg(format!("--timeout={timeout}"))
            .args([format!("--from={from}"), format!("--to={to}")])
            .arg(format!("--threshold=create_to_ready p99 < {}", case.limit))
            .arg(format!("--output=json={}", report.display()))
            .args(arguments)
            .output()?;
        let summary = self.reports.join(format!("{name}.txt"));
        fs::write(&summary, [output.stderr, output.stdout].concat())?;
        ensure!(
            matches!(output.status.code(), Some(0 | 3)),
            "see {}",
            summary.display()
        );
        serde_json::from_slice(&fs::read(report)?).context("cannot read the report")
    }
}

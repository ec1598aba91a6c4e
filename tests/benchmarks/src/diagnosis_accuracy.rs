//! Accuracy of the diagnosis of incidents and of `search`, with faults planted on a real control plane.
//!
//! `cases` lists the faults and the expected components. `testbed` starts the control plane, `planted_faults` injects
//! the faults, `case_run` runs kperf-host, and `scoring` evaluates the report.

mod case_run;
mod cases;
mod planted_faults;
mod scoring;
mod testbed;

use std::{
    fs,
    path::{Path, PathBuf},
    time::Instant,
};

use anyhow::{Context as _, ensure};
use clap::{ValueEnum, builder::PossibleValuesParser};
use kperf_tests::{
    Kperf,
    fault_injection::{BackgroundLoops, CgroupUnavailable},
};

use cases::{CASES, Case, Mode, Scenario};
use planted_faults::PlantedFaults;
use scoring::{Evaluation, Score};
use testbed::Testbed;

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Run only the cases with these causes, separated by commas.
    #[arg(long, value_delimiter = ',', value_parser = PossibleValuesParser::new(cases::causes()))]
    cause: Vec<String>,
    /// Run only incidents or only searches.
    #[arg(long)]
    mode: Option<Mode>,
    /// Run only on an idle or only on a busy machine.
    #[arg(long)]
    machine: Option<Machine>,
    /// Run noisy-neighbour.yaml and own-level.yaml, with 20 and with 100 seats, instead of the planted faults.
    #[arg(long)]
    examples: bool,
    /// Consecutive runs of each case.
    #[arg(long, default_value_t = 1)]
    rounds: u32,
    /// Keep the report and the output of each run in this directory.
    #[arg(long, value_name = "DIR")]
    keep: Option<PathBuf>,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Machine {
    Idle,
    /// One unrelated busy loop per core.
    Busy,
}

impl Machine {
    fn as_str(self) -> &'static str {
        match self {
            Self::Idle => "idle",
            Self::Busy => "busy",
        }
    }
}

impl Arguments {
    fn selects(&self, case: &Case) -> bool {
        let is_example = matches!(case.scenario, Scenario::Example { .. });
        let has_cause = if self.cause.is_empty() {
            is_example == self.examples
        } else {
            self.cause.iter().any(|cause| cause == case.cause)
        };
        has_cause && self.mode.is_none_or(|mode| mode == case.scenario.mode())
    }
}

/// Runs the selected cases, and prints the result of each and the score.
pub(crate) fn diagnosis(kperf: &Path, arguments: &Arguments) -> anyhow::Result<()> {
    let kperf = kperf.to_str().context("the path is not valid UTF-8")?;
    let cases: Vec<&Case> = CASES
        .iter()
        .filter(|case| arguments.selects(case))
        .collect();
    ensure!(!cases.is_empty(), "no case has this --cause and --mode");
    let machines = arguments
        .machine
        .map_or(vec![Machine::Idle, Machine::Busy], |machine| vec![machine]);
    if let Some(directory) = &arguments.keep {
        fs::create_dir_all(directory).with_context(|| directory.display().to_string())?;
    }
    let mut score = Score::default();
    // Consecutive cases share a control plane if they need the same flags.
    for group in cases.chunk_by(|a, b| a.server_flags() == b.server_flags()) {
        let (seats, filter) = group
            .first()
            .map(|case| case.server_flags())
            .unwrap_or_default();
        let testbed = Testbed::start(seats, filter)?;
        for &machine in &machines {
            for case in group {
                for round in 1..=arguments.rounds {
                    let mode = case.scenario.mode().as_str();
                    let name = format!("{}-{mode}-{}-{round}", case.cause, machine.as_str());
                    let keep = arguments
                        .keep
                        .as_ref()
                        .map(|directory| directory.join(&name));
                    let start = Instant::now();
                    match run(&Kperf::new(kperf), &testbed, case, machine, keep.as_deref()) {
                        Ok(evaluation) => {
                            let seconds = start.elapsed().as_secs();
                            println!("{:<13} {name} ({seconds} s)", evaluation.grade.as_str());
                            for line in &evaluation.details {
                                println!("{:<15} {line}", "");
                            }
                            score.add(&evaluation);
                        }
                        Err(error) if error.is::<CgroupUnavailable>() => {
                            println!("{:<13} {name}: {error:#}", "skipped");
                            score.skipped += 1;
                        }
                        Err(error) => return Err(error.context(name)),
                    }
                }
            }
        }
    }
    println!("\n{score}");
    Ok(())
}

/// Runs a case once. `keep` is the path of the files to keep, without their extension.
fn run(
    kperf: &Kperf,
    testbed: &Testbed,
    case: &Case,
    machine: Machine,
    keep: Option<&Path>,
) -> anyhow::Result<Evaluation> {
    let mut faults = PlantedFaults::install(testbed, case.faults)?;
    let busy_loops = (machine == Machine::Busy).then(BackgroundLoops::occupy_all_cores);
    let output = case_run::run(kperf, testbed, case, &mut faults)?;
    drop(busy_loops);
    let json = fs::read_to_string(kperf.path(case_run::REPORT_FILE));
    if let Some(path) = keep {
        fs::write(
            path.with_extension("txt"),
            format!("{}{}", output.stderr, output.stdout),
        )?;
        if let Ok(json) = &json {
            fs::write(path.with_extension("json"), json)?;
        }
    }
    Ok(match json {
        Ok(json) => scoring::evaluate(
            case,
            &serde_json::from_str(&json)?,
            &faults.take_injected_delays(),
        ),
        Err(_) => Evaluation::without_report(&output),
    })
}

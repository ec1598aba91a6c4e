//! `kperf-host new`: lists the embedded examples, or writes one to the working directory.

use std::{fs, io::Write as _, iter};

use anyhow::Context as _;
use clap::{Args, builder::PossibleValuesParser};
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _, bail_usage},
    terminal,
};

#[derive(Debug, Args)]
#[command(after_long_help = "Examples:
  # List the examples
  kperf-host new
  # Write load.yaml
  kperf-host new load")]
pub struct NewArgs {
    /// Example to write as NAME.yaml [default: list the examples].
    #[arg(value_parser = PossibleValuesParser::new(TESTS.iter().chain(INCIDENTS).map(|example| example.name)), hide_possible_values = true)]
    pub name: Option<String>,
}

struct Example {
    name: &'static str,
    summary: &'static str,
    text: &'static str,
    /// The names and the contents of the files that the example refers to.
    other_files: &'static [(&'static str, &'static str)],
    /// The flags for a first run, which changes no cluster.
    flags: &'static str,
}

/// `templates` has symlinks into the repository's `examples`, which `cargo package` follows.
macro_rules! example {
    ($name:literal, $directory:literal, [$file:literal $(, $other:literal)*], $flags:literal, $summary:literal) => {
        Example {
            name: $name,
            summary: $summary,
            text: include_str!(concat!("../../templates/", $directory, $file)),
            other_files: &[$(($other, include_str!(concat!("../../templates/", $directory, $other)))),*],
            flags: $flags,
        }
    };
}

#[rustfmt::skip]
const TESTS: &[Example] = &[
    example!("load", "profiles/", ["load.yaml"], "--sim", "reads and writes at a fixed rate, with thresholds"),
    example!("check", "check/", ["check.yaml"], "--sim", "the workload of `kperf-host check`"),
    example!("workflow", "workflows/", ["lifecycle.yaml"], "--sim", "dependent requests: create, read and delete"),
    example!("webhook", "admission-webhook/", ["profile.yaml", "policy.yaml", "binding.yaml", "compliant-pod.yaml", "violating-pod.yaml"],
        "--dry-run", "the latency of an admission policy or webhook"),
    example!("operator", "operators/", ["deployment.yaml"], "--sim", "how fast a controller reconciles its objects"),
    example!("flow", "operators/", ["flow.yaml"], "--sim", "a controller under a steady flow of objects"),
    example!("controller", "operators/controller/", ["controller.yaml", "widget-crd.yaml"],
        "--vary manager=./old,./new --allow ./old --allow ./new --tolerance 10% --control-plane", "a regression gate between two builds of your controller"),
    example!("experiment", "", ["list-size.yaml"], "--sim", "repeated runs with varied settings, in one table"),
];

#[rustfmt::skip]
const INCIDENTS: &[Example] = &[
    example!("conversion", "incidents/", ["conversion.yaml"], "--dry-run", "a conversion webhook becomes slow"),
    example!("event-storm", "incidents/", ["event-storm.yaml"], "--sim", "Events dominate the writes"),
    example!("full-database", "incidents/", ["full-database.yaml"], "--set disposable=true --dry-run", "large objects fill etcd"),
    example!("informer-storm", "incidents/", ["informer-storm.yaml"], "--sim", "many informers start at once"),
    example!("noisy-neighbour", "incidents/", ["noisy-neighbour.yaml"], "--dry-run", "one tenant holds all APF seats"),
    example!("own-level", "incidents/", ["own-level.yaml"], "--dry-run", "a noisy neighbour, and a dedicated APF priority level"),
    example!("pending-pods", "incidents/", ["pending-pods.yaml"], "--sim", "thousands of pods are unschedulable"),
    example!("restart", "incidents/", ["restart.yaml"], "--set command=./YOUR-SCRIPT --allow ./YOUR-SCRIPT --dry-run",
        "your script restarts the API server, and all clients relist"),
    example!("slow-webhook", "incidents/", ["slow-webhook.yaml"], "--dry-run", "an admission webhook becomes slow"),
];

pub fn run(args: &NewArgs) -> Result<Exit, ExitError> {
    let mut examples = TESTS.iter().chain(INCIDENTS);
    let text = match examples.find(|example| args.name.as_deref() == Some(example.name)) {
        Some(example) => write(example)?,
        None => list(),
    };
    terminal::print(&text, false)?;
    Ok(Exit::Success)
}

fn list() -> String {
    let rows = |examples: &[Example]| -> String {
        let row = |example: &Example| format!("  {:<16} {}\n", example.name, example.summary);
        examples.iter().map(row).collect()
    };
    format!(
        "Tests\n{}\nIncidents\n{}\n`kperf-host new NAME` writes NAME.yaml to the working directory.\n",
        rows(TESTS),
        rows(INCIDENTS)
    )
}

/// Returns the message for the user.
fn write(example: &Example) -> Result<String, ExitError> {
    let main_name = format!("{}.yaml", example.name);
    let files = iter::once((&*main_name, example.text)).chain(example.other_files.iter().copied());
    let names: Vec<&str> = files.clone().map(|(name, _)| name).collect();
    if let Some(name) = names.iter().find(|name| fs::symlink_metadata(name).is_ok()) {
        bail_usage!(
            "{name} already exists, so nothing was written; rename it, or use another directory"
        );
    }
    for (name, text) in files {
        fs::File::create_new(name)
            .and_then(|mut file| file.write_all(without_schema_comment(text).as_bytes()))
            .with_context(|| format!("cannot write {name} to the working directory"))
            .or_exit(Exit::Failure)?;
    }
    let safe_flag = example.flags.rsplit(' ').next().unwrap_or_default();
    Ok(format!(
        "Wrote {}. Next:\n\n  kperf-host run {main_name} {}\n\nWithout {safe_flag}, the test runs on your current kubectl context.\n",
        names.join(", "),
        example.flags
    ))
}

/// The path of the schema is valid only in the repository.
fn without_schema_comment(text: &str) -> &str {
    match text.split_once('\n') {
        Some((first, rest)) if first.starts_with("# yaml-language-server:") => rest,
        _ => text,
    }
}
